//! Judges the answers about a table that is changed, dropped and created again under one name.
//!
//! ```text
//!   changes   ──[create]──────────[drop]──[create]──────────▶ time
//!   request                   [─────────]     may see the first table, or none
//!   request                                          [───]    must see the second table
//! ```
//!
//! A change takes effect at any time between its start and its acknowledgement. No change may
//! follow an unacknowledged one, because the two could take effect in either order. Each item is
//! written once, so its number identifies its put. All times are ms since the start of the run.

use std::collections::BTreeSet;

/// An eventually consistent read of a leader table sees every write that is this old.
pub(crate) const STALENESS_MAX_MS: u64 = 5_000;

/// The parts of a table's definition that change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Definition {
    /// Counts the tables that have had the name.
    pub(crate) incarnation: u32,
    pub(crate) has_indexes: bool,
    pub(crate) expires: bool,
}

/// The time whose states a request may show.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    pub(crate) from_ms: u64,
    pub(crate) until_ms: u64,
}

/// How old the items of an answer may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Staleness {
    None,
    /// At most [`STALENESS_MAX_MS`].
    Bounded,
    Unbounded,
}

/// The items that a read has to return if the table has them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    All,
    One(usize),
    /// The answer is only a first page, so it may lack any item.
    Partial,
}

/// An answer that a client does not retry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    NoTable,
    NoIndex,
    /// The table is listed, or has taken a write.
    TableExists,
    Described {
        incarnation: u32,
        has_indexes: bool,
    },
    Expires(bool),
    Items {
        scope: Scope,
        found: BTreeSet<usize>,
    },
    /// An error that no state of the table explains.
    Unexpected(String),
}

/// Why an answer is wrong.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum WrongAnswer {
    #[error("lacks a table whose creation was acknowledged")]
    MissingTable,
    #[error("lacks an index whose creation was acknowledged")]
    MissingIndex,
    #[error("uses a table whose drop was acknowledged")]
    DroppedTable,
    #[error("describes the table as it was before an acknowledged change")]
    OldDefinition,
    #[error("shows item {0} of a dropped table")]
    DroppedItem(usize),
    #[error("shows item {0}, whose delete was acknowledged")]
    DeletedItem(usize),
    #[error("lacks item {0}, whose put was acknowledged")]
    MissingItem(usize),
    #[error("lacks item {0}, which was acknowledged after the table was created again")]
    MissingFromNewTable(usize),
    #[error("lacks item {0}, which became due only after expiry was turned off")]
    ExpiredItem(usize),
    #[error("is more than five seconds old: it {0}")]
    TooOld(Box<Self>),
    #[error("fails in a way that clients do not retry: {0}")]
    FinalError(String),
}

/// The times of a change, a put or a delete.
#[derive(Clone, Copy)]
struct Attempt {
    began_ms: u64,
    acknowledged_ms: Option<u64>,
}

impl Attempt {
    fn begin(began_ms: u64) -> Self {
        Self { began_ms, acknowledged_ms: None }
    }

    fn precedes(self, at_ms: u64) -> bool {
        self.acknowledged_ms.is_some_and(|acknowledged_ms| acknowledged_ms < at_ms)
    }
}

struct Change {
    attempt: Attempt,
    /// `None` for a drop.
    result: Option<Definition>,
}

struct WrittenItem {
    put: Attempt,
    delete: Option<Attempt>,
    /// The earliest time at which any node's clock may find the item expired.
    due_ms: Option<u64>,
}

/// All changes and writes under one table name.
#[derive(Default)]
pub(crate) struct TableHistory {
    changes: Vec<Change>,
    items: Vec<WrittenItem>,
}

impl TableHistory {
    /// Returns the result of the latest change, which need not be acknowledged.
    pub(crate) fn latest(&self) -> Option<Definition> {
        self.changes.last()?.result
    }

    pub(crate) fn next_incarnation(&self) -> u32 {
        let last = self.changes.iter().rev().find_map(|change| change.result);
        last.map_or(1, |definition| definition.incarnation + 1)
    }

    pub(crate) fn begin_change(&mut self, result: Option<Definition>, now_ms: u64) {
        self.changes.push(Change { attempt: Attempt::begin(now_ms), result });
    }

    pub(crate) fn acknowledge_change(&mut self, now_ms: u64) {
        if let Some(change) = self.changes.last_mut() {
            change.attempt.acknowledged_ms = Some(now_ms);
        }
    }

    /// Returns the number of the new item.
    pub(crate) fn begin_put(&mut self, due_ms: Option<u64>, now_ms: u64) -> usize {
        self.items.push(WrittenItem { put: Attempt::begin(now_ms), delete: None, due_ms });
        self.items.len() - 1
    }

    pub(crate) fn acknowledge_put(&mut self, item: usize, now_ms: u64) {
        self.items[item].put.acknowledged_ms = Some(now_ms);
    }

    pub(crate) fn begin_delete(&mut self, item: usize, now_ms: u64) {
        self.items[item].delete = Some(Attempt::begin(now_ms));
    }

    pub(crate) fn acknowledge_delete(&mut self, item: usize, now_ms: u64) {
        if let Some(delete) = &mut self.items[item].delete {
            delete.acknowledged_ms = Some(now_ms);
        }
    }

    /// Returns the items whose puts were acknowledged, in any incarnation.
    pub(crate) fn acknowledged_items(&self) -> Vec<usize> {
        let numbers = 0..self.items.len();
        numbers.filter(|number| self.items[*number].put.acknowledged_ms.is_some()).collect()
    }

    /// Checks the answer to a request that lasted for `window`.
    pub(crate) fn judge(&self, answer: &Answer, window: Window, staleness: Staleness) -> Result<(), WrongAnswer> {
        let states = self.states(window);
        let may_be_absent = states.contains(&None);
        let mut definitions = states.into_iter().flatten();
        match answer {
            Answer::NoTable => require(may_be_absent, WrongAnswer::MissingTable),
            Answer::NoIndex => {
                let may_lack_it = definitions.any(|known| !known.has_indexes);
                require(may_lack_it, WrongAnswer::MissingIndex)
            }
            Answer::TableExists if staleness == Staleness::Unbounded => Ok(()),
            Answer::TableExists => require(definitions.next().is_some(), WrongAnswer::DroppedTable),
            Answer::Described { incarnation, has_indexes } => {
                let fits = |known: Definition| known.incarnation == *incarnation && known.has_indexes == *has_indexes;
                require(definitions.any(fits), WrongAnswer::OldDefinition)
            }
            Answer::Expires(expires) => {
                require(definitions.any(|known| known.expires == *expires), WrongAnswer::OldDefinition)
            }
            Answer::Items { scope, found } => match staleness {
                Staleness::None => self.judge_items(*scope, found, window),
                Staleness::Bounded => {
                    let from_ms = window.from_ms.saturating_sub(STALENESS_MAX_MS);
                    let verdict = self.judge_items(*scope, found, Window { from_ms, ..window });
                    verdict.map_err(|wrong| WrongAnswer::TooOld(Box::new(wrong)))
                }
                Staleness::Unbounded => Ok(()),
            },
            Answer::Unexpected(error) => Err(WrongAnswer::FinalError(error.clone())),
        }
    }

    /// Returns every state that the table may have had in the window.
    fn states(&self, window: Window) -> Vec<Option<Definition>> {
        let mut states = vec![None];
        for change in &self.changes {
            if change.attempt.precedes(window.from_ms) {
                states.clear();
            }
            if change.attempt.began_ms <= window.until_ms {
                states.push(change.result);
            }
        }
        states
    }

    fn drops(&self) -> impl Iterator<Item = Attempt> {
        self.changes.iter().filter(|change| change.result.is_none()).map(|change| change.attempt)
    }

    fn judge_items(&self, scope: Scope, found: &BTreeSet<usize>, window: Window) -> Result<(), WrongAnswer> {
        let may_exist = self.states(window).iter().any(Option::is_some);
        require(may_exist, WrongAnswer::DroppedTable)?;
        for number in 0..self.items.len() {
            if found.contains(&number) {
                self.judge_present(number, window)?;
            } else if scope == Scope::All || scope == Scope::One(number) {
                self.judge_absent(number, window)?;
            }
        }
        Ok(())
    }

    fn judge_present(&self, number: usize, window: Window) -> Result<(), WrongAnswer> {
        let item = &self.items[number];
        let removes_it = |removal: Attempt| item.put.precedes(removal.began_ms) && removal.precedes(window.from_ms);
        require(!self.drops().any(removes_it), WrongAnswer::DroppedItem(number))?;
        require(!item.delete.is_some_and(removes_it), WrongAnswer::DeletedItem(number))
    }

    fn judge_absent(&self, number: usize, window: Window) -> Result<(), WrongAnswer> {
        let item = &self.items[number];
        let may_remove_it =
            |removal: Attempt| removal.began_ms <= window.until_ms && !removal.precedes(item.put.began_ms);
        let may_be_removed = self.drops().chain(item.delete).any(may_remove_it);
        if may_be_removed || !item.put.precedes(window.from_ms) {
            return Ok(());
        }
        if let Some(due_ms) = item.due_ms.filter(|due_ms| *due_ms <= window.until_ms) {
            let while_due = self.states(Window { from_ms: due_ms, ..window });
            let may_have_expired = while_due.iter().flatten().any(|known| known.expires);
            return require(may_have_expired, WrongAnswer::ExpiredItem(number));
        }
        if self.drops().any(|drop| drop.precedes(item.put.began_ms)) {
            return Err(WrongAnswer::MissingFromNewTable(number));
        }
        Err(WrongAnswer::MissingItem(number))
    }
}

fn require(holds: bool, otherwise: WrongAnswer) -> Result<(), WrongAnswer> {
    if holds { Ok(()) } else { Err(otherwise) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: Definition = Definition { incarnation: 1, has_indexes: true, expires: true };
    const SECOND: Definition = Definition { incarnation: 2, ..FIRST };

    /// Each change, put and request of these tests takes 10 ms.
    impl TableHistory {
        fn created() -> Self {
            let mut history = Self::default();
            history.change(Some(FIRST), 0);
            history
        }

        fn change(&mut self, result: Option<Definition>, at_ms: u64) {
            self.begin_change(result, at_ms);
            self.acknowledge_change(at_ms + 10);
        }

        fn put(&mut self, due_ms: Option<u64>, at_ms: u64) -> usize {
            let item = self.begin_put(due_ms, at_ms);
            self.acknowledge_put(item, at_ms + 10);
            item
        }

        fn verdict(&self, answer: Answer, at_ms: u64) -> Result<(), WrongAnswer> {
            self.judge(&answer, window(at_ms), Staleness::None)
        }
    }

    fn window(from_ms: u64) -> Window {
        Window { from_ms, until_ms: from_ms + 10 }
    }

    fn items(found: &[usize]) -> Answer {
        Answer::Items { scope: Scope::All, found: found.iter().copied().collect() }
    }

    #[test]
    fn a_request_sees_a_change_once_it_is_acknowledged() {
        let mut history = TableHistory::created();
        assert_eq!(history.verdict(Answer::NoTable, 10), Ok(()));
        assert_eq!(history.verdict(Answer::NoTable, 11), Err(WrongAnswer::MissingTable));
        assert_eq!(history.verdict(Answer::NoIndex, 11), Err(WrongAnswer::MissingIndex));
        assert_eq!(history.verdict(Answer::Expires(false), 11), Err(WrongAnswer::OldDefinition));
        history.change(None, 100);
        assert_eq!(history.verdict(Answer::TableExists, 105), Ok(()));
        assert_eq!(history.verdict(Answer::TableExists, 111), Err(WrongAnswer::DroppedTable));
        history.change(Some(SECOND), 200);
        let first = Answer::Described { incarnation: 1, has_indexes: true };
        assert_eq!(history.verdict(first, 300), Err(WrongAnswer::OldDefinition));
    }

    #[test]
    fn an_unacknowledged_change_may_take_effect_late_or_never() {
        let mut history = TableHistory::created();
        let item = history.put(None, 50);
        history.begin_change(None, 100);
        for answer in [Answer::NoTable, items(&[]), items(&[item])] {
            assert_eq!(history.verdict(answer, 60_000), Ok(()));
        }
    }

    #[test]
    fn a_new_table_has_the_later_puts_and_none_of_the_earlier_ones() {
        let mut history = TableHistory::created();
        let old = history.put(None, 50);
        let unanswered = history.begin_put(None, 70);
        history.change(None, 100);
        let concurrent = history.put(None, 105);
        history.change(Some(SECOND), 112);
        let new = history.put(None, 200);
        assert_eq!(history.verdict(items(&[new]), 300), Ok(()));
        assert_eq!(history.verdict(items(&[unanswered, concurrent, new]), 300), Ok(()));
        assert_eq!(history.verdict(items(&[old, new]), 300), Err(WrongAnswer::DroppedItem(old)));
        assert_eq!(history.verdict(items(&[]), 300), Err(WrongAnswer::MissingFromNewTable(new)));
    }

    #[test]
    fn a_bounded_read_lags_for_five_seconds_at_most() {
        let mut history = TableHistory::created();
        let item = history.put(None, 100);
        history.begin_delete(item, 10_000);
        history.acknowledge_delete(item, 10_010);
        let read = |found: &[usize], at_ms| history.judge(&items(found), window(at_ms), Staleness::Bounded);
        let too_old = |wrong| Err(WrongAnswer::TooOld(Box::new(wrong)));
        assert_eq!(read(&[], 5_110), Ok(()));
        assert_eq!(read(&[], 5_111), too_old(WrongAnswer::MissingItem(item)));
        assert_eq!(read(&[item], 15_010), Ok(()));
        assert_eq!(read(&[item], 15_011), too_old(WrongAnswer::DeletedItem(item)));
        assert_eq!(history.judge(&items(&[item]), window(60_000), Staleness::Unbounded), Ok(()));
    }

    #[test]
    fn an_item_expires_only_if_it_is_due_before_expiry_is_off() {
        let mut history = TableHistory::created();
        let early = history.put(Some(1_005), 100);
        let late = history.put(Some(1_011), 100);
        history.change(Some(Definition { expires: false, ..FIRST }), 1_000);
        assert_eq!(history.verdict(items(&[late]), 500), Err(WrongAnswer::MissingItem(early)));
        assert_eq!(history.verdict(items(&[late]), 2_000), Ok(()));
        assert_eq!(history.verdict(items(&[]), 2_000), Err(WrongAnswer::ExpiredItem(late)));
    }
}
