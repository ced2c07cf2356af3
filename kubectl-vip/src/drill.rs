//! `kubectl vip drill`: measures a failover of a Service on the user's own network.

mod clients;
mod cordon;
mod plan;
mod timeline;

use crate::args::{Args, DrillOptions};
use crate::facts::answers::NodeStatus;
use crate::gather::{Subject, find_service, gather, read_service};
use crate::output::{Level, Report, Style, count, line};
use clients::{Clients, HeldConnections, SURVIVAL_TIME};
use cloud_provider::commands::api::Api;
use plan::Plan;
use serde::Serialize;
use shared::cli::print_stderr;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::{Instant, sleep};

const CORDON_TIMEOUT: Duration = Duration::from_secs(30);
const WATCH_TIMEOUT: Duration = Duration::from_secs(300);
/// Time for which all new connections have to work before anything is changed.
const BASELINE_TIME: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Time limit for asking who the owner is. The cable that is pulled may be the API server's.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);

/// The output.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Outcome {
    /// The address has moved, and answers again.
    ok: bool,
    service: String,
    address: SocketAddr,
    from: Option<String>,
    to: Option<String>,
    interrupted: bool,
    new_connections: timeline::Summary,
    held_connections: HeldConnections,
}

/// The signals that end a drill early.
struct Interrupts([Signal; 4]);

impl Interrupts {
    /// From here on none of them ends the process.
    fn catch() -> std::io::Result<Self> {
        let kinds = [
            SignalKind::interrupt(),
            SignalKind::terminate(),
            SignalKind::hangup(),
            SignalKind::quit(),
        ];
        let [a, b, c, d] = kinds.map(signal);
        Ok(Self([a?, b?, c?, d?]))
    }

    async fn next(&mut self) {
        futures::future::select_all(self.0.iter_mut().map(|signal| Box::pin(signal.recv()))).await;
    }
}

pub(crate) async fn run(args: &Args<'_>, options: &DrillOptions) -> Result<ExitCode, String> {
    let api = args.connect().await?;
    let service = find_service(&api, args, &options.service).await?;
    let facts = gather(&api, args, Subject::Service(Box::new(service.clone()))).await?;
    facts.notes.iter().for_each(|note| print_stderr(&line(note)));
    let plan = Plan::new(&facts, &service, options)?;
    let (target, held) = (plan.target, count(options.connections, "connection"));
    if options.port.is_none() && clients::may_count_logins(target).await {
        return Err(format!(
            "{target} looks like a server that greets first, as for SSH. It may count the drill's connections as failed logins, and lock all clients out: drill another Service, or confirm with --port {}; nothing was changed",
            target.port()
        ));
    }
    print_stderr(&format!(
        "The drill holds {held} to {target}, and opens and closes 100 a second. It sends no data."
    ));
    let cordoned = plan.owner.as_deref().filter(|_| !options.watch);
    let undo = cordoned.map(|node| uncordon_command(args, node)).unwrap_or_default();
    // All but the result goes to standard error, so that `-o json` can be piped.
    if let Some(node) = cordoned {
        plan.description().iter().for_each(|text| print_stderr(&line(text)));
        print_stderr(&line(&format!("If the drill is killed, undo the cordon with: {undo}")));
        if !options.yes && !confirm(&format!("Cordon {node} now? [y/N]")).await {
            return Err("nothing was changed".to_owned());
        }
    }
    let mut interrupts =
        Interrupts::catch().map_err(|error| format!("cannot catch Ctrl-C: {error}"))?;
    let clients = tokio::select! {
        clients = Clients::start(plan.target, options.connections, BASELINE_TIME) => clients,
        () = interrupts.next() => Err("interrupted".to_owned()),
    };
    let clients = clients.map_err(|why| format!("{why}; nothing was changed"))?;

    print_stderr(&format!("Holding {held} to {}, and opening 100 a second.", plan.target));

    let Some(node) = cordoned else {
        print_stderr(&line(&match &plan.owner {
            Some(owner) => {
                format!("{owner} has the address. Pull its cable now; Ctrl-C ends the drill.")
            }
            None => "Cause the failure now; Ctrl-C ends the drill.".to_owned(),
        }));
        let limit = options.timeout.unwrap_or(WATCH_TIMEOUT);
        return Ok(measure(&api, &plan, clients, limit, &mut interrupts).await.print(args));
    };
    // The user may have taken a long time to answer.
    if current_owner(&api, &plan).await.is_some_and(|owner| owner != node) {
        return Err(format!("{node} no longer has the address; nothing was changed"));
    }
    // Not cancelled by a signal: the request could take effect after the one that undoes it.
    let outcome = match cordon::cordon(&api, node).await {
        Ok(()) => {
            print_stderr(&line(&format!("Cordoned {node}.")));
            let limit = options.timeout.unwrap_or(CORDON_TIMEOUT);
            Ok(measure(&api, &plan, clients, limit, &mut interrupts).await)
        }
        Err(cordon::Failure::Unchanged(why)) => {
            return Err(format!("cannot cordon {node}: {why}; nothing was changed"));
        }
        Err(cordon::Failure::Uncertain(why)) => Err(format!("cannot cordon {node}: {why}")),
    };
    let restored = cordon::uncordon(&api, node).await;
    if restored.is_ok() {
        print_stderr(&line(&format!("Uncordoned {node}.")));
    }
    let status = outcome.map(|outcome| outcome.print(args));
    restored.map_err(|why| format!("{node} may still be cordoned ({why}); run: {undo}"))?;
    status
}

fn uncordon_command(args: &Args<'_>, node: &str) -> String {
    let quote = |word: String| {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_=./:@".contains(letter);
        if word.chars().all(is_plain) { word } else { format!("'{}'", word.replace('\'', "'\\''")) }
    };
    let words = args.kubectl_flags().into_iter().chain(["uncordon".to_owned(), node.to_owned()]);
    format!("kubectl {}", words.map(quote).collect::<Vec<_>>().join(" "))
}

/// Asks `question`. The end of the input means no.
async fn confirm(question: &str) -> bool {
    print_stderr(&line(question));
    let answer = tokio::task::spawn_blocking(|| std::io::stdin().lines().next()).await;
    let Ok(Some(Ok(answer))) = answer else { return false };
    matches!(answer.trim().to_lowercase().as_str(), "y" | "yes")
}

/// Measures until the address has moved and works again, `limit` has passed, or a signal comes.
async fn measure(
    api: &Api,
    plan: &Plan,
    clients: Clients,
    limit: Duration,
    interrupts: &mut Interrupts,
) -> Outcome {
    let mut new_owner = None;
    // The cluster still names the same owner, so a failed connection was only a lost packet.
    let mut is_unmoved = false;
    let started = Instant::now();
    let until_settled = async {
        let mut moved_at = None;
        loop {
            if new_owner.is_none() {
                let owner = tokio::time::timeout(POLL_TIMEOUT, current_owner(api, plan)).await;
                let owner = owner.ok().flatten();
                is_unmoved = owner.is_some() && owner == plan.owner;
                new_owner = owner.filter(|_| !is_unmoved);
                moved_at = new_owner.as_ref().map(|_| Instant::now());
            }
            // Without an owner, or without the API server, only the clients notice a failover.
            let is_over = match moved_at {
                Some(at) => at.elapsed() >= SURVIVAL_TIME,
                None => plan.ends_after_gap && !is_unmoved && clients.summary().failed > 0,
            };
            let is_late = started.elapsed() >= limit && moved_at.is_none_or(|_| is_over);
            if (is_over && clients.is_steady_for(SURVIVAL_TIME)) || is_late {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    let interrupted = tokio::select! {
        () = until_settled => false,
        () = interrupts.next() => true,
    };
    let new_connections = clients.summary();
    let has_failed_over =
        new_owner.is_some() || (plan.ends_after_gap && !is_unmoved && new_connections.failed > 0);
    Outcome {
        ok: has_failed_over
            && new_connections.answers_again
            && (plan.ends_after_gap || !interrupted),
        service: plan.service.to_string(),
        address: plan.target,
        from: plan.owner.clone(),
        to: new_owner,
        interrupted,
        new_connections,
        held_connections: clients.finish(),
    }
}

/// Reads the owner from the Service, or asks a node where kube-vip does not write to Services.
async fn current_owner(api: &Api, plan: &Plan) -> Option<String> {
    plan.owner.as_ref()?;
    let Some((pod, port)) = &plan.witness else {
        return read_service(api, &plan.service).await.ok()?.service.options.vip_host;
    };
    let status: NodeStatus = api.ask_pod(pod, *port, "status").await.ok()?;
    status.group_of(plan.target.ip())?.0.owner.clone()
}

impl Report for Outcome {
    fn text(&self, style: Style) -> String {
        let address = self.address.ip();
        let level = if self.ok || self.to.is_some() { Level::Ok } else { Level::Fails };
        let mut text = style.row(
            level,
            &match (&self.from, &self.to) {
                (Some(from), Some(to)) => format!("{address} has moved from {from} to {to}"),
                _ if self.ok => format!("{address} answers again; no new owner was seen"),
                _ => format!("no failover of {address} was seen"),
            },
        );
        let timeline::Summary { opened, failed, gap_ms, answers_again } = self.new_connections;
        let counted = format!("{failed} of {} failed", count(opened, "new connection"));
        text += &match (answers_again, failed) {
            (false, _) => {
                style.row(Level::Fails, &format!("gap: {gap_ms} ms, and it goes on; {counted}"))
            }
            (true, 0) => style.row(Level::Ok, &format!("gap: none; {counted}")),
            (true, _) => style.row(Level::Ok, &format!("gap: {gap_ms} ms; {counted}")),
        };
        let HeldConnections { opened, survived, closed_by_server } = self.held_connections;
        let mut held = format!("{survived} of {} survived", count(opened, "open connection"));
        if closed_by_server > 0 {
            held += &format!("; the server has closed {closed_by_server} itself");
        }
        let level = if survived + closed_by_server < opened { Level::Warning } else { Level::Ok };
        text += &style.row(level, &held);
        if self.interrupted {
            text += &style.row(
                Level::Warning,
                "interrupted: connections that broke just now count as survived",
            );
        }
        text
    }

    fn is_well(&self) -> bool {
        self.ok
    }

    fn notes(&self) -> &[String] {
        &[]
    }
}
