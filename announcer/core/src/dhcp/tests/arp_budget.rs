//! What leases send of ARP and NDP beside the probes of their addresses.

use crate::dhcp::announcements::MacAnnouncements;
use crate::dhcp::frames::Incoming;
use crate::dhcp::leases::{Input, Leases, Output};
use crate::dhcp::plan::{ClientSpec, DhcpPlan, ParentInterface, WantedLease};
use crate::model::arp_budget::ArpBudget;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use types::address::{Family, MacAddress, Vip};
use types::state_machine::{StateMachine, Time};

const INDEX: u32 = 2;
const PRESET: MacAddress = MacAddress::new([2, 0, 0, 0, 0, 7]);

fn parent() -> ParentInterface {
    ParentInterface { name: "eth0".to_owned(), index: INDEX, mac: MacAddress::new([2; 6]) }
}

fn host(number: u8) -> IpAddr {
    [192, 0, 2, number].into()
}

/// One lease with a preset hardware address, among 20 nodes.
fn leases_with_preset_mac() -> Leases {
    let spec = ClientSpec::new("web", "vip-web".to_owned(), [Family::V4].into());
    let spec = Arc::new(ClientSpec { mac: PRESET, is_mac_preset: true, ..spec });
    let wanted = WantedLease { spec, parent: Ok(parent()), is_holder: true, announced: Vec::new() };
    let plan = DhcpPlan {
        leases: [(PRESET, wanted)].into(),
        hosts: (1..=20).map(host).collect(),
        ..DhcpPlan::default()
    };
    let mut leases = Leases::new(3, 1);
    leases.handle_input(Time::START, Input::Planned(Arc::new(plan)));
    leases
}

/// Runs the check of the hardware address, and returns its probes. `react` may return an input for
/// each.
fn check_mac(
    leases: &mut Leases,
    mut react: impl FnMut(IpAddr) -> Option<Input>,
) -> Vec<(Time, IpAddr)> {
    let mut probes = Vec::new();
    while leases.statuses()[&PRESET].problem.is_none()
        && let Some(now) = leases.next_timeout()
    {
        let mut outputs = leases.handle_timeout(now);
        while let Some(output) = outputs.pop() {
            let input = match output {
                Output::ReadArpTable(_) => {
                    let entries = vec![(host(100), PRESET), (host(101), MacAddress::new([4; 6]))];
                    Some(Input::ArpTableRead(INDEX, entries))
                }
                Output::ProbeHost(_, ip, _) => {
                    probes.push((now, ip));
                    react(ip)
                }
                Output::Send(..) => panic!("{output:?}"),
            };
            outputs.extend(input.into_iter().flat_map(|input| leases.handle_input(now, input)));
        }
    }
    probes
}

#[test]
fn hosts_are_probed_within_the_budget_before_a_preset_mac_is_used() {
    let mut leases = leases_with_preset_mac();
    let probes = check_mac(&mut leases, |_| None);
    let rounds = probes.chunk_by(|one, other| one.0 == other.0);
    assert_eq!(Vec::from_iter(rounds.map(<[_]>::len)), [6, 6, 6, 3]);
    let asked = BTreeSet::from_iter(probes.iter().map(|(_, ip)| *ip));
    assert_eq!(asked, (1..=20).chain([100]).map(host).collect());
    assert!(leases.all()[&PRESET].is_active());
}

#[test]
fn hosts_that_the_arp_table_has_with_another_mac_are_not_waited_for() {
    let mut leases = leases_with_preset_mac();
    let start = leases.next_timeout().unwrap();
    leases.handle_timeout(start);
    let entries = (1..=19).map(|number| (host(number), MacAddress::new([4, 0, 0, 0, 0, number])));
    leases.handle_input(start, Input::ArpTableRead(INDEX, entries.collect()));
    let probes = check_mac(&mut leases, |_| None);
    assert_eq!(Vec::from_iter(probes.iter().map(|(_, ip)| *ip)), [host(20)]);
    assert!(leases.all()[&PRESET].is_active());
}

#[test]
fn last_host_still_shows_that_it_has_the_preset_mac_after_a_failed_probe() {
    let mut leases = leases_with_preset_mac();
    let mut reactions = vec![
        Input::Received(INDEX, Incoming::Neighbor(host(100), PRESET)),
        Input::ProbeNotSent(INDEX, host(100)),
    ];
    check_mac(&mut leases, |ip| if ip == host(100) { reactions.pop() } else { None });
    assert!(leases.statuses()[&PRESET].problem.is_some());
    assert!(!leases.all()[&PRESET].is_active());
}

#[test]
fn every_vip_is_announced_once_under_a_cap_before_any_is_repeated() {
    let (mut announcements, budget) = (MacAnnouncements::default(), ArpBudget::new(Some(12)));
    let vips = Vec::from_iter((1..=20).map(|number| Vip::new(host(number)).unwrap()));
    for vip in &vips {
        announcements.add(Time::START, &parent(), *vip);
    }
    let mut sent = Vec::new();
    while let Some(now) = announcements.next_timeout() {
        let due = announcements.take_due(now, &budget);
        assert!(due.len() <= 9, "{due:?}");
        sent.extend(due.into_iter().map(|(_, vip, _)| vip));
    }
    assert_eq!((&sent[..20], sent.len()), (&vips[..], 60));
}
