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
fn shutdown_notification_carries_text() {
    let shutdown = Notification::with_text(ErrorCode::ADMINISTRATIVE_SHUTDOWN, "TICKET-1");
    assert_eq!(shutdown.encode(), GOLDEN);
    assert_eq!(read(&GOLDEN), shutdown);
    assert_eq!(shutdown.text().as_deref(), Some("TICKET-1"));
    assert_eq!(shutdown.to_string(), r#"cease, administrative shutdown (6/2): "TICKET-1""#);
}

#[test]
fn long_text_is_cut_between_characters() {
    let shutdown = Notification::with_text(ErrorCode::ADMINISTRATIVE_RESET, &"ö".repeat(200));
    assert_eq!(shutdown.text(), Some("ö".repeat(127)));
    assert_eq!(read(&shutdown.encode()), shutdown);
}

#[test]
fn logged_text_stays_on_one_line() {
    let data = [&[8], b"a\nb\x1b[2J\xff".as_slice()].concat();
    let strange = Notification { error_code: ErrorCode::ADMINISTRATIVE_SHUTDOWN, data };
    assert_eq!(
        strange.to_string(),
        "cease, administrative shutdown (6/2): \"a\\nb\\u{1b}[2J\u{fffd}\""
    );
}

#[test]
fn text_is_read_only_from_valid_shutdown_message() {
    for (error_code, data) in [
        (ErrorCode::ADMINISTRATIVE_SHUTDOWN, vec![]),
        (ErrorCode::ADMINISTRATIVE_SHUTDOWN, vec![0]),
        (ErrorCode::ADMINISTRATIVE_SHUTDOWN, vec![3, b'a']),
        (ErrorCode::BAD_MESSAGE_LENGTH, vec![1, b'a']),
    ] {
        assert_eq!(Notification { error_code, data }.text(), None);
    }
}

#[test]
fn hard_reset_carries_its_cause() {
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
fn oversized_data_is_truncated() {
    let long =
        Notification { error_code: ErrorCode::INVALID_ROUTE_REFRESH_LENGTH, data: vec![7; 5000] };
    assert_eq!(long.encode().len(), 4096);
    assert_eq!(read(&long.encode()).data, [7; 4075]);
}

#[test]
fn error_codes_display_as_name_or_numbers() {
    let describe = |code, subcode| ErrorCode { code, subcode }.to_string();
    assert_eq!(describe(4, 0), "hold timer expired (4/0)");
    assert_eq!(describe(2, 6), "OPEN message error, unacceptable hold time (2/6)");
    assert_eq!(describe(2, 5), "OPEN message error (2/5)");
    assert_eq!(describe(6, 200), "cease (6/200)");
    assert_eq!(describe(0, 1), "unknown error (0/1)");
    assert_eq!(describe(255, 255), "unknown error (255/255)");
}
