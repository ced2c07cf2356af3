//! The labs of `make test`: a short module for each feature. main.rs has all, and tests/suites.txt names these, too.

#![allow(dead_code, reason = "the fixtures also serve the other labs")]
#![allow(clippy::indexing_slicing, clippy::print_stdout, reason = "as in the modules of main.rs")]

mod bgp {
    mod distant_peers;
    mod fixture;
    mod named_peers;
    mod routing_table_mode;
}

mod cloud {
    mod fixture;
    mod hosts;
    mod metal_provider;
}

mod dhcp {
    mod control_plane;
    pub(crate) mod fixture;
}

mod egress {
    mod fixture;
    mod flushed_tables;
}

mod l2_failover {
    mod control_plane;
    mod observability;
}

mod lost_nodes {
    mod choice;
    mod fixture;
}

mod pool_networks;

mod port_mapping {
    mod fixture;
    mod leased;
}

mod standalone {
    mod example;
}
