//! What `make test` runs on the test cluster. main.rs has all, and tests/suites.txt names these, too.

mod disruptive {
    mod failover;
    mod planned_moves;
}

mod privilege;

mod services {
    mod dsr;
    mod egress;
    mod expose;
}
