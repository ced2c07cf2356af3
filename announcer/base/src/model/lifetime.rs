//! Lifetimes of VIPs in the kernel, and of their entries in a fence.
//!
//! A renewal takes the kernel time in proportion to the addresses of the interface. So long lifetimes grow with their number, and
//! [`RENEWALS_PER_SECOND`] are enough for any number.

use std::time::Duration;

/// Lifetime of addresses on an interface without a fence: so long the kernel goes on answering for a dead process.
pub const UNFENCED_LIFETIME: Duration = Duration::from_secs(3);
/// Renewals of long lifetimes that a node makes at rest.
pub const RENEWALS_PER_SECOND: u32 = 10;
/// Time by which the renewal of a long lifetime may be late.
const RENEWAL_MARGIN: Duration = Duration::from_secs(40);
/// Time by which the entry in a fence outlasts its address.
const FENCE_MARGIN: Duration = Duration::from_secs(5);
/// The kernel removes expired addresses late, by up to this time.
const KERNEL_EXPIRY_SLACK: Duration = Duration::from_secs(3);

/// Lifetime of an address, and how often it is renewed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lifetime {
    /// Time from a renewal until the address expires.
    pub valid: Duration,
    /// Longest interval between renewals.
    pub renew_interval: Duration,
}

impl Lifetime {
    /// The long lifetime of up to 200 addresses.
    pub const FENCED: Self =
        Self { valid: Duration::from_secs(60), renew_interval: Duration::from_secs(20) };
    /// Without a fence only the lifetime stops the kernel from answering for a dead process.
    pub const UNFENCED: Self =
        Self { valid: UNFENCED_LIFETIME, renew_interval: Duration::from_secs(1) };

    /// For one of `count` addresses whose lifetime only cleans up after a process that has died.
    #[must_use]
    pub fn long(count: usize) -> Self {
        let seconds = u32::try_from(count).unwrap_or(u32::MAX).div_ceil(RENEWALS_PER_SECOND);
        let renew_interval = Duration::from_secs(seconds.into()).max(Self::FENCED.renew_interval);
        Self { valid: renew_interval + RENEWAL_MARGIN, renew_interval }
    }

    /// For an election by Lease alone: the address expires some time before the Lease, so before another node may take
    /// it.
    #[must_use]
    pub fn for_lease(duration: Duration) -> Self {
        let valid = duration.saturating_sub(KERNEL_EXPIRY_SLACK).max(Duration::from_secs(1));
        Self { valid, renew_interval: valid / 3 }
    }

    /// For one of `count` addresses whose entries in the fence last for `remaining`: it has to expire first. `None` if a fence
    /// gains nothing.
    #[must_use]
    pub fn behind_fence(count: usize, remaining: Duration) -> Option<Self> {
        let valid = Duration::from_secs(remaining.saturating_sub(FENCE_MARGIN).as_secs());
        let valid = valid.min(Self::long(count).valid);
        let renew_interval = (valid / 3).max(valid.saturating_sub(RENEWAL_MARGIN));
        (valid > Self::UNFENCED.valid).then_some(Self { valid, renew_interval })
    }

    /// Returns how long the entry in a fence has to last for an address that gets this lifetime now.
    #[must_use]
    pub fn fence_entry_timeout(self) -> Duration {
        self.valid + FENCE_MARGIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lifetime_grows_beyond_200_addresses() {
        assert_eq!([0, 1, 200].map(Lifetime::long), [Lifetime::FENCED; 3]);
        let valid = |count| Lifetime::long(count).valid.as_secs();
        assert_eq!([201, 1_000, 10_000].map(valid), [61, 140, 1_040]);
    }

    #[test]
    fn address_expires_before_its_fence_entry() {
        let valid = |count, seconds| {
            Lifetime::behind_fence(count, Duration::from_secs(seconds))
                .map(|lifetime| lifetime.valid.as_secs())
        };
        assert_eq!(
            [87, 65, 30, 9, 8, 0].map(|seconds| valid(1, seconds)),
            [Some(60), Some(60), Some(25), Some(4), None, None]
        );
        assert_eq!([2_000, 87].map(|seconds| valid(10_000, seconds)), [Some(1_040), Some(82)]);
        let long = Lifetime::long(10_000);
        assert_eq!(Lifetime::behind_fence(10_000, long.fence_entry_timeout()), Some(long));
    }
}
