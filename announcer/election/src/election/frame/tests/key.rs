use crate::election::frame::*;

#[test]
fn key_has_a_minimum_length_and_no_line_end() {
    assert_eq!(HelloKey::new(b"0123456789abcde\n").unwrap_err(), ShortKeyError { length: 15 });
    assert_eq!(HelloKey::new(b"").unwrap_err(), ShortKeyError { length: 0 });
    let (alone, line) =
        (HelloKey::new(b"0123456789abcdef"), HelloKey::new(b"0123456789abcdef\r\n"));
    assert!(line.unwrap().verify(b"hello", &alone.unwrap().sign(b"hello")));
}

#[test]
fn key_is_never_printed() {
    assert_eq!(format!("{:?}", HelloKey::new(b"0123456789abcdef").unwrap()), "Key(..)");
}
