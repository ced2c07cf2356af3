//! Announcers that lease addresses from real DHCP servers. Needs root, the programs and `tests/bed/bed.sh build`.

mod annotations;
mod control_plane;
mod edits;
mod faults;
pub(crate) mod fixture;
mod network_changes;
mod servers;
mod walk;
