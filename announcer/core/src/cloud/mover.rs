//! Asks the cloud to assign the owned addresses to this node, and checks that they stay assigned.
//!
//! ```text
//!   takeover --> look --assigned--> wait --> look
//!                 |  \--moving----> wait --> look
//!                 \--not assigned--> requests that move it --> look
//! ```
//!
//! Every move starts from a look, also after a failure. So nothing has to be stored: a move that a crash has interrupted
//! is completed by the next owner, and a request whose response was lost is not repeated if it has worked.

use crate::cloud::{Assignment, Assignments, Claim, Claims, CloudApi, Limits, Observation};
use serde_json::Value;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use types::address::Vip;
use types::backoff::Backoff;
use types::cloud_request::{Failure, Reply, Request, RequestId};
use types::kubernetes::Role;
use types::state_machine::{StateMachine, Time};

/// Limit of open requests. Those for the control-plane address do not wait for it.
const MAX_OPEN_REQUESTS: usize = 8;
/// Pause after the first failure.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(500);
/// Pause between a move and the look that confirms it. Addresses that are moved meanwhile share that look.
const CONFIRM_DELAY: Duration = Duration::from_millis(250);
/// Time for which an address counts as moving after its requests were accepted. Some APIs do not show a move in progress.
const ACCEPTED_MOVE_TIME: Duration = Duration::from_secs(5);
/// Shortest pause between two looks at an address.
const MIN_LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// Longest pause between two looks at an address that is moving.
const MAX_MOVING_INTERVAL: Duration = Duration::from_secs(10);
/// Failed checks in a row after which an assigned address has a problem. One failure does not affect its traffic.
const FAILED_CHECKS_TO_REPORT: u32 = 3;

/// Time after which it is a problem that the Lease does not confirm a takeover.
const RECORD_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of times that an address is taken back without a pause. Late requests of former owners cause no more than these.
const QUICK_TAKE_BACKS: u32 = 3;
/// Time for which an address has to stay until earlier take-backs are forgotten.
const STABLE_TIME: Duration = Duration::from_secs(600);

/// Input of the [`Mover`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// Complete set of the addresses that this node owns.
    ClaimsChanged(Claims),
    /// `spec.providerID` of this Node is known.
    ProviderIdRead(String),
    /// A request has ended.
    Replied(RequestId, Reply),
}

/// The state machine. Its outputs are requests to send; each needs a reply. Call `handle_timeout` at once.
#[derive(Debug)]
pub struct Mover {
    api: Box<dyn CloudApi>,
    limits: Limits,
    retries: Retries,
    preparation: Preparation,
    addresses: BTreeMap<Vip, Address>,
    open: BTreeMap<RequestId, Request>,
    last_id: RequestId,
    /// End of the pause that the API has asked for.
    paused_until: Option<Time>,
}

/// Pauses after failures.
#[derive(Debug, Clone, Copy)]
struct Retries {
    backoff: Backoff,
    /// Fixed for a process, so that its addresses are retried together, and those of other processes at other times.
    jitter: u16,
}

impl Retries {
    fn delay(self, earlier_failures: u32) -> Duration {
        (self.backoff.delay(earlier_failures)
            + self.backoff.delay_with_full_jitter(earlier_failures, self.jitter))
            / 2
    }
}

#[derive(Debug, Default)]
struct Preparation {
    is_done: bool,
    open: Option<RequestId>,
    due_at: Time,
    failures: u32,
    problem: Option<String>,
}

#[derive(Debug)]
struct Address {
    claim: Claim,
    phase: Phase,
    assignment: Assignment,
    /// When the current epoch began here.
    claimed_at: Time,
    /// How often it was found elsewhere after it had been assigned to this node.
    take_backs: u32,
    /// Since when it is assigned to this node, in the current epoch.
    assigned_at: Option<Time>,
    /// Since when it is moving.
    moving_since: Option<Time>,
    /// When the requests of the last move were accepted, until a look shows their result.
    accepted_at: Option<Time>,
    failures: u32,
    /// No move starts before this time.
    retry_at: Time,
}

#[derive(Debug)]
enum Phase {
    /// The next look is due at this time.
    Waiting(Time),
    /// The look at this page, with its request once that is sent.
    Looking(u32, Option<RequestId>),
    /// The requests of a move that are not sent yet, and the open one.
    Moving(VecDeque<Request>, Option<RequestId>),
}

impl Mover {
    /// Creates a mover that owns nothing. `jitter` is a random number.
    #[must_use]
    pub fn new(api: Box<dyn CloudApi>, limits: Limits, jitter: u16) -> Self {
        let backoff = Backoff { first: FIRST_RETRY_DELAY, max: limits.max_retry_delay };
        Self {
            api,
            limits,
            retries: Retries { backoff, jitter },
            preparation: Preparation::default(),
            addresses: BTreeMap::new(),
            open: BTreeMap::new(),
            last_id: RequestId::default(),
            paused_until: None,
        }
    }

    /// Returns the state of all owned addresses.
    #[must_use]
    pub fn assignments(&self) -> Assignments {
        let mut assignments = Assignments::new();
        assignments.extend(self.addresses.iter().map(|(vip, address)| {
            let problem =
                self.preparation.problem.clone().or_else(|| address.assignment.problem.clone());
            (*vip, Assignment { problem, ..address.assignment })
        }));
        assignments
    }

    /// Returns why this node cannot move any address. It is known before the node owns one.
    #[must_use]
    pub fn problem(&self) -> Option<&str> {
        self.preparation.problem.as_deref()
    }

    fn set_claims(&mut self, now: Time, claims: Claims) {
        // A move that has begun is not completed: the new owner looks first, and does the rest.
        self.addresses.retain(|vip, _| claims.contains_key(vip));
        for (vip, claim) in claims {
            let known = self.addresses.get_mut(&vip);
            if let Some(address) = known.filter(|address| address.claim.epoch == claim.epoch) {
                let was_waiting = address.may_have_other_owner(now);
                address.claim = claim;
                if let Phase::Waiting(due_at) = &mut address.phase
                    && was_waiting
                    && !claim.lacks_record(now)
                {
                    *due_at = now.max(address.retry_at);
                }
                continue;
            }
            // After a change of the epoch another node may have been the owner.
            let assignment =
                self.addresses.remove(&vip).map(|previous| previous.assignment).unwrap_or_default();
            self.addresses.insert(vip, Address::new(now, claim, assignment));
            self.preparation.due_at = self.preparation.due_at.min(now);
        }
    }

    fn handle_reply(&mut self, now: Time, id: RequestId, reply: &Reply) {
        let Some(request) = self.open.remove(&id) else { return };
        let result = request.parse_reply(reply);
        if let Err(Failure { retry_after: Some(pause), .. }) = &result {
            self.pause(now + (*pause).max(MIN_LOOK_INTERVAL));
        }
        let result = result.map_err(|failure| failure.message);
        if self.preparation.open == Some(id) {
            self.preparation.open = None;
            match result.and_then(|body| self.api.read_prepare_response(&body)) {
                Ok(()) => self.preparation.due_at = now,
                Err(problem) => self.fail_preparation(now, problem),
            }
            return;
        }
        for (vip, address) in &mut self.addresses {
            let outcome = match address.phase {
                Phase::Looking(page, Some(open)) if open == id => {
                    let read = |body: &Value| self.api.read_lookup(*vip, page, body);
                    let observation = result.as_ref().map_err(Clone::clone).and_then(read);
                    observation.and_then(|observation| {
                        address.observe(now, observation, page, self.limits)
                    })
                }
                Phase::Moving(_, Some(open)) if open == id => {
                    result.as_ref().map(|_| address.continue_move(now)).map_err(Clone::clone)
                }
                _ => continue,
            };
            if let Err(problem) = outcome {
                address.fail(now, problem, self.retries);
            }
        }
    }

    fn pause(&mut self, until: Time) {
        self.paused_until = self.paused_until.max(Some(until));
    }

    fn fail_preparation(&mut self, now: Time, problem: String) {
        let preparation = &mut self.preparation;
        preparation.due_at = now + self.retries.delay(preparation.failures);
        preparation.failures = preparation.failures.saturating_add(1);
        preparation.problem = Some(problem);
    }

    /// Returns the requests that are due.
    fn next_requests(&mut self, now: Time) -> Vec<(RequestId, Request)> {
        let mut sent = Vec::new();
        if self.paused_until.is_some_and(|until| now < until) {
            return sent;
        }
        if self.paused_until.take().is_some() {
            // These moves were decided before the pause, and the addresses may be elsewhere by now.
            let unsent = self
                .addresses
                .values_mut()
                .filter(|address| matches!(address.phase, Phase::Moving(_, None)));
            unsent.for_each(|address| address.phase = Phase::Waiting(now));
        }
        self.prepare(now, &mut sent);
        if !self.preparation.is_done {
            return sent;
        }
        self.addresses.values_mut().for_each(|address| address.start_due_look(now));
        for role in [Role::ControlPlane, Role::Services] {
            let of_role = self
                .addresses
                .iter()
                .filter(|(_, address)| address.claim.role == role && address.has_unsent_request());
            for vip in of_role.map(|(vip, _)| *vip).collect::<Vec<_>>() {
                self.send_next_request(now, vip, &mut sent);
            }
        }
        self.share_looks(now, &sent);
        sent
    }

    fn prepare(&mut self, now: Time, sent: &mut Vec<(RequestId, Request)>) {
        let Preparation { is_done, open, due_at, .. } = self.preparation;
        if is_done || open.is_some() || now < due_at {
            return;
        }
        match self.api.prepare() {
            Ok(Some(request)) => self.preparation.open = Some(self.send(request, sent)),
            Ok(None) => self.preparation = Preparation { is_done: true, ..Preparation::default() },
            Err(problem) => self.fail_preparation(now, problem),
        }
    }

    fn send(&mut self, request: Request, sent: &mut Vec<(RequestId, Request)>) -> RequestId {
        self.last_id.0 = self.last_id.0.wrapping_add(1);
        self.open.insert(self.last_id, request.clone());
        sent.push((self.last_id, request));
        self.last_id
    }

    /// Sends the next request of `vip`, unless too many are open.
    fn send_next_request(&mut self, now: Time, vip: Vip, sent: &mut Vec<(RequestId, Request)>) {
        let Some(mut address) = self.addresses.remove(&vip) else { return };
        let has_room =
            self.open.len() < MAX_OPEN_REQUESTS || address.claim.role == Role::ControlPlane;
        match &mut address.phase {
            Phase::Looking(page, open) if has_room || !sent.is_empty() => {
                match self.api.look(vip, *page) {
                    Ok(request) => {
                        *open = find_request(sent, &request)
                            .or_else(|| has_room.then(|| self.send(request, sent)));
                    }
                    Err(problem) => address.fail(now, problem, self.retries),
                }
            }
            Phase::Moving(requests, open) if has_room => {
                *open = requests.pop_front().map(|request| self.send(request, sent));
            }
            _ => {}
        }
        self.addresses.insert(vip, address);
    }

    /// Lets waiting addresses use a list that was just requested, so that one request checks all of them.
    fn share_looks(&mut self, now: Time, sent: &[(RequestId, Request)]) {
        let is_look = |address: &Address| matches!(address.phase, Phase::Looking(1, Some(id)) if sent.iter().any(|open| open.0 == id));
        if !self.addresses.values().any(is_look) {
            return;
        }
        for (vip, address) in &mut self.addresses {
            if matches!(address.phase, Phase::Waiting(_))
                && !address.may_have_other_owner(now)
                && let Some(id) =
                    self.api.look(*vip, 1).ok().and_then(|request| find_request(sent, &request))
            {
                address.phase = Phase::Looking(1, Some(id));
            }
        }
    }
}

fn find_request(sent: &[(RequestId, Request)], request: &Request) -> Option<RequestId> {
    sent.iter().find(|(_, known)| known == request).map(|(id, _)| *id)
}

impl StateMachine for Mover {
    type Input = Input;
    type Output = (RequestId, Request);

    fn handle_input(&mut self, now: Time, input: Input) -> Vec<Self::Output> {
        match input {
            Input::ClaimsChanged(claims) => self.set_claims(now, claims),
            Input::ProviderIdRead(provider_id) => {
                self.api.set_provider_id(&provider_id);
                self.preparation.due_at = now;
            }
            Input::Replied(id, reply) => self.handle_reply(now, id, &reply),
        }
        self.next_requests(now)
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<Self::Output> {
        self.next_requests(now)
    }

    fn next_timeout(&self) -> Option<Time> {
        if self.paused_until.is_some() {
            return self.paused_until;
        }
        if !self.preparation.is_done {
            return self.preparation.open.is_none().then_some(self.preparation.due_at);
        }
        let due_at = |address: &Address| match address.phase {
            Phase::Waiting(due_at) => Some(due_at),
            Phase::Looking(..) | Phase::Moving(..) => None,
        };
        self.addresses.values().filter_map(due_at).min()
    }
}

impl Address {
    const fn new(now: Time, claim: Claim, assignment: Assignment) -> Self {
        Self {
            claim,
            phase: Phase::Waiting(now),
            assignment,
            claimed_at: now,
            take_backs: 0,
            assigned_at: None,
            moving_since: None,
            accepted_at: None,
            failures: 0,
            retry_at: now,
        }
    }

    /// Returns whether this node must leave the address alone until the record names it. A node that is cut off from the
    /// cluster may still reach the cloud, and must not take the address from its owner, or back from its successor.
    fn may_have_other_owner(&self, now: Time) -> bool {
        (self.assigned_at.is_some() || self.claim.needs_record) && self.claim.lacks_record(now)
    }

    const fn has_unsent_request(&self) -> bool {
        matches!(self.phase, Phase::Looking(_, None) | Phase::Moving(_, None))
    }

    fn start_due_look(&mut self, now: Time) {
        if matches!(self.phase, Phase::Waiting(due_at) if now >= due_at) {
            self.phase = if self.may_have_other_owner(now) {
                if !self.assignment.is_assigned && now >= self.claimed_at + RECORD_TIMEOUT {
                    let problem =
                        "the Lease or the raft log does not confirm that this node is the owner";
                    self.assignment.problem = Some(problem.to_owned());
                }
                Phase::Waiting(now + MIN_LOOK_INTERVAL)
            } else {
                Phase::Looking(1, None)
            };
        }
    }

    fn observe(
        &mut self,
        now: Time,
        observation: Observation,
        page: u32,
        limits: Limits,
    ) -> Result<(), String> {
        let is_accepted = self.accepted_at.is_some_and(|at| now < at + ACCEPTED_MOVE_TIME);
        match observation {
            Observation::NextPage => self.phase = Phase::Looking(page.saturating_add(1), None),
            Observation::Assigned => {
                if !self.assignment.is_assigned {
                    self.assigned_at = Some(now);
                }
                // Soon after a move, a late request of the previous owner is most likely.
                let age = now.since(*self.assigned_at.get_or_insert(now));
                self.phase =
                    Phase::Waiting(now + age.max(MIN_LOOK_INTERVAL).min(limits.recheck_interval));
                self.assignment = Assignment { is_assigned: true, problem: None };
                (self.moving_since, self.accepted_at, self.failures) = (None, None, 0);
            }
            Observation::Moving => self.wait_for_move(now, limits),
            Observation::NotAssigned(_) if is_accepted => self.wait_for_move(now, limits),
            Observation::NotAssigned(requests) => {
                if std::mem::take(&mut self.assignment.is_assigned) {
                    self.count_take_back(now, limits);
                }
                self.moving_since = None;
                if self.accepted_at.take().is_some() {
                    return Err("the cloud has accepted the move, but the address is not assigned to this node".to_owned());
                }
                self.phase =
                    if now < self.retry_at || requests.is_empty() || self.may_have_other_owner(now)
                    {
                        Phase::Waiting(self.retry_at.max(now + CONFIRM_DELAY))
                    } else {
                        Phase::Moving(requests.into(), None)
                    };
            }
        }
        Ok(())
    }

    /// Slows down a fight with another cluster, or with the owner of another address in the same block.
    fn count_take_back(&mut self, now: Time, limits: Limits) {
        let was_stable = self.assigned_at.is_some_and(|at| now >= at + STABLE_TIME);
        self.take_backs = if was_stable { 1 } else { self.take_backs.saturating_add(1) };
        if self.take_backs > QUICK_TAKE_BACKS {
            self.retry_at = now + limits.max_retry_delay;
            let problem = "it keeps being moved to another server; check for another cluster or script that uses it";
            self.assignment.problem = Some(problem.to_owned());
        }
    }

    fn wait_for_move(&mut self, now: Time, limits: Limits) {
        let age = now.since(*self.moving_since.get_or_insert(now));
        self.assignment.is_assigned = false;
        if age >= limits.move_timeout {
            let problem = format!("the cloud is still moving it after {:?}", limits.move_timeout);
            self.assignment.problem = Some(problem);
        }
        self.phase = Phase::Waiting(now + (age / 4).clamp(MIN_LOOK_INTERVAL, MAX_MOVING_INTERVAL));
    }

    fn continue_move(&mut self, now: Time) {
        match &mut self.phase {
            Phase::Moving(requests, open) if !requests.is_empty() => *open = None,
            _ => {
                self.accepted_at = Some(now);
                self.phase = Phase::Waiting(now + CONFIRM_DELAY);
            }
        }
    }

    fn fail(&mut self, now: Time, problem: String, retries: Retries) {
        self.retry_at = now + retries.delay(self.failures);
        self.failures = self.failures.saturating_add(1);
        self.phase = Phase::Waiting(self.retry_at);
        if !self.assignment.is_assigned || self.failures >= FAILED_CHECKS_TO_REPORT {
            self.assignment.problem = Some(problem);
        }
    }
}
