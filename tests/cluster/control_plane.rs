//! The control plane's address: three API servers behind a VIP, made by kubeadm as the documents tell it, and what it survives.
//!
//! Runs inside a test cluster with `BED_CONTROL_PLANES=3`, one test after the other.

mod documentation;
mod dynamic_dns;
mod faults;
mod generated_manifests;
mod ingress;
mod load_balancer;
mod node_membership;
mod pod_and_daemonset;
mod static_pod_files;
