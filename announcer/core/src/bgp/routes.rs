//! Routes to advertise by BGP.

use ipnet::IpNet;
use std::collections::BTreeMap;
use std::sync::Arc;
use types::address::Family;
use types::bgp::Attributes;

/// All routes to advertise to a peer; others are withdrawn.
pub type Routes = BTreeMap<IpNet, Arc<Attributes>>;

/// Collects routes. Consecutive prefixes with equal attributes share one allocation; prefixes must not repeat.
pub fn collect_routes(prefixes: impl IntoIterator<Item = (IpNet, Attributes)>) -> Routes {
    let mut shared = Arc::new(Attributes::default());
    let prefixes = prefixes.into_iter().map(|(prefix, attributes)| {
        if *shared != attributes {
            shared = Arc::new(attributes);
        }
        (prefix, Arc::clone(&shared))
    });
    prefixes.collect()
}

/// Address family of a prefix.
#[must_use]
pub const fn family_of(prefix: &IpNet) -> Family {
    match prefix {
        IpNet::V4(_) => Family::V4,
        IpNet::V6(_) => Family::V6,
    }
}
