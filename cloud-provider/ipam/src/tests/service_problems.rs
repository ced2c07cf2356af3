//! Which Services are listed for the metric of problems, and in which order.

use super::cluster::{IpamFixture, service};
use crate::report::service_problems::{MAX_LISTED_SERVICES, ServiceProblems};
use crate::state::event::Event;
use types::kubernetes::{Service, ServiceKey, ServiceType};
use types::ready::{Problem, Ready};

struct Fixture {
    provider: IpamFixture,
    problems: ServiceProblems,
}

impl Fixture {
    fn new() -> Self {
        Self { provider: IpamFixture::with_pools(&[]), problems: ServiceProblems::default() }
    }

    fn store(&mut self, service: Service) -> ServiceKey {
        let key = self.provider.store(service);
        self.problems.update(&self.provider.ipam, &key);
        key
    }

    fn edit(&mut self, key: &ServiceKey, edit: impl FnOnce(&mut Service)) {
        self.provider.edit(key, edit);
        self.problems.update(&self.provider.ipam, key);
    }

    fn listed(&self) -> Vec<String> {
        self.problems.listed().map(|(key, reason)| format!("{} {reason}", key.name)).collect()
    }
}

fn problem(reason: &str) -> Box<Problem> {
    Box::new(Problem { reason: reason.to_owned(), message: String::new() })
}

fn set_ready(service: &mut Service, ready: Ready) {
    service.conditions.get_or_insert_default().set_ready(Some(ready));
}

fn not_announced(name: &str, reason: &str) -> Service {
    let mut service = service("shop", name);
    set_ready(&mut service, Ready::NotAnnounced(problem(reason)));
    service
}

#[test]
fn problem_follows_the_condition_under_both_statuses_and_ends_with_the_service() {
    let mut fixture = Fixture::new();
    let web = fixture.store(not_announced("web", "NoEndpoints"));
    assert_eq!(fixture.listed(), ["web NoEndpoints"]);
    fixture.edit(&web, |web| set_ready(web, Ready::WithWarning(problem("AddressConflict"))));
    assert_eq!(fixture.listed(), ["web AddressConflict"]);
    fixture.edit(&web, |web| set_ready(web, Ready::Announced));
    assert_eq!(fixture.problems.total(), 0);

    fixture.edit(&web, |web| set_ready(web, Ready::NotAnnounced(problem("NotAnnounced"))));
    assert_eq!(fixture.problems.total(), 1);
    fixture.provider.ipam.apply(Event::ServiceDeleted(web.clone()));
    fixture.problems.update(&fixture.provider.ipam, &web);
    assert_eq!(fixture.problems.total(), 0);
}

#[test]
fn service_that_is_not_ours_to_announce_has_no_problem() {
    let edits: [fn(&mut Service); 4] = [
        |web| web.ignored = true,
        |web| web.deleting = true,
        |web| web.kind = ServiceType::Other,
        |web| web.load_balancer_class = Some("example.com/other".to_owned()),
    ];
    for edit in edits {
        let mut fixture = Fixture::new();
        let web = fixture.store(not_announced("web", "NotAnnounced"));
        assert_eq!(fixture.problems.total(), 1);
        fixture.edit(&web, edit);
        assert_eq!(fixture.problems.total(), 0);
    }
}

#[test]
fn services_that_alert_come_first_in_any_order_of_arrival() {
    let mut services: Vec<_> =
        (0..200).map(|number| not_announced(&format!("a{number:03}"), "NoEndpoints")).collect();
    services.push(not_announced("outside", "OutsideSubnets"));
    services.push(not_announced("y", "Exhausted"));
    services.push(not_announced("z", "NotAnnounced"));
    let (mut forwards, mut backwards) = (Fixture::new(), Fixture::new());
    for (first, last) in services.iter().zip(services.iter().rev()) {
        forwards.store(first.clone());
        backwards.store(last.clone());
    }
    let listed = forwards.listed();
    assert_eq!(
        listed[..4],
        ["y Exhausted", "z NotAnnounced", "outside OutsideSubnets", "a000 NoEndpoints"]
    );
    assert_eq!((listed.len(), forwards.problems.total()), (MAX_LISTED_SERVICES, 203));
    assert_eq!(backwards.listed(), listed);
}

#[test]
fn unknown_reason_counts_as_an_outage_and_is_listed_only_if_it_is_a_name() {
    let mut fixture = Fixture::new();
    fixture.store(not_announced("a", "OutsideSubnets"));
    fixture.store(not_announced("later", "ReasonOfALaterVersion"));
    fixture.store(not_announced("quoted", "a\"} 1"));
    fixture.store(not_announced("without", ""));
    assert_eq!(
        fixture.listed(),
        ["later ReasonOfALaterVersion", "quoted Unknown", "without Unknown", "a OutsideSubnets"]
    );
}
