//! A life that goes on in two processes is found out, a link that is dialled anew is not taken for
//! one, and a start is cleared once all members have been met.

use actix::{Actor, Context, Handler};
use bytes::Bytes;
use tokio::time::advance;

use super::*;

struct Deaf;

impl Actor for Deaf {
    type Context = Context<Self>;
}

impl Handler<RunsTwice> for Deaf {
    type Result = ();

    fn handle(&mut self, _: RunsTwice, _: &mut Self::Context) {}
}

fn node(name: &str) -> NodeId {
    NodeId::new(name).unwrap()
}

fn play(story: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    tokio::task::LocalSet::new().block_on(&runtime, story);
}

/// The first link of a life dials from this address.
fn dials(register: &Arc<PeerRegister>, address: &str) -> Result<(Entry, Outbox), Refusal> {
    let (now, outbox) = (register.now(), Outbox::new(1 << 20));
    let claim = Claim { generation: 7, held_ms: 0, port: 7400, link: 0 };
    let knock = Knock { claim, address: address.to_owned(), born_by: now, alive_at: now };
    register.enter(&node("c"), &knock, Dialled::There, &outbox).map(|entry| (entry, outbox))
}

fn answers(register: &PeerRegister, entry: &Entry) {
    let id = QUESTION | u64::try_from(register.now().as_millis()).unwrap();
    entry.hear(&[Frame { kind: FrameKind::Pong, operation: 0, id, payload: Bytes::new() }]);
}

#[test]
fn a_machine_that_was_copied_with_its_memory_is_found_out() {
    play(async {
        let register = Arc::new(PeerRegister::default());
        let Ok((original, outbox)) = dials(&register, "one") else { panic!() };
        advance(Duration::from_secs(60)).await;
        answers(&register, &original);
        let Ok((copy, closed)) = dials(&register, "other") else { panic!("it may be the same process") };
        assert!(outbox.queued_bytes() > 0, "it is asked");
        advance(Duration::from_millis(2)).await;
        answers(&register, &original);
        assert!(closed.is_closed() && !outbox.is_closed());
        drop(copy);
        let refused = Refusal::RunsTwice { node: node("c"), other: "one".to_owned() };
        assert!(dials(&register, "other").is_err_and(|refusal| refusal == refused));
        let doubles = register.doubles();
        assert!(matches!(&doubles[..], [Double { stays, refused, .. }] if stays == "one" && refused == "other"));
    });
}

#[test]
fn a_link_that_is_dialled_anew_is_no_copy() {
    play(async {
        let register = Arc::new(PeerRegister::default());
        let Ok((first, _)) = dials(&register, "one") else { panic!() };
        advance(Duration::from_secs(60)).await;
        let asked_before = register.now();
        advance(Duration::from_millis(100)).await;
        let Ok((second, outbox)) = dials(&register, "one") else { panic!() };
        // What the first connection has still carried arrives late.
        let id = QUESTION | u64::try_from(asked_before.as_millis()).unwrap();
        first.hear(&[Frame { kind: FrameKind::Pong, operation: 0, id, payload: Bytes::new() }]);
        drop(first);
        advance(Duration::from_millis(100)).await;
        answers(&register, &second);
        assert!(!outbox.is_closed() && register.doubles().is_empty());
        drop(second);
        assert!(dials(&register, "one").is_ok());
    });
}

#[test]
fn a_start_is_cleared_once_everybody_was_met_or_is_silent_and_nobody_doubts() {
    play(async {
        let register = Arc::new(PeerRegister::default());
        assert!(register.cleared().await.is_ok(), "nobody to ask");
        let twice = Deaf.start().recipient();
        register.introduce(7, 7400, [node("a"), node("b")].into(), twice);
        register.met(&node("a"), true);
        assert!(register.verdict().is_none());
        advance(SILENCE).await;
        assert!(register.verdict().is_none(), "b is silent, and a still doubts");
        register.met(&node("a"), false);
        assert_eq!(register.cleared().await, Ok(()));
        let held = register.taken();
        register.runs_twice(&node("a"), "elsewhere", 0);
        assert_eq!(register.cleared().await, Ok(()), "a did not know that others take it for the node");
        drop(held);
        register.runs_twice(&node("a"), "elsewhere", 0);
        let lost = RunsTwice { other: "elsewhere".to_owned(), said_by: node("a") };
        assert_eq!(register.cleared().await, Err(lost));
    });
}

#[test]
fn who_is_no_member_any_more_keeps_nobody_from_starting() {
    play(async {
        let register = Arc::new(PeerRegister::default());
        let (a, b) = (node("a"), node("b"));
        register.introduce(7, 7400, [a.clone(), b.clone()].into(), Deaf.start().recipient());
        register.follow(&[&a, &b].into());
        register.met(&a, true);
        register.met(&b, true);
        advance(10 * SILENCE).await;
        register.follow(&[&b].into());
        assert!(register.verdict().is_none(), "b still doubts");
        register.met(&b, false);
        assert_eq!(register.verdict(), Some(Ok(())));
        // The last word of its link comes late.
        register.met(&a, true);
        assert_eq!(register.verdict(), Some(Ok(())));
    });
}

#[test]
fn a_process_holds_its_place_as_long_as_any_member_takes_it_for_the_node() {
    play(async {
        let register = Arc::new(PeerRegister::default());
        assert_eq!(register.claim(0), None, "it has not been introduced");
        register.introduce(7, 7400, BTreeSet::new(), Deaf.start().recipient());
        let held_ms = || register.claim(3).unwrap().held_ms;
        let first = register.taken();
        advance(Duration::from_secs(5)).await;
        let second = register.taken();
        drop(first);
        advance(Duration::from_secs(5)).await;
        assert_eq!(held_ms(), 10_000);
        drop(second);
        assert_eq!(held_ms(), 0);
        let _third = register.taken();
        advance(Duration::from_secs(1)).await;
        assert_eq!(held_ms(), 1_000);
    });
}
