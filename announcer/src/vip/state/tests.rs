mod takeover_timer;
