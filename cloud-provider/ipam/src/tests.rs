//! Tests of the whole package: events in, plan out.

mod cases;
mod check;
mod cloud;
mod cluster;
mod edits;
mod fencing;
mod lifecycle;
mod messages;
mod metallb;
mod naive;
mod named_pools;
mod occupied;
mod ownership;
mod pool_marks;
mod random;
mod random_named_pools;
mod ready;
mod release;
mod report;
mod requested;
mod reserved;
mod sharing;
mod sharing_keys;
mod shortage;
mod unseen_edits;
