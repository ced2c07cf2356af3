//! DHCP leases in planner cases.

use super::given::Answer;
use announcer_core::dhcp::plan::{ClientSpec, DhcpPlan, LeaseProblem, LeaseStatus};
use announcer_core::dhcp::record::{DhcpLeaseRecord, RecordedAddress};
use announcer_core::dhcp::services::default_macvlan;
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use serde_json::Value;
use std::collections::BTreeMap;
use types::address::Vip;

pub(crate) fn event(answers: BTreeMap<String, Answer>) -> Event {
    let statuses = answers.into_iter().map(|(seed, answer)| {
        let mut record =
            DhcpLeaseRecord::empty(&ClientSpec::new(&seed, default_macvlan(&seed), [].into()));
        let (addresses, problem): (Vec<Vip>, _) = match answer {
            Answer::Addresses(all) => (all.into_iter().flat_map(Vip::new).collect(), None),
            Answer::Error(text) => (Vec::new(), Some(LeaseProblem::Waiting(text))),
        };
        for &address in &addresses {
            record.revision += 1;
            record.addresses.insert(
                address.family(),
                Box::new(RecordedAddress {
                    address,
                    server_id: vec![1],
                    renew_at: 1,
                    rebind_at: 2,
                    expires_at: 3,
                }),
            );
        }
        (record.mac, LeaseStatus { addresses, record: record.into(), is_writer: true, problem })
    });
    Event::Feature(FeatureEvent::Dhcp(statuses.collect()))
}

pub(crate) fn readable(plan: &DhcpPlan) -> Value {
    let leases = plan.leases.values().map(|lease| {
        let part = if lease.is_holder { "held" } else { "standby" };
        if lease.spec.is_control_plane() {
            return ("controlPlane".to_owned(), part.to_owned());
        }
        (lease.spec.macvlan.clone(), format!("{part} for {}", lease.spec.service_uids.join(" ")))
    });
    leases.collect()
}
