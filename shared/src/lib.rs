//! Runtime shared by both programs: Kubernetes client, watches, leader election, Service writer, Events, admin
//! HTTP server, log.
//!
//! Contains no rules about addresses; those are in the pure packages.

pub mod cli;
pub mod clock;
pub mod cloud_client;
pub mod convert;
pub mod events;
pub mod free_memory;
pub mod http_admin;
pub mod kube_client;
pub mod leader_election;
pub mod limited_read;
pub mod log;
#[cfg(any(test, feature = "for-tests"))]
pub mod metrics_docs;
pub mod object_metadata;
pub mod other_writers;
pub mod resolver;
pub mod retry;
pub mod service_writer;
pub mod signals;
pub mod tasks;
#[cfg(any(test, feature = "for-tests"))]
pub mod testing;
mod tls;
pub mod watch;
pub mod work_queue;
