//! Decides when the notify command runs: with `MASTER` when this node gets an address, with `BACKUP` when it loses one.
//!
//! Commands for one address never overlap, and the last one that runs has the current state.

use crate::cloud::{Assignment, Assignments, Claim, Claims};
use crate::model::hello::Epoch;
use std::collections::BTreeMap;
use std::time::Duration;
use types::address::Vip;
use types::backoff::Backoff;
use types::kubernetes::Role;
use types::state_machine::{StateMachine, Time};

/// Limit of commands that run at the same time. That for the control-plane address does not wait for it.
const MAX_RUNNING: usize = 4;
/// Limit of attempts with `BACKUP`. Those with `MASTER` go on as long as this node is the owner.
const MAX_BACKUP_ATTEMPTS: u32 = 3;
/// Pauses after failures.
const BACKOFF: Backoff = Backoff { first: Duration::from_secs(1), max: Duration::from_secs(30) };

/// State of this node for an address, named as in VRRP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NotifyState {
    /// It is the owner, in this epoch.
    Master(Epoch),
    /// It is not the owner any more.
    Backup,
}

impl NotifyState {
    /// Returns the argument of the command.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Master(_) => "MASTER",
            Self::Backup => "BACKUP",
        }
    }
}

/// Input of the [`Notifier`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// Complete set of the addresses that this node owns.
    ClaimsChanged(Claims),
    /// The command for this address has ended; with the reason if it has failed.
    Ended(Vip, Result<(), String>),
}

/// The state machine. Its outputs are commands to run.
#[derive(Debug, Default)]
pub struct Notifier {
    addresses: BTreeMap<Vip, Address>,
}

#[derive(Debug)]
struct Address {
    wanted: NotifyState,
    role: Role,
    running: Option<NotifyState>,
    /// When the command is to run; `None` if it has succeeded, or is only waiting for another one to end.
    retry_at: Option<Time>,
    is_done: bool,
    failures: u32,
    problem: Option<String>,
}

impl Notifier {
    /// Returns the state of all owned addresses: one is assigned when its command has succeeded.
    #[must_use]
    pub fn assignments(&self) -> Assignments {
        let owned =
            self.addresses.iter().filter(|(_, address)| address.wanted != NotifyState::Backup);
        let mut assignments = Assignments::new();
        assignments.extend(owned.map(|(vip, address)| {
            (*vip, Assignment { is_assigned: address.is_done, problem: address.problem.clone() })
        }));
        assignments
    }

    /// Returns whether a command is running or still has to.
    #[must_use]
    pub fn has_unfinished_commands(&self) -> bool {
        self.addresses.values().any(|address| !address.is_done)
    }

    fn set_wanted(&mut self, vip: Vip, wanted: NotifyState, role: Role) {
        let known = self.addresses.get(&vip);
        if known.is_none_or(|address| address.wanted != wanted) {
            let running = known.and_then(|address| address.running);
            let address = Address {
                wanted,
                role,
                running,
                retry_at: None,
                is_done: false,
                failures: 0,
                problem: None,
            };
            self.addresses.insert(vip, address);
        }
    }

    fn handle_command_exit(&mut self, now: Time, vip: Vip, result: Result<(), String>) {
        let Some(address) = self.addresses.get_mut(&vip) else { return };
        if address.running.take() != Some(address.wanted) {
            return;
        }
        address.is_done = result.is_ok();
        address.problem = result.err();
        if !address.is_done {
            address.retry_at = Some(now + BACKOFF.delay(address.failures));
            address.failures = address.failures.saturating_add(1);
        }
        if address.wanted == NotifyState::Backup
            && (address.is_done || address.failures >= MAX_BACKUP_ATTEMPTS)
        {
            self.addresses.remove(&vip);
        }
    }
}

impl StateMachine for Notifier {
    type Input = Input;
    type Output = (Vip, NotifyState);

    fn handle_input(&mut self, now: Time, input: Input) -> Vec<Self::Output> {
        match input {
            Input::ClaimsChanged(claims) => {
                let lost = self.addresses.iter().filter(|(vip, _)| !claims.contains_key(vip));
                for (vip, role) in
                    lost.map(|(vip, address)| (*vip, address.role)).collect::<Vec<_>>()
                {
                    self.set_wanted(vip, NotifyState::Backup, role);
                }
                let is_confirmed = |claim: &Claim| !(claim.needs_record && claim.lacks_record(now));
                for (vip, claim) in claims.into_iter().filter(|(_, claim)| is_confirmed(claim)) {
                    self.set_wanted(vip, NotifyState::Master(claim.epoch), claim.role);
                }
            }
            Input::Ended(vip, result) => self.handle_command_exit(now, vip, result),
        }
        self.handle_timeout(now)
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<Self::Output> {
        let mut running =
            self.addresses.values().filter(|address| address.running.is_some()).count();
        let mut started = Vec::new();
        for (vip, address) in &mut self.addresses {
            address.retry_at.take_if(|at| now >= *at);
            let is_due =
                !address.is_done && address.running.is_none() && address.retry_at.is_none();
            if is_due && (running < MAX_RUNNING || address.role == Role::ControlPlane) {
                address.running = Some(address.wanted);
                running += 1;
                started.push((*vip, address.wanted));
            }
        }
        started
    }

    fn next_timeout(&self) -> Option<Time> {
        self.addresses.values().filter_map(|address| address.retry_at).min()
    }
}
