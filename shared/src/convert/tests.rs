mod node;
mod service;
