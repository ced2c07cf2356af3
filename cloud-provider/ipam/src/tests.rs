//! Tests of the whole package: events in, plan out.

mod cases;
mod check;
mod cloud;
mod cluster;
mod edits;
mod fencing;
mod lifecycle;
mod messages;
mod naive;
mod ownership;
mod random;
mod release;
mod report;
mod requested;
mod reserved;
mod sharing;
mod shortage;
