//! The two programs in a real cluster: from a Service to an address that answers. Each test has a namespace, a pool and addresses
//! of its own, and leaves the programs alone; so several run at once.
//!
//! Runs inside the bed: `make test`, or
//! `tests/bed/bed.sh run tests/on-bed.sh cargo test --workspace --test services -- --test-threads=3`.

mod expose;
mod lifecycle;
mod pools;
