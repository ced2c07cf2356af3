//! The two programs in a real cluster: from a Service to an address that answers. Each test has a namespace, a pool and addresses
//! of its own, and leaves the programs alone; so several run at once.

mod dsr;
mod egress;
mod expose;
mod lifecycle;
mod pools;
