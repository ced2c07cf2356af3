//! Cases of the planner, one file each: `tests/unit/planner/cases/<sentence>.yaml`.
//!
//! ```yaml
//! why: Why the result is right.
//! config: {vip_leaderelection: true}   # as environment variables; svc_enable is already true
//! steps:
//!   - given:                           # what happens, in this order
//!       - {kind: Service, metadata: …, spec: …}
//!       - {defaultRoute: eth1}
//!     seconds: 2                       # time that passes then; 0 by default
//!     plan:                            # the result; what is not named here is not compared
//!       vips: {eth1: {default: [192.0.2.10]}}
//! ```
//!
//! This node is `n1`. Its interface `eth0` has the default route, and the lists of Services, EndpointSlices, Nodes and
//! interfaces are complete. Hellos of `n2` and `n3` arrive. With `start: empty`, nothing of this is known yet.
//!
//! **`given`**: Services, EndpointSlices and Nodes as `kubectl get -o yaml` prints them, with the fields that matter, or
//! one of these; each replaces what was known of its subject:
//!
//! | fact | |
//! | --- | --- |
//! | `endpoints: {shop/web: [n1, n2]}` | an EndpointSlice for each Service, with a ready endpoint on each of these nodes |
//! | `deleted: {kind: Service, namespace: shop, name: web}` | a Kubernetes object is deleted |
//! | `listed: [Services, EndpointSlices, Nodes, interfaces]` | these initial lists are complete; `Endpoints`: the role allows only these, in place of slices |
//! | `forbidden: [EndpointSlices, Nodes, pools]` | RBAC forbids to read these |
//! | `link: {name: eth0, up: true, ethernet: true}` | an interface; both are `true` by default |
//! | `linkRemoved: eth0` | an interface is removed |
//! | `defaultRoute: eth0` | interface of the default route; `null`: none |
//! | `address: {link: lo, address: 192.0.2.40/32, ours: true}` | an address on an interface; `ours`: configured by kube-vip |
//! | `owned: {eth0: {default: [192.0.2.10]}}` | VIP groups that this node owns, with the VIPs it may announce |
//! | `discovering: eth0` | this node owns nothing there and does not know the other nodes yet |
//! | `takenOver: {eth0: [default]}` | groups that another node has just taken over from this one |
//! | `healthierNodes: {eth0: [n2]}` | nodes that are healthier than this one, for Services and for the control plane |
//! | `announced: {eth0: [192.0.2.10]}` | VIPs that are configured on an interface and announced there |
//! | `apiServer: healthy` | API server of this host: `healthy`, `slow`, `unresponsive` or `down` (at first) |
//! | `kubeProxy: healthy` | kube-proxy of this host: `healthy` or `failing` |
//! | `controlPlaneAddresses: [192.0.2.40]` | the control-plane addresses, after DNS lookup |
//! | `lookedUp: {web.example.com: [192.0.2.10]}` | answers to DNS lookups for Services; a text is an error |
//! | `nodeAddresses: {n2: [192.0.2.1]}` | the addresses of all Nodes |
//! | `apiServerAddresses: [192.0.2.1]` | the addresses of all API servers |
//! | `clusterIps: {default/kubernetes: [10.96.0.1]}` | cluster IPs of Services of any type |
//! | `heard: [n2]` | other nodes whose hellos arrive on `eth0` |
//! | `heardOn: {n2: [eth0, eth1]}` | the same with the interfaces |
//! | `subnets: {nodes: {n1: 192.0.2.0/24}, expired: []}` | subnets that nodes have published for their `eth0`, separated by spaces, and those that nobody renews; `probers: {192.0.2.0/24: n1}`: who probes routed addresses; `unlisted: true`: that is not known yet |
//! | `conflict: 192.0.2.10` | another host keeps answering for this address |
//! | `probed: {192.0.2.10: true}` | whether a host answers for addresses that no election probes |
//! | `unusedGateways: [203.0.113.1]` | gateways of pools that no route of the node uses |
//! | `unrouted: [203.0.113.96/28]` | addresses of pools for which the kernel has refused the routes to the gateway |
//! | `pools: {cidr-shop: 192.0.2.8/29}` | the ConfigMap with pools and peers; `null`: it does not exist |
//! | `gateways: {eth0: [192.0.2.1]}` | gateways of the default routes |
//! | `passwords: {tor: secret}` | password files of BGP peers; `null`: missing |
//! | `router: {192.0.2.10:80/TCP: {forwards: 203.0.113.1:80}}` | answers of the router to port mappings; also `taken` and `removed` |
//! | `leased: {UID: [192.0.2.10]}` | what the DHCP clients of this node have, by Service UID or control-plane name; a text is a problem |
//! | `cloud: {192.0.2.10: assigned}` | state of owned addresses in the cloud; another text is a problem |
//! | `shutdown: true` | this process is asked to stop |
//!
//! **`plan`**: an empty value means that there must be nothing. Groups are named `default` (all Services without a group
//! of their own), `192.0.2.10` (Services that move alone, by their lowest address), `dns:web.example.com` (by their DNS name), `shop/red` (by
//! their Lease) and `controlPlane`; those on other interfaces end with `@eth1` or `@198.51.100.0/24`, those of a pool with `@pool:dmz`.
//!
//! | key | |
//! | --- | --- |
//! | `vips: {eth0: {default: [192.0.2.10]}}` | VIP groups that this node may own and announce by ARP and NDP |
//! | `routedVips: {eth0: {default: [192.0.2.10]}}` | the same for VIPs that are reached by routes; the interface is that of the election |
//! | `candidates: {192.0.2.10: {n1: healthy, n2: excluded}}` | groups that only these nodes may own |
//! | `services: {default: [shop/web]}` | Services of each group |
//! | `mainGroups: {services: default}` | group that stands for all others in hellos, by role |
//! | `health: healthy` | health of this node for Services: `healthy`, `excluded` or `failing` |
//! | `controlPlaneHealth: healthy` | health for the control plane: `healthy`, `slow`, `unresponsive` or `down` |
//! | `unhealthyNodes: {n3: excluded}` | health of other nodes, where hellos do not reach all of them |
//! | `withheldVips: [192.0.2.10]` | addresses that the pools keep out of all elections and routes |
//! | `onlyNode: true` | the cluster has no other node |
//! | `incomplete: true` | initial lists are missing |
//! | `routesIncomplete: true` | health or ownership is not known yet, so routes may be missing |
//! | `withdrawStaleRoutes: true` | routes of a previous process that are not in the plan are withdrawn |
//! | `openPorts: {192.0.2.10: [80/TCP]}` | ports that the packet filter lets through; `all` |
//! | `restrictedPorts: {192.0.2.10: {80/TCP: [10.0.0.0/8]}}` | the clients that ports with source ranges admit |
//! | `answersPing: [192.0.2.10]` | routed VIPs at which this node answers ping |
//! | `silentToProbes: [192.0.2.10]` | attached VIPs that do not reply to the ping of a probe |
//! | `flushConntrack: [192.0.2.10]` | VIPs whose connections are forgotten at a takeover |
//! | `peers: {198.51.100.254: {localAS: 65000}}` | BGP peers; of each, only the fields named here are compared |
//! | `routes: {192.0.2.10/32: {med: 10}}` | routes announced by BGP, with all their attributes |
//! | `draining: [192.0.2.10/32]` | routes to withdraw after two seconds, because other nodes serve the VIP |
//! | `peerRoutes: {192.0.2.1: {192.0.2.10/32: {}}}` | routes for each peer of the ConfigMap |
//! | `peerProblems: [tor]` | peers of the ConfigMap that this node warns about |
//! | `tableRoutes: {eth0: [192.0.2.10]}` | routes in the kernel table |
//! | `soleVips: [192.0.2.10]` | during shutdown, VIPs whose routes outlast the process |
//! | `configured: {lo: [192.0.2.40]}` | VIPs to configure on an interface without announcing them there |
//! | `configuredElsewhere: [192.0.2.10]` | routed VIPs without an owner that only other nodes configure |
//! | `dnsNames: [web.example.com]` | DNS names of Services to look up |
//! | `portMappings: {192.0.2.10:80/TCP: 3600s}` | what this node asks of the router: a lease, or `remove` |
//! | `dhcp: {vip-UID: held for UID}` | DHCP leases by interface name: `held` by this node or `standby`, and their Services |
//! | `statuses: {shop/web: {ingress: [192.0.2.10]}}` | Services to update; of each, only the fields named here are compared |
//! | `labels: {example.com/label: null}` | labels of this Node to change; `null`: remove |
//! | `warnings: {shop/web: {reason: AddressTaken, mentions: shop/b}}` | Events of Services; compared like `statuses` |
//! | `delayedWarnings: {shop/web: {reason: NoEndpoints}}` | the same for those that are reported after ten seconds |
//! | `conditions: {shop/web: False NoEndpoints}` | status and reason of the condition `kube-vip.io/Ready` that this node writes within ten seconds |
//! | `notAnnounced: {shop/web: noEndpoints}` | the Services that `/status` does not call announced, each with its `cause` |
//! | `probes: [192.0.2.10]` | addresses to probe before they go into a status |
//! | `requestedInterfaces: [eth1]` | interfaces that only Services need |
//! | `poolGateways: {eth1: [203.0.113.1]}` | gateways of pools, which the election asks as witnesses |
//! | `vlans: [eth1.200]` | VLAN interfaces to create |
//! | `routedToGateway: {eth1: [203.0.113.96/28]}` | addresses whose return traffic goes to the gateway of their pool |
//! | `problems: [no default route]` | problems of this node |
//!
//! A step that expects a warning has to name `conditions` and `notAnnounced`, too: all three follow from one judgement.
//!
//! Fields of a status: `ingress`, `ports` and `ipMode` of its entries, `shared` (addresses that another Service had first), `usedByNodes`, `pool` (its record), `node`, `epoch`, `portMappings` and `resourceVersion`; `null` is
//! a field that stays as it is. Fields of a peer: `port`, `localAS`, `peerAS`, `routerID`, `password`, `source`,
//! `families`, `nextHops`, `holdSeconds`, `keepaliveSeconds`, `maxHops`, `bfd`, `role`, `gracefulNotification` and
//! `attributes`. Fields of a warning: `reason`, `uid` and `mentions`, a part of its text; several reasons are separated by spaces.

#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "tests"
)]

mod dhcp;
mod given;
mod group;
mod port_mapping;
mod view;

use announcer::config::{self, Environment};
use announcer_core::model::config::Config;
use announcer_core::planner::problems::warning_schedule::WARNING_DELAY;
use announcer_core::planner::{Plan, Planner, StatusUpdate};
use anyhow::{Context, Result, anyhow, ensure};
use given::Given;
use serde::Deserialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use types::state_machine::{StateMachine, Time};

const CASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/unit/planner/cases");
/// The plan after a written status comes this much later, and belongs to its step.
const REPORT_DELAY: Duration = Duration::from_millis(100);
/// Tables of `plan` that name some fields of an entry.
const PARTIAL: [&str; 4] = ["peers", "statuses", "warnings", "delayedWarnings"];
/// Tables of `plan` by Service.
const BY_SERVICE: [&str; 3] = ["statuses", "warnings", "delayedWarnings"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    why: String,
    #[serde(default)]
    config: BTreeMap<String, Value>,
    #[serde(default)]
    start: Start,
    steps: Vec<Step>,
}

#[derive(Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum Start {
    #[default]
    Usual,
    Empty,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Step {
    given: Vec<Value>,
    #[serde(default)]
    seconds: u64,
    plan: Map<String, Value>,
}

#[test]
fn every_case_gives_its_plan() {
    let mut files: Vec<_> =
        fs::read_dir(CASES).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    assert!(!files.is_empty(), "no cases in {CASES}");
    let check = |file: &PathBuf| check(file).with_context(|| file.display().to_string()).err();
    let failures: Vec<_> =
        files.iter().filter_map(check).map(|error| format!("{error:#}")).collect();
    assert!(failures.is_empty(), "{} cases fail:\n\n{}", failures.len(), failures.join("\n\n"));
}

fn check(file: &Path) -> Result<()> {
    let name = file.file_stem().unwrap_or_default().to_string_lossy();
    let plain = |letter: char| matches!(letter, 'a'..='z' | '0'..='9' | '-');
    ensure!(name.chars().all(plain), "the name may have lower-case letters, digits and dashes");
    ensure!(name.split('-').count() > 2, "the name is not a sentence");
    ensure!(file.extension().is_some_and(|extension| extension == "yaml"), "not a YAML file");
    let case: Case =
        serde_saphyr::from_str(&fs::read_to_string(file)?).map_err(|error| anyhow!("{error}"))?;
    ensure!(case.why.len() > 40, "\"why\" says too little");
    ensure!(!case.steps.is_empty(), "no steps");
    run(&case)
}

/// A planner that has got the facts of some steps.
struct Run<'a> {
    planner: Planner,
    given: Given<'a>,
    now: Time,
    plan: Plan,
}

impl<'a> Run<'a> {
    fn after(steps: &[Step], start: &Start, config: &'a Config) -> Result<Self> {
        let (planner, given) = (Planner::new(config.clone()), Given::new(config));
        let mut run = Self { planner, given, now: Time::START, plan: Plan::default() };
        if *start == Start::Usual {
            for event in run.given.usual_start()? {
                run.planner.handle_input(run.now, event);
            }
        }
        for step in steps {
            for entry in &step.given {
                for event in run.given.events(entry).with_context(|| entry.to_string())? {
                    run.planner.handle_input(run.now, event);
                }
            }
            run.wait(Duration::from_secs(step.seconds));
        }
        Ok(run)
    }

    fn wait(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(timeout) = self.planner.next_timeout().filter(|at| *at <= end + REPORT_DELAY)
        {
            self.now = timeout;
            if let Some(next) = self.planner.handle_timeout(timeout).pop() {
                self.plan = next;
            }
        }
        self.now = self.now.max(end);
    }
}

/// Compares the plan after each step. The steps before it are played anew, because waiting for the conditions takes time.
fn run(case: &Case) -> Result<()> {
    let config = config(&case.config)?;
    for (index, step) in case.steps.iter().enumerate() {
        let place = || format!("step {}", index + 1);
        let mut run =
            Run::after(&case.steps[..=index], &case.start, &config).with_context(place)?;
        let mut found = view::readable(&without_ready(run.plan.clone(), &run.planner), &config);
        found.insert("notAnnounced".to_owned(), view::not_announced(&run.planner));
        run.wait(WARNING_DELAY);
        found.insert("conditions".to_owned(), view::conditions(&run.plan));
        ensure!(!step.plan.is_empty(), "{}: nothing is compared", place());
        let expects =
            |key| step.plan.get(key).and_then(Value::as_object).is_some_and(|all| !all.is_empty());
        if expects("warnings") || expects("delayedWarnings") {
            for key in ["conditions", "notAnnounced"] {
                ensure!(step.plan.contains_key(key), "{}: add {key}: {}", place(), found[key]);
            }
        }
        for (key, expected) in &step.plan {
            let known =
                !BY_SERVICE.contains(&key.as_str()) || run.given.knows_services_of(expected);
            ensure!(known, "{}: {key} names a Service that was not given: {expected}", place());
            let found = found.get(key).with_context(|| format!("unknown key {key}"))?;
            compare(key, expected, found).with_context(place)?;
        }
    }
    Ok(())
}

/// Takes the condition `kube-vip.io/Ready` out of the writes of `plan`. It has a key of its own, and the Services of case files lack it.
fn without_ready(mut plan: Plan, planner: &Planner) -> Plan {
    let cluster = &planner.state().common.cluster;
    plan.writes.status_updates.retain(|key, update| {
        let known = cluster.service(key).and_then(|service| service.conditions.as_deref());
        if let Some(conditions) =
            update.conditions.as_mut().filter(|conditions| conditions.ready.is_some())
        {
            conditions.set_ready(None);
            update
                .conditions
                .take_if(|conditions| **conditions == known.cloned().unwrap_or_default());
        }
        *update != StatusUpdate { version: update.version.clone(), ..StatusUpdate::default() }
    });
    plan
}

/// Returns the configuration of node `n1` for `settings`, as the program reads them.
fn config(settings: &BTreeMap<String, Value>) -> Result<Config> {
    let table = config::all_options();
    let mut environment = BTreeMap::from([("svc_enable".to_owned(), "true".to_owned())]);
    for (name, value) in settings {
        ensure!(table.iter().any(|setting| setting.variable == name), "unknown setting {name}");
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        environment.insert(name.clone(), text);
    }
    let environment = environment.into_iter().collect();
    let around = Environment {
        variables: environment,
        host_name: "n1".to_owned(),
        ..Environment::default()
    };
    let read = config::parse_config(&[], &around)?;
    ensure!(read.warnings.is_empty(), "{}", read.warnings.join("\n"));
    Ok(read.planner)
}

fn compare(key: &str, expected: &Value, found: &Value) -> Result<()> {
    let equal = match (expected, found) {
        (Value::Object(expected), Value::Object(found)) if PARTIAL.contains(&key) => {
            let same =
                |(name, entry)| found.get(name).is_some_and(|actual| has_fields(actual, entry));
            expected.len() == found.len() && expected.iter().all(same)
        }
        _ => expected == found,
    };
    ensure!(equal, "{key} should be\n  {expected}\nbut is\n  {found}");
    Ok(())
}

/// Returns `true` if `found` has all fields of `expected`; `mentions` is a part of its text.
fn has_fields(found: &Value, expected: &Value) -> bool {
    let Some(expected) = expected.as_object() else { return false };
    expected.iter().all(|(field, value)| match field.as_str() {
        "mentions" => found["text"].as_str().unwrap().contains(value.as_str().unwrap()),
        _ => found.get(field) == Some(value),
    })
}
