//! Locks on servers with TLS.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use leasehold::{Client, ConnectError};
use leasehold_tests::{Server, binary};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::{ClientConfig, RootCertStore};

/// A server with TLS, and the certificate authority that has signed its certificate.
struct TlsServer {
    server: Server,
    port: u16,
    authority: CertifiedIssuer<'static, KeyPair>,
    directory: tempfile::TempDir,
}

impl TlsServer {
    /// Starts a server for `localhost`. With `requires_client_certificate`, clients must have a
    /// certificate of the same authority.
    fn start(requires_client_certificate: bool) -> TlsServer {
        let mut params = CertificateParams::new([]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        // Without its own name, the authority would have the same name as the certificates that it
        // signs. Those would then look self-signed and be rejected.
        params.distinguished_name.push(DnType::CommonName, "the authority");
        let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let (certificate, key) = sign_certificate(&authority);
        let file = |name: &str, text: String| {
            let path = directory.path().join(name);
            fs::write(&path, text).unwrap();
            path.to_str().unwrap().to_owned()
        };
        let (server, port) = Server::start_on_free_port(
            "--tls-port",
            &[
                ("--tls-cert-file", file("server.pem", certificate.pem())),
                ("--tls-key-file", file("server.key", key.serialize_pem())),
                ("--tls-ca-cert-file", file("authority.pem", authority.pem())),
                (
                    "--tls-auth-clients",
                    if requires_client_certificate { "yes" } else { "no" }.to_owned(),
                ),
            ]
            .iter()
            .flat_map(|(name, value)| [*name, value.as_str()])
            .collect::<Vec<_>>(),
        );
        TlsServer { server, port, authority, directory }
    }

    fn url(&self) -> String {
        format!("rediss://localhost:{}", self.port)
    }

    fn authority_file(&self) -> PathBuf {
        self.directory.path().join("authority.pem")
    }

    /// Starts a client configuration that only trusts this server's authority.
    fn client_config(
        &self,
    ) -> rustls::ConfigBuilder<ClientConfig, rustls::client::WantsClientCert> {
        let mut roots = RootCertStore::empty();
        roots.add(self.authority.der().clone()).unwrap();
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider);
        config.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots)
    }
}

/// Creates a key and a certificate for `localhost`, signed by `authority`.
fn sign_certificate(
    authority: &CertifiedIssuer<'static, KeyPair>,
) -> (rcgen::Certificate, KeyPair) {
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new(["localhost".to_owned()]).unwrap();
    (params.signed_by(&key, authority).unwrap(), key)
}

async fn acquire_and_release(tls_server: &TlsServer, config: ClientConfig) {
    let client = Client::builder().node(tls_server.url()).tls(config).connect().await.unwrap();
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
async fn a_lock_works_with_a_client_certificate_if_the_server_requires_one() {
    let tls_server = TlsServer::start(true);
    let (certificate, key) = sign_certificate(&tls_server.authority);
    let chain = vec![CertificateDer::from(certificate.der().to_vec())];
    let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.serialize_der()));
    let config = tls_server.client_config().with_client_auth_cert(chain, key).unwrap();
    acquire_and_release(&tls_server, config).await;

    let without_certificate = tls_server.client_config().with_no_client_auth();
    let client = Client::builder().node(tls_server.url()).tls(without_certificate);
    let error = client.connect().await.unwrap_err();
    assert!(matches!(error, ConnectError::Unreachable { .. }), "{error:?}");
}

#[tokio::test]
async fn a_server_certificate_of_an_unknown_authority_is_rejected() {
    let (tls_server, other) = (TlsServer::start(false), TlsServer::start(false));
    let config = other.client_config().with_no_client_auth();
    let error = Client::builder().node(tls_server.url()).tls(config).connect().await.unwrap_err();
    assert!(error.to_string().contains("certificate"), "{error}");
    assert!(error.to_string().contains("authority with Builder::tls"), "{error}");
}

#[test]
fn the_program_trusts_the_authorities_that_the_system_trusts() {
    let tls_server = TlsServer::start(false);
    let leasehold = |arguments: &[&str]| {
        let mut command = Command::new(binary());
        command.args(arguments).env("SSL_CERT_FILE", tls_server.authority_file());
        let output = command.output().unwrap();
        let text = [output.stdout, output.stderr].concat();
        (output.status.code(), String::from_utf8(text).unwrap())
    };
    let (code, text) = leasehold(&["run", "--node", &tls_server.url(), "--key", "k", "--", "true"]);
    assert_eq!(code, Some(0), "{text}");
    let doctor = ["doctor", "--node", &tls_server.url(), "--for", "50ms", "--restart-guard"];
    let (code, text) = leasehold(&doctor);
    assert_eq!(code, Some(0), "{text}");
    assert!(text.contains(&tls_server.url()), "{text}");
}
