//! Tests of a session with a simulated router and clock.

mod bench;
mod connecting;
mod leaving;
mod listening;
mod restarting;
mod telling;
mod timing;
