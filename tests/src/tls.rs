//! A server with TLS and certificates for it.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::{ClientConfig, RootCertStore};

use crate::Server;

/// A server with TLS, and the certificate authority that has signed its certificate.
pub struct TlsServer {
    /// The server, which also has a unix socket.
    pub server: Server,
    port: u16,
    pub authority: CertifiedIssuer<'static, KeyPair>,
    directory: tempfile::TempDir,
}

impl TlsServer {
    /// Starts a server for `localhost`. With `requires_client_certificate`, clients must have a
    /// certificate of the same authority.
    pub fn start(requires_client_certificate: bool) -> TlsServer {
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

    pub fn url(&self) -> String {
        format!("rediss://localhost:{}", self.port)
    }

    /// The file with the certificate of the authority.
    pub fn authority_file(&self) -> PathBuf {
        self.directory.path().join("authority.pem")
    }

    /// Starts a client configuration that only trusts this server's authority.
    pub fn client_config(
        &self,
    ) -> rustls::ConfigBuilder<ClientConfig, rustls::client::WantsClientCert> {
        let mut roots = RootCertStore::empty();
        roots.add(self.authority.der().clone()).unwrap();
        #[allow(deprecated, reason = "ring is the only provider that the project builds")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider);
        config.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots)
    }
}

/// Creates a key and a certificate for `localhost`, signed by `authority`.
pub fn sign_certificate(
    authority: &CertifiedIssuer<'static, KeyPair>,
) -> (rcgen::Certificate, KeyPair) {
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new(["localhost".to_owned()]).unwrap();
    (params.signed_by(&key, authority).unwrap(), key)
}
