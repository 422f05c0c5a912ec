//! Passes the statements that arrive over the bridge to the DynamoDB API of the same worker, so
//! that there is only one evaluator. That API lies in a higher layer, and attaches itself.

use std::future::ready;

use actix::{Actor, Context, Handler, Message, ResponseFuture};
use slipring_messages::statement::{RunStatement, StatementFailure, StatementPage};

use super::counting::of_statement;
use crate::cluster::receives;

type Running = ResponseFuture<Result<StatementPage, StatementFailure>>;

/// Gives the relay the function that runs a statement.
#[derive(Message)]
#[rtype(result = "()")]
pub struct AttachEvaluator(pub Box<dyn Fn(RunStatement) -> Running + Send>);

#[derive(Default)]
pub(crate) struct StatementRelay {
    evaluator: Option<AttachEvaluator>,
}

receives! { StatementRelay:
    AttachEvaluator,
    RunStatement => each_counted(|_| "", of_statement),
}

impl Actor for StatementRelay {
    type Context = Context<Self>;
}

impl Handler<AttachEvaluator> for StatementRelay {
    type Result = ();

    fn handle(&mut self, evaluator: AttachEvaluator, _: &mut Self::Context) {
        self.evaluator = Some(evaluator);
    }
}

impl Handler<RunStatement> for StatementRelay {
    type Result = Running;

    fn handle(&mut self, statement: RunStatement, _: &mut Self::Context) -> Running {
        match &self.evaluator {
            Some(AttachEvaluator(run)) => run(statement),
            None => Box::pin(ready(Err(StatementFailure::not_serving()))),
        }
    }
}
