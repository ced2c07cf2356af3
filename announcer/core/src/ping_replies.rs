//! Answers ping at addresses that are announced by routes, and are on no interface: echo requests go to an address of the node.
//!
//! ```text
//!   table ip kube-vip.ping.a-svc/all {
//!     set addresses { type ipv4_addr; flags timeout; }
//!     chain prerouting { type nat hook prerouting priority -101;
//!       icmp type echo-request <not a probe> ip daddr @addresses dnat to 192.0.2.11
//!     }
//!     chain output { type nat hook output priority -101; … }        # the same, for a ping on the node
//!   }
//! ```
//!
//! `redirect` would need no address, but drops the request on an interface that has none, as with unnumbered BGP.

use crate::model::config::Config;
use crate::model::eligible_service::EligibleService;
use crate::model::state::State;
use crate::wire::echo::{self, ECHO_TAG};
use crate::wire::nftables::rule::{Rule, daddr};
use crate::wire::nftables::uapi::{NF_INET_LOCAL_OUT, NF_INET_PRE_ROUTING};
use crate::wire::nftables::{Batch, Element, KeyType, Set, TableName};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use types::address::{Family, Vip};
use types::kubernetes::NodeName;

/// Stands for the interface in the names of the tables, which have none.
pub const TABLE_SUFFIX: &str = "all";
/// Time for which the tables answer after the process has ended.
pub const LIFETIME: Duration = Duration::from_secs(90);
/// Name of the set with the addresses.
pub const ADDRESS_SET: &str = "addresses";
/// Before kube-proxy, whose rules would be searched in vain.
const PRIORITY: i32 = -101;
const MAX_ELEMENTS_PER_STEP: usize = 1_000;

/// Replaces what is `planned` for `vips` by the addresses of the `announced` Services at which this node answers.
pub(crate) fn replace_addresses(
    planned: &mut Arc<BTreeSet<Vip>>,
    vips: &BTreeSet<Vip>,
    announced: &[EligibleService<'_>],
    state: &State,
    config: &Config,
) {
    let mut new = BTreeSet::new();
    for eligible in announced {
        let announcement = eligible.announcement();
        if !announcement.is_routed() || !announcement.has_routes() {
            continue;
        }
        for vip in eligible.own_vips() {
            // The rule has to be there before the route: conntrack keeps a running ping on the way that its first request took.
            let may_get_route = eligible.service.has_in_status(vip)
                && eligible.nodes_for(vip).may_serve(&config.node);
            if may_get_route || eligible.is_routed_here(vip, state, config) {
                new.insert(vip);
            }
        }
    }
    if planned.intersection(vips).ne(&new) {
        let planned = Arc::make_mut(planned);
        for vip in vips {
            planned.remove(vip);
        }
        planned.extend(new);
    }
}

/// What this node answers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PingReplies {
    addresses: Arc<BTreeSet<Vip>>,
    /// The address of this host that gets the requests of each family.
    receivers: BTreeMap<Family, IpAddr>,
}

impl PingReplies {
    /// Returns the replies of `node` at the planned `addresses`.
    #[must_use]
    pub fn new(addresses: &Arc<BTreeSet<Vip>>, node: &NodeName, state: &State) -> Self {
        if addresses.is_empty() {
            return Self::default();
        }
        let mut own: Vec<_> = state.network.other_addresses().iter().collect();
        own.retain(|address| !address.may_be_vip() && !address.is_link_local());
        own.retain(|address| !address.ip.is_loopback() && !state.is_vip(address.ip));
        // The address of the Node changes least, and its firewall has to admit pings there anyway.
        let listed = state.cluster.node(node).map(|node| node.addresses.as_slice());
        let is_listed = |ip| listed.unwrap_or_default().contains(&ip);
        own.sort_by_key(|address| (!is_listed(address.ip), address.is_temporary));
        let mut receivers = BTreeMap::new();
        for address in own {
            receivers.entry(Family::of(address.ip)).or_insert(address.ip);
        }
        Self { addresses: Arc::clone(addresses), receivers }
    }

    /// Returns the address that gets the requests of `family`; `None` if that needs no table.
    #[must_use]
    pub fn receiver(&self, family: Family) -> Option<IpAddr> {
        let has_address = self.addresses.iter().any(|vip| vip.family() == family);
        self.receivers.get(&family).copied().filter(|_| has_address)
    }

    /// Returns the steps that create the table `name` with that `receiver`, for [`Batch::packed`].
    #[must_use]
    pub fn install_steps(&self, name: &TableName, receiver: IpAddr) -> Vec<Batch> {
        let family = Family::of(receiver);
        let rule = echo::is_request(Rule::new(), family)
            // A node that probes the address through a router with proxy ARP would take the reply for that of a host.
            .ne(echo::TAG_FIELD, ECHO_TAG)
            .in_set(daddr(family), &address_set(family))
            .dnat_to_address(receiver);
        let mut table =
            Batch::new(family, name.table()).replace_table().add_set(&address_set(family), None);
        for (chain, hook) in [("prerouting", NF_INET_PRE_ROUTING), ("output", NF_INET_LOCAL_OUT)] {
            table =
                table.add_base_chain(chain, "nat", hook, PRIORITY).add_rules(chain, [rule.clone()]);
        }
        let mut steps = vec![table];
        steps.extend(self.change_steps(name, family, &Self::default()));
        steps
    }

    /// Returns the steps that change the addresses of that table from those that it had `before`.
    #[must_use]
    pub fn change_steps(&self, name: &TableName, family: Family, before: &Self) -> Vec<Batch> {
        let (batch, set) = (|| Batch::new(family, name.table()), address_set(family));
        let mut steps = Vec::new();
        for new in self.only_here(before, family).chunks(MAX_ELEMENTS_PER_STEP) {
            steps.push(batch().add_elements(&set, new, Some(LIFETIME)));
        }
        for former in before.only_here(self, family).chunks(MAX_ELEMENTS_PER_STEP) {
            steps.push(batch().delete_elements_if_present(&set, former));
        }
        steps
    }

    /// Returns the addresses of `family` that `other` lacks.
    fn only_here(&self, other: &Self, family: Family) -> Vec<Element> {
        let vips = self.addresses.difference(&other.addresses).filter(|vip| vip.family() == family);
        vips.map(|vip| Element::from_address(vip.ip())).collect()
    }
}

const fn address_set(family: Family) -> Set<'static> {
    Set::expiring(ADDRESS_SET, 1, KeyType::address(family))
}
