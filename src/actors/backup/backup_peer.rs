//! The recipients of backup messages at another member.

use actix::dev::ToEnvelope;
use actix::{Actor, Addr, Handler, Recipient};
use slipring_messages::archive::{FindArchive, ForgetChanges, ReadChanges};
use slipring_messages::backup::{
    HoldInstant, PauseWrites, ReadBackupWork, ReadBase, ReadHeld, ReleaseHeld, ResumeWrites, ShareBackupFolder,
};
use slipring_messages::together::Together;

/// The handle for sending backup messages to one member.
#[derive(Clone)]
pub struct BackupPeer {
    pub(super) pause_writes: Recipient<Together<PauseWrites>>,
    pub(super) hold: Recipient<Together<HoldInstant>>,
    pub(super) resume_writes: Recipient<Together<ResumeWrites>>,
    pub(super) read: Recipient<Together<ReadHeld>>,
    pub(super) release: Recipient<Together<ReleaseHeld>>,
    pub(super) changes: Recipient<Together<ReadChanges>>,
    pub(super) forget: Recipient<Together<ForgetChanges>>,
    pub(super) base: Recipient<Together<ReadBase>>,
    pub(super) share_folder: Recipient<Together<ShareBackupFolder>>,
    pub(super) find_archive: Recipient<Together<FindArchive>>,
    pub(super) work: Recipient<Together<ReadBackupWork>>,
}

impl BackupPeer {
    /// Returns the handle for an actor that accepts all of these messages.
    pub fn of<A>(peer: &Addr<A>) -> Self
    where
        A: Actor
            + Handler<Together<PauseWrites>>
            + Handler<Together<HoldInstant>>
            + Handler<Together<ResumeWrites>>
            + Handler<Together<ReadHeld>>
            + Handler<Together<ReleaseHeld>>
            + Handler<Together<ReadChanges>>
            + Handler<Together<ForgetChanges>>
            + Handler<Together<ReadBase>>
            + Handler<Together<ShareBackupFolder>>
            + Handler<Together<FindArchive>>
            + Handler<Together<ReadBackupWork>>,
        A::Context: ToEnvelope<A, Together<PauseWrites>>
            + ToEnvelope<A, Together<HoldInstant>>
            + ToEnvelope<A, Together<ResumeWrites>>
            + ToEnvelope<A, Together<ReadHeld>>
            + ToEnvelope<A, Together<ReleaseHeld>>
            + ToEnvelope<A, Together<ReadChanges>>
            + ToEnvelope<A, Together<ForgetChanges>>
            + ToEnvelope<A, Together<ReadBase>>
            + ToEnvelope<A, Together<ShareBackupFolder>>
            + ToEnvelope<A, Together<FindArchive>>
            + ToEnvelope<A, Together<ReadBackupWork>>,
    {
        Self {
            pause_writes: peer.clone().recipient(),
            hold: peer.clone().recipient(),
            resume_writes: peer.clone().recipient(),
            read: peer.clone().recipient(),
            release: peer.clone().recipient(),
            changes: peer.clone().recipient(),
            forget: peer.clone().recipient(),
            base: peer.clone().recipient(),
            share_folder: peer.clone().recipient(),
            find_archive: peer.clone().recipient(),
            work: peer.clone().recipient(),
        }
    }
}
