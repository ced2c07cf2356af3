//! Health of the API server and of kube-proxy on this host.

pub mod api_server;
pub mod checks;
pub mod options;
