use crate::election::frame::*;

#[test]
fn a_key_is_long_enough_and_the_end_of_its_line_is_no_part_of_it() {
    assert_eq!(HelloKey::new(b"0123456789abcde\n").unwrap_err(), ShortKeyError { length: 15 });
    assert_eq!(HelloKey::new(b"").unwrap_err(), ShortKeyError { length: 0 });
    let (alone, line) =
        (HelloKey::new(b"0123456789abcdef"), HelloKey::new(b"0123456789abcdef\r\n"));
    assert!(line.unwrap().verify(b"hello", &alone.unwrap().sign(b"hello")));
}

#[test]
fn nothing_shows_a_key() {
    assert_eq!(format!("{:?}", HelloKey::new(b"0123456789abcdef").unwrap()), "Key(..)");
}
