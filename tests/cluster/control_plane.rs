//! The control plane's address: three API servers behind a VIP, made by kubeadm as the documents tell it, and what it survives.
//!
//! Runs inside a bed of its own, one test after the other: `make test`, or
//! `BED_CONTROL_PLANES=3 tests/bed/bed.sh run cargo test --workspace --test control_plane -- --test-threads=1`.

mod documentation;
mod dynamic_dns;
mod faults;
mod generated_manifests;
mod load_balancer;
mod node_membership;
mod pod_and_daemonset;
