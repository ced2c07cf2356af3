use crate::config::options::SETTINGS;
use crate::config::process::parse_http_address;
use crate::config::*;

/// Returns the ports of both servers, or all errors.
fn ports(flags: &[&str]) -> Result<[Option<u16>; 2], Vec<String>> {
    let flags: Vec<_> = flags.iter().map(ToString::to_string).collect();
    let mut options = ParsedSettings::parse(SETTINGS, &flags, &[]);
    let http = http_address(&mut options);
    let probes = probes_address(&mut options, http);
    let port = |address: Option<SocketAddr>| address.map(|address| address.port());
    if options.errors.is_empty() { Ok([port(http), port(probes)]) } else { Err(options.errors) }
}

#[test]
fn probes_have_their_own_port_if_configured() {
    assert_eq!(ports(&[]), Ok([Some(2112), None]));
    assert_eq!(ports(&["--healthCheckPort=0"]), Ok([Some(2112), None]));
    assert_eq!(ports(&["--healthCheckPort=8080"]), Ok([Some(2112), Some(8080)]));
    let alone = ["--prometheusHTTPServer=", "--healthCheckPort=8080"];
    assert_eq!(ports(&alone), Ok([None, Some(8080)]));
    for port in ["80", "65536", "http"] {
        assert!(ports(&["--healthCheckPort", port]).is_err(), "{port}");
    }
}

#[test]
fn one_port_is_opened_once() {
    let both = |address| ports(&["--healthCheckPort=8080", "--prometheusHTTPServer", address]);
    assert_eq!(both(":8080"), Ok([Some(8080), None]));
    assert!(both("127.0.0.1:8080").is_err());
}

#[test]
fn http_address_is_parsed_as_in_go() {
    let parse = |text| parse_http_address(text).map(|address| address.to_string());
    assert_eq!(parse(":2112").unwrap(), "[::]:2112");
    assert_eq!(parse("192.0.2.1:2112").unwrap(), "192.0.2.1:2112");
    assert_eq!(parse("localhost:2112").unwrap(), "127.0.0.1:2112");
    for text in ["localhost", "localhost:http", "192.0.2.400:2112", "2112", ":", "a b:2112"] {
        assert!(parse(text).is_err(), "{text}");
    }
}
