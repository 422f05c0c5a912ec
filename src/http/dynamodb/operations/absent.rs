//! Answers requests about the features that this server lacks. What describes, lists or removes
//! one finds none, and what would turn one on is refused.

use super::Store;
use crate::dynamodb::absent::AbsentOperation as Op;
use crate::dynamodb::endpoint::Reply;
use crate::dynamodb::error::ApiError;
use crate::dynamodb::requests::Absent;

impl Store {
    pub(super) async fn answer_absent(&self, asked: Absent) -> Result<Reply, ApiError> {
        let no_global_table = format!("Global table with name: '{}' does not exist.", asked.table());
        match asked.operation {
            Op::GetResourcePolicy | Op::DeleteResourcePolicy => self.no_policy(&asked).await,
            Op::PutResourcePolicy => Err(refusal("resource policies", "give each access key a role and its tables")),

            Op::UpdateContributorInsights if asked.enables_insights => {
                Err(refusal("Contributor Insights", "`slipring-admin top keys` shows the busiest keys"))
            }
            Op::DescribeContributorInsights | Op::UpdateContributorInsights => self.no_insights(&asked).await,
            Op::ListContributorInsights => Ok(empty_list("ContributorInsightsSummaries")),

            Op::DescribeKinesisStreamingDestination => {
                self.known_table(asked.table()).await?;
                Ok(Reply::object(|out| {
                    out.name("TableName").text(asked.table());
                    out.name("KinesisDataStreamDestinations").array(|_| {});
                }))
            }
            Op::DisableKinesisStreamingDestination => self.no_destination(&asked, "disable").await,
            Op::UpdateKinesisStreamingDestination => self.no_destination(&asked, "update").await,
            Op::EnableKinesisStreamingDestination => {
                Err(refusal("Kinesis destinations", "read the table's stream, or give it a trigger"))
            }

            Op::DescribeGlobalTable | Op::UpdateGlobalTable => {
                let message = format!("Global table not found: {no_global_table}");
                Err(ApiError::GlobalTableNotFound { message: message.into() })
            }
            Op::DescribeGlobalTableSettings | Op::UpdateGlobalTableSettings => {
                Err(ApiError::GlobalTableNotFound { message: no_global_table.into() })
            }
            Op::DescribeTableReplicaAutoScaling | Op::UpdateTableReplicaAutoScaling => {
                Err(ApiError::ResourceNotFound { message: no_global_table.into() })
            }
            Op::ListGlobalTables => Ok(empty_list("GlobalTables")),
            Op::CreateGlobalTable => {
                Err(refusal("global tables", "spread the cluster over several sites, as in docs/operate/sites.md"))
            }

            Op::DescribeBulkOperation | Op::CancelBulkOperation => Err(ApiError::table_not_found()),
            Op::ListBulkOperations => Ok(empty_list("BulkOperationsSummaryList")),
            Op::StartBulkPutItems => Err(refusal("bulk operations", "use ImportTable or `slipring-admin import`")),
        }
    }

    async fn no_policy(&self, asked: &Absent) -> Result<Reply, ApiError> {
        let arn = asked.subject.as_deref().unwrap_or_default();
        if arn == asked.table() {
            return Err(ApiError::validation(format!("Invalid ResourceArn provided as input {arn}")));
        }
        self.known_table(asked.table()).await?;
        // Deleting a policy is idempotent, unless the request expects a revision.
        if asked.operation == Op::DeleteResourcePolicy && !asked.expects_revision {
            return Ok(Reply::object(|_| {}));
        }
        let message = format!("Resource-based policy not found for the provided ResourceArn: {arn}");
        Err(ApiError::PolicyNotFound { message: message.into() })
    }

    async fn no_insights(&self, asked: &Absent) -> Result<Reply, ApiError> {
        let table = self.known_table(asked.table()).await?;
        if let Some(index) = asked.index_name.as_deref().filter(|index| table.settings.index(index).is_none()) {
            let message = format!("Requested resource not found: Index: {index} not found");
            return Err(ApiError::ResourceNotFound { message: message.into() });
        }
        Ok(Reply::object(|out| {
            out.name("TableName").text(asked.table());
            if let Some(index) = &asked.index_name {
                out.name("IndexName").text(index);
            }
            out.name("ContributorInsightsStatus").text("DISABLED");
        }))
    }

    async fn no_destination(&self, asked: &Absent, verb: &str) -> Result<Reply, ApiError> {
        self.known_table(asked.table()).await?;
        Err(ApiError::validation(format!(
            "Table is not in a valid state to {verb} Kinesis Streaming Destination: {} has none",
            asked.table()
        )))
    }
}

fn refusal(feature: &str, instead: &str) -> ApiError {
    ApiError::validation(format!("This server has no {feature}: {instead}"))
}

fn empty_list(name: &'static str) -> Reply {
    Reply::object(|out| {
        out.name(name).array(|_| {});
    })
}
