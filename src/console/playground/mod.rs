//! The orders that a node's console gives to the playground that has started the node.
//!
//! The node's standard input is one end of a socket pair, so no other process can give orders. Each
//! order and each reply is a line of JSON.
//!
//! The example shop runs in the playground's process, so that it outlives any node. `shop` has its
//! tables and requests, which `api` sends. `traffic` runs its customers, and `ledger` accounts for
//! their writes.

mod api;
mod ledger;
mod members;
pub(super) mod shop;
mod traffic;
pub(super) mod zones;

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _};
use tokio::sync::{mpsc, oneshot};

pub use self::traffic::ExampleShop;
pub(super) use self::traffic::{ShopOrder, TrafficReport};

/// What the playground is to do.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Order {
    List,
    /// Starts a new node, which waits to be joined.
    Add,
    Kill(String),
    Start(String),
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum AnyOrder {
    Nodes(Order),
    Shop(ShopOrder),
}

/// The nodes after the order, or why it was not carried out.
pub type OrderReply = Result<Vec<PlaygroundNode>, String>;

/// A node that the playground has started.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PlaygroundNode {
    pub name: String,
    pub bridge: String,
    /// `None` if its process has ended.
    pub pid: Option<u32>,
}

/// A node's end of the socket.
pub struct Playground(Arc<Mutex<BufReader<UnixStream>>>);

impl Playground {
    pub fn on_standard_input() -> io::Result<Self> {
        let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        Ok(Self(Arc::new(Mutex::new(BufReader::new(socket)))))
    }

    pub(super) async fn ask(&self, order: Order) -> OrderReply {
        self.exchange(AnyOrder::Nodes(order)).await
    }

    pub(super) async fn ask_shop(&self, order: ShopOrder) -> Result<Option<TrafficReport>, String> {
        self.exchange(AnyOrder::Shop(order)).await
    }

    /// The exchange has its own thread, so that a cancelled request leaves no reply unread.
    async fn exchange<T: DeserializeOwned + Send + 'static>(&self, order: AnyOrder) -> Result<T, String> {
        let socket = Arc::clone(&self.0);
        let exchange = move || -> io::Result<Result<T, String>> {
            let (mut socket, mut line) = (socket.lock(), String::new());
            socket.get_mut().write_all(&line_of(&order)?)?;
            socket.read_line(&mut line)?;
            Ok(serde_json::from_str(&line)?)
        };
        let reply = tokio::task::spawn_blocking(exchange).await.unwrap_or_else(|error| Err(error.into()));
        reply.unwrap_or_else(|error| Err(format!("the playground does not answer: {error}")))
    }
}

/// Serves the playground's end of one node's socket, with the shop that all nodes share.
pub async fn take_orders(
    socket: UnixStream,
    orders: mpsc::UnboundedSender<(Order, oneshot::Sender<OrderReply>)>,
    shop: ExampleShop,
) -> io::Result<()> {
    socket.set_nonblocking(true)?;
    let (reader, mut writer) = tokio::net::UnixStream::from_std(socket)?.into_split();
    let mut lines = tokio::io::BufReader::new(reader).lines();
    while let Some(line) = lines.next_line().await? {
        let reply = match serde_json::from_str(&line)? {
            AnyOrder::Shop(order) => line_of(&shop.obey(order).await)?,
            AnyOrder::Nodes(order) => {
                let (reply, replied) = oneshot::channel();
                orders.send((order, reply)).map_err(io::Error::other)?;
                line_of(&replied.await.map_err(io::Error::other)?)?
            }
        };
        writer.write_all(&reply).await?;
    }
    Ok(())
}

fn line_of(value: &impl Serialize) -> io::Result<Vec<u8>> {
    Ok((serde_json::to_string(value)? + "\n").into_bytes())
}
