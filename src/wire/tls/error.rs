//! Why a certificate or a handshake is refused, in words that an operator can act on.

use std::io::{self, ErrorKind};

use rustls::CertificateError;
use rustls::pki_types::UnixTime;
use thiserror::Error;

/// Why TLS cannot be used. No request was sent.
#[derive(Clone, Debug, PartialEq, Error)]
#[non_exhaustive]
pub enum TlsError {
    /// The text has no intact block `BEGIN CERTIFICATE`.
    #[error("the file holds no certificate in PEM format, or a damaged one")]
    NoCertificate,
    /// The text has no intact private key, or the key has a passphrase.
    #[error("the file holds no private key in PEM format without a passphrase (RSA, ECDSA or Ed25519)")]
    NoKey,
    /// The private key and the certificate are not a pair.
    #[error("the private key does not belong to the first certificate of the chain")]
    OtherKey,
    /// A certificate of the chain has expired.
    #[error("the certificate expired at {}", utc(*at))]
    Expired {
        /// The end of its validity.
        at: UnixTime,
    },
    /// A certificate of the chain is not valid yet.
    #[error("the certificate is not valid before {}: check the clocks", utc(*until))]
    NotYetValid {
        /// The start of its validity.
        until: UnixTime,
    },
    /// No trusted CA has issued the certificate.
    #[error("the certificate was not issued by a CA in the CA file, or an intermediate certificate is missing")]
    UnknownIssuer,
    /// The certificate is for other hosts.
    #[error("the certificate lacks `{host}` among its subject alternative names")]
    OtherHost {
        /// The host that was dialled.
        host: String,
    },
    /// The certificate is that of a CA.
    #[error("the certificate is that of a CA: a node needs one with basicConstraints=CA:FALSE")]
    IsAuthority,
    /// The other side did not answer with TLS.
    #[error("the other side did not answer with TLS: is `tls.bridge` off there?")]
    NotOffered,
    /// The private key is intact, but of a kind that is not supported.
    #[error(
        "this kind of private key is not supported: use ECDSA P-256 or P-384, Ed25519, or RSA of 2048 to 4096 bits"
    )]
    UnsupportedKey,
    /// The certificate's signature uses an algorithm that is not supported.
    #[error("the certificate is signed with an unsupported algorithm: have it signed with SHA-256 or SHA-384")]
    UnsupportedSignature,
    /// The certificate is of X.509 version 1, which has no extensions.
    #[error("the certificate has no extensions (X.509 version 1): issue it with a subjectAltName")]
    NoExtensions,
    /// The certificate may not be used by a server.
    #[error("the certificate's extendedKeyUsage lacks serverAuth")]
    NotForServers,
    /// Any other refusal of the TLS library.
    #[error("TLS failed: {0}")]
    Protocol(rustls::Error),
    /// A renewed chain needs a certificate that only the earlier chain has.
    #[error("an intermediate certificate is missing: append it, as in the earlier file")]
    IntermediateDropped,
}

fn utc(time: UnixTime) -> String {
    slipring_util::calendar::utc(time.as_secs().saturating_mul(1000))
}

impl From<rustls::Error> for TlsError {
    fn from(error: rustls::Error) -> Self {
        match &error {
            rustls::Error::InconsistentKeys(_) => Self::OtherKey,
            rustls::Error::InvalidMessage(_) => Self::NotOffered,
            rustls::Error::InvalidCertificate(invalid) => match invalid {
                CertificateError::ExpiredContext { not_after, .. } => Self::Expired { at: *not_after },
                CertificateError::NotValidYetContext { not_before, .. } => Self::NotYetValid { until: *not_before },
                // Another CA of the same name shows as a bad signature.
                CertificateError::UnknownIssuer | CertificateError::BadSignature => Self::UnknownIssuer,
                CertificateError::NotValidForNameContext { expected, .. } => {
                    Self::OtherHost { host: expected.to_str().into_owned() }
                }
                CertificateError::Other(other) if other.to_string() == "CaUsedAsEndEntity" => Self::IsAuthority,
                CertificateError::Other(other) if other.to_string() == "UnsupportedCertVersion" => Self::NoExtensions,
                CertificateError::UnsupportedSignatureAlgorithmContext { .. }
                | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
                    Self::UnsupportedSignature
                }
                CertificateError::InvalidPurposeContext { .. } => Self::NotForServers,
                _ => Self::Protocol(error),
            },
            _ => Self::Protocol(error),
        }
    }
}

impl TlsError {
    /// Rewrites the error of a dialler's handshake, if TLS is its cause.
    pub(super) fn explain(error: io::Error) -> io::Error {
        match error.downcast::<rustls::Error>() {
            Ok(refused) => io::Error::other(Self::from(refused)),
            Err(error) if matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) => {
                io::Error::other(Self::NotOffered)
            }
            Err(error) => error,
        }
    }

    /// Returns the cause of a failed dial, if that was TLS and not the network.
    #[doc(hidden)]
    pub fn within(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }
}
