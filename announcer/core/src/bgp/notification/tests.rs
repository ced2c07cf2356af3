use super::*;
use crate::bgp::message::{BgpMessage, MessageReader};

/// Shutdown message "TICKET-1" of a peer's administrator (RFC 9003 section 2 has a similar example).
#[rustfmt::skip]
const GOLDEN: [u8; 30] = [
    0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
    0, 30, 3,
    6, 2,
    8, b'T', b'I', b'C', b'K', b'E', b'T', b'-', b'1',
];

fn read(octets: &[u8]) -> Notification {
    match MessageReader::default().next_message(&mut &*octets) {
        Ok(Some(BgpMessage::Notification(notification))) => notification,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_shutdown_brings_its_text() {
    let shutdown = Notification::with_text(ErrorCode::ADMINISTRATIVE_SHUTDOWN, "TICKET-1");
    assert_eq!(shutdown.encode(), GOLDEN);
    assert_eq!(read(&GOLDEN), shutdown);
    assert_eq!(shutdown.text().as_deref(), Some("TICKET-1"));
    assert_eq!(shutdown.to_string(), r#"cease, administrative shutdown (6/2): "TICKET-1""#);
}

#[test]
fn a_long_text_is_cut_between_characters() {
    let shutdown = Notification::with_text(ErrorCode::ADMINISTRATIVE_RESET, &"ö".repeat(200));
    assert_eq!(shutdown.text(), Some("ö".repeat(127)));
    assert_eq!(read(&shutdown.encode()), shutdown);
}

#[test]
fn a_text_stays_on_its_line_whatever_is_in_it() {
    let data = [&[8], b"a\nb\x1b[2J\xff".as_slice()].concat();
    let strange = Notification { error_code: ErrorCode::ADMINISTRATIVE_SHUTDOWN, data };
    assert_eq!(
        strange.to_string(),
        "cease, administrative shutdown (6/2): \"a\\nb\\u{1b}[2J\u{fffd}\""
    );
}

#[test]
fn only_what_has_a_text_is_read_as_one() {
    for (cause, data) in [
        (ErrorCode::ADMINISTRATIVE_SHUTDOWN, vec![]),
        (ErrorCode::ADMINISTRATIVE_SHUTDOWN, vec![0]),
        (ErrorCode::ADMINISTRATIVE_SHUTDOWN, vec![3, b'a']),
        (ErrorCode::BAD_MESSAGE_LENGTH, vec![1, b'a']),
    ] {
        assert_eq!(Notification { error_code: cause, data }.text(), None);
    }
}

#[test]
fn a_hard_reset_says_what_it_is_for() {
    let shutdown = Notification::with_text(ErrorCode::ADMINISTRATIVE_SHUTDOWN, "bye");
    let hard = shutdown.clone().into_hard_reset();
    assert_eq!((hard.error_code, &hard.data[..]), (ErrorCode::HARD_RESET, &b"\x06\x02\x03bye"[..]));
    assert_eq!(hard.hard_reset_cause(), Some(shutdown.clone()));
    assert_eq!(shutdown.hard_reset_cause(), None);
    assert_eq!(
        hard.to_string(),
        r#"cease, hard reset (6/9): cease, administrative shutdown (6/2): "bye""#
    );
}

#[test]
fn data_that_is_too_long_is_cut() {
    let long =
        Notification { error_code: ErrorCode::INVALID_ROUTE_REFRESH_LENGTH, data: vec![7; 5000] };
    assert_eq!(long.encode().len(), 4096);
    assert_eq!(read(&long.encode()).data, [7; 4075]);
}

#[test]
fn every_cause_has_a_name_or_at_least_its_numbers() {
    let said = |code, subcode| ErrorCode { code, subcode }.to_string();
    assert_eq!(said(4, 0), "hold timer expired (4/0)");
    assert_eq!(said(2, 6), "OPEN message error, unacceptable hold time (2/6)");
    assert_eq!(said(2, 5), "OPEN message error (2/5)");
    assert_eq!(said(6, 200), "cease (6/200)");
    assert_eq!(said(0, 1), "unknown error (0/1)");
    assert_eq!(said(255, 255), "unknown error (255/255)");
}
