//! Check of a restarting owner: does it still serve the addresses that it has left to its kernel?
//!
//! At a reboot kube-vip gets the same signal as for its own restart, and the kernel answers ARP
//! long after the pods have ended. So the next node in rank tries TCP handshakes with what serves
//! each address there, and takes over when they fail (E34).
//!
//! ```text
//!   election --restarting owners--> planning --targets--> checker --unserved groups--> election
//! ```

pub mod checker;
pub mod planning;

#[cfg(test)]
mod tests;
