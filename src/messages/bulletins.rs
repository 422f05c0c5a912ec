//! The members' bulletins, which `dynamo::bulletins` explains.

use actix::Message;
use serde::{Deserialize, Serialize};

use super::LinkError;
use crate::dynamo::bulletins::{Announcement, Bulletin};
use crate::dynamo::node_id::NodeId;

/// Gives a peer the sender's bulletin. The reply is the peer's own.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Bulletin, LinkError>")]
#[non_exhaustive]
pub struct ExchangeBulletins {
    pub from: NodeId,
    pub bulletin: Bulletin,
}

/// Changes this node's bulletin. The reply comes once the findings reflect the change.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Announce(pub(crate) Announcement);
