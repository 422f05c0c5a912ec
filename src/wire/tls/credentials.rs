//! A node's certificate with its key, and the CAs that it trusts.

use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio::sync::watch;
use x509_cert::Certificate;
use x509_cert::der::Decode as _;

use super::error::TlsError;
use super::trust::{Trust, certificates_in, without_marks};
use crate::channel::provider;

/// The credentials for new connections. A renewal replaces them, and leaves open connections alone.
pub type CurrentCredentials = watch::Receiver<Credentials>;

/// All that a node needs for TLS.
#[derive(Debug)]
pub struct Credentials {
    chain: Vec<CertificateDer<'static>>,
    valid_from: UnixTime,
    valid_until: UnixTime,
    pub(super) server: Arc<ServerConfig>,
    /// `None` on a node that uses TLS only for HTTP.
    pub trust: Option<Trust>,
}

impl Credentials {
    /// Reads a chain that begins with the node's own certificate, and the key of that one.
    pub fn from_pem(chain: &[u8], key: &[u8], trust: Option<Trust>) -> Result<Self, TlsError> {
        let (chain, provider) = (certificates_in(chain)?, Arc::new(provider()));
        let (valid_from, valid_until) = validity_of(&chain)?;
        let key = PrivateKeyDer::from_pem_slice(&without_marks(key)).map_err(|_| TlsError::NoKey)?;
        provider.key_provider.load_private_key(key.clone_key()).map_err(|_| TlsError::UnsupportedKey)?;
        let server = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
        let server = Arc::new(server.with_no_client_auth().with_single_cert(chain.clone(), key)?);
        Ok(Self { chain, valid_from, valid_until, server, trust })
    }

    /// Returns when the node's certificate or its issuer in the chain expires.
    pub fn valid_until(&self) -> UnixTime {
        self.valid_until
    }

    /// Returns for how long the certificate was issued.
    pub fn lifetime(&self) -> Duration {
        Duration::from_secs(self.valid_until.as_secs().saturating_sub(self.valid_from.as_secs()))
    }

    /// Checks that a node with the same CAs would accept these credentials at `address`. A wrong
    /// issuer or host is reported before a wrong time, because waiting cannot mend it.
    pub fn check(&self, address: &str, now: UnixTime) -> Result<(), TlsError> {
        if let Some(trust) = &self.trust {
            trust.verify(&self.chain, address, now.max(self.valid_from).min(self.valid_until))?;
        }
        if now < self.valid_from {
            return Err(TlsError::NotYetValid { until: self.valid_from });
        }
        if now > self.valid_until {
            return Err(TlsError::Expired { at: self.valid_until });
        }
        Ok(())
    }

    /// Refuses a chain that leads to a CA of `trust` only with the intermediates of `earlier`. A
    /// chain from another CA passes, because HTTP clients may trust more CAs than the node does.
    pub fn check_intermediates(&self, earlier: &Self, trust: &Trust, now: UnixTime) -> Result<(), TlsError> {
        if trust.verify_issuer(&self.chain, now).is_ok() {
            return Ok(());
        }
        let mut completed = self.chain.clone();
        completed.extend_from_slice(&earlier.chain[1..]);
        if trust.verify_issuer(&completed, now).is_ok() {
            return Err(TlsError::IntermediateDropped);
        }
        Ok(())
    }

    /// Returns whether the issuer of the node's certificate is neither in the chain nor in `trust`.
    pub fn lacks_issuer(&self, trust: &Trust, now: UnixTime) -> bool {
        let parsed: Vec<Certificate> = self.chain.iter().flat_map(|bytes| Certificate::from_der(bytes)).collect();
        let Some(own) = parsed.first() else { return false };
        let issuer = own.tbs_certificate().issuer();
        let is_in_chain = parsed.iter().any(|other| other.tbs_certificate().subject() == issuer);
        !is_in_chain && trust.verify_issuer(&self.chain, now) == Err(TlsError::UnknownIssuer)
    }
}

/// Returns the time in which both the first certificate and its issuer are valid. Later ones do not
/// count, because public chains end with cross-signatures that outlive their validity.
fn validity_of(chain: &[CertificateDer<'_>]) -> Result<(UnixTime, UnixTime), TlsError> {
    let parsed: Result<Vec<_>, _> = chain.iter().map(|bytes| Certificate::from_der(bytes)).collect();
    let parsed = parsed.map_err(|_| TlsError::NoCertificate)?;
    let span = |certificate: &Certificate| {
        let validity = certificate.tbs_certificate().validity();
        [validity.not_before, validity.not_after].map(|time| UnixTime::since_unix_epoch(time.to_unix_duration()))
    };
    let [from, until] = span(&parsed[0]);
    let issuer = parsed[0].tbs_certificate().issuer();
    let issuers = parsed[1..].iter().filter(|other| other.tbs_certificate().subject() == issuer);
    match issuers.map(span).max_by_key(|[_, until]| *until) {
        Some([issuer_from, issuer_until]) => Ok((from.max(issuer_from), until.min(issuer_until))),
        None => Ok((from, until)),
    }
}
