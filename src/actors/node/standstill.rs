//! Pauses the deletion of records and hints while all members take a snapshot. Otherwise a copy
//! could leave one node before its snapshot and reach another node only after that node's snapshot.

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
