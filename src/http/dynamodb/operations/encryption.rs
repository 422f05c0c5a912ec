//! `SSESpecification`. The node encrypts no table itself, so a table may ask for encryption, and is
//! described as encrypted, only while the disks of all members are.

use slipring_config::Dialect;
use slipring_dynamo::encryption_at_rest::EncryptionAtRest;
use slipring_dynamo::node_id::NodeId;

use crate::dynamodb::error::ApiError;
use crate::dynamodb::requests::SseSpecification;
use crate::store::Store;

impl Store {
    fn encryption_at_rest(&self) -> EncryptionAtRest {
        let view = self.view();
        let members = view.members.iter().map(|known| &known.member.id);
        EncryptionAtRest::among(members, &self.findings.get().is_disk_encrypted)
    }

    /// Returns the `Status` in the `SSEDescription` of a table that asks for encryption. With a
    /// plain disk in the cluster, such a table has no description.
    pub(super) fn encryption_status(&self) -> Option<&'static str> {
        match self.encryption_at_rest() {
            EncryptionAtRest::Everywhere => Some("ENABLED"),
            EncryptionAtRest::UnknownOn(_) => Some("UPDATING"),
            EncryptionAtRest::MissingOn(_) => None,
        }
    }

    /// Refuses a request for encryption that the cluster cannot meet.
    pub(super) fn check_encryption(&self, asked: Option<&SseSpecification>) -> Result<(), ApiError> {
        // Test suites send their production tables to DynamoDB Local too.
        if asked.is_none_or(|asked| asked.enabled != Some(true)) || self.dialect == Dialect::DynamoDbLocal {
            return Ok(());
        }
        let list = |members: &[NodeId]| Vec::from_iter(members.iter().map(NodeId::as_str)).join(", ");
        match self.encryption_at_rest() {
            EncryptionAtRest::Everywhere => Ok(()),
            EncryptionAtRest::MissingOn(members) => Err(ApiError::validation(format!(
                "SSESpecification needs encrypted disks, and the data directory is not encrypted on {}: leave \
                 SSESpecification out, move node.data_dir to fscrypt or dm-crypt, or set storage.encrypted = true if \
                 something else encrypts the disk",
                list(&members)
            ))),
            EncryptionAtRest::UnknownOn(members) => Err(ApiError::ServiceUnavailable {
                message: format!(
                    "SSESpecification needs encrypted disks, and nothing is known yet about those of {}: try again \
                     once all members are up and run this version",
                    list(&members)
                )
                .into(),
            }),
        }
    }
}
