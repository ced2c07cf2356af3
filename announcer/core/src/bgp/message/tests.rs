mod bgp;
mod framer;
