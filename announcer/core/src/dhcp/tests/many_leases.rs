//! A change of the subnets concerns all leases of an interface at once.

use crate::dhcp::leases::{Input, Leases, Output};
use crate::dhcp::plan::{ClientSpec, DhcpPlan, ParentInterface, WantedLease};
use crate::dhcp::services::MAX_LEASES;
use crate::model::on_link::{LinkPrefixes, PrefixState};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use types::address::{Family, MacAddress};
use types::state_machine::{StateMachine, Time};

fn plan(count: usize, subnet: &str) -> Arc<DhcpPlan> {
    let parent =
        ParentInterface { name: "eth0".to_owned(), index: 1, mac: MacAddress::new([2; 6]) };
    let leases = (0..count).map(|number| {
        let spec =
            Arc::new(ClientSpec::new(&number.to_string(), String::new(), [Family::V6].into()));
        let parent = Ok(parent.clone());
        (spec.mac, WantedLease { spec, parent, is_holder: true, announced: Vec::new() })
    });
    let prefixes = LinkPrefixes::from([(subnet.parse().unwrap(), PrefixState::Preferred)]);
    let links = [("eth0".to_owned(), prefixes.into())].into();
    Arc::new(DhcpPlan { leases: leases.collect(), links, ..DhcpPlan::default() })
}

#[test]
fn clients_take_turns_within_ten_seconds_after_a_change() {
    for (count, most_in_a_second) in [(100, 25), (MAX_LEASES, 112)] {
        let mut leases = Leases::new(3, 1);
        let first = plan(count, "2001:db8:a::/64");
        leases.handle_input(Time::START, Input::Planned(Arc::clone(&first)));
        for mac in first.leases.keys() {
            leases.handle_input(Time::START, Input::InterfaceChanged(*mac, Ok(())));
        }
        // Each call lets all clients repeat their Solicit, so that the next one is long away.
        let mut now = Time::START;
        for _ in 0..8 {
            now = now + Duration::from_secs(1_000);
            leases.handle_timeout(now);
        }
        leases.handle_input(now, Input::Planned(plan(count, "2001:db8:b::/64")));
        let mut asking = BTreeSet::new();
        for second in 1..=10 {
            let before = asking.len();
            for output in leases.handle_timeout(now + Duration::from_secs(second)) {
                let Output::Send(mac, _) = output else { panic!("{output:?}") };
                asking.insert(mac);
            }
            assert!(asking.len() - before <= most_in_a_second);
        }
        assert_eq!(asking.len(), count);
    }
}
