use crate::bgp::message::*;
use types::address::Family;

/// Returns a message whose length field is `length`.
fn message(length: u16, kind: u8, body: &[u8]) -> Vec<u8> {
    [&[0xff; 16], length.to_be_bytes().as_slice(), &[kind], body].concat()
}

fn read(octets: &[u8]) -> Result<Option<BgpMessage>, (ErrorCode, Vec<u8>)> {
    let refused = |error: MessageError| (error.notification.error_code, error.notification.data);
    MessageReader::default().next_message(&mut &*octets).map_err(refused)
}

#[test]
fn other_protocols_are_detected_by_the_marker() {
    let refused = Err((ErrorCode::CONNECTION_NOT_SYNCHRONIZED, vec![]));
    assert_eq!(read(b"GET / HTTP/1.1\r\nHost: router\r\n"), refused);
    let mut almost = KEEPALIVE;
    almost[15] = 0xfe;
    assert_eq!(read(&almost), refused);
}

#[test]
fn invalid_header_is_rejected_before_body_arrives() {
    for (length, kind) in
        [(0, 4), (18, 4), (20, 4), (28, 1), (22, 2), (20, 3), (18, 5), (4097, 2), (u16::MAX, 3)]
    {
        let refused = Err((ErrorCode::BAD_MESSAGE_LENGTH, length.to_be_bytes().to_vec()));
        assert_eq!(read(&message(length, kind, &[])), refused, "type {kind} of {length} octets");
    }
    for kind in [0, 6, 255] {
        let refused = Err((ErrorCode::BAD_MESSAGE_TYPE, vec![kind]));
        assert_eq!(read(&message(19, kind, &[])), refused);
    }
}

#[test]
fn messages_are_returned_one_at_a_time_when_complete() {
    let stream = [KEEPALIVE, KEEPALIVE].concat();
    let mut reader = MessageReader::default();
    let mut rest = &stream[..30];
    assert_eq!(reader.next_message(&mut rest), Ok(Some(BgpMessage::Keepalive)));
    assert_eq!(rest.len(), 11);
    assert_eq!(reader.next_message(&mut rest), Ok(None));
    assert!(rest.is_empty());
    assert_eq!(reader.next_message(&mut &stream[30..]), Ok(Some(BgpMessage::Keepalive)));
}

#[test]
fn unknown_route_refresh_is_ignored() {
    let unicast = message(23, 5, &[0, 2, 1, 1]);
    let expected = RouteRefresh { family: Family::V6, subtype: RefreshSubtype::Begin };
    assert_eq!(unicast, expected.encode());
    for unknown in [[0, 1, 0, 2], [0, 25, 0, 70], [0, 1, 3, 1]] {
        let stream = [message(23, 5, &unknown), unicast.clone()].concat();
        assert_eq!(read(&stream), Ok(Some(BgpMessage::RouteRefresh(expected))));
    }
}

#[test]
fn route_refresh_of_wrong_length_is_echoed_in_error() {
    for body in [&[0, 1, 0][..], &[0, 1, 0, 1, 0]] {
        let octets = message(u16::try_from(19 + body.len()).unwrap(), 5, body);
        assert_eq!(read(&octets), Err((ErrorCode::INVALID_ROUTE_REFRESH_LENGTH, octets)));
    }
}

#[test]
fn error_text_has_the_problem_and_the_reply() {
    let error = MessageReader::default().next_message(&mut [0; 19].as_slice()).unwrap_err();
    assert_eq!(
        error.to_string(),
        "invalid message from the peer: message without a valid marker, the stream is not BGP or not synchronized; \
         replied: message header error, connection not synchronized (1/1)"
    );
}
