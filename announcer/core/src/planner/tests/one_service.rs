//! A planner whose writes to one Service are made at once.

use super::*;
use crate::model::interface::{AddressOwner, HostAddress};
use crate::model::state::ownership::OwnershipEvent;
use crate::model::vip_groups::{OwnedGroup, Ownership, TakeoverReason};
use types::ready::Ready;

/// The node n1 in 192.0.2.0/24, and an API server with one Service.
pub(super) struct Fixture {
    pub(super) planner: Planner,
    pub(super) web: Service,
    pub(super) seconds: u64,
    pub(super) writes: usize,
}

impl Fixture {
    pub(super) fn new(config: Config, web: Service) -> Self {
        let address = HostAddress {
            interface: eth0(),
            ip: "192.0.2.11".parse().unwrap(),
            prefix_len: 24,
            owner: AddressOwner::OtherProgram,
            is_temporary: false,
            is_permanent: false,
        };
        let mut fixture = Self { planner: Planner::new(config), web, seconds: 0, writes: 0 };
        fixture.input(start());
        fixture.input([Event::Network(NetworkEvent::AddressUpdated(address))]);
        fixture.edit(|_| {});
        fixture
    }

    /// This node owns the default group, and announces the Service.
    pub(super) fn announced(web: Service) -> Self {
        let mut fixture = Self::new(config(), web);
        let vip = fixture.web.loadbalancer_ips.clone().unwrap();
        fixture.input([endpoint(&fixture.web.clone()), owned(1, &[&vip]), installed(&vip)]);
        fixture.run(1);
        fixture
    }

    pub(super) fn now(&self) -> Time {
        Time::at(Duration::from_secs(self.seconds))
    }

    pub(super) fn input(&mut self, events: impl IntoIterator<Item = Event>) {
        for event in events {
            self.planner.handle_input(self.now(), event);
        }
    }

    pub(super) fn edit(&mut self, edit: impl FnOnce(&mut Service)) {
        edit(&mut self.web);
        self.input([Event::Cluster(ClusterEvent::for_service(self.web.clone()))]);
    }

    pub(super) fn set_ready(&mut self, ready: Ready) {
        self.edit(|web| web.conditions.get_or_insert_default().set_ready(Some(ready)));
    }

    /// Lets time pass, and makes the planned writes. Returns how many there were.
    pub(super) fn run(&mut self, seconds: u64) -> usize {
        let before = self.writes;
        for _ in 0..seconds {
            for plan in self.planner.handle_timeout(self.now()) {
                let Some(update) = plan.writes.status_updates.get(&self.web.key) else { continue };
                self.writes += 1;
                self.edit(|web| apply_update(web, update));
            }
            self.seconds += 1;
        }
        self.writes - before
    }

    /// Returns status and reason of the condition.
    pub(super) fn condition(&self) -> Option<(bool, &str)> {
        let ready = self.web.ready()?;
        Some((ready.is_true(), ready.problem().map_or("", |problem| &problem.reason)))
    }

    pub(super) fn message(&self) -> &str {
        &self.web.ready().unwrap().problem().unwrap().message
    }
}

pub(super) fn eth0() -> InterfaceName {
    InterfaceName("eth0".to_owned())
}

/// This node owns the default group, of which it has probed `vips`.
pub(super) fn owned(epoch: u64, vips: &[&str]) -> Event {
    let owned = OwnedGroup {
        name: GroupName("lease:kube-system/plndr-svcs-lock".to_owned()),
        epoch: Epoch(epoch),
        since: Time::START,
        owner_lost_at: None,
        reason: TakeoverReason::Unowned,
        vips: vips.iter().map(|vip| vip.parse().unwrap()).collect(),
        announce_generation: 0,
    };
    let groups = BTreeMap::from([(GroupId::from(&owned.name), owned)]);
    let ownership = Ownership { groups, settled: true, ..Ownership::default() };
    Event::Ownership(OwnershipEvent::OwnershipChanged([(eth0(), ownership)].into()))
}

pub(super) fn installed(vip: &str) -> Event {
    Event::Ownership(OwnershipEvent::AnnouncedVipsChanged([(eth0(), vip.parse().unwrap())].into()))
}
