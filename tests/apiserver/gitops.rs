//! Manifests that are applied again and again, as by Argo CD and Flux: on the server side, on the client side, and by replacing.

use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::api_server::Bare;
use tests::cluster::service::{TestService, allocated, without_ready};
use tests::cluster::{LATER, merge};
use tests::local::{ScratchFile, cloud_provider};
use tests::process::{Running, output};
use types::annotations::{LOADBALANCER_IPS, SERVICE_INTERFACE};

const SERVER_SIDE: &[&str] = &["apply", "--server-side"];
const FORCED: &[&str] = &["apply", "--server-side", "--force-conflicts"];
const CLIENT_SIDE: &[&str] = &["apply"];
const REPLACE: &[&str] = &["replace"];

struct Fixture {
    bare: Bare,
    provider: Running,
}

impl Fixture {
    async fn start() -> Result<Self> {
        let bare = Bare::start().await?;
        let pools = json!({"cidr-global": "198.51.100.8/29,2001:db8:51::8/125", "interface-global": "eth1"});
        bare.set_pools(&pools).await?;
        Ok(Self { provider: cloud_provider(bare.provider())?, bare })
    }

    /// Sends `manifests` with kubectl, and waits until the provider has written all that follows from them.
    async fn send(&self, verb: &[&str], manifests: &[Value]) -> Result<()> {
        let file = ScratchFile::with(
            &json!({"apiVersion": "v1", "kind": "List", "items": manifests}).to_string(),
        )?;
        let mut kubectl = self.bare.kubectl(verb);
        kubectl.arg("--filename").arg(file.path());
        output(kubectl).await?;
        // An address for another family takes two writes.
        for _ in 0..2 {
            self.bare.await_passage(None).await.with_context(|| self.provider.last_lines())?;
        }
        Ok(())
    }

    async fn service(&self, name: &str) -> Result<TestService> {
        let services = self.bare.services("default");
        let service = services.get(name).await?;
        Ok(TestService::new(services, &service))
    }

    async fn addresses(&self, name: &str) -> Result<Vec<String>> {
        let addresses = self.service(name).await?.allocated(LATER).await?;
        Ok(addresses.iter().map(ToString::to_string).collect())
    }

    /// Checks that the Services have all that `manifests` say, and that sending these again changes nothing.
    async fn check_stable(&self, verb: &[&str], manifests: &[Value]) -> Result<()> {
        let before = self.stored(manifests).await?;
        for (manifest, stored) in manifests.iter().zip(&before) {
            for field in ["/metadata/annotations", "/metadata/labels", "/spec"] {
                let texts =
                    manifest.pointer(field).and_then(Value::as_object).into_iter().flatten();
                for (key, text) in texts.filter(|(_, value)| value.is_string()) {
                    let found = stored.pointer(field).and_then(|fields| fields[key].as_str());
                    ensure!(
                        text == found.unwrap_or_default(),
                        "{verb:?} {manifest}: {key} is {found:?}"
                    );
                }
            }
        }
        self.send(verb, manifests).await?;
        assert_eq!(self.stored(manifests).await?, before, "{verb:?}");
        Ok(())
    }

    /// The fields that either side writes.
    async fn stored(&self, manifests: &[Value]) -> Result<Vec<Value>> {
        let mut stored = Vec::new();
        for manifest in manifests {
            let name = manifest["metadata"]["name"].as_str().unwrap();
            let mut service = without_ready(self.service(name).await?.made);
            let spec = service.spec.take().unwrap_or_default();
            let is_served = !service.finalizers().is_empty() && !allocated(&service).is_empty();
            ensure!(is_served == (spec.type_.as_deref() == Some("LoadBalancer")), "{service:?}");
            stored.push(json!({
                "metadata": {"annotations": service.annotations(), "labels": service.labels()},
                "spec": {"type": spec.type_, "loadBalancerIP": spec.load_balancer_ip, "ipFamilyPolicy": spec.ip_family_policy},
            }));
        }
        Ok(stored)
    }
}

/// A Service with this address annotation and these fields of the spec.
fn manifest(name: &str, annotation: Option<&str>, spec: &Value) -> Value {
    let mut service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "default"},
        "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]},
    });
    merge(&mut service["spec"], spec);
    if let Some(text) = annotation {
        service["metadata"]["annotations"] = json!({LOADBALANCER_IPS: text});
    }
    service
}

#[tokio::test]
async fn same_manifests_change_nothing_however_they_are_sent() -> Result<()> {
    let fixture = Fixture::start().await?;
    let dual = json!({"ipFamilyPolicy": "RequireDualStack"});
    let mut own_fields = manifest("own-fields", None, &json!({"loadBalancerIP": ""}));
    own_fields["metadata"]["labels"] = json!({"implementation": "nginx"});
    own_fields["metadata"]["annotations"] = json!({SERVICE_INTERFACE: "eth7"});
    let manifests = [
        manifest("blank", Some("192.0.2.71, 2001:db8::71"), &dual),
        manifest("zeros", Some("192.0.2.72,2001:DB8:0::0072"), &dual),
        manifest("by-spec", None, &json!({"loadBalancerIP": "192.0.2.73"})),
        manifest("pool", None, &dual),
        own_fields,
    ];
    for (first, again, count) in
        [(SERVER_SIDE, SERVER_SIDE, 5), (CLIENT_SIDE, CLIENT_SIDE, 5), (&["create"], REPLACE, 4)]
    {
        fixture.send(first, &manifests[..count]).await?;
        if first == CLIENT_SIDE {
            // Nothing records its empty spec.loadBalancerIP, so the provider fills that until the next apply.
            fixture.send(again, &manifests[..count]).await?;
        }
        fixture.check_stable(again, &manifests[..count]).await?;
        fixture.send(&["delete"], &manifests[..count]).await?;
    }
    Ok(())
}

#[tokio::test]
async fn edit_of_a_manifest_changes_none_of_its_other_fields() -> Result<()> {
    let fixture = Fixture::start().await?;
    let (nothing, spec) = (json!({}), |address: &str| json!({"loadBalancerIP": address}));
    let before = [
        manifest("annotation", Some("192.0.2.1"), &spec("192.0.2.1")),
        manifest("spec", Some("192.0.2.2"), &spec("192.0.2.2")),
        manifest("family", Some("192.0.2.3"), &nothing),
        manifest("type", Some("192.0.2.4"), &nothing),
        manifest("only-spec", None, &spec("192.0.2.5")),
    ];
    let after = [
        manifest("annotation", Some("192.0.2.11"), &spec("192.0.2.1")),
        manifest("spec", Some("192.0.2.2"), &spec("192.0.2.12")),
        manifest("family", Some("192.0.2.3"), &json!({"ipFamilyPolicy": "RequireDualStack"})),
        manifest("type", Some("192.0.2.4"), &json!({"type": "NodePort"})),
        manifest("only-spec", None, &spec("192.0.2.15")),
    ];
    for verb in [SERVER_SIDE, CLIENT_SIDE] {
        fixture.send(verb, &before).await?;
        fixture.send(verb, &after).await?;
        fixture.check_stable(verb, &after).await?;
        assert_eq!(fixture.addresses("only-spec").await?, ["192.0.2.15"]);
        fixture.send(&["delete"], &after).await?;
    }
    Ok(())
}

#[tokio::test]
async fn pool_address_is_pinned_without_conflict_and_changed_with_force() -> Result<()> {
    let fixture = Fixture::start().await?;
    let both = |annotation: &str, spec: &str| {
        [
            manifest("a", Some(annotation), &json!({})),
            manifest("b", None, &json!({"loadBalancerIP": spec})),
        ]
    };
    fixture.send(SERVER_SIDE, &["a", "b"].map(|name| manifest(name, None, &json!({})))).await?;
    let pinned = both("198.51.100.8", "198.51.100.9");
    // The provider records the pin once.
    fixture.send(SERVER_SIDE, &pinned).await?;
    fixture.check_stable(SERVER_SIDE, &pinned).await?;
    let moved = both("198.51.100.12", "198.51.100.13");
    let refusal = fixture.send(SERVER_SIDE, &moved).await.err().context("no conflict")?;
    ensure!(format!("{refusal:#}").contains("conflict"), "{refusal:#}");
    fixture.send(FORCED, &moved).await?;
    fixture.check_stable(SERVER_SIDE, &moved).await?;
    assert_eq!(fixture.addresses("b").await?, ["198.51.100.13"]);
    fixture.send(SERVER_SIDE, &both("198.51.100.14", "198.51.100.15")).await?;
    fixture.send(SERVER_SIDE, &[manifest("next", None, &json!({}))]).await?;
    assert_eq!(fixture.addresses("next").await?, ["198.51.100.8"]);
    Ok(())
}

#[tokio::test]
async fn replaced_service_keeps_its_pool_address_although_a_lower_one_is_free() -> Result<()> {
    let mut fixture = Fixture::start().await?;
    let services = ["a", "b"].map(|name| manifest(name, None, &json!({})));
    fixture.send(&["create"], &services).await?;
    fixture.send(&["delete"], &services[..1]).await?;
    fixture.send(REPLACE, &services[1..]).await?;
    assert_eq!(fixture.addresses("b").await?, ["198.51.100.9"]);

    // A provider that has not seen the Service before finds the address in its status.
    let service = fixture.service("b").await?;
    service.change_status(&json!({"loadBalancer": {"ingress": [{"ip": "198.51.100.9"}]}})).await?;
    fixture.provider.signal("TERM").await?;
    fixture.provider.ended(LATER).await?;
    let file = ScratchFile::with(&services[1].to_string())?;
    output(fixture.bare.kubectl(&["replace", "--filename", &file.path().to_string_lossy()]))
        .await?;
    ensure!(allocated(&service.now().await?).is_empty());
    fixture.provider = cloud_provider(fixture.bare.provider())?;
    assert_eq!(fixture.addresses("b").await?, ["198.51.100.9"]);
    Ok(())
}
