//! Which actor receives which message, from its own node and over the bridge.

use std::any::{Any, TypeId, type_name};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use actix::{Actor, Addr, Context, Handler, Message, Recipient};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::ring::PartitionId;
use slipring_messages::batched::Batched;
use slipring_messages::metadata::ConfirmMetadata;
use slipring_metrics::Outcome;
use slipring_wire::operation::BridgeRequest;

use crate::bridge::counting::{Counter, ItemRequest};
use crate::bridge::refusals::Refusal;
use crate::bridge::routes::{Batches, OfClients, Routes};
use crate::current_tables::CurrentTables;
use crate::node_context::NodeContext;
use crate::views::Views;

/// Lists the messages that an actor receives. A message of the bridge also names its route, which
/// is a method of [`Entry`].
///
/// ```text
/// receives! { Gossiper:
///     Announce,
///     Batched<ExchangeGossipStates> => with_sender(|exchange| &exchange.from),
/// }
/// ```
///
/// A large actor lists them beside their handlers, as `receives! { part of Node: ... }`. Its main
/// list names those modules, as `receives! { Node with reads, writes: ... }`.
macro_rules! receives {
    (part of $actor:ident: $($message:ty $(=> $route:ident($($argument:expr),*))?,)+) => {
        $(impl $crate::cluster::Received for $message {})+

        pub(super) fn register(registration: &$crate::cluster::Registration<'_, $actor>) {
            $(registration.add::<$message>()$(.$route($($argument),*))?;)+
        }
    };
    ($actor:ident $(with $($part:ident),+)?: $($message:ty $(=> $route:ident($($argument:expr),*))?,)*) => {
        $(impl $crate::cluster::Received for $message {})*

        impl $crate::cluster::Receiver for $actor {
            fn register(registration: &$crate::cluster::Registration<'_, Self>) {
                $($($part::register(registration);)+)?
                $(registration.add::<$message>()$(.$route($($argument),*))?;)*
            }
        }
    };
}

pub(crate) use receives;

/// A message that one kind of actor receives. Only `receives!` implements it.
pub(crate) trait Received: Message<Result: Send> + Send + 'static {}

/// An actor that has listed its messages in `receives!`.
pub(crate) trait Receiver: Actor<Context = Context<Self>> {
    fn register(registration: &Registration<'_, Self>);
}

/// The receivers of all messages. It may cross threads.
#[derive(Clone, Default)]
pub(crate) struct Mailboxes {
    /// A [`Receivers`] for each type of message.
    by_message: BTreeMap<TypeId, Arc<dyn Any + Send + Sync>>,
    pub(crate) routes: Routes,
}

impl Mailboxes {
    pub(super) fn of<M: Message<Result: Send> + Send + 'static>(&self) -> &Receivers<M> {
        let receivers = self.by_message.get(&TypeId::of::<M>()).and_then(|receivers| receivers.downcast_ref());
        receivers.unwrap_or_else(|| not_started(type_name::<M>()))
    }

    pub(super) fn insert<M: Message<Result: Send> + Send + 'static>(&mut self, receivers: Receivers<M>) {
        self.by_message.insert(TypeId::of::<M>(), Arc::new(receivers));
    }
}

fn not_started(message: &str) -> ! {
    panic!("this thread has no receiver of {message}: `assembly` must start it first")
}

/// Finds the partition of a message.
type PartitionOf<M> = Box<dyn Fn(&M) -> PartitionId + Send + Sync>;

/// The actors that receive one message: a single one, or one for each worker.
pub(super) struct Receivers<M: Message<Result: Send> + Send> {
    pub(super) actors: Vec<Recipient<M>>,
    pub(super) partition: Option<PartitionOf<M>>,
}

impl<M: Message<Result: Send> + Send> Receivers<M> {
    pub(super) fn all(&self) -> &[Recipient<M>] {
        &self.actors
    }

    /// The control thread uses the first worker's actor.
    pub(super) fn of_thread(&self, thread: usize) -> &Recipient<M> {
        &self.actors[thread % self.actors.len()]
    }

    /// Returns the actor of the message's partition if it names one, or else the thread's own.
    pub(super) fn choose(&self, message: &M, thread: usize) -> &Recipient<M> {
        match &self.partition {
            Some(partition) => &self.actors[partition(message).shard_of(self.actors.len())],
            None => self.of_thread(thread),
        }
    }
}

/// Enters the actors of one kind into a thread's mailboxes.
pub(crate) struct Registration<'a, A: Actor> {
    thread: Thread<'a>,
    actors: &'a [Addr<A>],
}

#[derive(Clone, Copy)]
struct Thread<'a> {
    number: usize,
    context: &'a NodeContext,
    mailboxes: &'a RefCell<Mailboxes>,
    views: &'a Views,
}

impl<'a, A: Actor<Context = Context<A>>> Registration<'a, A> {
    pub(super) fn new(
        number: usize,
        context: &'a NodeContext,
        mailboxes: &'a RefCell<Mailboxes>,
        views: &'a Views,
        actors: &'a [Addr<A>],
    ) -> Self {
        Self { thread: Thread { number, context, mailboxes, views }, actors }
    }

    pub(crate) fn add<M: Received>(&self) -> Entry<'a, M>
    where
        A: Handler<M>,
    {
        let actors: Vec<Recipient<M>> = self.actors.iter().map(|actor| actor.clone().recipient()).collect();
        self.thread.mailboxes.borrow_mut().insert(Receivers { actors: actors.clone(), partition: None });
        Entry { thread: self.thread, actors }
    }
}

/// A message that the node's own actors can send. Its methods let the bridge deliver it too.
pub(crate) struct Entry<'a, M: Received> {
    thread: Thread<'a>,
    actors: Vec<Recipient<M>>,
}

impl Thread<'_> {
    fn of_clients<M: ItemRequest<Error: Refusal>>(
        self,
        table: fn(&M) -> &str,
        outcome: fn(&M::Result) -> Outcome,
    ) -> OfClients<M> {
        let confirm = self.mailboxes.borrow().of::<ConfirmMetadata>().of_thread(0).clone();
        let tables = CurrentTables { views: self.views.watch(), confirm };
        OfClients::new(Counter::new(self.context), &tables, table, outcome)
    }
}

impl<M: BridgeRequest + Received> Entry<'_, M> {
    fn own_actor(&self) -> Recipient<M> {
        self.actors[self.thread.number % self.actors.len()].clone()
    }

    /// Delivers each request as a message of its own, to the actor of the connection's thread.
    pub(crate) fn each(self) {
        self.thread.mailboxes.borrow_mut().routes.each(self.own_actor(), None);
    }

    /// Like [`each`](Self::each), for a client's requests, which count in the node's history.
    pub(crate) fn each_counted(self, table: fn(&M) -> &str, outcome: fn(&M::Result) -> Outcome)
    where
        M: ItemRequest<Error: Refusal>,
    {
        let of_clients = self.thread.of_clients(table, outcome);
        self.thread.mailboxes.borrow_mut().routes.each(self.own_actor(), Some(of_clients));
    }
}

impl<M: BridgeRequest> Entry<'_, Batched<M>>
where
    Batched<M>: Received,
{
    /// Delivers the requests that arrived in one read as one batch.
    pub(crate) fn batched(self) {
        self.route(|batches| batches);
    }

    /// Like [`batched`](Self::batched), for a client's requests, which count in the node's history.
    pub(crate) fn batched_counted(self, table: fn(&M) -> &str, outcome: fn(&M::Result) -> Outcome)
    where
        M: ItemRequest<Error: Refusal>,
    {
        let of_clients = Some(Arc::new(self.thread.of_clients(table, outcome)));
        self.route(|batches| Batches { of_clients, ..batches });
    }

    /// Like [`batched`](Self::batched), for requests that name their sender. A peer may not name
    /// another member.
    pub(crate) fn with_sender(self, sender: fn(&M) -> &NodeId) {
        self.route(|batches| Batches { sender: Some(sender), ..batches });
    }

    /// Like [`batched`](Self::batched), but each request goes to the worker of its partition.
    pub(crate) fn by_partition(self, partition: fn(&M) -> PartitionId) {
        self.choose_by(partition);
        self.route(|batches| Batches { partition, ..batches });
    }

    /// Like [`by_partition`](Self::by_partition), for writes. They wait while writes are paused for
    /// a backup, because their sender may not take part in that pause.
    pub(crate) fn writes(self, partition: fn(&M) -> PartitionId) {
        self.choose_by(partition);
        let gate = Some(Arc::clone(&self.thread.context.gate));
        self.route(|batches| Batches { partition, gate, ..batches });
    }

    fn choose_by(&self, partition: fn(&M) -> PartitionId) {
        let of_first = move |batch: &Batched<M>| batch.requests.first().map_or(PartitionId(0), partition);
        let receivers = Receivers { actors: self.actors.clone(), partition: Some(Box::new(of_first)) };
        self.thread.mailboxes.borrow_mut().insert(receivers);
    }

    fn route(self, adapt: impl FnOnce(Batches<M>) -> Batches<M>) {
        self.thread.mailboxes.borrow_mut().routes.batches(adapt(Batches::to(self.actors)));
    }
}
