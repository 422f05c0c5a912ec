//! The transport under the bridge, which is TCP, a pipe within the process, or a simulation's
//! replacement for both.

use std::future::Future;
use std::io;
use std::pin::Pin;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, DuplexStream};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, mpsc};

/// How many bytes a connection within the process buffers in each direction.
const PIPE_BYTES: usize = 256 * 1024;

/// A connection in both directions.
pub trait ByteStream: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> ByteStream for T {}

/// Writes all bytes and flushes them, because TLS keeps what a congested socket does not take.
pub(super) async fn send(writer: &mut (impl AsyncWrite + Unpin + ?Sized), bytes: &[u8]) -> io::Result<()> {
    writer.write_all(bytes).await?;
    writer.flush().await
}

/// A connection being made.
pub type Connecting = Pin<Box<dyn Future<Output = io::Result<Box<dyn ByteStream>>>>>;

/// Dials addresses.
pub trait Connector {
    /// Connects to `address`, a "host:port".
    fn connect(&self, address: &str) -> Connecting;
}

/// A pending accept, which yields the stream and the remote address.
pub type Accepting<'a> = Pin<Box<dyn Future<Output = io::Result<(Box<dyn ByteStream>, String)>> + 'a>>;

/// Receives connections.
pub trait Acceptor {
    /// Waits for the next connection.
    fn accept(&self) -> Accepting<'_>;
}

/// A listening TCP socket.
#[derive(Debug)]
pub struct TcpAcceptor(pub TcpListener);

impl Acceptor for TcpAcceptor {
    fn accept(&self) -> Accepting<'_> {
        Box::pin(async {
            let (stream, from) = self.0.accept().await?;
            // Without this, replies wait for the other side's delayed acknowledgement. A failure is
            // ignored, because the connection still works.
            let _ = stream.set_nodelay(true);
            Ok((Box::new(stream) as Box<dyn ByteStream>, from.to_string()))
        })
    }
}

/// Real TCP, without Nagle's delay.
#[derive(Clone, Copy, Debug, Default)]
pub struct TcpConnector;

impl Connector for TcpConnector {
    fn connect(&self, address: &str) -> Connecting {
        let address = address.to_owned();
        Box::pin(async move {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream) as Box<dyn ByteStream>)
        })
    }
}

/// Connects to the bridge of this process without a socket. So it works even if the node's
/// certificate has expired, or if its advertised address cannot be reached from its own machine.
#[derive(Clone, Debug)]
pub struct LocalDialler(mpsc::UnboundedSender<DuplexStream>);

/// The connections that a [`LocalDialler`] makes.
#[derive(Debug)]
pub struct LocalListener(Mutex<mpsc::UnboundedReceiver<DuplexStream>>);

impl LocalDialler {
    /// Returns a dialler and its listener.
    pub fn pair() -> (Self, LocalListener) {
        let (sender, receiver) = mpsc::unbounded_channel();
        (Self(sender), LocalListener(Mutex::new(receiver)))
    }

    /// Returns a connection, which is closed at once if the listener is gone.
    pub(crate) fn connect(&self) -> DuplexStream {
        let (near, far) = tokio::io::duplex(PIPE_BYTES);
        let _ = self.0.send(far);
        near
    }
}

/// Accepts the connections of both a socket and a [`LocalDialler`].
pub struct WithLocal(pub Box<dyn Acceptor>, pub LocalListener);

impl Acceptor for WithLocal {
    fn accept(&self) -> Accepting<'_> {
        Box::pin(async {
            let mut local = self.1.0.lock().await;
            tokio::select! {
                biased;
                Some(stream) = local.recv() => Ok((Box::new(stream) as Box<dyn ByteStream>, "the console".to_owned())),
                accepted = self.0.accept() => accepted,
            }
        })
    }
}
