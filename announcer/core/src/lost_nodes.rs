//! Keeps new connections away from the pods of a lost node, until Kubernetes has noticed the loss.
//!
//! ```text
//!   detector --lost nodes--> planning --other endpoints of each port--> avoidance --> table, conntrack
//!                                                                           `-------> report
//! ```

pub mod avoidance;
pub mod detector;
pub mod kube_proxy;
pub mod options;
pub mod planning;
pub mod report;
pub mod table;

#[cfg(test)]
mod tests;
