//! `slipring-bench disk-reads`: measures random reads of 4 KiB that bypass the page cache.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{io, thread};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::args::DiskReads;
use super::failure::Failure;
use super::report::Report;
use super::tally::{Kind, Tally};

const BLOCK_BYTES: u64 = 4096;

/// Direct reads need an aligned buffer.
#[repr(align(4096))]
struct Block([u8; BLOCK_BYTES as usize]);

/// The whole blocks of several files, numbered consecutively.
struct Blocks {
    /// Each file has the number of its first block beside it.
    files: Vec<(u64, File)>,
    count: u64,
}

/// Measures and prints.
pub fn run(options: &DiskReads) -> Result<(), Failure> {
    options.check()?;
    let blocks = Blocks::of(&options.files, open_direct)?;
    let duration = Duration::from_secs_f64(options.duration);
    let (until, mut tally) = (Instant::now() + duration, Tally::default());
    thread::scope(|scope| {
        let readers: Vec<_> = (0..options.outstanding).map(|_| scope.spawn(|| blocks.read_until(until))).collect();
        readers.into_iter().flat_map(|reader| reader.join()).try_for_each(|read| read.map(|read| tally.merge(&read)))
    })
    .map_err(Failure::io("reading a block"))?;
    Report::of(&tally, duration, None).print(options.json)
}

impl Blocks {
    fn of(paths: &[PathBuf], open: fn(&Path) -> io::Result<File>) -> Result<Self, Failure> {
        let (mut files, mut count) = (Vec::new(), 0);
        for path in paths {
            let doing = format!("opening {} for direct reads", path.display());
            files.push((count, open(path).map_err(Failure::io(&doing))?));
            count += path.metadata().map_err(Failure::io(&doing))?.len() / BLOCK_BYTES;
        }
        if count == 0 {
            return Err(Failure::Usage { reason: "at least one file must have 4 KiB".to_owned() });
        }
        Ok(Self { files, count })
    }

    fn read(&self, number: u64, block: &mut Block) -> io::Result<()> {
        let (first, file) = &self.files[self.files.partition_point(|(first, _)| *first <= number) - 1];
        file.read_exact_at(&mut block.0, (number - first) * BLOCK_BYTES)
    }

    fn read_until(&self, until: Instant) -> io::Result<Tally> {
        // A fixed seed would find the blocks of the last run in the device's cache.
        let mut rng = StdRng::seed_from_u64(getrandom::u64().unwrap_or_default());
        let (mut block, mut tally) = (Block([0; _]), Tally::default());
        while Instant::now() < until {
            let begun = Instant::now();
            self.read(rng.random_range(0..self.count), &mut block)?;
            tally.record(Kind::Get, begun.elapsed(), 1);
        }
        Ok(tally)
    }
}

#[cfg(target_os = "linux")]
fn open_direct(path: &Path) -> io::Result<File> {
    use rustix::fs::{Mode, OFlags, open};
    Ok(open(path, OFlags::RDONLY | OFlags::DIRECT, Mode::empty())?.into())
}

#[cfg(not(target_os = "linux"))]
fn open_direct(_: &Path) -> io::Result<File> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::{Block, Blocks};

    #[test]
    fn only_whole_blocks_are_read_from_each_file() {
        let folder = tempfile::tempdir().unwrap();
        let paths = [(1, 5000), (2, 100), (3, 8192)].map(|(byte, length)| {
            let path = folder.path().join(byte.to_string());
            std::fs::write(&path, vec![byte; length]).unwrap();
            path
        });
        let (blocks, mut block) = (Blocks::of(&paths, |path| File::open(path)).unwrap(), Block([0; _]));
        let first_byte = |number| blocks.read(number, &mut block).map(|()| block.0[0]).unwrap();
        assert_eq!((0..blocks.count).map(first_byte).collect::<Vec<_>>(), [1, 3, 3]);
        assert!(Blocks::of(&paths[1..2], |path| File::open(path)).is_err());
    }
}
