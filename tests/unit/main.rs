//! Tests that need no root, no network and no other program than our two.

mod cli;
mod planner;
mod repo_checks;
