//! Kernels of distributions, imitated by what they lack (probe/older_kernel.rs).

use crate::segment::reachability::probe;
use anyhow::Result;
use std::ffi::OsString;

/// RHEL 8, with Linux 4.18.
pub const RHEL_8: &str = "ignore-outgoing,address-protocol,egress-hook,set-deletion,table-owner";
/// RHEL 9.2 to 9.5.
pub const RHEL_9: &str = "address-protocol";
/// Ubuntu 22.04, with Linux 5.15.
pub const UBUNTU_22: &str = "address-protocol,egress-hook";
/// Talos 1.4 to 1.7.
pub const TALOS: &str = "dup,fib";

/// Returns the words before a program that runs without these `features`.
///
/// # Errors
/// The probe is not built.
pub fn without(features: &str) -> Result<Vec<OsString>> {
    Ok(vec![probe()?.into(), "without".into(), features.into()])
}
