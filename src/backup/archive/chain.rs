//! Reads, appends and deletes the segment files of one archive.

use std::collections::BTreeSet;
use std::io::ErrorKind;

use slipring_messages::archive::LoggedChange;

use super::segment::{Hash, Heading, MAX_SEGMENT_BYTES, Segment};
use crate::deleting::LEFT_OVER_AGE;
use crate::encrypted::describe_missing;
use crate::files::KeyStanding;
use crate::folder::{ARCHIVES, Finding, Folder, FolderError};

/// The files of an archive.
#[derive(Debug)]
pub struct Chain {
    id: u64,
    pub(super) folder: Folder,
}

/// The newest state of an archive.
#[derive(Clone, Debug)]
pub struct Head {
    /// The heading of the last readable segment, with the number of the last segment.
    pub heading: Heading,
    /// Why the last segment cannot be read.
    pub damage: Option<String>,
    hash: Hash,
}

/// What the keys of an archive's segments are to this node.
#[derive(Clone, Debug, Default)]
pub struct KeysInUse {
    /// The ids of the keys that a restore may need, and that the node lacks.
    missing: BTreeSet<String>,
    /// That of the first segment that a restore of the latest time needs.
    pub of_newest_base: KeyStanding,
}

impl KeysInUse {
    pub fn describe_missing(&self) -> Option<String> {
        let times = if matches!(self.of_newest_base, KeyStanding::Missing(_)) { "times" } else { "older times" };
        (!self.missing.is_empty()).then(|| format!("its {times} need {}", describe_missing(&self.missing)))
    }
}

/// The result of reading all segments.
#[derive(Debug, Default)]
pub struct Inspection {
    pub bytes: u64,
    /// Describes the first segments that are missing or damaged.
    pub problems: Vec<String>,
    /// The last segment that is missing or damaged.
    pub last_damaged: Option<u64>,
    /// For each stretch of damage, the latest time before it that can be restored.
    pub sound_until_ms: Vec<u64>,
}

fn file_name(number: u64) -> String {
    format!("{number:012}.changes")
}

/// Whether the error proves that a segment is missing or corrupt.
pub fn is_damage(error: &FolderError) -> bool {
    error.finding() != Finding::Unknown
}

impl Chain {
    /// Returns the ids of all archives in a backup location.
    pub fn ids(place: &Folder) -> Result<Vec<u64>, FolderError> {
        let names = match place.within(ARCHIVES) {
            Err(error) if error.is(ErrorKind::NotFound) => Vec::new(),
            archives => archives?.folders()?,
        };
        let id = |name: &String| u64::from_str_radix(name, 16).ok().filter(|id| format!("{id:016x}") == *name);
        Ok(names.iter().filter_map(id).collect())
    }

    /// Returns the ids of the keys that its segments have needed since it was opened.
    pub fn used_keys(&self) -> Vec<String> {
        self.folder.used_keys()
    }

    /// Looks only at the first segments of bases, because every new key begins a base.
    pub fn keys_in_use(&self, head: &Head) -> KeysInUse {
        let timeline = &head.heading.timeline;
        let standing = |segment| self.folder.key_standing(&file_name(segment));
        let bases: Vec<u64> = timeline.base_segments().collect();
        let Some(newest) = bases.last() else {
            let missing = BTreeSet::from_iter(standing(timeline.first_needed()).missing());
            return KeysInUse { missing, ..KeysInUse::default() };
        };
        let of_newest_base = standing(*newest);
        let mut missing = BTreeSet::from_iter(of_newest_base.clone().missing());
        // The bases of one key follow each other, so a binary search skips them.
        let mut rest = bases.as_slice();
        while let [first, later @ ..] = rest
            && let of_first = standing(*first)
            && of_first != of_newest_base
        {
            rest = &later[later.partition_point(|segment| standing(*segment) == of_first)..];
            missing.extend(of_first.missing());
        }
        KeysInUse { missing, of_newest_base }
    }

    /// Opens an existing archive.
    pub fn open(place: &Folder, id: u64) -> Result<Self, FolderError> {
        Ok(Self { id, folder: place.within(&format!("{ARCHIVES}/{id:016x}"))? })
    }

    /// Creates an archive whose first segment has no changes.
    pub fn create(place: &Folder, id: u64, heading: Heading) -> Result<Head, FolderError> {
        place.refuse_if_replacing(id)?;
        let chain = Self { id, folder: place.create_within(&format!("{ARCHIVES}/{id:016x}"))? };
        chain.put(Segment { before: Hash::default(), heading, changes: Vec::new() })
    }

    /// Returns the head, or `None` if there is no segment. A `known` head saves listing all files.
    ///
    /// # Errors
    ///
    /// Fails if there are segments and none of them can be read.
    pub fn head(&self, known: Option<Head>) -> Result<Option<Head>, FolderError> {
        if let Some(known) = known
            && self.has(known.heading.timeline.segment)?
        {
            let mut last = known.heading.timeline.segment;
            while self.has(last + 1)? {
                last += 1;
            }
            if last == known.heading.timeline.segment {
                return Ok(Some(known));
            }
            if let Ok((Segment { heading, .. }, hash)) = self.read(last) {
                return Ok(Some(Head { heading, damage: None, hash }));
            }
        }
        let (numbers, mut damage) = (self.numbers()?, None::<FolderError>);
        for number in numbers.iter().rev() {
            match self.read(*number) {
                Ok((Segment { mut heading, .. }, hash)) => {
                    heading.timeline.segment = numbers[numbers.len() - 1];
                    return Ok(Some(Head { heading, damage: damage.map(|error| error.to_string()), hash }));
                }
                Err(error) if error.is(ErrorKind::InvalidData) => damage = damage.or(Some(error)),
                Err(error) => return Err(error),
            }
        }
        damage.map_or(Ok(None), Err)
    }

    /// Adds a segment after `head`. Returns `None` if another node has added one first.
    pub fn append(
        &self,
        head: &Head,
        heading: Heading,
        changes: Vec<LoggedChange>,
    ) -> Result<Option<Head>, FolderError> {
        match self.put(Segment { before: head.hash, heading, changes }) {
            Err(error) if error.is(ErrorKind::AlreadyExists) => Ok(None),
            // The name was free only because other nodes have advanced and deleted that segment.
            Ok(_) if !self.has(head.heading.timeline.segment)? => Ok(None),
            added => added.map(Some),
        }
    }

    /// Deletes the segments before `first`, oldest first, and the temporary files of killed nodes.
    pub fn delete_before(&self, first: u64) -> Result<(), FolderError> {
        for number in self.numbers()?.into_iter().take_while(|number| *number < first) {
            match self.folder.delete(&file_name(number)) {
                Err(error) if error.is(ErrorKind::NotFound) => {}
                deleted => deleted?,
            }
        }
        self.folder.delete_unfinished(LEFT_OVER_AGE)
    }

    /// Deletes the archive.
    pub fn delete(self, place: &Folder) -> Result<(), FolderError> {
        self.delete_before(u64::MAX)?;
        place.within(ARCHIVES)?.delete_folder(&format!("{:016x}", self.id))
    }

    /// Reads every segment that a restore may need. Returns their size and the problems found.
    #[must_use]
    pub fn check(&self, head: &Head) -> (u64, Vec<String>) {
        match self.inspect(head) {
            Ok(found) => (found.bytes, found.problems),
            Err(error) => (0, vec![error.to_string()]),
        }
    }

    /// Like [`check`](Self::check), but fails if a segment cannot be fetched, because that does not
    /// prove damage.
    pub fn inspect(&self, head: &Head) -> Result<Inspection, FolderError> {
        /// Bounds the report when many files are missing.
        const PROBLEMS_MAX: usize = 20;
        let (mut found, mut before, mut sound_until_ms) = (Inspection::default(), None, None);
        for number in head.heading.timeline.first_needed()..=head.heading.timeline.segment {
            match self.read_next(number, &mut before) {
                Ok(Segment { heading: Heading { timeline, .. }, .. }) => {
                    found.bytes += self.folder.file_bytes(&file_name(number))?;
                    let is_sound = |at_ms: &u64| {
                        timeline.base_for(*at_ms).is_some_and(|(first, _)| Some(first) > found.last_damaged)
                            && head.heading.timeline.base_for(*at_ms).is_some()
                    };
                    sound_until_ms = timeline.latest_ms().filter(is_sound).or(sound_until_ms);
                }
                Err(error) if is_damage(&error) => {
                    found.problems.extend((found.problems.len() < PROBLEMS_MAX).then(|| error.to_string()));
                    found.last_damaged = Some(number);
                    found.sound_until_ms.extend(sound_until_ms.take());
                }
                Err(error) => return Err(error),
            }
        }
        Ok(found)
    }

    /// Reads a segment, checks that it follows the hash in `before`, and stores its own hash there.
    pub(super) fn read_next(&self, number: u64, before: &mut Option<Hash>) -> Result<Segment, FolderError> {
        let expected = before.take();
        let (segment, hash) = self.read(number)?;
        if expected.is_some_and(|expected| expected != segment.before) {
            return Err(self.folder.invalid(&file_name(number), &"it does not follow the segment before it"));
        }
        *before = Some(hash);
        Ok(segment)
    }

    fn read(&self, number: u64) -> Result<(Segment, Hash), FolderError> {
        let name = file_name(number);
        let read = Segment::from_file(&self.folder.whole(&name, MAX_SEGMENT_BYTES)?);
        let (segment, hash) = read.map_err(|reason| self.folder.invalid(&name, &reason))?;
        if (segment.heading.table.archive_id(), segment.heading.timeline.segment) != (Some(self.id), number) {
            return Err(self.folder.invalid(&name, &"it stands in the place of another segment"));
        }
        Ok((segment, hash))
    }

    fn put(&self, segment: Segment) -> Result<Head, FolderError> {
        let (file, hash) = segment.to_file().map_err(|error| self.folder.unwritable(&error))?;
        self.folder.put(&file_name(segment.heading.timeline.segment), &file)?;
        Ok(Head { heading: segment.heading, damage: None, hash })
    }

    fn has(&self, number: u64) -> Result<bool, FolderError> {
        match self.folder.file_bytes(&file_name(number)) {
            Err(error) if error.is(ErrorKind::NotFound) => Ok(false),
            found => found.map(|_| true),
        }
    }

    /// Returns the segment numbers in ascending order. The names sort so because of their padding.
    fn numbers(&self) -> Result<Vec<u64>, FolderError> {
        let number = |name: &String| name.get(..12)?.parse().ok().filter(|number| file_name(*number) == *name);
        Ok(self.folder.names()?.iter().filter_map(number).collect())
    }
}
