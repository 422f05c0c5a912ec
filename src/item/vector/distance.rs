//! The distance functions. `fearless_simd` chooses the processor's vector instructions at run time.
//!
//! Sums are in `f64`, where no product of two `f32` overflows. Every processor adds them in the
//! same 16 lanes and without fused operations, so all nodes give a vector exactly the same score.

use std::fmt;

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, f32x16, f64x8, u8x64};
use serde::{Deserialize, Serialize};

const LANES: usize = 16;
const BLOCK_BYTES: usize = LANES * size_of::<f32>();

/// How a vector index compares two vectors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Distance {
    /// One minus the cosine of their angle, from 0 to 2. The lowest comes first.
    Cosine,
    /// The length of their difference. The lowest comes first.
    Euclidean,
    /// Their dot product. The highest comes first.
    DotProduct,
}

/// Writes the `DistanceFunction` of the DynamoDB API.
impl fmt::Display for Distance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Cosine => "COSINE",
            Self::Euclidean => "EUCLIDEAN",
            Self::DotProduct => "DOT_PRODUCT",
        })
    }
}

impl Distance {
    /// Converts a cost, of which the lowest always comes first, to the score that a client sees.
    pub fn score(self, cost: f64) -> f64 {
        if self == Self::DotProduct { 0.0 - cost } else { cost }
    }
}

/// Measures stored vectors against one query.
pub(super) struct Ruler {
    distance: Distance,
    /// The query, filled up with zeros to whole blocks.
    query: Vec<[[f64; LANES / 2]; 2]>,
    squared_length: f64,
    level: Level,
}

impl Ruler {
    /// `query` and all other vectors are little-endian `f32`, and equally long.
    pub(super) fn new(distance: Distance, query: &[u8]) -> Self {
        Self::at_level(distance, query, Level::new())
    }

    pub(super) fn at_level(distance: Distance, query: &[u8], level: Level) -> Self {
        let mut blocks = vec![[[0.0; LANES / 2]; 2]; query.len().div_ceil(BLOCK_BYTES)];
        for (wide, bytes) in blocks.as_flattened_mut().as_flattened_mut().iter_mut().zip(query.as_chunks().0) {
            *wide = f32::from_le_bytes(*bytes).into();
        }
        let ruler = Self { distance, query: blocks, squared_length: 0.0, level };
        let [squared_length] = dispatch!(level, simd => ruler.sums(simd, query, |query, stored| [query * stored]));
        Self { squared_length, ..ruler }
    }

    /// Returns a finite number that is lower for a vector that comes earlier.
    pub(super) fn cost(&self, vector: &[u8]) -> f64 {
        dispatch!(self.level, simd => self.cost_with(simd, vector))
    }

    // The code must be inlined into `dispatch!`, or else it is compiled for the oldest processors.
    #[inline(always)]
    fn cost_with<S: Simd>(&self, simd: S, vector: &[u8]) -> f64 {
        match self.distance {
            Distance::Cosine => {
                let [product, squared_length] = self.sums(
                    simd,
                    vector,
                    #[inline(always)]
                    |query, stored| [query * stored, stored * stored],
                );
                let lengths = (self.squared_length * squared_length).sqrt();
                if lengths == 0.0 { 1.0 } else { (1.0 - product / lengths).clamp(0.0, 2.0) }
            }
            Distance::Euclidean => {
                let [squared] = self.sums(
                    simd,
                    vector,
                    #[inline(always)]
                    |query, stored| [(query - stored) * (query - stored)],
                );
                squared.sqrt()
            }
            Distance::DotProduct => {
                let [product] = self.sums(
                    simd,
                    vector,
                    #[inline(always)]
                    |query, stored| [query * stored],
                );
                0.0 - product
            }
        }
    }

    /// Adds up `N` terms over all pairs of an element of the query and one of the vector.
    #[inline(always)]
    fn sums<S: Simd, const N: usize>(
        &self,
        simd: S,
        vector: &[u8],
        terms: impl Fn(f64x8<S>, f64x8<S>) -> [f64x8<S>; N],
    ) -> [f64; N] {
        let (blocks, rest) = vector.as_chunks::<BLOCK_BYTES>();
        let mut last = [0; BLOCK_BYTES];
        last[..rest.len()].copy_from_slice(rest);
        let mut lanes = [[f64x8::splat(simd, 0.0); 2]; N];
        for (at, query) in self.query.iter().enumerate() {
            let stored: f32x16<S> = u8x64::load_array_ref(simd, blocks.get(at).unwrap_or(&last)).bitcast();
            let (low, high) = stored.widen();
            let of_low = terms(f64x8::load_array_ref(simd, &query[0]), low);
            let of_high = terms(f64x8::load_array_ref(simd, &query[1]), high);
            for term in 0..N {
                lanes[term][0] += of_low[term];
                lanes[term][1] += of_high[term];
            }
        }
        let mut sums = [0.0; N];
        for term in 0..N {
            sums[term] = (lanes[term][0] + lanes[term][1]).to_array().iter().sum();
        }
        sums
    }
}
