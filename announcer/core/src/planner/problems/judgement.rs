//! The problems of one Service, and the three outputs that follow from them: Events, the condition `kube-vip.io/Ready`,
//! and the entry in `/status`. Nothing here looks at the cluster, so the outputs cannot disagree.

use crate::model::problems::{ServiceWarning, without_remedy};
use types::kubernetes::Service;
use types::node_status::problem::{NodeProblem, ServiceCause};
use types::ready::Ready;
use types::reason::Impact;

/// One problem of a Service.
pub(super) struct ServiceProblem {
    /// Its reason, cause and remedy for the Event and the condition; `None` if it gets neither.
    pub(crate) warning: Option<ServiceWarning>,
    /// Its cause and remedy for `/status`, if it does not depend on which node owns the address. `doctor` hears no node, and reports only these.
    pub(super) refusal: Option<(ServiceCause, NodeProblem)>,
    /// This program does not bring clients to the Service. With a warning, that makes the condition `False`.
    pub(crate) is_dark: bool,
    pub(super) event_by: Reporter,
    /// Who writes the condition because of it. The node that writes `True` also names the warnings that others report.
    pub(super) condition_by: Reporter,
    /// How soon the condition shows it. For the Event, [`ServiceWarning::is_delayed`] decides.
    pub(crate) urgency: Urgency,
}

/// The node that reports a problem.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reporter {
    /// All nodes know it, so one speaks for them.
    DefaultGroupOwner,
    /// The node that has found it.
    ThisNode,
    Nobody,
}

/// When a condition is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Urgency {
    Immediate,
    /// It is certain but usual for a moment: it gets no write of its own unless it lasts.
    WithNextWrite,
    /// Another node may know better in a moment.
    IfItLasts,
}

impl ServiceProblem {
    /// Creates a problem with which clients reach the Service.
    pub(crate) const fn warning(warning: ServiceWarning, reporter: Reporter) -> Self {
        Self {
            urgency: if warning.is_delayed() { Urgency::IfItLasts } else { Urgency::Immediate },
            warning: Some(warning),
            refusal: None,
            is_dark: false,
            event_by: reporter,
            condition_by: reporter,
        }
    }

    /// Creates a problem that keeps clients from the Service.
    pub(super) fn dark(warning: ServiceWarning, reporter: Reporter) -> Self {
        Self { is_dark: true, ..Self::warning(warning, reporter) }
    }

    /// Creates a reason why the Service is not announced that only `/status` shows.
    pub(super) const fn refusal(cause: ServiceCause, problem: NodeProblem) -> Self {
        Self {
            warning: None,
            refusal: Some((cause, problem)),
            is_dark: true,
            event_by: Reporter::Nobody,
            condition_by: Reporter::Nobody,
            urgency: Urgency::IfItLasts,
        }
    }

    /// Leaves the Event to another `reporter` than the condition.
    pub(super) fn event_by(self, reporter: Reporter) -> Self {
        Self { event_by: reporter, ..self }
    }

    /// Keeps it out of the condition for a while.
    pub(super) fn if_it_lasts(self) -> Self {
        Self { urgency: Urgency::IfItLasts, ..self }
    }
}

/// The condition that a Service should have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Verdict {
    /// `None`: it should have none.
    pub(crate) ready: Option<Ready>,
    pub(crate) urgency: Urgency,
}

/// What this node can tell about a Service.
pub(crate) struct Judgement<'a> {
    pub(crate) service: &'a Service,
    /// In the order in which the condition takes them.
    pub(super) problems: Vec<ServiceProblem>,
    /// The condition if no problem has a warning: `True`, or none for a Service that is left alone. `None`: another node decides
    /// that, or nobody while a move is under way.
    pub(super) healthy_condition: Option<Verdict>,
    /// Another node or program knows better, so this node leaves the condition alone whatever it finds.
    pub(super) leaves_condition: bool,
    pub(crate) owns_default_group: bool,
}

impl Judgement<'_> {
    /// Returns the Events that this node reports.
    pub(crate) fn events(&self) -> impl Iterator<Item = &ServiceWarning> {
        let reported = self.problems.iter().filter(|problem| self.is_this_node(problem.event_by));
        reported.filter_map(|problem| problem.warning.as_ref())
    }

    /// Returns the condition that this node writes. `has_update` tells whether it changes the Service anyway.
    pub(crate) fn condition(&self, has_update: bool) -> Option<Verdict> {
        let is_written_here = |problem: &ServiceProblem| {
            self.is_this_node(problem.condition_by)
                || has_update && problem.urgency == Urgency::WithNextWrite
        };
        let is_dark_here = self.problems.iter().any(|it| it.is_dark && is_written_here(it));
        // Only a node that reports a dark problem, or that may write `True`, writes the condition.
        if self.leaves_condition || (!is_dark_here && self.healthy_condition.is_none()) {
            return None;
        }
        if let Some(verdict) = self.first_dark() {
            return Some(verdict);
        }
        let warnings = self.problems.iter().filter(|it| it.condition_by != Reporter::Nobody);
        let warnings = warnings.filter_map(|it| Some((it.warning.as_ref()?, it.urgency)));
        let impact = |warning: &ServiceWarning| Impact::of(warning.reason());
        let with_warning = |(warning, urgency): (&ServiceWarning, _)| Verdict {
            ready: Some(Ready::WithWarning(warning.to_problem())),
            urgency,
        };
        // The first is written at once: the cloud provider has to see `OutsideSubnets` of a new address.
        let first = warnings.clone().find(|(_, urgency)| *urgency == Urgency::Immediate);
        // The condition has one reason, and the alerts follow it, so the worst one replaces that.
        // Warnings that only this node knows may pass in a moment, and must not delay `True`.
        if self.service.ready().is_some_and(Ready::is_true)
            && let Some((worst, _)) = warnings.min_by_key(|(warning, _)| impact(warning))
            && first.is_none_or(|(first, _)| impact(worst) < impact(first))
        {
            return Some(with_warning((worst, Urgency::IfItLasts)));
        }
        first.map(with_warning).or_else(|| self.healthy_condition.clone())
    }

    /// Returns why the Service is not announced. A node that finds nothing goes by the condition, which another node may have written.
    pub(super) fn not_announced(&self) -> Option<(ServiceCause, NodeProblem)> {
        if let Some(refusal) = self.problems.iter().find_map(|problem| problem.refusal.clone()) {
            return Some(refusal);
        }
        let written = self.service.ready();
        // Some problems also seem to hold during a failover, which leaves the condition `True`.
        let counts = |found: &Verdict| {
            found.urgency == Urgency::Immediate || !written.is_some_and(Ready::is_true)
        };
        let found = self.first_dark().filter(counts).and_then(|verdict| verdict.ready);
        let ready = found.as_ref().or(written).filter(|ready| !ready.is_true())?;
        Some((ServiceCause::NotReady, without_remedy(ready.problem()?.text())))
    }

    fn first_dark(&self) -> Option<Verdict> {
        self.problems.iter().filter(|problem| problem.is_dark).find_map(|problem| {
            let ready = Ready::NotAnnounced(problem.warning.as_ref()?.to_problem());
            Some(Verdict { ready: Some(ready), urgency: problem.urgency })
        })
    }

    fn is_this_node(&self, reporter: Reporter) -> bool {
        reporter == Reporter::ThisNode
            || reporter == Reporter::DefaultGroupOwner && self.owns_default_group
    }
}
