//! Reads and writes `tests/frames.txt`. Each line has the name of a record, and its bytes in hex.

use std::collections::BTreeMap;
use std::sync::Mutex;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/frames.txt");

/// Several tests may add records at the same time.
static FILE_LOCK: Mutex<()> = Mutex::new(());

pub fn all() -> BTreeMap<String, Vec<u8>> {
    let _locked = FILE_LOCK.lock().expect("no test panics with the lock");
    read()
}

pub fn store(name: &str, bytes: &[u8]) {
    let _locked = FILE_LOCK.lock().expect("no test panics with the lock");
    let mut records = read();
    records.insert(name.to_owned(), bytes.to_vec());
    let lines: Vec<String> = records.iter().map(|(name, bytes)| format!("{name} {}\n", hex::encode(bytes))).collect();
    std::fs::write(FILE, lines.concat()).expect("the records can be written");
}

fn read() -> BTreeMap<String, Vec<u8>> {
    let text = std::fs::read_to_string(FILE).expect("the records can be read");
    let record = |line: &str| {
        let (name, digits) = line.split_once(' ').expect("a name and bytes");
        (name.to_owned(), hex::decode(digits).expect("hex digits"))
    };
    text.lines().map(record).collect()
}
