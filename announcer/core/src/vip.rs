//! Announcements of the VIPs that this node owns: when, how many, and what is logged of them.

pub mod address_order;
pub mod announce_schedule;
pub mod log_batch;
pub mod options;
pub mod rate_limiter;
pub mod renewals;
pub mod subnets;
