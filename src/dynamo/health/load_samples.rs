//! Tells whether a delay has come with more load.
//!
//! A network card or a disk that is full looks just like one that is slow. A comparison with the
//! peers does not settle that, because a home zone or a hot partition's leader is always busier
//! than they are. But a device is not filled by the work that it has just done without delay.

use std::time::Duration;

use super::vitals::{READING_S, Reading, Samples};

/// A device has room to spare while its delays are shorter than this.
const PROMPT: Duration = Duration::from_millis(50);

/// The last samples of a device's delay, and of the bytes that it has carried.
#[derive(Clone, Debug, Default)]
pub struct LoadSamples {
    samples: Samples,
    /// How many samples in a row have been prompt.
    prompt_samples: u64,
    /// The bytes of the last reading whose samples were all prompt.
    prompt_bytes: u64,
}

impl LoadSamples {
    pub fn add(&mut self, delay: Duration, bytes: u64) {
        self.samples.add(delay, bytes);
        self.prompt_samples = if delay < PROMPT { self.prompt_samples + 1 } else { 0 };
        if self.is_prompt() {
            self.prompt_bytes = self.samples.reading().work;
        }
    }

    /// Forgets the samples, but not what the device has carried without delay.
    pub(super) fn clear(&mut self) {
        *self = Self { prompt_bytes: self.prompt_bytes, ..Self::default() };
    }

    /// The reading of a delay has no work, unless that has grown by more than a quarter.
    pub fn reading(&self) -> Reading {
        let reading = self.samples.reading();
        let has_grown = reading.work > self.prompt_bytes + self.prompt_bytes / 4;
        if self.is_prompt() || has_grown { reading } else { Reading { work: 0, ..reading } }
    }

    fn is_prompt(&self) -> bool {
        self.prompt_samples >= READING_S
    }
}
