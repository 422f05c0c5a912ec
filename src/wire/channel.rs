//! The connection that carries the frames, and the TLS that needs no certificate.
//!
//! That TLS alone authenticates neither side: the listener signs with a key that it has just made,
//! and the dialler accepts any key (RFC 7250). The handshake then binds the session to the secret.

use std::io;
use std::net::Ipv4Addr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use ring::rand::SystemRandom;
use ring::signature::Ed25519KeyPair;
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::ring::cipher_suite::TLS13_AES_128_GCM_SHA256;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{ClientConfig, ConnectionCommon, DigitallySignedStruct, ProtocolVersion, ServerConfig, SignatureScheme};
use tokio::io::{AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

use super::transport::{ByteStream, TlsBinding};

/// The buffer under TLS. Without it, rustls would make a system call for every 4 KiB.
const READ_BYTES: usize = 64 * 1024;

/// A connection after its handshake.
pub enum Channel<S> {
    /// The handshake has added no TLS. The stream may have its own.
    Direct(S),
    /// The dialler's end of the TLS that the handshake has added.
    Dialled(Box<client::TlsStream<BufReader<S>>>),
    /// The listener's end of it.
    Accepted(Box<server::TlsStream<BufReader<S>>>),
}

impl<S: ByteStream> Channel<S> {
    /// Starts TLS as the dialler.
    pub(super) async fn connect(stream: S) -> io::Result<Self> {
        let connector = TlsConnector::from(Arc::new(client_config().map_err(io::Error::other)?));
        // TLS sends no name for an address, and nothing checks it.
        let unnamed = ServerName::from(std::net::IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        // Boxed, because the state of TLS would make every future that may connect large.
        let connecting = Box::pin(connector.connect(unnamed, BufReader::with_capacity(READ_BYTES, stream)));
        Ok(Self::Dialled(Box::new(connecting.await?)))
    }

    /// Starts TLS as the listener.
    pub(super) async fn accept(stream: S) -> io::Result<Self> {
        let acceptor = TlsAcceptor::from(Arc::new(server_config().map_err(io::Error::other)?));
        let accepting = Box::pin(acceptor.accept(BufReader::with_capacity(READ_BYTES, stream)));
        Ok(Self::Accepted(Box::new(accepting.await?)))
    }

    fn stream(self: Pin<&mut Self>) -> Pin<&mut dyn ByteStream> {
        Pin::new(match self.get_mut() {
            Self::Direct(stream) => stream as &mut dyn ByteStream,
            Self::Dialled(stream) => stream.as_mut(),
            Self::Accepted(stream) => stream.as_mut(),
        })
    }
}

impl<S: ByteStream> ByteStream for Channel<S> {
    fn tls_binding(&self) -> Option<TlsBinding> {
        match self {
            Self::Direct(stream) => stream.tls_binding(),
            Self::Dialled(stream) => stream.tls_binding(),
            Self::Accepted(stream) => stream.tls_binding(),
        }
    }
}

impl<S: ByteStream> AsyncRead for Channel<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_read(cx, buffer)
    }
}

impl<S: ByteStream> AsyncWrite for Channel<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.stream().poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_shutdown(cx)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> ByteStream for client::TlsStream<S> {
    fn tls_binding(&self) -> Option<TlsBinding> {
        binding_of(self.get_ref().1)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> ByteStream for server::TlsStream<S> {
    fn tls_binding(&self) -> Option<TlsBinding> {
        binding_of(self.get_ref().1)
    }
}

/// TLS 1.2 has no binding here, because a relay may be able to give two sessions the same one.
fn binding_of<Side>(session: &ConnectionCommon<Side>) -> Option<TlsBinding> {
    if session.protocol_version() != Some(ProtocolVersion::TLSv1_3) {
        return None;
    }
    session.export_keying_material([0; 32], b"EXPORTER-Channel-Binding", None).ok()
}

#[expect(deprecated, reason = "the other provider is a much larger library in C")]
pub(super) fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// The one cipher that TLS 1.3 requires is also the fastest on servers.
fn fastest_provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider { cipher_suites: vec![TLS13_AES_128_GCM_SHA256], ..provider() })
}

fn client_config() -> Result<ClientConfig, rustls::Error> {
    let provider = fastest_provider();
    let verifier = Arc::new(AnyKey(provider.signature_verification_algorithms));
    let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(&[&TLS13])?;
    let mut config = builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
    config.resumption = Resumption::disabled();
    Ok(config)
}

fn server_config() -> Result<ServerConfig, rustls::Error> {
    let document = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new());
    let document = document.map_err(|_| rustls::Error::FailedToGetRandomBytes)?;
    let key = rustls::crypto::ring::sign::any_eddsa_type(&document.as_ref().into())?;
    let public = CertificateDer::from(key.public_key().expect("an Ed25519 key knows its public key").to_vec());
    let resolver = AlwaysResolvesServerRawPublicKeys::new(Arc::new(CertifiedKey::new(vec![public], key)));
    let builder = ServerConfig::builder_with_provider(fastest_provider()).with_protocol_versions(&[&TLS13])?;
    let mut config = builder.with_no_client_auth().with_cert_resolver(Arc::new(resolver));
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// Accepts any key of the listener, because the proofs of the secret authenticate the session.
#[derive(Debug)]
struct AnyKey(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyKey {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature_with_raw_key(message, &key.as_ref().into(), signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}
