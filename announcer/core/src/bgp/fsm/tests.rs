//! Tests of a session with a simulated router and clock.

mod advertising;
mod connecting;
mod graceful_restart;
mod harness;
mod receiving;
mod shutdown;
mod timers;
