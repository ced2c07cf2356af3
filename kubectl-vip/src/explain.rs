//! `kubectl vip explain`: the chain of one Service, and a connection from this machine.

use crate::args::{Args, ExplainOptions};
use crate::chain::{Chain, Diagnosis, Link, LinkName};
use crate::doctor::examine;
use crate::facts::Facts;
use crate::facts::service::{DoctorFinding, ServiceFacts};
use crate::gather::{Subject, find_service, gather};
use crate::output::{Level, Report, Style, continued_row, line};
use cloud_provider::commands::installation::pods::Workload;
use futures::future::join_all;
use serde::Serialize;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use types::address::Family;
use types::reason::Reason;
use types::source_ranges::SourceRanges;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Most pairs of address and port that are tried.
const MAX_CONNECTIONS: usize = 8;

/// The output.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Explanation {
    service: String,
    /// No link is broken or has a warning.
    ok: bool,
    first_broken_link: Option<LinkName>,
    links: Vec<NamedLink>,
    connections: Vec<Connection>,
    notes: Vec<String>,
    #[serde(skip)]
    source_ranges: Option<Box<SourceRanges>>,
}

#[derive(Debug, Serialize)]
struct NamedLink {
    name: LinkName,
    #[serde(flatten)]
    link: Link,
}

/// A connection from this machine.
#[derive(Debug, Serialize)]
pub(crate) struct Connection {
    pub(crate) address: SocketAddr,
    pub(crate) ok: bool,
    pub(crate) message: String,
    #[serde(skip)]
    pub(crate) is_refused: bool,
}

pub(crate) async fn run(args: &Args<'_>, options: &ExplainOptions) -> Result<ExitCode, String> {
    let api = args.connect().await?;
    let mut service = find_service(&api, args, &options.service).await?;
    let mut facts = gather(&api, args, Subject::Service(Box::new(service.clone()))).await?;
    let chain = Diagnosis::new(&facts).chain(&service);

    let mut targets = Vec::new();
    if options.connect {
        let addresses =
            service.published().into_iter().filter(|address| chain.addresses.contains(address));
        targets.extend(
            addresses.flat_map(|ip| service.tcp_ports().map(move |port| SocketAddr::new(ip, port))),
        );
        targets.truncate(MAX_CONNECTIONS);
    }
    let connections = join_all(targets.into_iter().map(connect)).await;
    // There is no Ready condition where no node may write. Only `doctor` then names a foreign subnet.
    if service.service.ready().is_none() || connections.iter().any(|connection| !connection.ok) {
        match ask_doctor(args, &facts, &service, &chain).await {
            Ok(findings) => service.findings = findings,
            Err(note) => facts.notes.push(note),
        }
    }
    Ok(Explanation::new(&facts, &service, connections).print(args))
}

/// Returns what `kube-vip doctor` on the owner says about the addresses of a Service.
async fn ask_doctor(
    args: &Args<'_>,
    facts: &Facts,
    service: &ServiceFacts,
    chain: &Chain,
) -> Result<Vec<DoctorFinding>, String> {
    let serves = |workload: &&Workload| {
        workload.services.as_ref().is_some_and(|settings| settings.serves(&service.service))
    };
    let mut pods = facts.announcers().filter(serves).flat_map(|workload| &workload.pods);
    let of_owner = pods.find(|pod| Some(&pod.node) == chain.owner.as_ref());
    let has_answered = |key| facts.answers.get(key).is_some_and(|answers| answers.ready.is_some());
    let Some(pod) = of_owner.filter(|pod| has_answered(&pod.key)) else {
        return Ok(Vec::new());
    };
    let findings = examine(args, pod).await;
    let mut findings =
        findings.map_err(|why| format!("cannot run doctor on {}: {why}", pod.node))?;
    findings.retain(|finding| finding.is_fault_of(&chain.addresses));
    Ok(findings)
}

async fn connect(address: SocketAddr) -> Connection {
    let started = Instant::now();
    let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
    let is_refused =
        matches!(&connected, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused);
    let message = match &connected {
        Ok(Ok(_)) => format!(
            "accepts a connection from this machine, in {} ms",
            started.elapsed().as_millis()
        ),
        _ if is_refused => "refuses a connection from this machine".to_owned(),
        Ok(Err(error)) => format!("cannot be reached from this machine: {error}"),
        Err(_) => "does not answer this machine".to_owned(),
    };
    Connection { address, ok: matches!(connected, Ok(Ok(_))), message, is_refused }
}

/// A refusal is a fault, because it shows that this machine has a route. Silence alone is none.
fn link_of_refusal(connections: &[Connection], service: &ServiceFacts) -> Option<Link> {
    // The port filter resets the clients of a family without source ranges, as the Service asks.
    let ranges = service.service.options.source_ranges.as_deref();
    let is_closed = |it: &Connection| ranges.is_some_and(|r| r.closes(Family::of(it.address.ip())));
    let address = connections.iter().find(|it| it.is_refused && !is_closed(it))?.address;
    let level = if connections.iter().any(|connection| connection.ok) {
        Level::Warning
    } else {
        Level::Fails
    };
    let message = format!(
        "{address} refuses connections: compare its targetPort with the port that its pods listen on, or look for a firewall that rejects them"
    );
    Some(Link::new(level, Reason::ConnectionRefused, message))
}

impl Explanation {
    pub(crate) fn new(facts: &Facts, service: &ServiceFacts, connections: Vec<Connection>) -> Self {
        let mut chain = Diagnosis::new(facts).chain(service);
        // The Service has an address from another load balancer, so the usual advice to create it again
        // without a class would break it.
        if chain.is_left_alone
            && let Some(link) = chain.links.get_mut(&LinkName::Service)
            && link.is(Reason::WrongClass)
        {
            link.level = Level::Skipped;
            "another load balancer serves its class, and kube-vip leaves it alone"
                .clone_into(&mut link.message);
        }
        // With a conflict the refusal may be that of the other host.
        let has_cause =
            chain.fails() || chain.links.values().any(|link| link.is(Reason::AddressConflict));
        if !has_cause && let Some(link) = link_of_refusal(&connections, service) {
            chain.add(LinkName::Endpoints, link);
        }
        let first_broken_link = chain.first_broken().map(|(name, _)| name);
        let silences = facts.announcers().flat_map(|workload| facts.silences_of(workload));
        Self {
            service: service.service.key.to_string(),
            ok: first_broken_link.is_none(),
            first_broken_link,
            links: chain.links.into_iter().map(|(name, link)| NamedLink { name, link }).collect(),
            connections,
            source_ranges: service.service.options.source_ranges.clone(),
            notes: facts.notes.iter().cloned().chain(silences).collect(),
        }
    }
}

impl Report for Explanation {
    fn text(&self, style: Style) -> String {
        let mut text = String::new();
        for NamedLink { name, link } in &self.links {
            text += &style.row(link.level, &format!("{:<13}{}", name.word(), link.message));
            for detail in &link.details {
                text += &continued_row(&format!("{:13}{detail}", ""));
            }
        }
        for Connection { address, ok, message, .. } in &self.connections {
            let level = if *ok { Level::Ok } else { Level::Unknown };
            text += &style.row(level, &format!("{:<13}{address} {message}", "connection"));
        }
        let service = &self.service;
        let broken = self.links.iter().find(|named| Some(named.name) == self.first_broken_link);
        let (level, verdict) = match broken {
            Some(NamedLink { name, link: Link { level, reason, .. } }) => {
                let reason = reason.as_deref().unwrap_or_default();
                let what = if *level == Level::Fails { "does not work" } else { "has a warning" };
                (
                    *level,
                    format!("{service} {what}. First broken link: {} ({reason}).", name.word()),
                )
            }
            None if self.connections.iter().any(|connection| !connection.ok) => {
                let cause = match &self.source_ranges {
                    Some(ranges) => format!("its {} may leave this machine out", ranges.origin()),
                    None => "the cluster shows no cause".to_owned(),
                };
                (
                    Level::Warning,
                    format!(
                        "{service} does not answer this machine, and {cause}. Not checked: the route from here, firewalls, network policies, kube-proxy."
                    ),
                )
            }
            None if self.links.iter().any(|named| named.link.level == Level::Unknown) => {
                (Level::Ok, format!("{service} has no broken link among those that could be read."))
            }
            None => (Level::Ok, format!("{service} has no broken link.")),
        };
        format!("{text}\n{}\n", style.paint(level, &line(&verdict)))
    }

    fn is_well(&self) -> bool {
        self.ok
    }

    fn notes(&self) -> &[String] {
        &self.notes
    }
}
