//! Bounds the bytes that all logs of a shard have in flight to each follower and each stream.

use std::collections::BTreeMap;
use std::time::Duration;

use slipring_dynamo::flow::send_window::SendWindow;

use super::TICK;

/// It is well below the second after which a log stalls, and trims what a follower lacks.
const SPAN: Duration = Duration::from_millis(600);

/// The windows of the receivers of one kind. Their time passes in ticks.
pub(super) struct Windows<Receiver> {
    places: BTreeMap<Receiver, usize>,
    windows: Vec<SendWindow>,
    now: Duration,
}

/// The part of a window that one message takes until its reply.
#[derive(Clone, Copy)]
pub(crate) struct Charge {
    place: usize,
    bytes: usize,
}

impl<Receiver> Default for Windows<Receiver> {
    fn default() -> Self {
        Self { places: BTreeMap::new(), windows: Vec::new(), now: Duration::ZERO }
    }
}

impl<Receiver: Ord + Clone> Windows<Receiver> {
    pub(super) fn tick(&mut self) {
        self.now += TICK;
    }

    pub(super) fn is_full(&self, receiver: &Receiver) -> bool {
        self.full_size(receiver).is_some()
    }

    /// Returns the size of a receiver's window, if that is full.
    pub(super) fn full_size(&self, receiver: &Receiver) -> Option<usize> {
        let window = &self.windows[*self.places.get(receiver)?];
        window.is_full(self.now).then(|| window.size(self.now))
    }

    pub(super) fn room(&self, receiver: &Receiver) -> usize {
        self.places.get(receiver).map_or(usize::MAX, |place| self.windows[*place].room(self.now))
    }

    pub(super) fn charge(&mut self, receiver: &Receiver, bytes: usize) -> Charge {
        let place = self.places.get(receiver).copied().unwrap_or_else(|| self.add(receiver));
        self.windows[place].sent(bytes, self.now);
        Charge { place, bytes }
    }

    fn add(&mut self, receiver: &Receiver) -> usize {
        let place = self.windows.len();
        self.places.insert(receiver.clone(), place);
        self.windows.push(SendWindow::new(SPAN));
        place
    }

    /// `is_taken` says whether the receiver has stored the message.
    pub(super) fn release(&mut self, Charge { place, bytes }: Charge, is_taken: bool) {
        let window = &mut self.windows[place];
        if is_taken { window.confirmed(bytes, self.now) } else { window.failed(bytes, self.now) }
    }
}
