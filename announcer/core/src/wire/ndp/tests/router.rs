use crate::wire::ndp::*;

#[test]
fn a_router_is_known_by_its_advertisement_and_a_node_by_its_answer() {
    assert_eq!(classify_sender(&ROUTER_ADVERTISEMENT), Some(SenderKind::Router));
    assert_eq!(classify_sender(&[129, 0, 1, 2, 0, 0, 0, 0]), Some(SenderKind::Node));
    for other in [&ROUTER_SOLICITATION[..], &ECHO_REQUEST, &ROUTER_ADVERTISEMENT[..8], &[]] {
        assert_eq!(classify_sender(other), None, "{other:?}");
    }
}
