//! The Events and the gauge for each version of the ConfigMap.

use super::fixture::{TermFixture, service_with_address};
use super::reason_and_message;
use serde_json::json;

const LAN: &str = "addresses: 10.0.0.1-10.0.0.11";

/// Accepts all Events, and returns reason and message of those that are warnings.
async fn warnings(fixture: &mut TermFixture) -> Vec<String> {
    let mut warnings = Vec::new();
    loop {
        let events = fixture.collect_requests().await;
        if events.is_empty() {
            return warnings;
        }
        for event in events {
            if event.body["type"] == "Warning" {
                let (reason, message) = reason_and_message(&event.body);
                warnings.push(format!("{reason} {message}"));
            }
            event.accept();
        }
    }
}

fn gauge(fixture: &TermFixture, key: &str) -> Option<f64> {
    fixture.metric(&format!("invalid_config_keys{{key=\"{key}\"}}"))
}

#[tokio::test(start_paused = true)]
async fn accepted_version_gets_one_event_with_the_usage_of_its_pools() {
    let pools = json!({
        "cidr-global": "10.1.0.0/29,fd00::/64",
        "pool-lan": LAN,
        "peer-tor": "{address: 10.0.0.254, as: 64501}",
    });
    let services = vec![service_with_address("web", 7, "10.0.0.2")];
    let mut fixture = TermFixture::start(services, pools.clone());
    assert_eq!(warnings(&mut fixture).await, [""; 0]);
    fixture.change_pools(&pools).await;
    assert_eq!(warnings(&mut fixture).await, [""; 0]);
    assert_eq!(
        fixture.accepted_versions,
        [
            "2 pools and 1 peer are valid; lan: 1 of 11 addresses used, cidr-global: 0 of 7 IPv4 and \
          0 of 2^64 IPv6 addresses used"
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn invalid_keys_have_a_series_until_they_are_corrected() {
    let pools = json!({
        "pool-lan": format!("{LAN}\nprority: 1"),
        "peer-tor": "address: 10.0.0.254",
        "range-shop": "10.0.0.300",
        "search-order": "up",
    });
    let keys = ["pool-lan", "peer-tor", "range-shop", "search-order"];
    let mut fixture = TermFixture::start(Vec::new(), pools);
    let found = warnings(&mut fixture).await;
    assert_eq!(found.len(), 4, "{found:?}");
    assert!(found[3].starts_with("InvalidOption search-order: invalid value"), "{found:?}");
    assert_eq!(keys.map(|key| gauge(&fixture, key)), [Some(1.0); 4]);
    assert_eq!(fixture.accepted_versions, [""; 0]);

    fixture.change_pools(&json!({"pool-lan": LAN, "search-order": "asc"})).await;
    assert_eq!(warnings(&mut fixture).await, [""; 0]);
    assert_eq!(keys.map(|key| gauge(&fixture, key)), [None; 4]);
    assert_eq!(fixture.accepted_versions, ["1 pool is valid; lan: 0 of 11 addresses used"]);
}

#[tokio::test(start_paused = true)]
async fn unknown_key_gets_a_warning_and_is_not_invalid() {
    let mut fixture = TermFixture::start(Vec::new(), json!({"pools-lan": LAN}));
    assert_eq!(
        warnings(&mut fixture).await,
        ["UnknownKey pools-lan: unknown key, did you mean pool-lan?"]
    );
    assert_eq!(gauge(&fixture, "pools-lan"), None);
    assert_eq!(fixture.accepted_versions, ["there is no pool"]);
}

#[tokio::test(start_paused = true)]
async fn series_of_invalid_keys_are_bounded() {
    let keys: Vec<_> = (0..300).map(|number| format!("pool-{number}")).collect();
    let pools = keys.iter().map(|key| (key.clone(), json!("x"))).collect();
    let mut fixture = TermFixture::start(Vec::new(), pools);
    warnings(&mut fixture).await;
    assert_eq!(keys.iter().filter_map(|key| gauge(&fixture, key)).count(), 100);
}
