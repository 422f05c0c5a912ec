//! Reports how many votes the log has, for the judgement of what the cluster survives.

use actix::{Handler, MessageResult};
use slipring_dynamo::survival::Votes;
use slipring_messages::metadata::CountVotes;

use super::MetadataLog;

impl Handler<CountVotes> for MetadataLog {
    type Result = MessageResult<CountVotes>;

    fn handle(&mut self, _: CountVotes, _: &mut Self::Context) -> Self::Result {
        MessageResult(Votes { members: self.status().voters, seats: self.group.electorate().voters.len() })
    }
}
