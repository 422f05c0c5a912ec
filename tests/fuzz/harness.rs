//! Runs a fuzz target in a child process that has limits on memory and processor time.
//!
//! ```text
//!   test ── starts itself again ──▶ child: sets the limits, then for each seed
//!     ▲                                    writes the seed to a file, and parses its input
//!     └── if the child fails: reads the seed, and prints the input and how to repeat it
//! ```
//!
//! An input depends only on its seed, so the parent can rebuild it after any kind of crash. The
//! limit counts processor time, not elapsed time, so a busy machine causes no failure.

use std::error::Error;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};

use crate::mutation::Mutator;

/// The limit on the heap and the stacks of the child.
const MEMORY_MAX_BYTES: u64 = 256 << 20;

/// The limit on the processor time for one input, in an unoptimized build.
const INPUT_MAX_SECONDS: u64 = 3;

/// An error may quote its input a few times, with escapes.
const ERROR_BYTES_PER_INPUT_BYTE: usize = 8;

/// The room in an error for its own words.
const ERROR_WORDS_BYTES: usize = 4096;

/// How many inputs a target gets unless `SLIPRING_FUZZ_SECONDS` is set.
const SHORT_RUN_INPUTS: u64 = 3_000;

/// A failure prints at most this many bytes of its input.
const SHOWN_BYTES: usize = 4096;

/// This variable is set in the child only. It names the file for the current seed.
const SEED_FILE: &str = "SLIPRING_FUZZ_SEED_FILE";

/// Whether a parser has accepted its input.
pub type Parsed = Result<(), Box<dyn Error>>;

/// A parser and the material for its inputs.
pub struct Target<'a> {
    /// Inputs that the parser accepts. They must be the same in every run.
    pub samples: Vec<Vec<u8>>,
    /// Keywords and edge cases of the format, which mutations insert.
    pub words: Vec<Vec<u8>>,
    /// Parses an input, and may assert properties of the result.
    pub parse: &'a dyn Fn(&[u8]) -> Parsed,
}

/// Converts literals to samples or words.
pub fn bytes_of<T: AsRef<[u8]>>(literals: impl IntoIterator<Item = T>) -> Vec<Vec<u8>> {
    literals.into_iter().map(|literal| literal.as_ref().to_vec()).collect()
}

impl Target<'_> {
    /// Fuzzes the parser. Call it once in a test, on the test's own thread.
    pub fn fuzz(&self) {
        match std::env::var_os(SEED_FILE) {
            Some(path) => self.parse_inputs(Path::new(&path)),
            None => self.supervise_child(),
        }
    }

    fn input(&self, seed: u64) -> Vec<u8> {
        Mutator::new(seed, &self.samples, &self.words).input()
    }

    fn supervise_child(&self) {
        let test = std::thread::current().name().expect("a test's thread has its name").to_owned();
        // The child's temporary files go here too, because a child that crashes deletes nothing.
        let folder = tempfile::tempdir().expect("a temporary folder");
        let seed_file = folder.path().join("seed");
        let child = Command::new(std::env::current_exe().expect("the path of this program"))
            .args(["--exact", &test, "--nocapture"])
            .env(SEED_FILE, &seed_file)
            .env("TMPDIR", folder.path())
            .output()
            .expect("the child starts");
        print!("{}", String::from_utf8_lossy(&child.stderr));
        let seed = std::fs::read(&seed_file).ok().and_then(|bytes| bytes.try_into().ok()).map(u64::from_le_bytes);
        let seed = seed.unwrap_or_else(|| panic!("the child ended before its first input ({})", child.status));
        let input = self.input(seed);
        assert!(
            child.status.success(),
            "the parser failed ({}) on this input of {} bytes:\n{}\nagain: SLIPRING_TEST_SEED={seed} cargo test --test fuzz {test}",
            child.status,
            input.len(),
            input[..input.len().min(SHOWN_BYTES)].escape_ascii(),
        );
    }

    fn parse_inputs(&self, seed_file: &Path) {
        set_limit(Resource::Core, 0);
        set_limit(Resource::Data, MEMORY_MAX_BYTES);
        for sample in &self.samples {
            (self.parse)(sample).unwrap_or_else(|error| panic!("the sample {}: {error}", sample.escape_ascii()));
        }
        let seed_file = File::create(seed_file).expect("the seed file can be created");
        let (mut inputs, mut accepted) = (0, 0);
        for seed in seeds() {
            seed_file.write_all_at(&seed.to_le_bytes(), 0).expect("the seed file can be written");
            let used_seconds = clock_gettime(ClockId::ProcessCPUTime).tv_sec.unsigned_abs();
            set_limit(Resource::Cpu, used_seconds + 1 + INPUT_MAX_SECONDS);
            inputs += 1;
            accepted += u64::from(self.accepts(&self.input(seed)));
        }
        eprintln!("{inputs} inputs, {accepted} accepted");
    }

    fn accepts(&self, input: &[u8]) -> bool {
        let Err(error) = (self.parse)(input) else { return true };
        let error_bytes = error.to_string().len();
        let allowed_bytes = ERROR_WORDS_BYTES + ERROR_BYTES_PER_INPUT_BYTE * input.len();
        assert!(error_bytes <= allowed_bytes, "the error has {error_bytes} bytes");
        false
    }
}

/// A short run always has the same seeds. A long run starts at a random one.
fn seeds() -> Box<dyn Iterator<Item = u64>> {
    let given = variable("SLIPRING_TEST_SEED");
    let Some(seconds) = variable("SLIPRING_FUZZ_SECONDS") else {
        let first = given.unwrap_or(0);
        return Box::new(first..first + SHORT_RUN_INPUTS);
    };
    let first = given.unwrap_or_else(|| getrandom::u64().expect("a random number") >> 1);
    let end = Instant::now() + Duration::from_secs(seconds);
    Box::new((first..).take_while(move |_| Instant::now() < end))
}

fn variable(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name}={text} is not a number")))
}

fn set_limit(resource: Resource, value: u64) {
    let limit = Rlimit { current: Some(value), ..getrlimit(resource) };
    setrlimit(resource, limit).expect("a soft limit can be set");
}
