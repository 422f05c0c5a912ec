//! Makes an input from a seed: one sample with a few random mutations.

use std::ops::Range;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

/// Repetition stops at this size.
const INPUT_MAX_BYTES: usize = 64 * 1024;

/// The random choices for one input.
pub struct Mutator<'a> {
    rng: StdRng,
    samples: &'a [Vec<u8>],
    words: &'a [Vec<u8>],
}

impl<'a> Mutator<'a> {
    pub fn new(seed: u64, samples: &'a [Vec<u8>], words: &'a [Vec<u8>]) -> Self {
        Self { rng: StdRng::seed_from_u64(seed), samples, words }
    }

    /// Most inputs have one or two mutations, so that they get past a parser's first checks.
    pub fn input(mut self) -> Vec<u8> {
        let mut input = self.sample().to_vec();
        for _ in 0..self.mostly_small(3) {
            if self.rng.random_ratio(1, 6) {
                input = self.stretched(&input);
            } else {
                let range = self.range_in(&input);
                let replacement = self.replacement(&input, range.clone());
                input.splice(range, replacement);
            }
        }
        input
    }

    /// Repeats what stands between each pair of one delimiter, such as a quote. This enlarges many
    /// parts at once, which finds costs that multiply.
    fn stretched(&mut self, input: &[u8]) -> Vec<u8> {
        let delimiters: Vec<u8> = input.iter().copied().filter(u8::is_ascii_punctuation).collect();
        let Some(delimiter) = delimiters.choose(&mut self.rng) else { return input.to_vec() };
        let times = self.mostly_small(10).min(INPUT_MAX_BYTES / input.len()).max(1);
        let pieces = input.split(|byte| byte == delimiter).zip([1, times].into_iter().cycle());
        pieces.map(|(piece, times)| piece.repeat(times)).collect::<Vec<_>>().join(delimiter)
    }

    fn replacement(&mut self, input: &[u8], range: Range<usize>) -> Vec<u8> {
        let (old, room) = (&input[range], INPUT_MAX_BYTES.saturating_sub(input.len()));
        match self.rng.random_range(0..12) {
            0 => Vec::new(),
            1 => old.iter().map(|byte| byte ^ (1 << self.rng.random_range(0..8))).collect(),
            2 => vec![self.rng.random()],
            3..6 => self.word().to_vec(),
            6 => [self.word(), old].concat(),
            7 => {
                let word = self.word();
                [old, &self.repeated(word, room)].concat()
            }
            8 | 9 => [old, &self.repeated(old, room)].concat(),
            10 => {
                let other = self.sample();
                other[self.range_in(other)].to_vec()
            }
            _ => self.nested(old, room),
        }
    }

    /// Repetition finds unbounded recursion, and work that grows faster than the input.
    fn repeated(&mut self, piece: &[u8], room: usize) -> Vec<u8> {
        piece.repeat(self.mostly_small(13).min(room / piece.len().max(1)))
    }

    /// Wraps `inner` in many pairs of two words, such as brackets.
    fn nested(&mut self, inner: &[u8], room: usize) -> Vec<u8> {
        let (open, close) = (self.word(), self.word());
        let depth = self.mostly_small(13).min(room / (open.len() + close.len()).max(1));
        [&open.repeat(depth), inner, &close.repeat(depth)].concat()
    }

    /// Half of the ranges are widened to whole words and numbers.
    fn range_in(&mut self, bytes: &[u8]) -> Range<usize> {
        let mut start = self.rng.random_range(0..=bytes.len());
        let mut end = bytes.len().min(start + self.mostly_small(5));
        if self.rng.random() {
            start -= bytes[..start].iter().rev().take_while(|byte| byte.is_ascii_alphanumeric()).count();
            end += bytes[end..].iter().take_while(|byte| byte.is_ascii_alphanumeric()).count();
        }
        start..end
    }

    /// A number from 1 to 2^`bits`, where each order of magnitude is about equally likely.
    fn mostly_small(&mut self, bits: u32) -> usize {
        let max = 1 << self.rng.random_range(0..=bits);
        self.rng.random_range(1..=max)
    }

    fn sample(&mut self) -> &'a [u8] {
        self.samples.choose(&mut self.rng).expect("a target has samples")
    }

    fn word(&mut self) -> &'a [u8] {
        self.words.choose(&mut self.rng).expect("a target has words")
    }
}
