use crate::kube_client::*;

#[test]
fn server_address_is_host_with_optional_port_and_scheme() {
    let url = |text: &str| text.parse::<ServerAddress>().unwrap().0.to_string();
    assert_eq!(url("192.0.2.1:6443"), "https://192.0.2.1:6443/");
    assert_eq!(url("[2001:db8::1]:6443"), "https://[2001:db8::1]:6443/");
    assert_eq!(url("api.example"), "https://api.example/");
    assert_eq!(url("http://127.0.0.1:8080/"), "http://127.0.0.1:8080/");
}

#[test]
fn invalid_server_address_is_rejected_with_hint() {
    for text in
        ["", ":6443", "a b", "ftp://api", "user@api", "api:", "api:x", "api:65536", "api/path"]
    {
        let error = text.parse::<ServerAddress>().unwrap_err().to_string();
        assert!(error.contains("use HOST:PORT"), "{text}: {error}");
    }
}
