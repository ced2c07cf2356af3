use crate::reserved_addresses::*;
use tokio::time::timeout;

fn set(addresses: &[&str]) -> BTreeSet<Vip> {
    addresses.iter().map(|text| text.parse().unwrap()).collect()
}

fn node() -> Reserver {
    Reserver::Node("n1".to_owned())
}

fn node_observation(addresses: &[&str]) -> Observation {
    Observation::Addresses(Source::Nodes, node(), set(addresses))
}

fn reserved_event(addresses: &[&str]) -> Event {
    Event::ReservedAddressesChanged(node(), set(addresses))
}

/// Returns the events forwarded for `observations` within a minute after the last one.
async fn forwarded_events(observations: Vec<Observation>) -> Vec<Event> {
    let (observations_tx, observations_rx) = mpsc::channel(16);
    let (events_tx, mut events_rx) = mpsc::channel(16);
    let forwarder = tokio::spawn(forward_changes(observations_rx, events_tx));
    for observation in observations {
        observations_tx.send(observation).await.unwrap();
    }
    let mut events = Vec::new();
    while let Ok(Some(event)) = timeout(Duration::from_secs(60), events_rx.recv()).await {
        events.push(event);
    }
    drop(observations_tx);
    forwarder.await.unwrap();
    events
}

fn listed() -> Vec<Observation> {
    Source::ALL.map(Observation::Listed).into()
}

#[tokio::test(start_paused = true)]
async fn synced_event_is_sent_once_after_last_source() {
    for first in 0..4 {
        let mut observations = listed();
        observations.rotate_left(first);
        observations.push(Observation::Listed(Source::Nodes));
        observations.push(node_observation(&["192.0.2.1"]));
        assert_eq!(
            forwarded_events(observations).await,
            [Event::ReservedAddressesSynced, reserved_event(&["192.0.2.1"])]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn addresses_are_forwarded_before_all_sources_are_listed() {
    let observations = [vec![node_observation(&["192.0.2.1"])], listed()].concat();
    assert_eq!(
        forwarded_events(observations).await,
        [reserved_event(&["192.0.2.1"]), Event::ReservedAddressesSynced]
    );
}

#[tokio::test(start_paused = true)]
async fn only_changes_are_forwarded() {
    let mut observations = listed();
    for addresses in [&["192.0.2.1"][..], &["192.0.2.1"], &["192.0.2.1", "2001:db8::1"], &[], &[]] {
        observations.push(node_observation(addresses));
    }
    let expected = [
        Event::ReservedAddressesSynced,
        reserved_event(&["192.0.2.1"]),
        reserved_event(&["192.0.2.1", "2001:db8::1"]),
        reserved_event(&[]),
    ];
    assert_eq!(forwarded_events(observations).await, expected);
}

#[tokio::test(start_paused = true)]
async fn forbidden_source_counts_as_listed() {
    let observations: Vec<_> = Source::ALL.map(Observation::Forbidden).into();
    assert_eq!(
        forwarded_events([observations.clone(), observations].concat()).await,
        [Event::ReservedAddressesSynced]
    );
}

#[tokio::test(start_paused = true)]
async fn silent_source_is_awaited_until_timeout() {
    let started = Instant::now();
    let (observations_tx, observations_rx) = mpsc::channel(16);
    let (events_tx, mut events_rx) = mpsc::channel(16);
    let _forwarder = tokio::spawn(forward_changes(observations_rx, events_tx));
    let seconds = Duration::from_secs;
    let event = timeout(seconds(3600), events_rx.recv()).await;
    assert!(
        event.is_err(),
        "nothing counts as listed while the API server is unreachable: {event:?}"
    );
    // A list that arrives slowly is worth waiting for; a Lease that is renewed is no reason to wait.
    observations_tx.send(Observation::Listed(Source::ControlPlaneVip)).await.unwrap();
    tokio::time::sleep(seconds(8)).await;
    observations_tx.send(node_observation(&["192.0.2.1"])).await.unwrap();
    tokio::time::sleep(seconds(8)).await;
    observations_tx.send(Observation::Listed(Source::ControlPlaneVip)).await.unwrap();
    assert_eq!(events_rx.recv().await, Some(reserved_event(&["192.0.2.1"])));
    assert_eq!(events_rx.recv().await, Some(Event::ReservedAddressesSynced));
    assert_eq!(started.elapsed().as_secs(), 3600 + 8 + 10);
    observations_tx.send(node_observation(&["192.0.2.2"])).await.unwrap();
    assert_eq!(
        events_rx.recv().await,
        Some(reserved_event(&["192.0.2.2"])),
        "late changes are forwarded, too"
    );
}

#[test]
fn every_source_names_its_required_permission() {
    for source in Source::ALL {
        assert!(source.required_permission().starts_with("list and watch of "), "{source}");
    }
}
