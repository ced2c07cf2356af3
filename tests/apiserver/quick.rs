//! What `make test` runs against an API server alone. main.rs has all, and tests/suites.txt names these, too.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "as in main.rs")]

mod commands;
mod plugin;
