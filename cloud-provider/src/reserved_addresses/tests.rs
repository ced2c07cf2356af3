mod endpoint;
mod forwarding;
