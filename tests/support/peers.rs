//! Hosts outside a cluster: on each node of a segment a `kube-vip start -c FILE`, and backends for its load balancers.

pub mod backends;
pub mod haproxy;

use crate::cluster::{SOON, wait};
use crate::failover::vip_owner::{HELLO_PORT, VipOwner};
use crate::lan::Lan;
use crate::lan::faults::Frames;
use crate::lan::netns_lan::MadeLan;
use crate::local::binary;
use crate::node_process::{NodeProcess, OWN_PROCESS_LIST, SLOW_HELLOS};
use crate::process::{Ended, output, run};
use crate::scratch::ScratchFolder;
use crate::waited::is_in_test;
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use tokio::process::Command;
use types::node_status::Status;

/// The VIP of the peers.
pub const VIP: IpAddr = IpAddr::V4(VIP_V4);
/// The same as an IPv4 address.
pub const VIP_V4: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 100);
/// Lets a program see the files `hosts` and, if it is there, `resolv.conf` of the folder in its first argument as those of /etc.
const WITH_HOSTS: &str = r#"mount --bind "$0/hosts" /etc/hosts &&
    { [ ! -e "$0/resolv.conf" ] || mount --bind "$0/resolv.conf" /etc/resolv.conf; } && exec setpriv --pdeathsig KILL -- "$@""#;

/// A segment with a configuration file for each node, and the processes that were started with them.
#[derive(Debug)]
pub struct Peers {
    running: BTreeMap<String, NodeProcess>,
    folder: ScratchFolder,
    /// What is started from now on; at first the program under test.
    pub program: PathBuf,
    /// Words before that program.
    pub wrapper: Vec<OsString>,
    /// Environment variables of the processes that are started from now on, beside `PATH`.
    pub variables: Vec<(String, String)>,
    /// The segment.
    pub lan: MadeLan,
}

/// The IPv4 address of the node `n1`, `n2`, ...
#[must_use]
pub fn address_of(node: &str) -> IpAddr {
    let number: u8 = node.trim_start_matches('n').parse().unwrap_or_default();
    Ipv4Addr::new(198, 18, 0, number.saturating_add(10)).into()
}

impl Peers {
    /// A segment of `count` nodes, on which nothing runs. The names `n1.example` and so on have their IPv6 addresses.
    ///
    /// # Errors
    /// It takes root.
    pub async fn make(count: usize) -> Result<Self> {
        let (lan, folder) = (MadeLan::make(count).await?, ScratchFolder::new()?);
        let program = binary("kube-vip")?;
        let peers = Self {
            running: BTreeMap::new(),
            folder,
            program,
            wrapper: Vec::new(),
            variables: Vec::new(),
            lan,
        };
        let line = |number| format!("fd98:18::{} n{number}.example\n", number + 10);
        peers.set_hosts(&(1..=count).map(line).collect::<String>())?;
        Ok(peers)
    }

    /// The same for a test whose subject is not failover: its processes get [`SLOW_HELLOS`].
    ///
    /// # Errors
    /// As there.
    pub async fn with_slow_hellos(count: usize) -> Result<Self> {
        let mut peers = Self::make(count).await?;
        let (name, value) = SLOW_HELLOS;
        peers.variables.push((name.to_owned(), value.to_owned()));
        Ok(peers)
    }

    /// Replaces what the processes see as /etc/hosts.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn set_hosts(&self, lines: &str) -> Result<()> {
        Ok(std::fs::write(self.path("hosts"), format!("127.0.0.1 localhost\n{lines}"))?)
    }

    /// Has processes that are started from now on ask the router for DNS names.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn use_router_for_dns(&self) -> Result<()> {
        Ok(std::fs::write(self.path("resolv.conf"), "nameserver 198.18.0.1\n")?)
    }

    /// Where a file of this name lies.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// The file of `node` as a peer of all other nodes.
    #[must_use]
    pub fn peer_file(&self, node: &str) -> String {
        let peer = |id: &str| format!("{{id: {id}, address: '{}', port: 10000}}", address_of(id));
        let others =
            self.lan.nodes().iter().filter(|other| *other != node).map(|other| peer(other));
        let others = others.collect::<Vec<_>>().join(", ");
        format!("localPeer: {}\nremotePeers: [{others}]\nvip: {VIP}\ninterface: eth0\n", peer(node))
    }

    /// Writes the file of `node`.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn write(&self, node: &str, text: &str) -> Result<()> {
        Ok(std::fs::write(self.path(&format!("{node}.yaml")), text)?)
    }

    /// Writes the file of `node`, and starts its process.
    ///
    /// # Errors
    /// It cannot be started.
    pub fn start(&mut self, node: &str, text: &str) -> Result<()> {
        self.write(node, text)?;
        self.start_again(node)
    }

    /// Starts all nodes as peers of each other, with `more` at the end of each file.
    ///
    /// # Errors
    /// One cannot be started.
    pub fn start_all(&mut self, more: &str) -> Result<()> {
        for node in self.lan.nodes().to_vec() {
            self.start(&node, &(self.peer_file(&node) + more))?;
        }
        Ok(())
    }

    /// Kills the process on `node`, if there is one.
    pub fn stop(&mut self, node: &str) {
        self.running.remove(node);
    }

    fn start_again(&mut self, node: &str) -> Result<()> {
        self.stop(node);
        let mut command = self.lan.on(node, "unshare");
        command.args(["--mount", "sh", "-c", WITH_HOSTS]).arg(self.folder.path());
        command.args(&self.wrapper).arg(&self.program).args(["start", "-c"]);
        command.arg(self.path(&format!("{node}.yaml")));
        command
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .envs(self.variables.clone());
        self.running.insert(node.to_owned(), NodeProcess::start(&self.lan, command)?);
        Ok(())
    }

    /// The process on `node`.
    ///
    /// # Errors
    /// None was started.
    pub fn process(&mut self, node: &str) -> Result<&mut NodeProcess> {
        self.running.get_mut(node).with_context(|| format!("nothing was started on {node}"))
    }

    /// Waits for a line with all `parts` in the log of `node`.
    ///
    /// # Errors
    /// There is none in time.
    pub async fn logs(&mut self, node: &str, parts: &[&str]) -> Result<()> {
        let wanted = |line: &str| parts.iter().all(|part| line.contains(part)).then_some(());
        self.process(node)?.line(0, wanted, &format!("{parts:?}"), SOON).await
    }

    /// What `kube-vip` prints on `node` with these arguments.
    ///
    /// # Errors
    /// It fails.
    pub async fn command(&self, node: &str, arguments: &[&str]) -> Result<String> {
        output(self.program_on(node, arguments)?).await
    }

    /// What `kube-vip doctor` prints on `node` for its file.
    ///
    /// # Errors
    /// It cannot be started.
    pub async fn doctor(&self, node: &str) -> Result<Ended> {
        let mut command = self.program_on(node, &["doctor", "-c"])?;
        command.arg(self.path(&format!("{node}.yaml")));
        run(command).await
    }

    fn program_on(&self, node: &str, arguments: &[&str]) -> Result<Command> {
        let mut command = self.lan.on(node, "unshare");
        command.args(OWN_PROCESS_LIST).arg("env");
        command.args(&self.wrapper).arg(binary("kube-vip")?).args(arguments);
        Ok(command)
    }

    /// Waits until the status of `node` is as `wanted`.
    ///
    /// # Errors
    /// It is not in time.
    pub async fn status(
        &self,
        node: &str,
        what: &str,
        wanted: impl Fn(&Status) -> bool,
    ) -> Result<Status> {
        let awaited = wait::answer(what, SOON, || async {
            let status = self.lan.status_of(node).await?;
            ensure!(wanted(&status), "{}", serde_json::to_string(&status)?);
            Ok(status)
        });
        awaited.await.with_context(|| self.last_lines())
    }

    /// Waits until the raft group, as each of `nodes` sees it, has recorded `owner`.
    ///
    /// # Errors
    /// It has not in time.
    pub async fn recorded(&self, nodes: &[&str], owner: &str) -> Result<()> {
        let is_recorded = |status: &Status| {
            let raft = status.raft.as_ref().filter(|raft| raft.leader.is_some());
            raft.is_some_and(|raft| raft.recorded_owner.as_deref() == Some(owner))
        };
        for node in nodes {
            self.status(node, &format!("{node} to have {owner} on record"), is_recorded).await?;
        }
        Ok(())
    }

    /// Waits until the raft group has recorded a peer that is the only one with [`VIP`], and returns it. Peers that start without
    /// hellos all take the VIP, and the one that answers first need not be the one that keeps it.
    ///
    /// # Errors
    /// There is none in time.
    pub async fn recorded_owner(&self) -> Result<String> {
        wait::answer("an owner on record that has the VIP alone", SOON, || async {
            let raft = self.status("n1", "a status", |_| true).await?.raft;
            let owner = raft.and_then(|raft| raft.recorded_owner).context("no record")?;
            for node in self.lan.nodes() {
                ensure!(self.lan.addresses(node).await?.contains(&VIP) == (*node == owner));
            }
            Ok(owner)
        })
        .await
    }

    /// The last log lines of each process, for error messages.
    #[must_use]
    pub fn last_lines(&self) -> String {
        let said =
            self.running.iter().map(|(node, process)| format!("{node}:\n{}", process.last_lines()));
        said.collect::<Vec<_>>().join("\n")
    }
}

impl Drop for Peers {
    fn drop(&mut self) {
        if is_in_test() {
            eprintln!("{}", self.last_lines());
        }
    }
}

impl VipOwner for Peers {
    fn lan(&self) -> &Lan {
        &self.lan
    }

    fn hellos(&self) -> Frames {
        Frames::Udp(HELLO_PORT)
    }

    async fn kill(&mut self, node: &str) -> Result<()> {
        self.process(node)?.kill().await
    }

    async fn revive(&mut self, node: &str) -> Result<()> {
        self.start_again(node)
    }

    async fn crash(&mut self, node: &str) -> Result<()> {
        self.kill(node).await?;
        self.start_again(node)
    }

    async fn signal(&mut self, node: &str, signal: &str) -> Result<()> {
        self.process(node)?.signal(signal).await
    }

    async fn replace(&mut self, node: &str) -> Result<()> {
        self.signal(node, "TERM").await?;
        let status = self.process(node)?.ended(SOON).await?;
        ensure!(status.success(), "{node} has ended with {status}");
        self.start_again(node)
    }

    async fn settled(&mut self) -> Result<()> {
        for (node, running) in &mut self.running {
            ensure!(running.is_running(), "{node} has ended: {}", running.last_lines());
        }
        self.lan.settled().await
    }
}
