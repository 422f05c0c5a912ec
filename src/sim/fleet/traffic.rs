//! Counts the messages between nodes, by their operation.

use std::collections::BTreeMap;
use std::ops::{Add, Div};

use slipring_wire::operation::Operation;

use crate::world::wiretap::{Heard, Listener};

/// A frame's length, kind, operation and id.
const HEADER_BYTES: usize = 15;

/// An operation is frequent if the idle cluster has sent this many of its messages.
const FREQUENT_MESSAGES: f64 = 500.0;

/// Messages and their bytes. Requests and replies count alike, and so does each part of a bundle.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Volume {
    pub(crate) messages: f64,
    pub(crate) bytes: f64,
}

impl Add for Volume {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { messages: self.messages + other.messages, bytes: self.bytes + other.bytes }
    }
}

impl Div<f64> for Volume {
    type Output = Self;

    fn div(self, divisor: f64) -> Self {
        Self { messages: self.messages / divisor, bytes: self.bytes / divisor }
    }
}

#[derive(Debug, Default)]
pub(super) struct Traffic(BTreeMap<u16, Volume>);

impl Traffic {
    pub(super) fn total(&self) -> Volume {
        self.0.values().copied().fold(Volume::default(), Volume::add)
    }

    /// Takes away what an idle cluster sends in `periods` times the time of `idle`.
    ///
    /// The noise of its frequent operations would drown a few requests, so they are left out. Of
    /// these, only the polls of progress grow with the requests, so their growth counts.
    pub(super) fn beyond(&self, idle: &Self, periods: f64) -> Volume {
        let mut sum = Volume::default();
        for (operation, volume) in &self.0 {
            let usual = idle.0.get(operation).copied().unwrap_or_default();
            if *operation == Operation::PollProgress.number() && usual.messages > 0.0 {
                sum.bytes += volume.bytes - volume.messages * usual.bytes / usual.messages;
            } else if usual.messages < FREQUENT_MESSAGES {
                sum.messages += volume.messages - periods * usual.messages;
                sum.bytes += volume.bytes - periods * usual.bytes;
            }
        }
        sum
    }
}

impl Listener for Traffic {
    fn sent(&mut self, Heard { frame, .. }: &Heard<'_>) -> Option<usize> {
        let volume = self.0.entry(frame.operation).or_default();
        *volume = *volume + Volume { messages: 1.0, bytes: (HEADER_BYTES + frame.payload.len()) as f64 };
        None
    }
}
