//! Locks on servers with TLS.

use std::process::Command;

use leasehold::{Client, ConnectError};
use leasehold_tests::binary;
use leasehold_tests::tls::{TlsServer, sign_certificate};
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

async fn acquire_and_release(tls_server: &TlsServer, config: ClientConfig) {
    let client = Client::builder()
        .node(tls_server.url())
        .fresh_servers(true)
        .tls(config)
        .connect()
        .await
        .unwrap();
    assert_eq!(client.nodes(), [tls_server.url()]);
    let guard = client.acquire("k").await.unwrap();
    assert!(tls_server.server.get("k").is_some());
    guard.extend().await.unwrap();
    assert!(guard.release().await.unwrap().unsettled.is_empty());
    assert_eq!(tls_server.server.get("k"), None);
    assert!(client.shutdown().await.unwrap().unsettled.is_empty());
}

#[tokio::test]
async fn a_lock_works_over_tls() {
    let tls_server = TlsServer::start(false);
    let config = tls_server.client_config().with_no_client_auth();
    acquire_and_release(&tls_server, config).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_lock_works_with_a_client_certificate_if_the_server_requires_one() {
    let tls_server = TlsServer::start(true);
    let (certificate, key) = sign_certificate(&tls_server.authority);
    let chain = vec![CertificateDer::from(certificate.der().to_vec())];
    let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.serialize_der()));
    let config = tls_server.client_config().with_client_auth_cert(chain, key).unwrap();
    acquire_and_release(&tls_server, config).await;

    let without_certificate = tls_server.client_config().with_no_client_auth();
    let client =
        Client::builder().node(tls_server.url()).fresh_servers(true).tls(without_certificate);
    let error = client.connect().await.unwrap_err();
    assert!(matches!(error, ConnectError::Unreachable { .. }), "{error:?}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_server_certificate_of_an_unknown_authority_is_rejected() {
    let (tls_server, other) = (TlsServer::start(false), TlsServer::start(false));
    let config = other.client_config().with_no_client_auth();
    let error = Client::builder()
        .node(tls_server.url())
        .fresh_servers(true)
        .tls(config)
        .connect()
        .await
        .unwrap_err();
    assert!(error.to_string().contains("certificate"), "{error}");
    assert!(error.to_string().contains("authority with Builder::tls"), "{error}");
}

#[test]
#[ignore = "slow"]
fn the_program_trusts_the_authorities_that_the_system_trusts() {
    let tls_server = TlsServer::start(false);
    let leasehold = |arguments: &[&str]| {
        let mut command = Command::new(binary());
        command.args(arguments).env("SSL_CERT_FILE", tls_server.authority_file());
        let output = command.output().unwrap();
        let text = [output.stdout, output.stderr].concat();
        (output.status.code(), String::from_utf8(text).unwrap())
    };
    let (code, text) = leasehold(&[
        "run",
        "--fresh-servers",
        "--node",
        &tls_server.url(),
        "--key",
        "k",
        "--",
        "true",
    ]);
    assert_eq!(code, Some(0), "{text}");
    let doctor = ["doctor", "--node", &tls_server.url(), "--for", "50ms", "--restart-guard"];
    let (code, text) = leasehold(&doctor);
    assert_eq!(code, Some(0), "{text}");
    assert!(text.contains(&tls_server.url()), "{text}");
}
