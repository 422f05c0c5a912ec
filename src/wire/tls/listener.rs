//! The listener's side: it tells TLS from plain text, and answers the handshake.

use std::io;
use std::sync::Arc;

use prometheus_client::metrics::counter::Counter;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tracing::debug;

use super::credentials::CurrentCredentials;
use crate::transport::ByteStream;

/// The first byte of a TLS handshake. Neither HTTP nor the bridge begins with it.
const HANDSHAKE_RECORD: u8 = 0x16;

/// The TLS of one listening port.
#[derive(Clone, Debug)]
pub struct TlsPort {
    pub credentials: CurrentCredentials,
    /// Whether connections without TLS are turned away.
    pub is_required: bool,
    /// Counts the connections without TLS.
    pub plain: Counter,
    /// Counts the failed handshakes.
    pub failed: Counter,
}

/// A connection that is ready for its protocol.
pub struct Accepted {
    pub stream: Box<dyn ByteStream>,
    /// Whether the protocol must refuse it, in words that its clients understand.
    pub lacks_tls: bool,
    pub is_encrypted: bool,
}

impl TlsPort {
    /// Waits for the first byte, and performs the handshake if it begins one. The caller bounds the
    /// time.
    pub async fn accept(&self, stream: TcpStream) -> io::Result<Accepted> {
        self.accept_over(stream, |stream| stream).await
    }

    /// Like [`accept`](Self::accept), with a layer between the socket and TLS.
    pub async fn accept_over<S: ByteStream + 'static>(
        &self,
        stream: TcpStream,
        layer: impl FnOnce(TcpStream) -> S,
    ) -> io::Result<Accepted> {
        let mut first = [0];
        if stream.peek(&mut first).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        stream.set_nodelay(true)?;
        if first != [HANDSHAKE_RECORD] {
            self.plain.inc();
            return Ok(Accepted { stream: Box::new(layer(stream)), lacks_tls: self.is_required, is_encrypted: false });
        }
        let (from, server) = (stream.peer_addr()?, Arc::clone(&self.credentials.borrow().server));
        let stream = TlsAcceptor::from(server).accept(layer(stream)).await.inspect_err(|error| {
            self.failed.inc();
            debug!(%from, %error, "a TLS handshake failed");
        })?;
        Ok(Accepted { stream: Box::new(stream), lacks_tls: false, is_encrypted: true })
    }
}
