//! Tells edits and failovers from writes that another program undoes ([`types::undone_writes`]).
//!
//! A node knows only its own writes. After a change and its reversal it may write the same status again, because Kubernetes
//! or another node wrote the one in between.

use crate::model::state::cluster::{Cluster, ClusterEvent};
use types::kubernetes::{NodeName, Service, ServiceKey};

/// Returns the Service of `event` if its next write has a cause of its own. `cluster` is the state before the event.
#[must_use]
pub fn edited_or_moved_service<'a>(
    event: &'a ClusterEvent,
    cluster: &Cluster,
) -> Option<&'a ServiceKey> {
    let ClusterEvent::ServiceUpdated(service) = event else { return None };
    let Some(known) = cluster.service(&service.key) else {
        // It was created, or has become a load balancer again.
        return Some(&service.key);
    };
    if is_edited(known, service) || has_moved(known, service, cluster) {
        return Some(&service.key);
    }
    None
}

fn is_edited(before: &Service, after: &Service) -> bool {
    // An annotation that only goes and comes back is being undone.
    let has_other_addresses = before.loadbalancer_ips.is_some()
        && after.loadbalancer_ips.is_some()
        && before.loadbalancer_ips != after.loadbalancer_ips;
    has_other_addresses
        || before.uid != after.uid
        || before.ports != after.ports
        || before.traffic_policy != after.traffic_policy
}

/// Returns whether another node has written its name. The name of a node that is not heard may come from a manifest.
fn has_moved(before: &Service, after: &Service, cluster: &Cluster) -> bool {
    let Some(host) = &after.options.vip_host else { return false };
    before.options.vip_host.as_ref() != Some(host) && cluster.is_heard(&NodeName(host.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::interface::InterfaceName;
    use crate::planner::Planner;
    use crate::planner::state::Event;
    use crate::planner::tests::{config, service};
    use types::state_machine::{StateMachine, Time};

    /// Returns whether `change` of a Service that n1 announces is a cause of its own, while n1 hears n2.
    fn is_own_cause(change: impl FnOnce(&mut Service)) -> bool {
        let mut web = service("web", "192.0.2.10");
        web.options.vip_host = Some("n1".to_owned());
        let interfaces = [InterfaceName("eth0".to_owned())].into();
        let heard =
            ClusterEvent::HeardNodesChanged([(NodeName("n2".to_owned()), interfaces)].into());
        let mut planner = Planner::new(config());
        for event in [heard, ClusterEvent::ServiceUpdated(web.clone())] {
            planner.handle_input(Time::START, Event::Cluster(event));
        }
        change(&mut web);
        let event = ClusterEvent::ServiceUpdated(web);
        edited_or_moved_service(&event, &planner.state().common.cluster).is_some()
    }

    #[test]
    fn edits_and_failovers_are_causes_of_their_own() {
        assert!(is_own_cause(|web| web.key = ServiceKey::new("shop", "new")));
        assert!(is_own_cause(|web| web.uid.push('2')));
        assert!(is_own_cause(|web| web.loadbalancer_ips = Some("192.0.2.11".to_owned())));
        assert!(is_own_cause(|web| web.options.vip_host = Some("n2".to_owned())));
    }

    #[test]
    fn removed_and_restored_annotations_are_no_such_cause() {
        assert!(!is_own_cause(|web| web.loadbalancer_ips = None));
        assert!(!is_own_cause(|web| web.options.vip_host = None));
        assert!(!is_own_cause(|web| web.options.vip_host = Some("gone".to_owned())));
    }
}
