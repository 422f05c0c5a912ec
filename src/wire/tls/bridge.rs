//! TLS with certificates as the transport of the bridge, so that no actor knows of it.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};

use super::credentials::CurrentCredentials;
use super::error::TlsError;
use super::listener::{Accepted, TlsPort};
use crate::handshake::{Refusal, accept};
use crate::transport::{Accepting, Acceptor, ByteStream, Connecting, Connector, TcpConnector, TlsBinding};

/// Dials with TLS. It never falls back to plain text, because an attacker could force that.
pub struct TlsConnector(pub CurrentCredentials);

impl Connector for TlsConnector {
    fn connect(&self, address: &str) -> Connecting {
        let (trust, address) = (self.0.borrow().trust.clone(), address.to_owned());
        Box::pin(async move {
            let trust = trust.ok_or_else(|| io::Error::other(TlsError::UnknownIssuer))?;
            let stream = trust.connect(&address, TcpConnector.connect(&address).await?).await?;
            Ok(Box::new(stream) as Box<dyn ByteStream>)
        })
    }

    fn lookup_timeout(&self, address: &str) -> Duration {
        TcpConnector.lookup_timeout(address)
    }
}

/// A listening socket that offers TLS.
pub struct TlsAcceptor(pub TcpListener, pub TlsPort);

impl Acceptor for TlsAcceptor {
    fn accept(&self) -> Accepting<'_> {
        Box::pin(async {
            let (stream, from) = self.0.accept().await?;
            let stream = LazyStream::Opening(Box::pin(open(self.1.clone(), stream)));
            Ok((Box::new(stream) as Box<dyn ByteStream>, from.to_string()))
        })
    }
}

async fn open(port: TlsPort, stream: TcpStream) -> io::Result<Box<dyn ByteStream>> {
    let Accepted { mut stream, lacks_tls, .. } = port.accept(stream).await?;
    if lacks_tls {
        // The connection ends whether or not the refusal arrives.
        let _ = accept(&mut stream, None, &Err(Refusal::TlsRequired)).await;
        return Err(io::Error::other(Refusal::TlsRequired));
    }
    Ok(stream)
}

/// A stream that performs its handshake at its first use. So a slow dialler delays no other one,
/// and falls under the listener's limits on time and connections.
enum LazyStream {
    Opening(Connecting),
    Open(Box<dyn ByteStream>),
    Failed,
}

impl LazyStream {
    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Pin<&mut dyn ByteStream>>> {
        if let Self::Opening(opening) = self {
            let opened = ready!(opening.as_mut().poll(cx));
            *self = Self::Open(opened.inspect_err(|_| *self = Self::Failed)?);
        }
        Poll::Ready(match self {
            Self::Open(stream) => Ok(Pin::new(stream.as_mut())),
            Self::Opening(_) | Self::Failed => Err(io::ErrorKind::NotConnected.into()),
        })
    }
}

impl ByteStream for LazyStream {
    fn tls_binding(&self) -> Option<TlsBinding> {
        match self {
            Self::Open(stream) => stream.tls_binding(),
            Self::Opening(_) | Self::Failed => None,
        }
    }
}

impl AsyncRead for LazyStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_open(cx))?.poll_read(cx, buffer)
    }
}

impl AsyncWrite for LazyStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(cx))?.poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_open(cx))?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_open(cx))?.poll_shutdown(cx)
    }
}
