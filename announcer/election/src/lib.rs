//! Who owns a VIP group, without I/O: the election by hellos, and the Leases that record its result.

use announcer_base::{model, wire};

pub mod election;
pub mod leases;
