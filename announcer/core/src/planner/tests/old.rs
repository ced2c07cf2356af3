//! Compares the one judgement with the three functions that it replaces.

mod ready_verdicts;
mod service_report;
mod service_warnings;

use super::histories::histories;
use super::*;
use crate::model::interface_resolver::InterfaceResolver;
use crate::model::problems::add_warning;
use crate::planner::groups::{ServiceGroups, owns_default_group};
use crate::planner::problems::ProblemFinder;
use crate::planner::service_eligibility::classify_services;
use crate::planner::service_status::status_updates;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use types::node_status::problem::ServiceCause;

/// `HISTORIES` says how many are played. It prints how often each output was seen.
#[test]
fn events_conditions_and_refusals_are_as_before() {
    let count = std::env::var("HISTORIES").map_or(100, |count| count.parse().unwrap());
    let (mut runner, strategy) = (TestRunner::deterministic(), histories());
    let mut seen: BTreeMap<String, u64> = BTreeMap::new();
    for _ in 0..count {
        let history = strategy.new_tree(&mut runner).unwrap().current();
        history.play(|planner, _| compare(planner, &mut |it| *seen.entry(it).or_default() += 1));
    }
    assert!(seen.len() > 20, "{seen:#?}");
    println!("{seen:#?}");
}

fn compare(planner: &Planner, seen: &mut dyn FnMut(String)) {
    let Planner { state: all, config, service_plan, .. } = planner;
    let state = &all.common;
    if state.shutting_down {
        return;
    }
    seen("plans".to_owned());
    let plan = plan(all, config);
    let resolver = InterfaceResolver::new(state, config);
    let mut classified = classify_services(state.cluster.services(), &resolver, all, config);
    let announced = &mut classified.announced;
    ServiceGroups::default().update(&BTreeSet::new(), announced, &resolver, state, config);
    service_plan.add_contributions(&mut classified, all, config);
    let owns_default_group = owns_default_group(&resolver, state, config);
    let mut warnings =
        service_warnings::warnings(&classified, owns_default_group, &resolver, all, config);
    let (updates, _) = status_updates(&classified, owns_default_group, &resolver, all, config);
    let evidence = ready_verdicts::Evidence {
        owns_default_group,
        warnings: &warnings,
        updates: &updates,
        all,
        config,
    };
    let verdicts = evidence.verdicts(&classified).into_iter();
    let verdicts: BTreeMap<_, _> = verdicts.map(|(service, it)| (&service.key, it)).collect();
    let reasons = service_report::not_announced_reasons(all, config);
    let finder = ProblemFinder::new(&classified, &resolver, all, config);
    for (service, admission) in classified.all() {
        let key = &service.key;
        // This was added to the plan afterwards.
        if let Some(warning) = all.features.lease_warning(service) {
            add_warning(&mut warnings, service, warning);
        }
        let judgement = finder.judge(service, admission);
        let old: BTreeSet<_> = warnings.get(key).iter().flat_map(|it| &it.warnings).collect();
        assert_eq!(judgement.events().collect::<BTreeSet<_>>(), old, "{service:?}");
        let planned = plan.warnings.get(key).into_iter().flat_map(|it| &it.warnings);
        assert_eq!(planned.collect::<BTreeSet<_>>(), old, "{service:?}");
        old.iter().for_each(|warning| seen(format!("Event {}", warning.reason())));

        let verdict = judgement.condition(updates.contains_key(key));
        assert_eq!(verdict.as_ref(), verdicts.get(key), "{service:?}");
        if let Some(verdict) = verdict {
            let ready = verdict.ready.as_ref();
            let reason = ready.and_then(|it| it.problem()).map(|it| &it.reason);
            seen(format!(
                "condition {:?} {reason:?} {:?}",
                ready.map(|it| it.is_true()),
                verdict.urgency
            ));
        }

        let status = judgement.not_announced();
        status.iter().for_each(|(cause, _)| seen(format!("status {cause}")));
        let refusal = status.filter(|(cause, _)| *cause != ServiceCause::NotReady);
        assert_eq!(refusal.as_ref(), reasons.get(key), "{service:?}");
    }
}
