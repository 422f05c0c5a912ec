//! The identity of a data directory: its node, its random id and its generation.

use std::path::Path;

use crate::OpenError;

/// The newest layout of a data directory that this release reads, and the one it writes.
pub(crate) const FORMAT_VERSION: u64 = 1;

/// The contents of the identity file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) node: String,
    /// Random, drawn when the directory was created.
    pub(crate) directory: u64,
    /// See [`next_generation`].
    pub(crate) generation: u64,
}

/// The file as it is written. The numbers are strings in hexadecimal because TOML's integers are
/// signed.
#[derive(serde::Serialize, serde::Deserialize)]
struct IdentityFile {
    format_version: u64,
    node: String,
    directory: String,
    /// The generation.
    epoch: String,
}

/// The field that all formats share, so that a newer format is not reported as damage.
#[derive(serde::Deserialize)]
struct FormatOnly {
    format_version: u64,
}

impl Identity {
    /// The identity of a new directory; its first open will have generation counter 1.
    pub(crate) fn new(node: &str, directory: u64) -> Self {
        Self { node: node.to_owned(), directory, generation: 0 }
    }

    pub(crate) fn encode(&self) -> String {
        format!(
            "# Written by slipring; do not edit or copy to another node.\n\
             format_version = {FORMAT_VERSION}\n\
             node = {}\n\
             directory = \"{:016x}\"\n\
             epoch = \"{:016x}\"\n",
            toml::Value::String(self.node.clone()),
            self.directory,
            self.generation
        )
    }

    /// Parses `text`, the contents of the file `path` in the data directory `root`.
    pub(crate) fn decode(root: &Path, path: &Path, text: &str) -> Result<Self, OpenError> {
        let corrupt = |reason: String| OpenError::CorruptIdentity { path: path.to_path_buf(), reason };
        let format: FormatOnly = toml::from_str(text).map_err(|error| corrupt(error.message().to_owned()))?;
        if format.format_version > FORMAT_VERSION {
            return Err(OpenError::NewerFormat {
                path: root.to_path_buf(),
                found: format.format_version,
                supported: FORMAT_VERSION,
            });
        }
        let file: IdentityFile = toml::from_str(text).map_err(|error| corrupt(error.message().to_owned()))?;
        let number = |name: &str, digits: &str| {
            u64::from_str_radix(digits, 16).map_err(|_| corrupt(format!("{name} is not a number in hexadecimal")))
        };
        Ok(Self {
            directory: number("directory", &file.directory)?,
            generation: number("epoch", &file.epoch)?,
            node: file.node,
        })
    }
}

/// Returns the next generation: a counter in the upper 32 bits, and `random` in the lower.
///
/// The counter alone is not enough, because a directory restored from a copy would repeat its
/// numbers, and two different writes would carry the same dot. Random bits alone would not grow.
pub(crate) const fn next_generation(last: u64, random: u32) -> Option<u64> {
    match ((last >> 32) as u32).checked_add(1) {
        Some(counter) => Some((counter as u64) << 32 | random as u64),
        None => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn decode_reads_what_encode_wrote(node: String, directory: u64, generation: u64) {
            let identity = Identity { node, directory, generation };
            let read = Identity::decode(Path::new("d"), Path::new("d/I"), &identity.encode());
            prop_assert_eq!(read.unwrap(), identity);
        }

        #[test]
        fn generations_grow_whatever_the_random_bits(last: u64, random: u32) {
            match next_generation(last, random) {
                Some(next) => prop_assert!(next > last && next as u32 == random),
                None => prop_assert_eq!(last >> 32, u64::from(u32::MAX)),
            }
        }
    }
}
