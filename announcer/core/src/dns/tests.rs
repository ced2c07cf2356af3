use super::*;
use proptest::prelude::*;

const NAME: &str = "api.example.com";

fn at(seconds: u64) -> Time {
    Time::at(Duration::from_secs(seconds))
}

/// Creates a tracker for one name.
fn tracker(mode: DnsMode) -> DnsTracker {
    DnsTracker::for_control_plane(&configured(&[NAME]), mode)
}

fn resolved(addresses: &[&str]) -> Result<Vec<IpAddr>, String> {
    Ok(addresses.iter().map(|text| text.parse().unwrap()).collect())
}

fn failed() -> Result<Vec<IpAddr>, String> {
    Err("no such name".to_owned())
}

/// Returns the addresses to announce at this second.
fn addresses(tracker: &DnsTracker, seconds: u64) -> String {
    let all: Vec<String> = tracker.addresses(at(seconds)).iter().map(ToString::to_string).collect();
    all.join(" ")
}

/// Answers the lookup that is due at this second, and returns the log messages.
fn answer_lookup(
    tracker: &mut DnsTracker,
    seconds: u64,
    resolved: Result<Vec<IpAddr>, String>,
) -> Vec<String> {
    assert_eq!(
        tracker.handle_timeout(at(seconds)),
        [Output::LookUp(NAME.to_owned())],
        "at {seconds} s"
    );
    let answer = LookupResult { name: NAME.to_owned(), result: resolved };
    let outputs = tracker.handle_input(at(seconds), answer).into_iter();
    outputs
        .map(|output| if let Output::Report(news) = output { news.to_string() } else { panic!() })
        .collect()
}

#[test]
fn configured_address_needs_no_lookup() {
    let mut tracker =
        DnsTracker::for_control_plane(&configured(&["192.0.2.40", "2001:db8::40"]), DnsMode::First);
    assert_eq!(addresses(&tracker, 0), "192.0.2.40 2001:db8::40");
    assert_eq!((tracker.handle_timeout(at(0)), tracker.next_timeout()), (vec![], None));
}

#[test]
fn name_is_looked_up_at_once_then_every_three_seconds() {
    let mut tracker = tracker(DnsMode::First);
    assert_eq!(tracker.next_timeout(), Some(Time::START));
    answer_lookup(&mut tracker, 0, resolved(&["192.0.2.40"]));
    assert_eq!(tracker.next_timeout(), Some(at(3)));
    assert_eq!(tracker.handle_timeout(at(2)), []);
    assert_eq!(tracker.handle_timeout(at(3)), [Output::LookUp(NAME.to_owned())]);
    // No other lookup starts during a slow one.
    assert_eq!((tracker.next_timeout(), tracker.handle_timeout(at(5))), (None, vec![]));
    tracker.handle_input(at(6), LookupResult { name: NAME.to_owned(), result: failed() });
    assert_eq!(tracker.next_timeout(), Some(at(9)));
}

#[test]
fn names_are_looked_up_separately_and_combined() {
    let mut tracker = DnsTracker::for_control_plane(
        &configured(&["a.example", "192.0.2.40", "b.example"]),
        DnsMode::First,
    );
    let both = ["a.example", "b.example"].map(|name| Output::LookUp(name.to_owned()));
    assert_eq!(tracker.handle_timeout(at(0)), both);
    tracker.handle_input(
        at(1),
        LookupResult { name: "b.example".to_owned(), result: resolved(&["192.0.2.42"]) },
    );
    assert_eq!(addresses(&tracker, 1), "192.0.2.40 192.0.2.42");
    assert_eq!(tracker.handle_timeout(at(4)), [Output::LookUp("b.example".to_owned())]);
}

#[test]
fn dns_mode_selects_addresses_of_an_answer() {
    let answer = ["2001:db8::40", "192.0.2.40", "192.0.2.41", "2001:db8::41"];
    for (mode, expected) in [
        (DnsMode::First, "192.0.2.40"),
        (DnsMode::Ipv4, "192.0.2.40"),
        (DnsMode::Ipv6, "2001:db8::40"),
        (DnsMode::Dual, "192.0.2.40 2001:db8::40"),
    ] {
        let mut tracker = tracker(mode);
        answer_lookup(&mut tracker, 0, resolved(&answer));
        assert_eq!(addresses(&tracker, 0), expected, "{mode:?}");
    }
}

#[test]
fn order_of_an_answer_does_not_matter() {
    let chosen = |mode, answer: &[&str]| {
        let mut tracker = tracker(mode);
        answer_lookup(&mut tracker, 0, resolved(answer));
        addresses(&tracker, 0)
    };
    let answer = ["192.0.2.9", "192.0.2.10", "2001:db8::a", "2001:db8::9"];
    for turns in 0..answer.len() {
        let mut rotated = answer;
        rotated.rotate_left(turns);
        assert_eq!(chosen(DnsMode::First, &rotated), "192.0.2.9");
        assert_eq!(chosen(DnsMode::Ipv6, &rotated), "2001:db8::9");
        assert_eq!(chosen(DnsMode::Dual, &rotated), "192.0.2.9 2001:db8::9");
    }
    assert_eq!(chosen(DnsMode::First, &["2001:db8::a", "2001:db8::9"]), "2001:db8::9");
}

#[test]
fn lost_address_is_replaced_by_the_lowest_one() {
    let mut tracker = tracker(DnsMode::First);
    answer_lookup(&mut tracker, 0, resolved(&["192.0.2.41"]));
    answer_lookup(&mut tracker, 3, resolved(&["192.0.2.40", "192.0.2.41"]));
    assert_eq!(addresses(&tracker, 3), "192.0.2.41", "a lower one moves nothing");
    answer_lookup(&mut tracker, 6, resolved(&["2001:db8::1", "192.0.2.43", "192.0.2.42"]));
    assert_eq!(addresses(&tracker, 66), "192.0.2.42");
}

#[test]
fn rotating_answers_change_nothing() {
    let mut tracker = tracker(DnsMode::First);
    answer_lookup(&mut tracker, 0, resolved(&["192.0.2.40", "192.0.2.41", "2001:db8::40"]));
    for round in 1..40 {
        let answer = if round % 2 == 0 {
            resolved(&["192.0.2.41", "2001:db8::40", "192.0.2.40"])
        } else {
            resolved(&["2001:db8::40", "192.0.2.40", "192.0.2.41"])
        };
        assert_eq!(answer_lookup(&mut tracker, 3 * round, answer), [""; 0]);
        assert_eq!(addresses(&tracker, 3 * round), "192.0.2.40");
    }
}

#[test]
fn replaced_address_is_kept_for_a_minute() {
    let mut tracker = tracker(DnsMode::First);
    answer_lookup(&mut tracker, 0, resolved(&["192.0.2.40"]));
    let messages = answer_lookup(&mut tracker, 3, resolved(&["192.0.2.41"]));
    let sentence =
        "control plane name api.example.com resolves to 192.0.2.41, keeping 192.0.2.40 for 60 s";
    assert_eq!(messages, [sentence]);
    assert_eq!(addresses(&tracker, 3), "192.0.2.40 192.0.2.41");
    assert_eq!(tracker.handle_timeout(at(62)), [Output::LookUp(NAME.to_owned())]);
    assert_eq!(addresses(&tracker, 62), "192.0.2.40 192.0.2.41");
    assert_eq!(tracker.next_timeout(), Some(at(63)), "it is woken when the address goes");
    assert_eq!((tracker.handle_timeout(at(63)), tracker.next_timeout()), (vec![], None));
    assert_eq!(addresses(&tracker, 63), "192.0.2.41");
}

#[test]
fn returning_address_is_used_again_and_other_is_kept() {
    let mut tracker = tracker(DnsMode::First);
    answer_lookup(&mut tracker, 0, resolved(&["192.0.2.40"]));
    answer_lookup(&mut tracker, 10, resolved(&["192.0.2.41"]));
    answer_lookup(&mut tracker, 20, resolved(&["192.0.2.40"]));
    assert_eq!(addresses(&tracker, 79), "192.0.2.40 192.0.2.41");
    assert_eq!(addresses(&tracker, 80), "192.0.2.40");
}

#[test]
fn failed_lookups_change_nothing_and_are_logged_once() {
    let mut tracker = tracker(DnsMode::Dual);
    answer_lookup(&mut tracker, 0, resolved(&["192.0.2.40", "2001:db8::40"]));
    let messages = answer_lookup(&mut tracker, 3, failed());
    let sentence = "cannot resolve control plane name api.example.com: no such name; \
        keeping 192.0.2.40, 2001:db8::40; retrying every 3 s";
    assert_eq!(messages, [sentence]);
    for round in 2..100 {
        let answer = if round % 2 == 0 { resolved(&[]) } else { failed() };
        assert_eq!(answer_lookup(&mut tracker, 3 * round, answer), [""; 0]);
        assert_eq!(addresses(&tracker, 3 * round), "192.0.2.40 2001:db8::40");
    }
    let again = answer_lookup(&mut tracker, 400, resolved(&["192.0.2.40", "2001:db8::40"]));
    let sentence = "control plane name api.example.com resolves to 192.0.2.40, 2001:db8::40";
    assert_eq!(again, [sentence]);
}

#[test]
fn unresolved_name_is_logged_once_and_on_recovery() {
    let mut tracker = tracker(DnsMode::First);
    let sentence = "cannot resolve control plane name api.example.com: no such name; \
        no address known; retrying every 3 s";
    assert_eq!(answer_lookup(&mut tracker, 0, failed()), [sentence]);
    assert_eq!(answer_lookup(&mut tracker, 3, failed()), [""; 0]);
    assert_eq!(addresses(&tracker, 3), "");
    let messages = answer_lookup(&mut tracker, 6, resolved(&["192.0.2.40"]));
    assert_eq!(messages, ["control plane name api.example.com resolves to 192.0.2.40"]);
    assert_eq!(answer_lookup(&mut tracker, 9, resolved(&["192.0.2.40"])), [""; 0]);
}

#[test]
fn answer_with_an_unusable_address_changes_nothing() {
    let mut tracker = tracker(DnsMode::First);
    answer_lookup(&mut tracker, 0, resolved(&["192.0.2.40"]));
    for (round, unusable) in ["127.0.1.1", "0.0.0.0", "::1", "::ffff:192.0.2.41"].iter().enumerate()
    {
        let seconds = 3 + 3 * u64::try_from(round).unwrap();
        let messages = answer_lookup(&mut tracker, seconds, resolved(&["192.0.2.41", unusable]));
        if round == 0 {
            let sentence = "cannot resolve control plane name api.example.com: \
                127.0.1.1 is a loopback address, which cannot be a VIP; keeping 192.0.2.40; retrying every 3 s";
            assert_eq!(messages, [sentence]);
        }
        assert_eq!(addresses(&tracker, seconds), "192.0.2.40", "{unusable}");
    }
    answer_lookup(&mut tracker, 30, resolved(&["192.0.2.41"]));
    assert_eq!(addresses(&tracker, 90), "192.0.2.41");
}

#[test]
fn addresses_of_another_family_are_ignored() {
    let mut tracker = tracker(DnsMode::Ipv4);
    assert_eq!(answer_lookup(&mut tracker, 0, resolved(&["::1", "192.0.2.40"])).len(), 1);
    assert_eq!(addresses(&tracker, 0), "192.0.2.40");
    let messages = answer_lookup(&mut tracker, 3, resolved(&["2001:db8::40"])).remove(0);
    assert!(messages.contains("no IPv4 address, as required by dns_mode"), "{messages}");
    assert_eq!(addresses(&tracker, 100), "192.0.2.40");
}

#[test]
fn dual_stack_name_may_lose_and_regain_a_family() {
    let mut tracker = tracker(DnsMode::Dual);
    answer_lookup(&mut tracker, 0, resolved(&["192.0.2.40"]));
    assert_eq!(addresses(&tracker, 0), "192.0.2.40");
    answer_lookup(&mut tracker, 3, resolved(&["192.0.2.40", "2001:db8::40"]));
    answer_lookup(&mut tracker, 6, resolved(&["192.0.2.40"]));
    assert_eq!(addresses(&tracker, 65), "192.0.2.40 2001:db8::40");
    assert_eq!(addresses(&tracker, 66), "192.0.2.40");
    tracker.handle_timeout(at(66));
    tracker.handle_input(
        at(66),
        LookupResult { name: NAME.to_owned(), result: resolved(&["2001:db8::41"]) },
    );
    assert_eq!(addresses(&tracker, 66), "192.0.2.40 2001:db8::41");
}

#[test]
fn answer_for_an_unknown_name_is_ignored() {
    let mut tracker = tracker(DnsMode::First);
    let stray =
        LookupResult { name: "other.example".to_owned(), result: resolved(&["192.0.2.99"]) };
    assert_eq!(tracker.handle_input(at(0), stray), []);
    assert_eq!(addresses(&tracker, 0), "");
}

proptest! {
    /// For any answers: an address is given up only for another one, and a minute after the last change only the
    /// addresses in use are left.
    #[test]
    fn resolved_name_always_keeps_an_address(
        answers in prop::collection::vec(prop::collection::vec(0_u8..8, 0..4), 1..60),
        mode in prop::sample::select(vec![DnsMode::First, DnsMode::Ipv4, DnsMode::Ipv6, DnsMode::Dual]),
    ) {
        let mut tracker = tracker(mode);
        let (mut now, mut had_one) = (0, false);
        for numbers in answers {
            let address = |n: &u8| match n {
                0..=2 => IpAddr::from([192, 0, 2, *n]),
                3..=5 => IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, u16::from(*n)]),
                6 => IpAddr::from([127, 0, 0, 1]),
                _ => IpAddr::from([0, 0, 0, 0, 0, 0, 0, 1]),
            };
            let list: Vec<IpAddr> = numbers.iter().map(address).collect();
            let resolved = if list.is_empty() { failed() } else { Ok(list) };
            answer_lookup(&mut tracker, now, resolved);
            let addresses = tracker.addresses(at(now));
            prop_assert!(!had_one || !addresses.is_empty());
            had_one |= !addresses.is_empty();
            now += 3;
            prop_assert!(tracker.next_timeout().is_some_and(|due| due <= at(now)));
            tracker.handle_timeout(at(now - 1));
        }
        tracker.handle_input(at(now), LookupResult { name: NAME.to_owned(), result: failed() });
        prop_assert!(tracker.addresses(at(now + 60)).len() <= address_slots(mode).len());
    }
}

// Names of Services.

fn names(texts: &[&str]) -> WantedNames {
    texts.iter().map(|text| (*text).to_owned()).collect()
}

/// Looks up everything that is due at this second; `answer` gives the result for each name.
fn look_up_due(
    tracker: &mut DnsTracker,
    seconds: u64,
    answer: impl Fn(&str) -> Result<Vec<IpAddr>, String>,
) -> Vec<String> {
    let mut looked_up = Vec::new();
    for output in tracker.handle_timeout(at(seconds)) {
        let Output::LookUp(name) = output else { panic!("{output:?}") };
        let result = answer(&name);
        tracker.handle_input(at(seconds), LookupResult { name: name.clone(), result });
        looked_up.push(name);
    }
    looked_up
}

/// Returns what is known of each name, as text.
fn known(tracker: &DnsTracker) -> Vec<String> {
    let text = |(name, result): (String, Result<BTreeSet<Vip>, LookupError>)| match result {
        Ok(vips) => format!("{name} {}", AddressList(&vips)),
        Err(error) => format!("{name}: {error}"),
    };
    tracker.resolved_names().into_iter().map(text).collect()
}

#[test]
fn service_name_has_whole_latest_answer_only() {
    let mut tracker = DnsTracker::for_services(DnsMode::First);
    assert_eq!((tracker.next_timeout(), known(&tracker)), (None, vec![]));
    tracker.set_names(&names(&["web.example"]));
    assert_eq!(tracker.next_timeout(), Some(Time::START), "a new name is looked up at once");
    look_up_due(&mut tracker, 1, |_| resolved(&["2001:db8::1", "192.0.2.2", "192.0.2.1"]));
    assert_eq!(known(&tracker), ["web.example 192.0.2.1, 192.0.2.2, 2001:db8::1"]);
    look_up_due(&mut tracker, 4, |_| resolved(&["192.0.2.3"]));
    assert_eq!(known(&tracker), ["web.example 192.0.2.3"]);
}

#[test]
fn service_name_keeps_addresses_while_lookups_fail() {
    let mut tracker = DnsTracker::for_services(DnsMode::First);
    tracker.set_names(&names(&["new.example", "web.example"]));
    let first =
        |name: &str| if name == "web.example" { resolved(&["192.0.2.1"]) } else { failed() };
    look_up_due(&mut tracker, 0, first);
    let expected = ["new.example: no such name", "web.example 192.0.2.1"];
    assert_eq!(known(&tracker), expected);
    // Resolvers word the same failure in different ways; an Event for each would say nothing new.
    for (seconds, answer) in [(3, Err("timed out".to_owned())), (6, resolved(&[])), (9, failed())] {
        look_up_due(&mut tracker, seconds, |_| answer.clone());
        assert_eq!(known(&tracker), expected);
    }
    look_up_due(&mut tracker, 12, |_| resolved(&["127.0.0.1"]));
    let loopback = "new.example: 127.0.0.1 is a loopback address, which cannot be a VIP";
    assert_eq!(known(&tracker), [loopback, expected[1]]);
}

#[test]
fn unused_service_name_is_forgotten() {
    let mut tracker = DnsTracker::for_services(DnsMode::First);
    tracker.set_names(&names(&["a.example", "b.example"]));
    look_up_due(&mut tracker, 0, |_| resolved(&["192.0.2.1"]));
    assert_eq!(tracker.handle_timeout(at(3)).len(), 2);
    tracker.set_names(&names(&["b.example"]));
    assert_eq!(known(&tracker), ["b.example 192.0.2.1"]);
    tracker.set_names(&names(&["a.example"]));
    assert_eq!(tracker.handle_timeout(at(4)), [], "the last lookup of it is still pending");
    let answer = LookupResult { name: "a.example".to_owned(), result: resolved(&["192.0.2.2"]) };
    tracker.handle_input(at(5), answer);
    assert_eq!(known(&tracker), ["a.example 192.0.2.2"]);
}

#[test]
fn lookups_are_limited_to_four_and_take_turns() {
    let mut tracker = DnsTracker::for_services(DnsMode::First);
    tracker.set_names(&names(&["a", "b", "c", "d", "e", "f"]));
    let look_up = |name: &str| Output::LookUp(name.to_owned());
    assert_eq!(tracker.handle_timeout(at(0)), ["a", "b", "c", "d"].map(look_up));
    assert_eq!((tracker.next_timeout(), tracker.handle_timeout(at(2))), (None, vec![]));
    // Names that nobody wants any more are still being looked up.
    tracker.set_names(&names(&["b", "c", "d", "e", "f"]));
    assert_eq!(tracker.handle_timeout(at(2)), []);
    tracker.handle_input(at(3), LookupResult { name: "b".to_owned(), result: failed() });
    assert_eq!(tracker.handle_timeout(at(3)), [look_up("e")]);
    tracker.handle_input(at(9), LookupResult { name: "c".to_owned(), result: failed() });
    assert_eq!(tracker.handle_timeout(at(9)), [look_up("f")], "it has waited longer than b");
}

#[test]
fn names_beyond_the_limit_are_not_looked_up() {
    let all: Vec<String> = (0..70).map(|number| format!("n{number:02}.example")).collect();
    let mut tracker = DnsTracker::for_services(DnsMode::First);
    tracker.set_names(&all.iter().cloned().collect());
    let mut looked_up = BTreeSet::new();
    for _ in 0..40 {
        looked_up.extend(look_up_due(&mut tracker, 0, |_| resolved(&["192.0.2.1"])));
    }
    assert!(looked_up.iter().eq(&all[..64]));
    let too_many = "n64.example: Services have more than 64 DNS names, write the address instead";
    assert_eq!((known(&tracker).len(), known(&tracker)[64].as_str()), (70, too_many));
}

fn configured(texts: &[&str]) -> Vec<ControlPlaneAddress> {
    let parse = |text: &&str| {
        text.parse()
            .map_or_else(|_| ControlPlaneAddress::Dns((*text).to_owned()), ControlPlaneAddress::Vip)
    };
    texts.iter().map(parse).collect()
}

#[test]
fn name_that_follows_a_status_is_looked_up_once_a_minute_until_it_differs() {
    let mut tracker = DnsTracker::for_services(DnsMode::First);
    let frequent = names(&["web.example"]);
    tracker.set_names(&WantedNames { frequent: BTreeSet::new(), ..frequent.clone() });
    let is_looked_up =
        |second: &u64| !look_up_due(&mut tracker, *second, |_| resolved(&["192.0.2.1"])).is_empty();
    assert_eq!(Vec::from_iter((0..130).filter(is_looked_up)), [0, 60, 120]);
    tracker.set_names(&frequent);
    assert_eq!(tracker.next_timeout(), Some(at(123)));
}
