mod allocation;
mod node;
mod service;
