//! What users are told: conditions, Events of the ConfigMap, and the output of `check` and `pools`.

pub mod announcing_nodes;
pub(crate) mod check_announcements;
pub mod check_config_map;
mod check_node_pools;
pub mod check_source_ranges;
pub mod config_map_status;
pub mod explain;
pub mod findings;
pub mod pools_report;
pub mod ready_condition;
pub mod service_problems;
pub mod snapshot;
