//! `kubectl vip status`: the installation on one screen, and a row for each Service.

use crate::args::Args;
use crate::chain::Diagnosis;
use crate::facts::service::ServiceFacts;
use crate::facts::{ConfigMapState, Facts};
use crate::gather::{Subject, gather};
use crate::output::{Level, Report, Style, count, line};
use cloud_provider::commands::installation::pods::Workload;
use ipam::report::findings::{Rule, Severity};
use ipam::report::pools_report::PoolCount;
use serde::Serialize;
use shared::cli::format_table;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::process::ExitCode;
use types::reason::Reason;
use types::text::short_list;

/// Most rows of one kind above the Services, so that they fit a screen. JSON has all.
const MAX_ROWS_OF_A_PART: usize = 8;

/// The output.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Status {
    /// Nothing is wrong.
    ok: bool,
    /// What the first lines of the text say.
    checks: Vec<Check>,
    pods: Vec<PodRow>,
    config_map: String,
    pools: Vec<PoolCount>,
    services: Vec<ServiceRow>,
    notes: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Check {
    /// Such as `BGP`.
    part: &'static str,
    level: Level,
    message: String,
}

#[derive(Debug, Serialize)]
struct PodRow {
    program: &'static str,
    pod: String,
    node: String,
    version: String,
    ready: bool,
}

#[derive(Debug, Serialize)]
struct ServiceRow {
    namespace: String,
    name: String,
    addresses: Vec<IpAddr>,
    pool: Option<String>,
    node: Option<String>,
    level: Level,
    reason: Option<String>,
    message: Option<String>,
}

/// A level with its sentence.
type Row = (Level, String);

pub(crate) async fn run(args: &Args<'_>) -> Result<ExitCode, String> {
    let api = args.connect().await?;
    let namespace = args.namespace.clone().filter(|_| !args.all_namespaces);
    let facts = gather(&api, args, Subject::Services(namespace)).await?;
    Ok(Status::new(&facts).print(args))
}

impl Status {
    pub(crate) fn new(facts: &Facts) -> Self {
        let diagnosis = Diagnosis::new(facts);
        let services: Vec<_> =
            facts.services.iter().map(|service| service_row(&diagnosis, service)).collect();
        let parts = [
            ("kube-vip", announcer_rows(facts)),
            ("cloud provider", provider_rows(facts)),
            ("ConfigMap", config_map_rows(facts)),
            ("pool", pool_rows(facts)),
            ("BGP", bgp_rows(facts)),
            ("control plane", control_plane_rows(facts)),
            ("externalIPs", external_ips_rows(facts)),
        ];
        let mut checks = Vec::new();
        for (part, rows) in parts {
            checks.extend(rows.into_iter().map(|(level, message)| Check { part, level, message }));
        }
        let mut levels =
            checks.iter().map(|row| row.level).chain(services.iter().map(|row| row.level));
        let pods = facts.workloads.iter().flatten().flat_map(|workload| &workload.pods);
        let pods = pods.map(|pod| PodRow {
            program: if pod.container.is_announcer {
                "kube-vip"
            } else {
                "kube-vip-cloud-provider"
            },
            pod: pod.key.to_string(),
            node: pod.node.clone(),
            version: pod.version.clone(),
            ready: facts.fault_of(pod).is_none(),
        });
        Self {
            ok: !facts.are_services_unread && !levels.any(Level::is_wrong),
            checks,
            pods: pods.collect(),
            config_map: facts.pools.key.to_string(),
            pools: facts
                .pools
                .report
                .as_ref()
                .map(|report| report.pools.clone())
                .unwrap_or_default(),
            services,
            notes: facts.notes.clone(),
        }
    }
}

fn workload_rows(facts: &Facts, workload: &Workload) -> Vec<Row> {
    let faults = facts.faults_of(workload);
    let total = workload.pods.len();
    let ready = total - faults.values().map(Vec::len).sum::<usize>();
    let mut versions: BTreeMap<&str, usize> = BTreeMap::new();
    for pod in &workload.pods {
        *versions.entry(&pod.version).or_default() += 1;
    }
    let is_mixed = versions.len() > 1;
    let versions = short_list(versions.into_iter().map(|(version, pods)| {
        if is_mixed { format!("{version} ({pods})") } else { version.to_owned() }
    }));
    let level = match ready {
        0 => Level::Fails,
        _ if ready < total => Level::Warning,
        _ => Level::Ok,
    };
    let pods = count(total, "pod");
    let mut rows =
        vec![(level, format!("{ready} of {pods} ready, version {versions}, {}", workload.name))];
    rows.extend(workload.denied_message().map(|message| (Level::Fails, message)));
    rows.extend(
        faults.into_iter().map(|(fault, on)| (level, format!("{}: {fault}", short_list(on)))),
    );
    rows.extend(facts.silences_of(workload).into_iter().map(|silence| (Level::Warning, silence)));
    let mut warnings: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (node, warning) in facts.nodes_without_hellos(workload) {
        warnings.entry(warning).or_default().push(node);
    }
    for (pod, summary) in facts.summaries_of(workload) {
        for warning in &summary.warnings {
            warnings.entry(warning.clone()).or_default().push(&pod.node);
        }
    }
    rows.extend(
        warnings
            .into_iter()
            .map(|(warning, nodes)| (Level::Warning, format!("{}: {warning}", short_list(nodes)))),
    );
    rows
}

fn announcer_rows(facts: &Facts) -> Vec<Row> {
    if facts.workloads.is_none() {
        return vec![(Level::Unknown, "its pods cannot be listed".to_owned())];
    }
    let rows: Vec<_> =
        facts.announcers().flat_map(|workload| workload_rows(facts, workload)).collect();
    if !rows.is_empty() {
        return rows;
    }
    let pools = || facts.pools.pools.valid();
    let has_only_node_pools =
        pools().next().is_some() && pools().all(|pool| pool.node_pool.is_some());
    vec![match &facts.announcer_leader {
        Some(leader) => (Level::Unknown, format!("no pod was found, but {leader} holds its Lease")),
        None if has_only_node_pools => {
            (Level::Skipped, "not installed: the addresses of nodes need none".to_owned())
        }
        None => (Level::Fails, "no pod was found: apply manifests/announcer.yaml".to_owned()),
    }]
}

fn provider_rows(facts: &Facts) -> Vec<Row> {
    if facts.workloads.is_none() {
        return vec![(Level::Unknown, "its pods cannot be listed".to_owned())];
    }
    let rows: Vec<_> =
        facts.providers().flat_map(|workload| workload_rows(facts, workload)).collect();
    if !rows.is_empty() {
        return rows;
    }
    vec![match (&facts.provider.workload, &facts.provider.leader) {
        (Some(workload), _) => (Level::Fails, format!("the {workload} has no pod")),
        (None, Some(leader)) => {
            (Level::Unknown, format!("no pod was found, but {leader} holds its Lease"))
        }
        // It is optional. A Service that needs it says so.
        (None, None) => {
            (Level::Skipped, "not installed: each Service names its address".to_owned())
        }
    }]
}

fn config_map_rows(facts: &Facts) -> Vec<Row> {
    let pools = &facts.pools;
    let key = &pools.key;
    let provider = &facts.provider;
    let has_provider = provider.workload.is_some() || facts.providers().next().is_some();
    let mut rows = vec![match pools.state {
        ConfigMapState::Unread => (Level::Unknown, format!("{key} cannot be read")),
        _ if pools.has_no_pool() && has_provider && !provider.has_cloud => {
            (Level::Warning, pools.no_pool_message())
        }
        ConfigMapState::Missing => (Level::Skipped, format!("{key} does not exist")),
        ConfigMapState::Exists => (Level::Ok, key.to_string()),
    }];
    for finding in &pools.findings {
        // The other warnings are about what may be intended; `check` has them.
        if finding.rule.severity() == Severity::Error {
            rows.push((Level::Fails, finding.to_string()));
        } else if finding.rule == Rule::KeyUnknown {
            rows.push((Level::Warning, finding.to_string()));
        }
    }
    rows
}

fn pool_rows(facts: &Facts) -> Vec<Row> {
    let row = |pool: &PoolCount| {
        let PoolCount { pool: key, family, .. } = pool;
        let usage = match pool.counts {
            Some(counts) => format!("{} of {} {family} addresses used", counts.used, counts.size),
            None => format!("{family} addresses from DHCP"),
        };
        let how = pool.announcement.as_ref().map(|how| format!("; {how}")).unwrap_or_default();
        // A full pool is no fault until a Service waits.
        (Level::Ok, format!("{key}: {usage}{how}"))
    };
    let pools = facts.pools.report.iter().flat_map(|report| &report.pools);
    let node_pools = facts.pools.report.iter().flat_map(|report| &report.node_pools).map(|used| {
        let (ports, services) = (short_list(&used.ports), count(used.services.len(), "Service"));
        (Level::Ok, format!("{}: the addresses of nodes, ports {ports}; {services}", used.pool))
    });
    pools.filter(|pool| pool.shadowed_by.is_none()).map(row).chain(node_pools).collect()
}

/// Says `text`, unless the pods that would know cannot be listed.
fn nothing_found(facts: &Facts, text: &str) -> Row {
    match facts.workloads {
        Some(_) => (Level::Skipped, text.to_owned()),
        None => (Level::Unknown, "not known without the pods".to_owned()),
    }
}

fn bgp_rows(facts: &Facts) -> Vec<Row> {
    let pods = facts.announcers().flat_map(|workload| &workload.pods);
    let mut sessions: BTreeMap<(&str, Option<&str>), Vec<&str>> = BTreeMap::new();
    for pod in pods.clone() {
        let status = facts.answers.get(&pod.key).and_then(|answers| answers.bgp.as_ref());
        for session in status.iter().flat_map(|status| &status.peers) {
            sessions.entry((&session.peer, session.fault())).or_default().push(&pod.node);
        }
    }
    let rows = sessions.into_iter().map(|((peer, fault), nodes)| match fault {
        None => (Level::Ok, format!("{peer}: established with {}", short_list(nodes))),
        Some(fault) => {
            (Level::Fails, format!("{peer}: no session with {}: {fault}", short_list(nodes)))
        }
    });
    let mut rows: Vec<_> = rows.collect();
    let has_peers = facts.pools.pools.peers().next().is_some()
        || facts
            .announcers()
            .any(|workload| workload.container.switch("bgp", "bgp_enable") == Some(true));
    let (asked, all) = (facts.answers.len(), pods.count());
    if (has_peers || !rows.is_empty()) && asked < all {
        rows.push((Level::Unknown, format!("{asked} of {} were asked", count(all, "pod"))));
    }
    if rows.is_empty() {
        rows.push(nothing_found(facts, "no sessions"));
    }
    rows
}

fn control_plane_rows(facts: &Facts) -> Vec<Row> {
    let mut rows = Vec::new();
    for workload in facts.announcers() {
        let Some(address) = workload.control_plane_address() else { continue };
        let answers = workload.pods.iter().filter_map(|pod| facts.answers.get(&pod.key));
        let groups = answers.flat_map(|answer| &answer.status).flat_map(|status| &status.groups);
        let group = groups
            .filter(|group| !group.role.is_services())
            .min_by_key(|group| group.owner.is_none());
        let holder = facts.control_plane_leases.first().map(|lease| &lease.holder);
        let is_working = workload.pods.iter().any(|pod| facts.fault_of(pod).is_none());
        rows.push(match (group, group.map_or(holder, |group| group.owner.as_ref())) {
            (_, Some(owner)) => (Level::Ok, format!("{address} on {owner}")),
            (None, None) if is_working && workload.may_use_bgp() => {
                (Level::Ok, format!("{address} by BGP"))
            }
            (None, None) if is_working => {
                (Level::Unknown, format!("{address}; no node has named its owner"))
            }
            _ => (Level::Fails, format!("{address} has no owner: run kubectl vip doctor")),
        });
    }
    if rows.is_empty() {
        // kube-vip may run there as a service of the host.
        let leases = facts.control_plane_leases.iter();
        rows.extend(leases.map(|lease| {
            (Level::Ok, format!("{} on {}", short_list(&lease.addresses), lease.holder))
        }));
    }
    if rows.is_empty() {
        rows.push(nothing_found(facts, "no address from kube-vip"));
    }
    rows
}

/// These Services may be of any type, and so have no row of their own.
fn external_ips_rows(facts: &Facts) -> Vec<Row> {
    let warnings = facts.pools.report.iter().flat_map(|report| &report.unsafe_external_ips);
    warnings.map(|(key, warning)| (Level::Warning, format!("{key}: {warning}"))).collect()
}

fn service_row(diagnosis: &Diagnosis<'_>, service: &ServiceFacts) -> ServiceRow {
    let chain = diagnosis.chain(service);
    let broken = chain.first_broken().map(|(_, link)| link.clone());
    let level = broken.as_ref().map_or(Level::Ok, |link| link.level);
    let key = &service.service.key;
    ServiceRow {
        namespace: key.namespace.to_string(),
        name: key.name.to_string(),
        addresses: if chain.is_left_alone { service.published() } else { chain.addresses },
        pool: chain.pool,
        node: chain.owner,
        level: if chain.is_left_alone { Level::Skipped } else { level },
        reason: broken.as_ref().and_then(|link| link.reason.clone()),
        message: broken.filter(|_| !chain.is_left_alone).map(|link| link.message),
    }
}

impl ServiceRow {
    fn cells(&self) -> [String; 6] {
        let or_dash = |text: &Option<String>| text.as_deref().unwrap_or("-").to_owned();
        // A Service on the nodes has many. One of each family fits a terminal, and JSON has all.
        let shown = if self.addresses.len() > 2 { 1 } else { 2 };
        let mut addresses: Vec<_> =
            self.addresses.iter().take(shown).map(ToString::to_string).collect();
        if self.addresses.len() > shown {
            addresses.push(format!("+{}", self.addresses.len() - shown));
        }
        let ready = match self.level {
            Level::Ok | Level::Warning => "yes",
            Level::Fails => "no",
            Level::Skipped | Level::Unknown => "-",
        };
        let mut reason = self.reason.clone().unwrap_or_default();
        if self.level == Level::Skipped
            && !matches!(reason.parse(), Ok(Reason::Ignored | Reason::Deleting))
        {
            "served by another load balancer".clone_into(&mut reason);
        }
        [
            format!("{}/{}", self.namespace, self.name),
            or_dash(&Some(addresses.join(",")).filter(|list| !list.is_empty())),
            or_dash(&self.pool),
            or_dash(&self.node),
            ready.to_owned(),
            reason,
        ]
    }
}

impl Status {
    fn checks_text(&self, style: Style) -> String {
        let mut text = String::new();
        for checks in self.checks.chunk_by(|one, other| one.part == other.part) {
            let mut shown: Vec<&Check> = checks.iter().collect();
            if shown.len() > MAX_ROWS_OF_A_PART {
                shown.sort_by_key(|check| std::cmp::Reverse(check.level));
            }
            for Check { part, level, message } in shown.iter().take(MAX_ROWS_OF_A_PART) {
                text += &style.row(*level, &format!("{part:<17}{message}"));
            }
            if let Some(Check { part, level, .. }) = shown.get(MAX_ROWS_OF_A_PART) {
                let more = shown.len() - MAX_ROWS_OF_A_PART;
                text +=
                    &style.row(*level, &format!("{part:<17}and {more} more, which -o json lists"));
            }
        }
        text
    }

    fn verdict(&self) -> Row {
        let ours = self.services.iter().filter(|row| row.level != Level::Skipped);
        let ready = ours.clone().filter(|row| row.level != Level::Fails).count();
        let counted = format!("{ready} of {} ready.", count(ours.clone().count(), "Service"));
        let worst =
            ours.filter(|row| row.level.is_wrong()).min_by_key(|row| row.level != Level::Fails);
        match worst {
            Some(ServiceRow { namespace, name, level, .. }) => {
                (*level, format!("{counted} Next: kubectl vip explain {namespace}/{name}"))
            }
            None if self.ok && !self.notes.is_empty() => {
                (Level::Ok, format!("{counted} Nothing is wrong in what could be read."))
            }
            None if self.ok => (Level::Ok, format!("{counted} Nothing is wrong.")),
            None => (Level::Warning, format!("{counted} Not all is well: see the first lines.")),
        }
    }
}

impl Report for Status {
    fn text(&self, style: Style) -> String {
        let mut text = self.checks_text(style);
        if !self.services.is_empty() {
            let rows: Vec<_> = self.services.iter().map(ServiceRow::cells).collect();
            let table =
                format_table(["SERVICE", "ADDRESS", "POOL", "NODE", "READY", "REASON"], &rows);
            let levels = [Level::Ok].into_iter().chain(self.services.iter().map(|row| row.level));
            text.push('\n');
            for (row, level) in table.lines().zip(levels) {
                // Only what needs attention has a colour.
                text += &if level == Level::Ok { row.to_owned() } else { style.paint(level, row) };
                text.push('\n');
            }
        }
        // Below the table, where a long line shifts no column.
        let mut messages = String::new();
        for ServiceRow { namespace, name, level, reason, message, .. } in &self.services {
            if let Some(message) = message {
                let reason =
                    reason.as_ref().map(|reason| format!("{reason}: ")).unwrap_or_default();
                messages += &style.row(*level, &format!("{namespace}/{name}: {reason}{message}"));
            }
        }
        if !messages.is_empty() {
            text = format!("{text}\n{messages}");
        }
        let (level, verdict) = self.verdict();
        format!("{text}\n{}\n", style.paint(level, &line(&verdict)))
    }

    fn is_well(&self) -> bool {
        self.ok
    }

    fn notes(&self) -> &[String] {
        &self.notes
    }
}
