//! Keeps new connections away from the pods of a lost node, until Kubernetes has noticed the loss.
//!
//! The rule: for a LoadBalancer address, our table chooses as kube-proxy will once it knows of the loss. There is no rule where
//! kube-proxy would not choose a lost endpoint, and none from a view that is older than kube-proxy's.
//!
//! ```text
//!   detector --suspect nodes--> planning, backends --their Services--> checks --lost endpoints--.
//!                                                                                              |
//!   table, conntrack, report <--rules-- avoidance <-- choice (addresses), redirects (ingress) <-'
//! ```

pub mod avoidance;
pub mod backends;
pub mod blame;
pub mod checks;
pub mod choice;
pub mod detector;
pub mod kube_proxy;
pub mod options;
pub mod planning;
pub mod redirects;
pub mod report;
pub mod table;
pub mod view_age;

#[cfg(test)]
mod tests;
