use super::*;
use crate::bgp::message::{BgpMessage, MessageReader};
use crate::bgp::routes::collect_routes;
use crate::bgp::update::decode::ReceivedUpdate;
use proptest::prelude::*;
use std::net::Ipv4Addr;
use std::time::Duration;
use types::bgp::AsNumber;

fn new_adj_rib_out() -> AdjRibOut {
    let negotiated = Negotiated {
        local_as: AsNumber(65000),
        peer_as: AsNumber(65001),
        hold_time: Duration::from_secs(30),
        families: BTreeSet::from([Family::V4, Family::V6]),
        capabilities: BTreeSet::new(),
    };
    let local = LocalAddresses { v4: Some(Ipv4Addr::new(192, 0, 2, 2)), ..Default::default() };
    AdjRibOut::new(negotiated, local)
}

fn wanted(routes: Routes) -> DesiredRoutes {
    DesiredRoutes { routes: Arc::new(routes), complete: true }
}

/// Decodes the UPDATE messages of a batch.
fn read(batch: &MessageBatch) -> Vec<ReceivedUpdate> {
    let (mut reader, mut octets) = (MessageReader::default(), batch.octets.as_slice());
    let mut updates = Vec::new();
    while let Some(message) = reader.next_message(&mut octets).unwrap() {
        match message {
            BgpMessage::Update(update) => updates.push(update),
            other => panic!("{other:?}"),
        }
    }
    updates
}

fn numbered(number: u32) -> IpNet {
    IpNet::from(std::net::IpAddr::from(Ipv4Addr::from_bits(0x0a00_0000 + number)))
}

#[test]
fn ten_thousand_prefixes_fit_one_batch_of_few_messages() {
    let each = (0..10_000).map(|number| (numbered(number), Attributes::default()));
    let (mut adj_rib_out, wanted) = (new_adj_rib_out(), wanted(collect_routes(each)));
    let updates = read(&adj_rib_out.next_batch(Time::START, &wanted));
    // Two of them are End-of-RIB markers.
    assert!(updates.len() <= 10_000 / 700 + 1 + 2, "{}", updates.len());
    assert_eq!(adj_rib_out.count(), 10_000);
    assert_eq!(adj_rib_out.next_batch(Time::START, &wanted).octets, [0_u8; 0]);
}

#[test]
fn excess_changes_follow_in_next_batch() {
    let each = (0..40_000).map(|number| (numbered(number), Attributes::default()));
    let (mut adj_rib_out, wanted) = (new_adj_rib_out(), wanted(collect_routes(each)));
    let batches = std::iter::from_fn(|| {
        let batch = adj_rib_out.next_batch(Time::START, &wanted);
        (!batch.octets.is_empty()).then_some(batch)
    });
    let batches: Vec<_> = batches.map(|batch| read(&batch)).collect();
    let counts =
        batches.iter().map(|batch| batch.iter().map(|update| update.advertised.len()).sum());
    assert_eq!(
        counts.collect::<Vec<usize>>(),
        [MAX_CHANGES_PER_BATCH, MAX_CHANGES_PER_BATCH, 40_000 - 2 * MAX_CHANGES_PER_BATCH]
    );
    let ends =
        |updates: &Vec<ReceivedUpdate>| updates.iter().any(|update| update.end_of_rib.is_some());
    assert_eq!(batches.iter().map(ends).collect::<Vec<_>>(), [false, false, true]);
}

#[test]
fn new_route_is_advertised_before_old_is_withdrawn() {
    let narrow = collect_routes([(numbered(1), Attributes::default())]);
    let wide = collect_routes([("10.0.0.0/8".parse().unwrap(), Attributes::default())]);
    let mut adj_rib_out = new_adj_rib_out();
    adj_rib_out.next_batch(Time::START, &wanted(narrow));
    adj_rib_out.mark_changed();
    let updates = read(&adj_rib_out.next_batch(Time::START, &wanted(wide)));
    assert_eq!(updates.iter().map(|update| update.advertised.len()).collect::<Vec<_>>(), [1, 0]);
    assert_eq!(updates.iter().map(|update| update.withdrawn.len()).collect::<Vec<_>>(), [0, 1]);
}

#[test]
fn unadvertisable_route_is_withdrawn_once() {
    let prefix = numbered(1);
    let by = |next_hop| Attributes { next_hop, ..Attributes::default() };
    let mut adj_rib_out = new_adj_rib_out();
    adj_rib_out.next_batch(Time::START, &wanted(collect_routes([(prefix, by(None))])));
    let elsewhere = wanted(collect_routes([(prefix, by(Some("2001:db8::1".parse().unwrap())))]));
    adj_rib_out.mark_changed();
    let updates = read(&adj_rib_out.next_batch(Time::START, &elsewhere));
    assert_eq!(updates.first().map(|update| update.withdrawn.clone()), Some(vec![prefix]));
    assert_eq!((adj_rib_out.count(), adj_rib_out.not_advertised().len()), (0, 1));
    adj_rib_out.mark_changed();
    assert_eq!(adj_rib_out.next_batch(Time::START, &elsewhere).octets, [0_u8; 0]);
}

proptest! {
    #[test]
    fn router_has_desired_routes_after_any_changes(
        steps in prop::collection::vec(prop::collection::btree_map(0_u32..20, 0_u32..3, 0..20), 1..8),
    ) {
        let mut adj_rib_out = new_adj_rib_out();
        let mut table = BTreeSet::new();
        for step in steps {
            let attributes = |med| Attributes { med: Some(med), ..Attributes::default() };
            let routes =
                collect_routes(step.into_iter().map(|(number, med)| (numbered(number), attributes(med))));
            adj_rib_out.mark_changed();
            for update in read(&adj_rib_out.next_batch(Time::START, &wanted(routes.clone()))) {
                table.retain(|prefix| !update.withdrawn.contains(prefix));
                table.extend(update.advertised);
            }
            prop_assert!(table.iter().eq(routes.keys()));
            let known = crate::bgp::routes::collect_routes(adj_rib_out.routes().map(|(prefix, attributes)| (prefix, attributes.clone())));
            prop_assert_eq!(known, routes);
        }
    }
}
