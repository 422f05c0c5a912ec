//! The messages that confirm and spread the metadata. Private fields are filled from JSON.

use bytes::Bytes;
use serde_json::{from_value, json};
use slipring::messages::LinkError;
use slipring::messages::client::GetError;
use slipring::messages::metadata::{
    ConfirmMetadata, FetchedMetadata, ProbeMetadata, ProposeError, ReadCommitted, RelayProposal,
};

use super::Records;

pub fn operations(records: &mut Records) {
    records.operation(&ConfirmMetadata, &(), &[GetError::Unavailable { reason: "no leader".to_owned() }]);

    let read: ReadCommitted = from_value(json!({"known": 41, "is_relayed": true})).expect("a read");
    let newer = FetchedMetadata { index: 57, state: Bytes::from_static(b"state") };
    records.operation(&read, &Some(newer), &[ProposeError::NotLeader]);

    let relay: RelayProposal =
        from_value(json!({"number": 5, "command": {"ChangeRing": "Abort"}})).expect("a proposal");
    records.operation(&relay, &42, &[ProposeError::Unknown]);

    let probe: ProbeMetadata = from_value(json!({"member": "n2", "revision": 42})).expect("a probe");
    let progress = from_value(json!({"revision": 42, "epoch": 39})).expect("a reply");
    records.operation(&probe, &progress, &[LinkError::Unreachable]);
}
