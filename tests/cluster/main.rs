//! Tests on the test cluster (tests/bed). Each module needs a kind of cluster and an order of its own: tests/suites.txt has them.

mod control_plane;
mod disruptive;
mod kubeadm_guide;
mod networks;
mod privilege;
mod quiet;
mod services;
mod year;
