//! Failure counts of checks: the configured health check of the control plane, and that of a VIP.

/// Health of the control plane according to a configured URL (`control_plane_health_check_address`): unhealthy after a
/// number of failures in a row, healthy after one good answer. It is unhealthy before the first answer.
#[derive(Debug, Clone, Copy)]
pub struct HealthCheckMonitor {
    /// Failures in a row that make the control plane unhealthy.
    threshold: u32,
    failures: u32,
    is_healthy: bool,
}

impl HealthCheckMonitor {
    /// Creates the monitor; there was no check yet.
    #[must_use]
    pub const fn new(threshold: u32) -> Self {
        Self { threshold, failures: 0, is_healthy: false }
    }

    /// Returns the current state.
    #[must_use]
    pub const fn is_healthy(&self) -> bool {
        self.is_healthy
    }

    /// Records the result of a check. Returns the new state if it has changed.
    pub const fn record(&mut self, success: bool) -> Option<bool> {
        self.failures = if success { 0 } else { self.failures.saturating_add(1) };
        let is_healthy = success || self.is_healthy && self.failures < self.threshold;
        if is_healthy == self.is_healthy {
            return None;
        }
        self.is_healthy = is_healthy;
        Some(is_healthy)
    }
}

/// Health according to the check of a VIP: the first result counts at once, later ones after a number of them in a row.
#[derive(Debug, Clone, Copy)]
pub struct VipCheckMonitor {
    rise: u8,
    fall: u8,
    is_healthy: Option<bool>,
    /// Results in a row that contradict it.
    contradictions: u8,
}

impl VipCheckMonitor {
    /// Creates the monitor; `rise` successes make a peer healthy again, and `fall` failures unhealthy.
    #[must_use]
    pub const fn new(rise: u8, fall: u8) -> Self {
        Self { rise, fall, is_healthy: None, contradictions: 0 }
    }

    /// Returns whether the last check has failed, although the peer still counts as healthy.
    #[must_use]
    pub fn is_failing(&self) -> bool {
        self.is_healthy == Some(true) && self.contradictions > 0
    }

    /// Records the result of a check. Returns whether it is the new state.
    pub fn record(&mut self, success: bool) -> bool {
        let is_known = self.is_healthy == Some(success);
        self.contradictions = if is_known { 0 } else { self.contradictions.saturating_add(1) };
        let needed = if success { self.rise } else { self.fall };
        let has_changed = !is_known && (self.is_healthy.is_none() || self.contradictions >= needed);
        if has_changed {
            (self.is_healthy, self.contradictions) = (Some(success), 0);
        }
        has_changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_passes_at_first_success_and_fails_at_third_failure() {
        let reported = |answers: &[bool]| {
            let mut check = HealthCheckMonitor::new(3);
            let reported = answers.iter().filter_map(|success| check.record(*success));
            reported.collect::<Vec<_>>()
        };
        assert_eq!(reported(&[false; 9]), [true; 0], "it did not serve before either");
        assert_eq!(reported(&[false, true, true]), [true]);
        assert_eq!(reported(&[true, false, false, true, false, false]), [true]);
        assert_eq!(reported(&[true, false, false, false, false, true]), [true, false, true]);
    }

    #[test]
    fn vip_check_takes_first_result_at_once_and_later_ones_in_a_row() {
        let changes = |results: &str| -> String {
            let mut monitor = VipCheckMonitor::new(2, 3);
            let mut mark = |result| if monitor.record(result == '+') { result } else { '.' };
            results.chars().map(&mut mark).collect()
        };
        assert_eq!(changes("+--+---+-++"), "+.....-...+");
        assert_eq!(changes("--++"), "-..+");
    }
}
