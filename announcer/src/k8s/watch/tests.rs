use crate::k8s::watch::*;
use types::kubernetes::ObjectKey;

#[test]
fn missing_or_forbidden_node_is_reported_with_reason() {
    let node = NodeName("n1".to_owned());
    let reason = |observed| match bgp_peers_event(observed, &node) {
        Some(Event::Feature(FeatureEvent::BgpPeers(Err(reason)))) => reason,
        other => panic!("{other:?}"),
    };
    assert!(reason(WatchUpdate::Deleted(ObjectKey::new("", "n1"))).contains("no Node n1"));
    assert!(reason(WatchUpdate::Forbidden).contains("role"));
    assert_eq!(bgp_peers_event(WatchUpdate::Synced, &node), None);
}
