//! Several nodes and a legacy kube-vip node write one Lease. Requests are delayed, lost, or take effect without an
//! answer.

use super::*;
use crate::leases::tests::store::{Write, lease_of, lease_sync};
use proptest::prelude::*;
use types::leader_election::{HolderUpdate, LeaseElection, LeaseInput, LeaseOutput, LeaseSettings};

const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// Step of the test.
#[derive(Debug, Clone)]
enum RaceStep {
    /// This number of milliseconds passes.
    Advance(u64),
    /// A node takes the group over.
    TakeOver(usize),
    /// A node loses the group.
    LoseGroup(usize),
    /// The next request of a node is executed and answered.
    Execute(usize),
    /// The next request of a node is executed, and its answer lost.
    LoseAnswer(usize),
    /// The next request of a node is lost.
    LoseRequest(usize),
    /// The legacy node reads the Lease, and writes it if it may.
    RunLegacyNode,
}

fn race_step() -> impl Strategy<Value = RaceStep> {
    let node = 0..NODES.len();
    prop_oneof![
        3 => (1_u64..2_500).prop_map(RaceStep::Advance),
        2 => node.clone().prop_map(RaceStep::TakeOver),
        1 => node.clone().prop_map(RaceStep::LoseGroup),
        8 => node.clone().prop_map(RaceStep::Execute),
        1 => node.clone().prop_map(RaceStep::LoseAnswer),
        1 => node.prop_map(RaceStep::LoseRequest),
        2 => Just(RaceStep::RunLegacyNode),
    ]
}

struct Race {
    store: SimulatedLeases,
    now: Time,
    nodes: Vec<(LeaseSync, Option<u64>, Vec<Output>)>,
    highest: u64,
    legacy_node: LeaseElection,
    /// Time of the last write of the legacy node.
    legacy_write_at: Option<Time>,
}

impl Race {
    fn new() -> Self {
        let nodes = NODES.iter().map(|node| (lease_sync(node), None, Vec::new())).collect();
        let settings = LeaseSettings {
            identity: "go".to_owned(),
            duration: Duration::from_secs(5),
            renew_deadline: Duration::from_secs(3),
            retry_period: Duration::from_secs(1),
        };
        let mut race = Self {
            store: SimulatedLeases::default(),
            now: Time::START,
            nodes,
            highest: 0,
            legacy_node: LeaseElection::new(settings),
            legacy_write_at: None,
        };
        (0..NODES.len()).for_each(|node| race.send_groups(node));
        race
    }

    fn send_groups(&mut self, node: usize) {
        let (sync, owned, requests) = &mut self.nodes[node];
        let owned: Vec<_> = owned.iter().map(|epoch| (DEFAULT_GROUP, *epoch)).collect();
        let input = Input::NodeGroups(Arc::new(node_groups(&[DEFAULT_GROUP], &owned)));
        requests.extend(sync.handle_input(self.now, input));
    }

    fn apply(&mut self, step: &RaceStep) {
        match *step {
            RaceStep::Advance(millis) => self.pass(Duration::from_millis(millis)),
            RaceStep::TakeOver(node) => {
                self.highest += 1;
                self.nodes[node].1 = Some(self.highest);
                self.send_groups(node);
            }
            RaceStep::LoseGroup(node) => {
                self.nodes[node].1 = None;
                self.send_groups(node);
            }
            RaceStep::Execute(node) => self.execute_request(node, true, true),
            RaceStep::LoseAnswer(node) => self.execute_request(node, true, false),
            RaceStep::LoseRequest(node) => self.execute_request(node, false, false),
            RaceStep::RunLegacyNode => self.run_legacy_node(),
        }
    }

    fn pass(&mut self, time: Duration) {
        let until = self.now + time;
        while let Some(next) = self
            .nodes
            .iter()
            .filter_map(|node| node.0.next_timeout())
            .min()
            .filter(|due| *due <= until)
        {
            self.now = self.now.max(next);
            for (sync, _, requests) in &mut self.nodes {
                requests.extend(sync.handle_timeout(self.now));
            }
        }
        self.now = until;
    }

    fn execute_request(&mut self, node: usize, done: bool, answered: bool) {
        let (sync, _, requests) = &mut self.nodes[node];
        if requests.is_empty() {
            return;
        }
        let output = requests.remove(0);
        let lease = lease_of(&output).clone();
        let before = self.store.writes.len();
        let answer = if done {
            self.store.execute(self.now, NODES[node], output)
        } else {
            Input::Failed(lease.clone())
        };
        assert!(
            before == self.store.writes.len()
                || self
                    .legacy_write_at
                    .is_none_or(|at| self.now.since(at) >= Duration::from_secs(5)),
            "a peer's Lease was written: {:?}",
            self.store.writes.last()
        );
        let answer = if answered { answer } else { Input::Failed(lease) };
        requests.extend(sync.handle_input(self.now, answer));
        if self.store.writes.len() > before {
            self.legacy_write_at = None;
        }
    }

    fn run_legacy_node(&mut self) {
        let mut outputs = self.legacy_node.handle_timeout(self.now);
        while let Some(output) = outputs.pop() {
            let input = match output {
                LeaseOutput::Read => match self.store.leases.get(&default_lease()) {
                    Some(seen) => LeaseInput::Read(seen.record.clone()),
                    None => LeaseInput::NotFound,
                },
                LeaseOutput::Create => self.legacy_write(None),
                LeaseOutput::Replace { version, holder, .. } => {
                    assert_ne!(holder, HolderUpdate::Released);
                    self.legacy_write(Some(version))
                }
                _ => continue,
            };
            outputs.extend(self.legacy_node.handle_input(self.now, input));
        }
    }

    /// Like client-go, it keeps all annotations.
    fn legacy_write(&mut self, version: Option<types::kubernetes::ResourceVersion>) -> LeaseInput {
        let current = self.store.leases.get(&default_lease());
        if current.map(|stored| &stored.record.version) != version.as_ref() {
            return LeaseInput::Conflict;
        }
        let epoch = current.and_then(|stored| stored.epoch.clone());
        self.store.write_as_other(
            default_lease(),
            crate::leases::LeaseSnapshot { epoch, ..lease_held_by("go", 5) },
        );
        self.legacy_write_at = Some(self.now);
        LeaseInput::Written(self.store.leases[&default_lease()].record.version.clone())
    }

    /// Returns the node that owns the group with the highest epoch.
    fn highest(&self) -> Option<usize> {
        let owners =
            self.nodes.iter().enumerate().filter_map(|(node, entry)| Some((entry.1?, node)));
        owners.max().map(|(_, node)| node)
    }

    /// From here on every request is answered at once, the legacy node is gone, and one owner is left.
    fn settle(&mut self) {
        let highest = self.highest();
        for node in (0..NODES.len()).filter(|node| Some(*node) != highest) {
            self.apply(&RaceStep::LoseGroup(node));
        }
        for _ in 0..200 {
            for node in 0..NODES.len() {
                while !self.nodes[node].2.is_empty() {
                    self.execute_request(node, true, true);
                }
            }
            self.pass(Duration::from_millis(100));
        }
    }
}

fn epochs(writes: &[Write]) -> Vec<Epoch> {
    let epoch = |write: &Write| match write.annotations {
        LeaseAnnotations::Epoch(epoch) => epoch,
        LeaseAnnotations::Owned(_) | LeaseAnnotations::ControlPlane { .. } => {
            panic!("the group is all there is")
        }
    };
    writes.iter().map(epoch).collect()
}

proptest! {
    #![proptest_config(property_cases::slow(300))]

    #[test]
    fn epochs_never_decrease_and_a_legacy_node_is_respected(
        steps in prop::collection::vec(race_step(), 0..80)
    ) {
        let mut race = Race::new();
        for step in &steps {
            race.apply(step);
        }
        race.settle();
        let epochs = epochs(&race.store.writes);
        prop_assert!(epochs.is_sorted(), "{epochs:?}");
        let highest = race.highest().map(|node| NODES[node]);
        let holder = race.store.leases.get(&default_lease()).and_then(|lease| lease.record.holder.clone());
        let node = holder.as_deref().filter(|holder| NODES.contains(holder));
        prop_assert_eq!(node, highest);
    }
}
