//! TLS files on the command line.

use crate::help::CONNECTION;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use leasehold::Endpoint;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

// The options for `rediss://` nodes. A doc comment would become the help of the command.
#[derive(clap::Args, Debug)]
pub(crate) struct TlsArgs {
    /// Trust the certificate authorities in this PEM file instead of those of the system
    #[arg(long = "tls-ca", value_name = "FILE", help_heading = CONNECTION)]
    authorities: Option<PathBuf>,
    /// A PEM file with the client certificate and its chain
    #[arg(long = "tls-cert", value_name = "FILE", requires = "private_key")]
    #[arg(help_heading = CONNECTION)]
    certificate: Option<PathBuf>,
    /// A PEM file with the unencrypted private key of the client certificate
    #[arg(long = "tls-key", value_name = "FILE", requires = "certificate")]
    #[arg(help_heading = CONNECTION)]
    private_key: Option<PathBuf>,
}

impl TlsArgs {
    pub(crate) fn is_given(&self) -> bool {
        self.authorities.is_some() || self.certificate.is_some()
    }

    /// Reads the files. `None` if there are none, so that the library's default applies.
    pub(crate) fn config(&self, nodes: &[Endpoint]) -> Result<Option<ClientConfig>, String> {
        if !self.is_given() {
            return Ok(None);
        }
        if !nodes.iter().any(|node| node.name().starts_with("rediss")) {
            return Err("TLS files are given, but no --node uses TLS; write rediss://".to_owned());
        }
        self.read().map(Some)
    }

    /// Reads the files. Without any, the system's certificate authorities are trusted.
    pub(crate) fn read(&self) -> Result<ClientConfig, String> {
        #[allow(deprecated, reason = "the same provider as in the library")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(self.roots()?);
        let (Some(certificate), Some(key)) = (&self.certificate, &self.private_key) else {
            return Ok(builder.with_no_client_auth());
        };
        let chain = certificates("--tls-cert", certificate)?;
        let private_key = PrivateKeyDer::from_pem_file(key)
            .map_err(|error| unreadable("--tls-key", key, "an unencrypted private key", &error))?;
        builder.with_client_auth_cert(chain, private_key).map_err(|error| {
            let problem =
                format!("{error}; pass an X.509 v3 certificate that belongs to --tls-key");
            invalid("--tls-cert", certificate, problem)
        })
    }

    fn roots(&self) -> Result<RootCertStore, String> {
        let mut roots = RootCertStore::empty();
        if let Some(path) = &self.authorities {
            for certificate in certificates("--tls-ca", path)? {
                roots.add(certificate).map_err(|error| invalid("--tls-ca", path, error))?;
            }
        } else {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        if roots.is_empty() {
            return Err("this system trusts no certificate authority; pass --tls-ca".to_owned());
        }
        Ok(roots)
    }
}

fn certificates(option: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    CertificateDer::pem_file_iter(path)
        .and_then(Iterator::collect::<Result<Vec<_>, _>>)
        .and_then(|all| if all.is_empty() { Err(pem::Error::NoItemsFound) } else { Ok(all) })
        .map_err(|error| unreadable(option, path, "certificates", &error))
}

fn unreadable(option: &str, path: &Path, expected: &str, error: &pem::Error) -> String {
    // The other errors may quote the file, which may contain a key.
    let problem: &dyn Display =
        if let pem::Error::Io(error) = error { error } else { &"wrong content" };
    invalid(option, path, format_args!("{problem}; pass a PEM file with {expected}"))
}

fn invalid(option: &str, path: &Path, problem: impl Display) -> String {
    format!("{option} {}: {problem}", path.display())
}
