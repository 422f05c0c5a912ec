//! The commands of a job: `run`, `verify` and `finish`.

use std::cell::RefCell;
use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{join_all, try_join, try_join_all};
use reqwest::Url;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::copy::scan;
use super::endpoint::Endpoint;
use super::error::SyncError;
use super::follow::follow;
use super::https::HttpEndpoint;
use super::lineage::Lineage;
use super::mirror::{Mirror, Shared};
use super::prepare::{self, Start, check_pair, check_target_name, switch_stream};
use super::settings::{Names, Settings, aws_region};
use super::side::Side;
use super::state::{CutOver, Pass, Scan, State, TableState};
use super::state_file::Neighbour;
use super::status::Status;
use super::stream::{Iterators, Stream};
use super::table::Table;
use super::verify::{Findings, verify};
use crate::messages::streams::TRANSACTIONS_SETTLED;
use crate::system::now_ms;

const CHECKPOINT_EVERY: Duration = Duration::from_secs(1);

/// How long a failing request is repeated during the first checks, and in `verify` and `finish`.
/// A job that runs never gives up.
const CHECK_PATIENCE: Duration = Duration::from_secs(10);
const COMMAND_PATIENCE: Duration = Duration::from_secs(120);

/// A job that is told to stop waits this long for its writes. Their keys then stay in doubt.
const STOP_PATIENCE: Duration = Duration::from_secs(5);

/// The pause after a gap, so that a stream which keeps failing does not make the job spin.
const GAP_PAUSE: Duration = Duration::from_secs(1);

/// Makes a state durable.
pub(crate) type Save<'a> = &'a dyn Fn(&State) -> Result<(), SyncError>;

/// How `finish` makes sure that the target has everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// It turns the stream off, and reads each shard to its end.
    Drain,
    /// It compares all items.
    Verify,
    /// It cannot, and does not ask the source.
    SourceLost,
}

/// The tables of a job, and the way to both sides.
pub(crate) struct Job {
    shared: Shared,
    names: Vec<Names>,
    /// The region of a source at AWS whose endpoint for streams has not been named.
    lacks_streams_endpoint: Option<String>,
}

impl Job {
    /// Checks the settings, and contacts nothing.
    pub(crate) fn new(settings: &Settings, timeout: Duration, say: Box<dyn Fn(&str)>) -> Result<Self, SyncError> {
        let source = Box::new(HttpEndpoint::new("source", &settings.source, timeout)?);
        let target = Box::new(HttpEndpoint::new("target", &settings.target, timeout)?);
        Self::between(source, target, settings, say)
    }

    pub(super) fn between(
        source: Box<dyn Endpoint>,
        target: Box<dyn Endpoint>,
        settings: &Settings,
        say: Box<dyn Fn(&str)>,
    ) -> Result<Self, SyncError> {
        let sides =
            [Side::new("source", source, settings.source.rate), Side::new("target", target, settings.target.rate)];
        let shared = Shared::new(sides, settings.segments()?.into(), settings.late_write()?, say);
        let endpoint =
            Url::parse(&settings.source.endpoint).ok().filter(|_| settings.source.streams_endpoint.is_none());
        let lacks_streams_endpoint = endpoint.as_ref().and_then(aws_region).map(str::to_owned);
        Ok(Self { shared, names: settings.names()?, lacks_streams_endpoint })
    }

    /// Copies the tables and follows their streams until `stop` completes. A single copy also ends
    /// by itself.
    pub(crate) async fn run(
        &self,
        state: &mut State,
        start: Start,
        neighbours: &[Neighbour],
        save: Save<'_>,
        stop: impl Future<Output = ()>,
    ) -> Result<(), SyncError> {
        if let Some(region) = self.lacks_streams_endpoint.as_ref().filter(|_| !start.once) {
            return Err(SyncError::Settings(format!(
                "AWS serves streams at another endpoint: name https://streams.dynamodb.{region}.amazonaws.com with \
                 --source-streams-endpoint, or as streams_endpoint in the job file"
            )));
        }
        let mut stop = pin!(stop);
        let mirrors = tokio::select! {
            biased;
            () = &mut stop => return Ok(()),
            mirrors = self.set_up(state, start, neighbours) => mirrors?,
        };
        self.shared.set_patience(Duration::MAX);
        let work = async |mirror: &Mirror<'_>| {
            mirror.retry_refused().await?;
            catch_up(mirror).await?;
            mirror.settled().await;
            if start.once { Ok(()) } else { Err(SyncError::StreamChanged { table: mirror.name.clone() }) }
        };
        self.drive(state, &mirrors, save, work, stop).await
    }

    async fn set_up(
        &self,
        state: &State,
        start: Start,
        neighbours: &[Neighbour],
    ) -> Result<Vec<Mirror<'_>>, SyncError> {
        self.shared.set_patience(CHECK_PATIENCE);
        let mut checked = Vec::new();
        for names in &self.names {
            let table = prepare::check(&self.shared, names, start, state.tables.get(&names.source)).await?;
            neighbours.iter().try_for_each(|neighbour| table.check_beside(neighbour))?;
            checked.push(table);
        }
        let mut mirrors = Vec::new();
        for table in checked {
            let (state, iterators) = table.set_up().await?;
            mirrors.push(Mirror::new(&self.shared, &table.names.source, state, iterators));
        }
        self.outwait_crash(state).await;
        Ok(mirrors)
    }

    /// After a crash, writes of unknown keys may be on their way. None may land over a newer one.
    async fn outwait_crash(&self, state: &State) {
        if state.may_be_writing {
            let seconds = self.shared.late_write.as_secs();
            (self.shared.say)(&format!(
                "waiting {seconds} s, because the job has crashed and its last writes may still arrive"
            ));
            sleep(self.shared.late_write).await;
        }
    }

    /// Does `work` for each table, and saves the state before, meanwhile and afterwards.
    async fn drive(
        &self,
        state: &mut State,
        mirrors: &[Mirror<'_>],
        save: Save<'_>,
        work: impl AsyncFn(&Mirror<'_>) -> Result<(), SyncError>,
        stop: impl Future<Output = ()>,
    ) -> Result<(), SyncError> {
        let state = RefCell::new(state);
        let checkpoint = |may_be_writing: bool, problems: Vec<String>| {
            let mut state = state.borrow_mut();
            state.tables.extend(mirrors.iter().map(|mirror| (mirror.name.clone(), mirror.checkpoint())));
            (state.may_be_writing, state.problems) = (may_be_writing, problems);
            save(&state)
        };
        let problems = || [self.shared.source.problems(), self.shared.target.problems()].concat();
        checkpoint(true, Vec::new())?;
        let working = try_join_all(mirrors.iter().map(|mirror| alongside(mirror.maintain(), work(mirror))));
        let checkpoints = async {
            loop {
                sleep(CHECKPOINT_EVERY).await;
                checkpoint(true, problems())?;
            }
        };
        let stopping = async {
            stop.await;
            let _ = timeout(STOP_PATIENCE, join_all(mirrors.iter().map(Mirror::stop_writing))).await;
        };
        let outcome = tokio::select! {
            biased;
            () = stopping => Ok(()),
            outcome = alongside(checkpoints, working) => outcome.map(drop),
        };
        // The work has been dropped, so the keys of its last writes are among the doubts.
        let saved = checkpoint(false, Vec::from_iter(outcome.as_ref().err().map(ToString::to_string)));
        outcome.and(saved)
    }

    /// Leaves out the tables that the state has from earlier settings.
    pub(crate) fn status(&self, state: &State, is_running: bool) -> Status {
        let mut status = Status::of(state, is_running, now_ms());
        status.tables.retain(|table| self.names.iter().any(|names| names.source == table.table));
        status
    }

    /// Compares the tables. It needs no state.
    pub(crate) async fn verify(&self) -> Result<Vec<Findings>, SyncError> {
        let mut all = Vec::new();
        for names in &self.names {
            self.shared.set_patience(CHECK_PATIENCE);
            let [source, target] = prepare::tables(&self.shared, names);
            let description = source.describe().await?;
            check_pair(names, &description, &target.describe().await?)?;
            self.shared.set_patience(COMMAND_PATIENCE);
            let keys = &description.key_names();
            all.push(verify(Table { keys, ..source }, Table { keys, ..target }, self.shared.segments).await?);
        }
        Ok(all)
    }

    /// Fails if `finish` must leave the job running, as far as its state tells.
    pub(crate) fn check_finish(&self, state: &State, ending: Ending, is_running: bool) -> Result<(), SyncError> {
        for names in &self.names {
            let not_yet =
                |reason: &str| Err(SyncError::Conflict(format!("`{}` cannot be finished: {reason}", names.source)));
            let Some(table) = state.tables.get(&names.source) else { return not_yet("`sync run` has not begun it") };
            check_target_name(names, table)?;
            if table.scan.is_some() && table.cut_over == CutOver::NotBegun && ending != Ending::SourceLost {
                return not_yet("`sync run` has not completed its copy or repair");
            }
            if table.source_went_back && ending != Ending::SourceLost {
                return Err(SyncError::SourceWentBack { table: names.source.clone() });
            }
            if is_running && ending != Ending::SourceLost {
                refuse_if_refused(&names.source, table.refused.len())?;
            }
        }
        Ok(())
    }

    /// Ends the job for good. Returns the comparisons that have kept a table from being finished.
    pub(crate) async fn finish(
        &self,
        state: &mut State,
        ending: Ending,
        save: Save<'_>,
    ) -> Result<Vec<Findings>, SyncError> {
        self.check_finish(state, ending, false)?;
        let mut mirrors = Vec::new();
        for Names { source, .. } in &self.names {
            let unfinished = state.tables.get(source).filter(|table| table.cut_over != CutOver::Done);
            mirrors.extend(unfinished.map(|table| Mirror::new(&self.shared, source, table.clone(), Iterators::new())));
        }
        self.shared.set_patience(CHECK_PATIENCE);
        if ending == Ending::SourceLost {
            return self.abandon(state, &mirrors, save).await.map(|()| Vec::new());
        }
        try_join_all(mirrors.iter().map(|mirror| check_cut_over(mirror, ending))).await?;
        self.outwait_crash(state).await;
        self.shared.set_patience(COMMAND_PATIENCE);
        // Nothing is turned off until every table can be finished.
        let retry = async |mirror: &Mirror<'_>| refuse_if_refused(&mirror.name, mirror.retry_refused().await?);
        self.drive(state, &mirrors, save, retry, std::future::pending()).await?;
        // Writers may have resumed since an earlier attempt turned the stream off.
        let is_resumed = mirrors.iter().any(|mirror| mirror.state.borrow().cut_over == CutOver::Begun);
        let is_drained = |mirror: &Mirror<'_>| ending == Ending::Drain && mirror.state.borrow().stream.is_some();
        for mirror in mirrors.iter().filter(|mirror| is_drained(mirror)) {
            mirror.state.borrow_mut().cut_over = CutOver::Begun;
        }
        let unequal = RefCell::new(Vec::new());
        let work = async |mirror: &Mirror<'_>| {
            let findings = match (is_drained(mirror), is_resumed) {
                (true, false) => {
                    let reply = turn_stream_off(mirror).await?;
                    // Draining comes first, because it notices a source with an older disk.
                    drain(mirror).await?;
                    repair_unless_settled(mirror, reply.as_ref()).await?;
                    None
                }
                (true, true) => {
                    turn_stream_off(mirror).await?;
                    drain(mirror).await?;
                    compare(mirror).await?
                }
                (false, _) => compare_while_following(mirror).await?,
            };
            refuse_if_refused(&mirror.name, mirror.refused_count())?;
            match findings {
                Some(findings) => unequal.borrow_mut().push(findings),
                None => {
                    let mut state = mirror.state.borrow_mut();
                    (state.cut_over, state.scan) = (CutOver::Done, None);
                }
            }
            Ok(())
        };
        self.drive(state, &mirrors, save, work, std::future::pending()).await?;
        Ok(unequal.into_inner())
    }

    /// Finishes without the source, once no write of the job can still take effect.
    async fn abandon(&self, state: &mut State, mirrors: &[Mirror<'_>], save: Save<'_>) -> Result<(), SyncError> {
        try_join_all(mirrors.iter().map(Mirror::check_target)).await?;
        if state.may_be_writing || mirrors.iter().any(|mirror| !mirror.checkpoint().doubts.is_empty()) {
            let seconds = self.shared.late_write.as_secs();
            (self.shared.say)(&format!("waiting {seconds} s, because the job's last writes may still arrive"));
            sleep(self.shared.late_write).await;
        }
        for mirror in mirrors {
            if mirror.state.borrow().scan.is_some() {
                mirror.say("its copy or repair had not ended, so the target may lack items of any age");
            }
            mirror.state.borrow_mut().cut_over = CutOver::Done;
            state.tables.insert(mirror.name.clone(), mirror.checkpoint());
        }
        (state.may_be_writing, state.problems) = (false, Vec::new());
        save(state)
    }
}

/// Runs `work`, and `background` for as long as that takes. Fails as soon as either does.
async fn alongside<T>(
    background: impl Future<Output = Result<Infallible, SyncError>>,
    work: impl Future<Output = Result<T, SyncError>>,
) -> Result<T, SyncError> {
    tokio::select! {
        biased;
        outcome = work => outcome,
        Err(error) = background => Err(error),
    }
}

/// Scans what is left, and follows the stream to its end. After a gap it follows anew, and repairs.
async fn catch_up(mirror: &Mirror<'_>) -> Result<(), SyncError> {
    let stream = mirror.state.borrow().stream.clone();
    let Some(arn) = stream else { return scan(mirror).await };
    loop {
        let reason = match try_join(follow(mirror, &arn), scan(mirror)).await {
            Err(SyncError::Gap(reason)) => reason,
            // A table that was dropped explains this better.
            Err(error) if error.code() == "ResourceNotFoundException" => {
                return mirror.check_tables().await.and(Err(error));
            }
            outcome => return outcome.map(drop),
        };
        sleep(GAP_PAUSE).await;
        mirror.check_tables().await?;
        let (shards, iterators) = match (Stream { side: &mirror.shared.source, arn: &arn }).begin().await {
            Err(error) if error.code() == "ResourceNotFoundException" => {
                return Err(SyncError::StreamChanged { table: mirror.name.clone() });
            }
            begun => begun?,
        };
        if mirror.state.borrow().shards.is_reopened_in(&shards) {
            return Err(mirror.source_went_back());
        }
        mirror.say(&format!(
            "the stream was trimmed before it was read, so the job compares all items and repairs: {reason}"
        ));
        mirror.iterators.replace(iterators);
        let mut state = mirror.state.borrow_mut();
        state.counts.gaps += 1;
        (state.shards, state.scan) = (shards, Some(Scan::new(Pass::CheckSource, mirror.shared.segments)));
    }
}

/// Fails if another client has turned the stream off. The stream then lacks all later changes.
async fn check_cut_over(mirror: &Mirror<'_>, ending: Ending) -> Result<(), SyncError> {
    mirror.check_tables().await?;
    let source = mirror.source().describe().await?;
    let state = mirror.state.borrow();
    let needs_stream = ending == Ending::Drain && state.cut_over == CutOver::NotBegun && state.stream.is_some();
    if needs_stream && source.open_stream().is_none() {
        return Err(SyncError::StreamChanged { table: mirror.name.clone() });
    }
    Ok(())
}

fn refuse_if_refused(table: &str, refused: usize) -> Result<(), SyncError> {
    if refused == 0 {
        return Ok(());
    }
    Err(SyncError::Conflict(format!(
        "`{table}` cannot be finished: the target refuses {refused} of its items, which `sync status` lists"
    )))
}

/// Returns the source's reply, unless that was lost or the stream was off already.
async fn turn_stream_off(mirror: &Mirror<'_>) -> Result<Option<Value>, SyncError> {
    if mirror.source().describe().await?.open_stream().is_none() {
        return Ok(None);
    }
    let switched = switch_stream(mirror.source(), false).await;
    match &switched {
        Ok(_) => mirror.say("turned the source's stream off"),
        Err(error) if error.is_about_access() => {
            mirror.state.borrow_mut().cut_over = CutOver::NotBegun;
            mirror.say("its stream cannot be turned off, and --keep-stream finishes without that");
        }
        Err(_) => {}
    }
    switched
}

/// A stream of Slipring lacks the committed transactions that were not settled when it was turned
/// off. So it is trusted only if the reply says that there were none.
async fn repair_unless_settled(mirror: &Mirror<'_>, reply: Option<&Value>) -> Result<(), SyncError> {
    let are_settled = reply.is_some_and(|reply| reply[TRANSACTIONS_SETTLED] == true);
    // If the stream was gone, the drain has repaired already.
    let is_repaired = mirror.state.borrow().stream.is_none();
    if are_settled || is_repaired || !mirror.state.borrow().shards.is_of_slipring() {
        return Ok(());
    }
    mirror.say("the stream may lack the last transactions, so the job compares all items and repairs");
    mirror.state.borrow_mut().scan = Some(Scan::new(Pass::CheckSource, mirror.shared.segments));
    scan(mirror).await?;
    mirror.settled().await;
    Ok(())
}

/// Reads a stream that is turned off to its end.
async fn drain(mirror: &Mirror<'_>) -> Result<(), SyncError> {
    match catch_up(mirror).await {
        // A server may delete a stream as soon as it is off and has no records.
        Err(SyncError::StreamChanged { .. }) => {
            mirror.say("the stream is gone, so the job compares all items and repairs");
            let repair = Scan::new(Pass::CheckSource, mirror.shared.segments);
            let state =
                TableState { stream: None, shards: Lineage::default(), scan: Some(repair), ..mirror.state.take() };
            mirror.state.replace(state);
            scan(mirror).await?;
        }
        drained => drained?,
    }
    mirror.check_tables().await?;
    mirror.settled().await;
    Ok(())
}

/// Compares all items. Returns the findings unless they are equal.
async fn compare(mirror: &Mirror<'_>) -> Result<Option<Findings>, SyncError> {
    mirror.say("comparing all items");
    let findings = verify(mirror.source(), mirror.target(), mirror.shared.segments).await?;
    mirror.check_tables().await?;
    mirror.settled().await;
    Ok(Some(findings).filter(|findings| findings.differences() + findings.undecided > 0))
}

async fn compare_while_following(mirror: &Mirror<'_>) -> Result<Option<Findings>, SyncError> {
    if mirror.state.borrow().stream.is_none() {
        scan(mirror).await?;
    }
    let following = async {
        catch_up(mirror).await?;
        std::future::pending().await
    };
    alongside(following, compare(mirror)).await
}
