//! The dialler's side: the CAs whose certificates it accepts.

use std::io;
use std::sync::Arc;

use rustls::client::danger::ServerCertVerifier as _;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, RootCertStore};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::error::TlsError;
use crate::channel::provider;
use crate::transport::ByteStream;

/// The certificate authorities (CAs) that may issue the certificates of nodes.
#[derive(Clone, Debug)]
pub struct Trust {
    verifier: Arc<WebPkiServerVerifier>,
    client: Arc<ClientConfig>,
}

impl Trust {
    /// Trusts all certificates in this PEM text, which is the content of a node's `tls.ca_file`.
    ///
    /// # Errors
    ///
    /// [`TlsError::NoCertificate`] if the text has no certificate, or a damaged one.
    pub fn from_pem(pem: &[u8]) -> Result<Self, TlsError> {
        let (provider, mut roots) = (Arc::new(provider()), RootCertStore::empty());
        for certificate in certificates_in(pem)? {
            roots.add(certificate).map_err(|_| TlsError::NoCertificate)?;
        }
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider));
        let verifier = verifier.build().map_err(|_| TlsError::NoCertificate)?;
        let client = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
        let mut client = client.with_webpki_verifier(Arc::clone(&verifier)).with_no_client_auth();
        // A resumed session would hide that a certificate has expired.
        client.resumption = Resumption::disabled();
        Ok(Self { verifier, client: Arc::new(client) })
    }

    /// Performs the handshake on a connection to `address`, a "host:port".
    #[doc(hidden)]
    pub async fn connect<S: ByteStream>(&self, address: &str, stream: S) -> io::Result<TlsStream<S>> {
        let host = host_of(address).map_err(io::Error::other)?;
        TlsConnector::from(Arc::clone(&self.client)).connect(host, stream).await.map_err(TlsError::explain)
    }

    /// Checks a chain as a dialler of `address` would at this time.
    pub(super) fn verify(&self, chain: &[CertificateDer<'_>], address: &str, at: UnixTime) -> Result<(), TlsError> {
        let (own, intermediates) = chain.split_first().ok_or(TlsError::NoCertificate)?;
        self.verifier.verify_server_cert(own, intermediates, &host_of(address)?, &[], at)?;
        Ok(())
    }

    /// Checks that a chain leads to one of the CAs, whichever hosts it is for.
    pub(super) fn verify_issuer(&self, chain: &[CertificateDer<'_>], at: UnixTime) -> Result<(), TlsError> {
        // The verifier looks at the host last, so any host will do.
        match self.verify(chain, "localhost", at) {
            Err(TlsError::OtherHost { .. }) => Ok(()),
            verdict => verdict,
        }
    }
}

fn host_of(address: &str) -> Result<ServerName<'static>, TlsError> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    ServerName::try_from(host.to_owned()).map_err(|_| TlsError::OtherHost { host: host.to_owned() })
}

/// Returns at least one certificate.
pub(super) fn certificates_in(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&without_marks(pem)).collect();
    certificates.ok().filter(|found| !found.is_empty()).ok_or(TlsError::NoCertificate)
}

/// Removes byte order marks, because the PEM reader would silently skip a block behind one.
pub(super) fn without_marks(pem: &[u8]) -> Vec<u8> {
    String::from_utf8_lossy(pem).replace('\u{feff}', "").into_bytes()
}
