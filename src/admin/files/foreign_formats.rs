//! Recognizes the formats that `import` does not read and `export` does not write.

use std::io;
use std::path::Path;

/// The most bytes that a signature has.
pub(super) const SIGNATURE_BYTES: u64 = 8;

/// A format's name, its extensions, and the first bytes of its files if no CSV begins so.
type Format = (&'static str, &'static [&'static str], Option<&'static [u8]>);

const FORMATS: &[Format] = &[
    ("Parquet", &["parquet", "parq", "pq"], Some(b"PAR1\x15")),
    ("Avro", &["avro"], Some(b"Obj\x01")),
    ("Arrow", &["arrow", "arrows", "feather", "ipc"], Some(b"ARROW1\0")),
    ("ORC", &["orc"], None),
    ("Excel", &["xlsx", "xlsm", "xlsb", "xls"], Some(b"\xD0\xCF\x11\xE0")),
    ("OpenDocument", &["ods"], None),
    ("Ion", &["ion"], Some(b"\xE0\x01\x00\xEA")),
    ("BSON", &["bson"], None),
    ("CBOR", &["cbor"], None),
    ("MessagePack", &["msgpack"], None),
    ("Protocol Buffers", &["pb"], None),
    ("HDF5", &["h5", "hdf5"], Some(b"\x89HDF")),
    ("Python's pickle", &["pkl", "pickle"], None),
    ("SQLite", &["sqlite", "sqlite3", "db"], Some(b"SQLite f")),
    ("DuckDB", &["duckdb"], None),
    ("Redis", &["rdb"], None),
    ("SQL", &["sql"], Some(b"PGDMP\x01")),
    ("XML", &["xml"], Some(b"<?xml ")),
    ("HTML", &["html", "htm"], None),
    ("YAML", &["yaml", "yml"], None),
    ("TOML", &["toml"], None),
    ("Markdown", &["md"], None),
    ("PDF", &["pdf"], Some(b"%PDF-")),
];

/// The extensions of files that are compressed other than as `.gz`, archived or encrypted.
const WRAPPINGS: &[&str] = &[
    "zst", "zstd", "xz", "lzma", "bz2", "lz4", "lz", "lzo", "br", "sz", "snappy", "z", "gzip", "zip", "7z", "rar",
    "tar", "tgz", "gpg", "pgp", "age", "enc",
];

/// Returns a file's last extension before any `.gz`, in lower case, and whether `.gz` follows.
pub(crate) fn extension(file: &Path) -> (String, bool) {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let bare = name.strip_suffix(".gz");
    let extension = bare.unwrap_or(&name).rsplit_once('.').map_or("", |(_, extension)| extension);
    (extension.to_owned(), bare.is_some())
}

/// Returns the format that a file's name announces.
pub(crate) fn by_name(file: &Path) -> Option<&'static str> {
    let (extension, _) = extension(file);
    FORMATS.iter().find(|(_, extensions, _)| extensions.contains(&extension.as_str())).map(|(format, ..)| *format)
}

/// Returns the format of a file that begins with these bytes.
pub(super) fn by_signature(first: &[u8]) -> Option<&'static str> {
    let found = FORMATS.iter().find(|(.., signature)| signature.is_some_and(|signature| first.starts_with(signature)));
    found.map(|(format, ..)| *format)
}

pub(crate) fn is_wrapping(extension: &str) -> bool {
    WRAPPINGS.contains(&extension)
}

/// Explains why a file could not be imported, if its name announces another format or a wrapping.
pub(crate) fn refusal_by_name(file: &Path) -> Option<io::Error> {
    let (extension, _) = extension(file);
    if is_wrapping(&extension) && extension != "gzip" {
        let reason = format!("it is packed as `.{extension}`: unpack it first, because an import unpacks only gzip");
        return Some(io::Error::new(io::ErrorKind::Unsupported, reason));
    }
    by_name(file).map(not_importable)
}

pub(super) fn not_importable(format: &str) -> io::Error {
    let reason = format!("it is in the format of {format}: convert it to JSON Lines or CSV, which can be imported");
    io::Error::new(io::ErrorKind::Unsupported, reason)
}
