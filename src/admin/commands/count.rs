//! `count`: reads the items that match a condition, to count them and add up their sizes.

use std::time::Duration;

use serde::Serialize;

use super::import::progress::Progress;
use super::matches::Matches;
use crate::admin::answer::{Answer, Format, View};
use crate::admin::blocks::Block;
use crate::admin::cli::command::CountArguments;
use crate::admin::connection::session::Session;
use crate::admin::failure::Failure;
use crate::admin::view::units::{bytes, count};
use crate::dynamo::versions::siblings::Version;
use crate::item::{Item, TableSchema};
use crate::messages::admin::DescribeRing;

/// An estimate reads at most about this much.
const SAMPLE: CountView = CountView { items: 5_000, bytes: 8 << 20 };

#[derive(Clone, Copy, Default, Serialize)]
struct CountView {
    /// A key with siblings counts once.
    items: u64,
    /// The size of one copy, by DynamoDB's rules.
    bytes: u64,
}

impl CountView {
    fn add(&mut self, keys: &[Vec<Version>]) -> Result<(), Failure> {
        self.items += keys.len() as u64;
        for value in keys.iter().flatten().filter_map(|version| version.value.as_deref()) {
            self.bytes += Item::from_bytes(value)?.size() as u64;
        }
        Ok(())
    }

    fn in_words(self) -> String {
        format!("{}, {}", count(self.items, "item"), bytes(self.bytes))
    }
}

impl View for CountView {
    fn blocks(&self) -> Vec<Block> {
        vec![Block::Line(self.in_words())]
    }
}

pub(super) async fn run(session: &Session, arguments: &CountArguments, format: Format) -> Result<Answer, Failure> {
    let table = session.served_table(&arguments.table).await?;
    let mut matches = Matches::of(session, &table, arguments.condition.clone(), arguments.index.clone()).await?;
    let progress = Progress::reporting_to(session.report.clone(), "counted", None);
    let mut counted = CountView::default();
    while let Some(keys) = matches.next().await? {
        counted.add(&keys)?;
        progress.advance(0, counted.items);
    }
    progress.finish();
    Ok(Answer::of(&counted, format))
}

/// Says how large a table is: exactly if it is small, and else judging by its first partitions.
pub(crate) async fn estimate(session: &Session, table: &TableSchema) -> Result<String, Failure> {
    /// Fewer partitions could be dominated by one large item collection.
    const PARTITIONS_MIN: u32 = 4;

    let mut matches = Matches::of(session, table, None, None).await?;
    matches.retry_for = Duration::ZERO;
    let mut counted = CountView::default();
    // The count when the scan last entered another partition.
    let mut basis = (counted, 0);
    while !matches.is_over() && counted.items < SAMPLE.items && counted.bytes < SAMPLE.bytes {
        counted.add(&matches.next().await?.unwrap_or_default())?;
        if let Some(scanned) = matches.scanned_partitions.filter(|scanned| *scanned > basis.1) {
            basis = (counted, scanned);
        }
    }
    if matches.is_over() {
        return Ok(counted.in_words());
    }
    let (part, scanned) = basis;
    if scanned < PARTITIONS_MIN || 2 * part.items < counted.items {
        return Ok(format!("at least {}", counted.in_words()));
    }
    let partitions = session.link.ask(&DescribeRing).await?.owners.len() as u64;
    let [items, bytes] = [part.items, part.bytes].map(|part| part * partitions / u64::from(scanned));
    let precision = 10_u64.pow(items.max(10).ilog10() - 1);
    Ok(format!("about {}", CountView { items: items - items % precision, bytes }.in_words()))
}
