mod renewal;
mod takeover_timer;
