use crate::config::tests::args::read;

/// Returns the three times in seconds, or `None` for invalid options.
fn lease_timings(flags: &str) -> Option<[u64; 3]> {
    let flags: Vec<_> = flags.split(' ').chain(["--services"]).collect();
    let lease_settings = read(&flags, &[]).ok()?.election.settings;
    let times =
        [lease_settings.duration, lease_settings.renew_deadline, lease_settings.retry_period];
    Some(times.map(|time| time.as_secs()))
}

#[test]
fn default_timings_are_consistent_with_configured_ones() {
    assert_eq!(lease_timings("--arp"), Some([5, 3, 1]));
    assert_eq!(lease_timings("--leaseDuration=15"), Some([15, 3, 1]));
    assert_eq!(lease_timings("--leaseRenewDuration=10"), Some([15, 10, 2]));
    assert_eq!(lease_timings("--leaseRetry=4"), Some([15, 10, 4]));
    assert_eq!(lease_timings("--leaseDuration=10 --leaseRenewDuration=8"), Some([10, 8, 1]));
    for flags in ["--leaseDuration=2", "--leaseRenewDuration=15", "--leaseRetry=10"] {
        assert_eq!(lease_timings(flags), None, "{flags}");
    }
}

#[test]
fn fractional_seconds_are_an_error() {
    let error = read(&["--services", "--leaseDuration", "15s"], &[]).unwrap_err();
    let message = "--leaseDuration: \"15s\" is not a number of whole seconds, such as 15";
    assert_eq!(error.0, [message]);
}
