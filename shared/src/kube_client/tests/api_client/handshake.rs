//! TLS handshakes in memory, with a server that requires a client certificate.

use super::testdata;
use crate::kube_client::client_certificate;
use crate::tls::{ALGORITHMS, install_provider};
use hyper::Uri;
use kube::client::ConfigExt;
use kube::config::Config;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::version::{TLS12, TLS13};
use rustls::{
    CertificateError, ClientConnection, Connection, DigitallySignedStruct, DistinguishedName,
    Error, ServerConfig, ServerConnection, SignatureScheme, SupportedProtocolVersion,
};
use std::sync::Arc;

/// Accepts every client that has the key of its certificate. The verifier of rustls cannot parse version 1.
#[derive(Debug)]
struct KeyVerifier;

impl ClientCertVerifier for KeyVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_tls13_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if !is_signed_by(certificate, message, signed) {
            return Err(Error::InvalidCertificate(CertificateError::BadSignature));
        }
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ALGORITHMS.supported_schemes()
    }
}

fn is_signed_by(certificate: &[u8], message: &[u8], signed: &DigitallySignedStruct) -> bool {
    let (_, public_key) = client_certificate::parse(certificate).unwrap();
    let (_, verifiers) =
        ALGORITHMS.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme).unwrap();
    verifiers[0].verify_signature(public_key, message, signed.signature()).is_ok()
}

fn read_certificate(name: &str) -> CertificateDer<'static> {
    CertificateDer::from_pem_file(testdata(name)).unwrap()
}

fn new_client(certificate: &str, key: &str) -> Connection {
    install_provider();
    let mut config = Config::new(Uri::from_static("https://kubernetes"));
    config.root_cert = Some(vec![read_certificate("ca.pem").to_vec()]);
    config.auth_info.client_certificate = Some(testdata(certificate).display().to_string());
    config.auth_info.client_key = Some(testdata(key).display().to_string());
    let tls = Arc::new(config.rustls_client_config().unwrap());
    let name = ServerName::try_from("kubernetes").unwrap();
    Connection::Client(ClientConnection::new(tls, name).unwrap())
}

fn new_server(version: &'static SupportedProtocolVersion) -> Connection {
    install_provider();
    let key = PrivateKeyDer::from_pem_file(testdata("server-key.pem")).unwrap();
    let config = ServerConfig::builder_with_protocol_versions(&[version])
        .with_client_cert_verifier(Arc::new(KeyVerifier))
        .with_single_cert(vec![read_certificate("server.pem")], key)
        .unwrap();
    Connection::Server(ServerConnection::new(Arc::new(config)).unwrap())
}

fn transfer(sender: &mut Connection, receiver: &mut Connection) {
    let mut bytes: Vec<u8> = Vec::new();
    while sender.wants_write() {
        sender.write_tls(&mut bytes).unwrap();
    }
    let mut unread = bytes.as_slice();
    while !unread.is_empty() {
        receiver.read_tls(&mut unread).unwrap();
    }
}

fn handshake(client: &mut Connection, server: &mut Connection) -> Result<(), Error> {
    while client.wants_write() {
        transfer(client, server);
        server.process_new_packets()?;
        transfer(server, client);
        client.process_new_packets()?;
    }
    Ok(())
}

#[test]
fn client_authenticates_with_version_1_or_a_p521_key() {
    for (certificate, key) in [("expired-v1.pem", "server-key.pem"), ("p521.pem", "p521-key.pem")] {
        for version in [&TLS12, &TLS13] {
            let mut client = new_client(certificate, key);
            let mut server = new_server(version);
            assert_eq!(handshake(&mut client, &mut server), Ok(()), "{certificate}, {version:?}");
            assert!(!client.is_handshaking() && !server.is_handshaking());
            assert_eq!(server.peer_certificates().unwrap()[0], read_certificate(certificate));
        }
    }
}

#[test]
fn signature_by_another_p521_key_ends_the_handshake() {
    let mut client = new_client("p521-other.pem", "p521-key.pem");
    let result = handshake(&mut client, &mut new_server(&TLS13));
    assert_eq!(result, Err(Error::InvalidCertificate(CertificateError::BadSignature)));
}
