//! Egress on a segment alone. Pods are network namespaces, and the tests write their objects as a kubelet and the controllers would.

mod changes;
mod fixture;
mod flushed_tables;
mod refusals;
mod traffic;
