//! The state in which a fault is injected. A test that waits only for a sign of it, such as the first answer of an address, now and then
//! hits a node that is about to hand the address on, or one that the others have not heard yet.

use crate::lan::Lan;
use crate::lan::status_pages::{DEFAULT_STATUS_PORT, parse_status};
use crate::wait::{self, SOON};
use announcer_core::model::hello::Epoch;
use anyhow::{Context, Result, bail, ensure};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use types::node_status::problem::ServiceCause;
use types::node_status::{Status, VipGroupStatus};

/// As they stand in a command line in /proc.
const KUBE_VIP_COMMANDS: [&str; 2] = ["kube-vip\0manager\0", "kube-vip\0start\0"];
/// Of a command line or an environment. Those of kube-vip are far shorter.
const MAX_WORDS_LENGTH: usize = 32 * 1024;

/// Counts as a fault of a segment for as long as it lives.
#[derive(Debug)]
pub struct LastingFault {
    faults: Arc<AtomicUsize>,
}

impl Drop for LastingFault {
    fn drop(&mut self) {
        self.faults.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A process of kube-vip on a node.
struct Process {
    node: String,
    status_port: u16,
    /// Tells the nodes of two clusters on one segment apart.
    kubeconfig: String,
}

impl Lan {
    /// Waits until the processes of kube-vip that run on the nodes now have finished discovery, know the same addresses, hear their owners
    /// and name the same one for each; and until no ownership is provisional, no address is still to be configured, and no move is due.
    ///
    /// It returns at once while an earlier fault lasts: then the nodes rightly disagree, and the test says what it waits for.
    ///
    /// # Errors
    /// They do not in time; the message says what is missing.
    pub async fn settled(&self) -> Result<()> {
        if self.faults.load(Ordering::Relaxed) > 0 {
            return Ok(());
        }
        wait::answer("the nodes to settle", SOON, || async {
            let mut clusters: BTreeMap<_, Vec<Status>> = BTreeMap::new();
            let mut known_services = BTreeMap::new();
            for process in self.processes()? {
                let page = self.page(&process.node, process.status_port, "/status").await?;
                let status = parse_status(&process.node, &page)?;
                // The status does not tell such an address from one that is routed, or left to a foreign host.
                let readiness = self.page(&process.node, process.status_port, "/readyz").await?;
                ensure!(!readiness.contains("not configured yet"), "{}: {readiness}", process.node);
                // The second process of an instance on a node adds `+2` to its name.
                let instance = status.instance.split('+').next().unwrap_or_default().to_owned();
                // In a cluster the port tells a static pod from a DaemonSet. Raft peers belong together whatever their ports are.
                let port = status.raft.is_none().then_some(process.status_port);
                let cluster = (process.kubeconfig, port, instance);
                let names = service_names(&status);
                let first = known_services.entry(cluster.clone()).or_insert(names.clone());
                ensure!(*first == names, "{} knows other Services than the rest", status.node);
                clusters.entry(cluster).or_default().push(status);
            }
            clusters.values().try_for_each(|statuses| check(statuses))
        })
        .await
    }

    /// What a fault helper calls first: waits for [`Self::settled`], and counts the fault until the result is dropped.
    ///
    /// # Errors
    /// As there.
    pub async fn begin_fault(&self) -> Result<LastingFault> {
        self.settled().await?;
        self.faults.fetch_add(1, Ordering::Relaxed);
        Ok(LastingFault { faults: Arc::clone(&self.faults) })
    }

    /// The processes that have a status page. They are found by their network namespace, so those of pods are among them.
    fn processes(&self) -> Result<Vec<Process>> {
        let mut found = Vec::new();
        for entry in std::fs::read_dir("/proc")? {
            let folder = entry?.path();
            let command_line = read_words(&folder, "cmdline")?;
            if KUBE_VIP_COMMANDS.iter().any(|command| command_line.contains(command)) {
                let environment = read_words(&folder, "environ")?;
                found.extend(self.process(&folder, &command_line, &environment));
            }
        }
        // The programs that start kube-vip have its command line, too.
        found.sort_by_key(|process| (process.node.clone(), process.status_port));
        found.dedup_by_key(|process| (process.node.clone(), process.status_port));
        Ok(found)
    }

    /// The kube-vip of this folder of /proc, if it is one of those.
    fn process(&self, folder: &Path, command_line: &str, environment: &str) -> Option<Process> {
        let namespace = std::fs::metadata(folder.join("ns/net")).ok()?.ino();
        let node = self.nodes().iter().find(|node| {
            let path = self.path(node);
            let is_entering = command_line.contains(&format!("--net={path}\0"));
            is_entering || std::fs::metadata(path).is_ok_and(|file| file.ino() == namespace)
        })?;
        let setting = |prefix: &str| {
            let mut words = environment.split('\0').chain(command_line.split('\0'));
            words.find_map(|word| word.strip_prefix(prefix))
        };
        let status_port = match setting("prometheus_server=").or(setting("--prometheusHTTPServer="))
        {
            Some(address) => address.rsplit_once(':')?.1.parse().ok().filter(|port| *port != 0)?,
            None => DEFAULT_STATUS_PORT,
        };
        let kubeconfig = setting("KUBECONFIG=").unwrap_or_default().to_owned();
        Some(Process { node: node.clone(), status_port, kubeconfig })
    }
}

/// Reads `cmdline` or `environ` in this folder of /proc. They are empty if the process has ended.
///
/// # Errors
/// A child of this test is in the middle of an `exec`, and may become a kube-vip. Both files are then empty, or it still has our command line.
fn read_words(folder: &Path, file: &str) -> Result<String> {
    static OUR_COMMAND_LINE: LazyLock<String> =
        LazyLock::new(|| read_at_once(Path::new("/proc/self/cmdline")));
    let words = read_at_once(&folder.join(file));
    if words.is_empty() || words == *OUR_COMMAND_LINE {
        ensure!(!is_living_child(folder), "{} is starting a program", folder.display());
    }
    Ok(words)
}

/// A second read could find the next program of the process, and add the end of its words to the start of these.
fn read_at_once(path: &Path) -> String {
    let mut buffer = vec![0; MAX_WORDS_LENGTH];
    let length = File::open(path).and_then(|mut file| file.read(&mut buffer)).unwrap_or(0);
    buffer.truncate(length);
    String::from_utf8_lossy(&buffer).into_owned()
}

fn is_living_child(folder: &Path) -> bool {
    let status = std::fs::read_to_string(folder.join("status")).unwrap_or_default();
    let is_child = status.contains(&format!("\nPPid:\t{}\n", std::process::id()));
    // A process that has ended has no program.
    is_child && folder.join("exe").read_link().is_ok()
}

/// Says what is not settled among processes that share their addresses.
fn check(statuses: &[Status]) -> Result<()> {
    let mut groups: BTreeMap<&str, Vec<(&Status, &VipGroupStatus)>> = BTreeMap::new();
    for status in statuses {
        let node = &status.node;
        for interface in &status.interfaces {
            ensure!(interface.settled, "{node} is still in discovery on {}", interface.interface);
        }
        for service in &status.services {
            let is_starting = service.cause == Some(ServiceCause::Starting);
            let why = service.why.as_deref().unwrap_or_default();
            ensure!(!is_starting, "{node} has not planned {}: {why}", service.service);
        }
        for group in status.groups.iter().filter(|group| !group.addresses.is_empty()) {
            groups.entry(&group.group).or_default().push((status, group));
        }
    }
    for (name, views) in groups {
        check_group(&views).with_context(|| format!("group {name}"))?;
    }
    Ok(())
}

fn service_names(status: &Status) -> Vec<String> {
    status.services.iter().map(|service| service.service.clone()).collect()
}

/// The same for one group, as each process sees it.
fn check_group(views: &[(&Status, &VipGroupStatus)]) -> Result<()> {
    let owners: Vec<_> = views.iter().filter(|(_, group)| group.ours).collect();
    let [(owner, owned)] = owners.as_slice() else { bail!("it has {} owners", owners.len()) };
    let name = &owner.node;
    let interface = owner.interfaces.iter().find(|it| it.interface == owned.interface);
    // Without hellos a node knows only what it owns itself.
    let Some(interface) = interface.filter(|it| it.interval_seconds > 0.0) else { return Ok(()) };
    // The control-plane address ignores an exclusion.
    let is_move_due = !owned.group.starts_with("control-plane:")
        && interface.health == "excluded"
        && owned.next_health.as_deref() == Some("healthy");
    ensure!(!is_move_due, "{name} is about to hand it to {:?}", owned.next);
    for (status, group) in views.iter().filter(|(_, group)| !group.ours) {
        let node = &status.node;
        // A node that is alone may stay provisional; beside another one it does not.
        ensure!(Epoch(owned.epoch) != Epoch::PROVISIONAL, "{name} owns it provisionally");
        ensure!(group.owner.as_ref() == Some(name), "{node} names {:?}, not {name}", group.owner);
        ensure!(hears(status, name), "{node} does not hear {name}");
        ensure!(hears(owner, node), "{name} does not hear {node}");
        let addresses = group.addresses.iter().map(|address| address.address);
        let is_same = addresses.eq(owned.addresses.iter().map(|address| address.address));
        ensure!(is_same, "{node} and {name} know different addresses");
    }
    Ok(())
}

fn hears(status: &Status, node: &str) -> bool {
    status.members.iter().any(|member| member.node == node && !member.silent)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    fn folder_of(child: &std::process::Child) -> std::path::PathBuf {
        Path::new("/proc").join(child.id().to_string())
    }

    #[test]
    fn child_that_has_just_been_started_is_never_overlooked() -> Result<()> {
        for _ in 0..10 {
            // Like a node's kube-vip, it is started through a chain of programs.
            let mut child = Command::new("env").args(["env"; 12]).args(["sleep", "60"]).spawn()?;
            let folder = folder_of(&child);
            let line = loop {
                match read_words(&folder, "cmdline") {
                    Ok(line) if !line.starts_with("env\0") => break line,
                    _ => {}
                }
            };
            child.kill()?;
            child.wait()?;
            assert_eq!(line, "sleep\x0060\0");
        }
        Ok(())
    }

    #[tokio::test]
    async fn child_that_has_ended_is_not_waited_for() -> Result<()> {
        let mut child = Command::new("true").spawn()?;
        let folder = folder_of(&child);
        // Nobody has asked for its exit status, so it stays in /proc with an empty command line.
        wait::answer("the end of the child", SOON, || async {
            ensure!(read_words(&folder, "cmdline")?.is_empty());
            Ok(())
        })
        .await?;
        assert!(folder.exists());
        child.wait()?;
        Ok(())
    }
}
