//! The cloud provider against an API server that fails on purpose: killed between any two of its writes, and answered
//! with everything that an API server may answer. No address is ever lost, and none is ever given twice.

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::Service;
use kube::Api;
use kube::api::{DeleteParams, ListParams};
use serde_json::json;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use tests::api_proxy::ApiProxy;
use tests::api_proxy::request::ApiRequest;
use tests::api_proxy::rules::{Fault, Rule};
use tests::api_server::Bare;
use tests::cluster::service::{NewService, TestService, allocated};
use tests::cluster::{LATER, wait};
use tests::local::{ScratchFile, cloud_provider};
use tests::process::Running;

/// Namespace of all Services here.
const NAMESPACE: &str = "shop";

/// A pool of two addresses, and the API server as the cloud provider sees it, through a proxy.
struct Scenario {
    bare: Bare,
    proxy: ApiProxy,
    kubeconfig: ScratchFile,
}

impl Scenario {
    async fn set() -> Result<Self> {
        let bare = Bare::start().await?;
        bare.make_namespace(NAMESPACE).await?;
        bare.set_pools(&json!({"cidr-global": "192.0.2.10/31"})).await?;
        let proxy = ApiProxy::start_on(bare.client.clone(), Ipv4Addr::LOCALHOST.into()).await?;
        let kubeconfig = proxy.kubeconfig()?;
        Ok(Self { bare, proxy, kubeconfig })
    }

    fn services(&self) -> Api<Service> {
        self.bare.services(NAMESPACE)
    }

    async fn expose(&self, name: &str) -> Result<TestService> {
        self.bare.create(NAMESPACE, NewService::called(name)).await
    }

    fn start(&self) -> Result<Running> {
        cloud_provider(self.kubeconfig.path())
    }

    /// A pool of two addresses and four Services, so that each address has to be given back and given again: every kind
    /// of write that there is.
    async fn play(&self) -> Result<()> {
        let first = self.expose("first").await?;
        first.allocated(LATER).await?;
        let second = self.expose("second").await?;
        second.allocated(LATER).await?;
        first.delete().await?;
        self.expose("third").await?.allocated(LATER).await?;
        second.change(&json!({"spec": {"type": "ClusterIP"}})).await?;
        let given_back = |service: &Service| {
            (allocated(service).is_empty()
                && service.metadata.finalizers.as_ref().is_none_or(Vec::is_empty))
            .then_some(())
        };
        second.becomes("an address given back", LATER, given_back).await?;
        self.expose("fourth").await?.allocated(LATER).await?;
        self.check().await
    }

    /// One more Service comes and goes, in the place of another.
    async fn play_on(&self) -> Result<()> {
        let services = self.services();
        services.delete("third", &DeleteParams::default()).await?;
        self.expose("fifth").await?.allocated(LATER).await?;
        self.check().await
    }

    /// No two Services have one address, and those that want one have one.
    async fn check(&self) -> Result<()> {
        let mut holders = BTreeMap::<IpAddr, String>::new();
        for service in self.services().list(&ListParams::default()).await? {
            let name = service.metadata.name.clone().unwrap_or_default();
            let addresses = allocated(&service);
            let spec = service.spec.context("a Service without spec")?;
            let wants = spec.type_.as_deref() == Some("LoadBalancer");
            ensure!(wants != addresses.is_empty(), "{name} has {addresses:?}");
            for address in addresses {
                ensure!(
                    spec.load_balancer_ip == Some(address.to_string()),
                    "{name}: annotation and spec differ"
                );
                if let Some(other) = holders.insert(address, name.clone()) {
                    bail!("{other} and {name} both have {address}");
                }
            }
        }
        Ok(())
    }

    /// Deletes all Services, so that the next round finds the addresses free.
    async fn clear(&self) -> Result<()> {
        for service in self.services().list(&ListParams::default()).await? {
            TestService::new(self.services(), &service).delete().await?;
        }
        Ok(())
    }
}

#[derive(Debug, Clone, Copy)]
enum Moment {
    BeforeTheWrite,
    AfterTheWrite,
}

/// Plays the scenario; the provider is killed at its write number `count`, and another one started.
async fn play_with_a_kill(scene: &Scenario, count: usize, moment: Moment) -> Result<()> {
    let rule = match moment {
        Moment::BeforeTheWrite => Rule::hold_request(ApiRequest::writes_service),
        Moment::AfterTheWrite => Rule::hold_answer(ApiRequest::writes_service),
    };
    let mut hits = scene.proxy.add(rule.after(count).times(1));
    let mut provider = scene.start()?;
    let killer = async {
        hits.reach(1, "held write", LATER).await?;
        provider.kill().await?;
        scene.start()
    };
    let (played, successor) = tokio::join!(scene.play(), killer);
    let successor = successor?;
    played.with_context(|| format!("the second provider said:\n{}", successor.last_lines()))?;
    scene.proxy.clear();
    scene.clear().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kill_between_writes_loses_and_duplicates_nothing() -> Result<()> {
    let scene = Scenario::set().await?;
    let mut undisturbed = scene.start()?;
    scene.play().await.with_context(|| undisturbed.last_lines())?;
    let writes = scene.proxy.count(ApiRequest::writes_service);
    assert!(
        writes >= 6,
        "four addresses given and two given back take at least six writes, not {writes}"
    );
    scene.clear().await?;
    undisturbed.kill().await?;
    for count in 0..writes {
        for moment in [Moment::BeforeTheWrite, Moment::AfterTheWrite] {
            let round = play_with_a_kill(&scene, count, moment).await;
            round.with_context(|| format!("killed {moment:?} number {count}"))?;
        }
    }
    println!("killed at each of {writes} writes, before and after it");
    Ok(())
}

fn renews_lease(request: &ApiRequest) -> bool {
    request.resource == "leases" && request.verb == "update"
}

fn lists_or_watches(request: &ApiRequest) -> bool {
    matches!(request.verb.as_str(), "list" | "watch")
}

const SLOW: Duration = Duration::from_secs(5);

fn faults() -> Vec<(Fault, usize)> {
    vec![
        (Fault::Answer(409), 2),
        (Fault::Answer(410), 2),
        (Fault::RetryAfter(1), 2),
        (Fault::Answer(500), 3),
        (Fault::DelayRequest(SLOW), 1),
        (Fault::DelayAnswer(SLOW), 1),
        (Fault::DropRequest, 2),
        (Fault::DropAnswer, 1),
    ]
}

/// Plays the scenario while the first requests that are `wanted` meet `fault`; those that are open already are cut first.
async fn play_with_a_fault(
    scene: &Scenario,
    fault: Fault,
    times: usize,
    wanted: fn(&ApiRequest) -> bool,
) -> Result<()> {
    let mut hits = scene.proxy.add(Rule::new(fault, wanted).times(times));
    scene.proxy.cut_connections();
    scene.play().await?;
    hits.reach(times, "this fault", LATER).await?;
    scene.play_on().await?;
    scene.proxy.clear();
    scene.clear().await
}

async fn survives(wanted: fn(&ApiRequest) -> bool) -> Result<()> {
    let scene = Scenario::set().await?;
    let provider = scene.start()?;
    for (fault, times) in faults() {
        let played = play_with_a_fault(&scene, fault.clone(), times, wanted).await;
        played.with_context(|| {
            format!("{times} × {fault:?}; the provider said:\n{}", provider.last_lines())
        })?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn write_faults_lose_and_duplicate_nothing() -> Result<()> {
    survives(ApiRequest::writes_service).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renewal_faults_lose_and_duplicate_nothing() -> Result<()> {
    survives(renews_lease).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_faults_lose_and_duplicate_nothing() -> Result<()> {
    survives(lists_or_watches).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_reads_all_addresses_before_allocating() -> Result<()> {
    let scene = Scenario::set().await?;
    let mut first = scene.start()?;
    let old = scene.expose("old").await?;
    let given = old.allocated(LATER).await?;
    first.kill().await?;
    // Its first list of Services comes late; the ConfigMap and the Lease are there at once.
    let late = |request: &ApiRequest| request.resource == "services" && request.verb == "list";
    let mut hits =
        scene.proxy.add(Rule::new(Fault::DelayRequest(Duration::from_secs(2)), late).times(1));
    let second = scene.start()?;
    let new = scene.expose("new").await?;
    hits.reach(1, "late list", LATER).await?;
    let address = new.allocated(LATER).await.with_context(|| second.last_lines())?;
    assert_ne!(address, given);
    assert_eq!(allocated(&old.now().await?), given);
    wait::answer("a sound end", LATER, || scene.check()).await
}
