//! Direct server return on a segment alone. Each node translates the VIPs to servers of its own, as kube-proxy does to its pods.

mod changes;
mod fallback;
mod fixture;
mod traffic;
