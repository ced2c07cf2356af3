pub(crate) mod args;
mod http_servers;
mod installers;
mod loaded_files;
