//! A shard that deletes no record and no hint while all members keep one instant: else a copy could
//! be gone from one node before the instant, and not yet have arrived at another one.

use actix::{Handler, ResponseFuture};

use super::Node;
use crate::messages::backup::DeleteNothing;
use crate::messages::garbage::CollectError;
use crate::messages::together::Answers;

impl Handler<DeleteNothing> for Node {
    type Result = ResponseFuture<Result<(), CollectError>>;

    fn handle(&mut self, DeleteNothing(from_now_on): DeleteNothing, _: &mut Self::Context) -> Self::Result {
        self.keeps_all = from_now_on;
        let (answers, settled) = Answers::to_one();
        self.when_durable(move |outcome| answers.give(0, outcome));
        Box::pin(async move { settled.await.unwrap_or(Err(CollectError::Refused)) })
    }
}
