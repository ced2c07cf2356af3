//! What has to be planned again after an event. In a large cluster that is nothing for nearly every event.

use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::kubernetes::ServiceKey;

/// The part of the plan that events may have changed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Affected {
    /// The plan is the same.
    Nothing,
    /// What concerns the node as a whole, and some Services.
    Some {
        /// These Services.
        services: BTreeSet<ServiceKey>,
        /// All Services with one of these addresses.
        vips: BTreeSet<Vip>,
    },
    /// All Services, as before the first plan.
    #[default]
    Everything,
}

impl Affected {
    /// What concerns the node as a whole, and no Service.
    pub const NODE: Self = Self::Some { services: BTreeSet::new(), vips: BTreeSet::new() };

    /// Returns the value for a change of these Services.
    pub fn services(services: impl IntoIterator<Item = ServiceKey>) -> Self {
        Self::Some { services: services.into_iter().collect(), vips: BTreeSet::new() }
    }

    /// Returns the value for a change of these addresses.
    pub fn vips(vips: impl IntoIterator<Item = Vip>) -> Self {
        Self::Some { services: BTreeSet::new(), vips: vips.into_iter().collect() }
    }

    /// Replaces `known` by `new`. Returns what `compare` says of the two, or nothing if they are equal.
    pub fn by_replacing<T: PartialEq>(
        known: &mut T,
        new: T,
        compare: impl FnOnce(&T, &T) -> Self,
    ) -> Self {
        let affected = if *known == new { Self::Nothing } else { compare(known, &new) };
        *known = new;
        affected
    }

    /// Returns what is affected by both.
    pub fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Everything, _) | (_, Self::Everything) => Self::Everything,
            (Self::Nothing, affected) | (affected, Self::Nothing) => affected,
            (
                Self::Some { mut services, mut vips },
                Self::Some { services: more_services, vips: more_vips },
            ) => {
                services.extend(more_services);
                vips.extend(more_vips);
                Self::Some { services, vips }
            }
        }
    }
}

/// Returns the keys that have another value in `after`, or a value in only one of the maps.
pub fn changed_keys<'a, K: Ord, V: PartialEq>(
    before: &'a BTreeMap<K, V>,
    after: &'a BTreeMap<K, V>,
) -> impl Iterator<Item = &'a K> {
    before.keys().chain(after.keys()).filter(|key| before.get(key) != after.get(key))
}
