//! The operations of the features that this server lacks.
//!
//! Tools such as Terraform ask every table about them, and stop at an unknown operation. So each
//! has DynamoDB's answer for an account that does not use the feature (`operations/absent.rs`).

use super::shapes::{Structure, absent as shapes};
use crate::config::Role;

macro_rules! absent_operations {
    ($($name:ident: $role:ident, $shape:ident;)+) => {
        /// An operation on resource policies, Contributor Insights, Kinesis destinations, global
        /// tables or bulk operations.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum AbsentOperation {
            $(#[doc = concat!("DynamoDB's `", stringify!($name), "`.")] $name,)+
        }

        impl AbsentOperation {
            pub(super) fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)+
                }
            }

            pub(super) fn from_name(name: &str) -> Option<Self> {
                match name {
                    $(stringify!($name) => Some(Self::$name),)+
                    _ => None,
                }
            }

            pub(super) fn role(self) -> Role {
                match self {
                    $(Self::$name => Role::$role,)+
                }
            }

            pub(super) fn shape(self) -> &'static Structure {
                match self {
                    $(Self::$name => &shapes::$shape,)+
                }
            }
        }
    };
}

absent_operations! {
    DeleteResourcePolicy: Admin, OF_RESOURCE;
    GetResourcePolicy: Read, OF_RESOURCE;
    PutResourcePolicy: Admin, OF_RESOURCE;

    DescribeContributorInsights: Read, OF_TABLE;
    ListContributorInsights: Read, LIST_CONTRIBUTOR_INSIGHTS;
    UpdateContributorInsights: Admin, UPDATE_CONTRIBUTOR_INSIGHTS;

    DescribeKinesisStreamingDestination: Read, OF_TABLE;
    DisableKinesisStreamingDestination: Admin, OF_TABLE;
    EnableKinesisStreamingDestination: Admin, OF_TABLE;
    UpdateKinesisStreamingDestination: Admin, OF_TABLE;

    CreateGlobalTable: Admin, OF_GLOBAL_TABLE;
    DescribeGlobalTable: Read, OF_GLOBAL_TABLE;
    DescribeGlobalTableSettings: Read, OF_GLOBAL_TABLE;
    DescribeTableReplicaAutoScaling: Read, OF_TABLE;
    ListGlobalTables: Read, LIST_GLOBAL_TABLES;
    UpdateGlobalTable: Admin, OF_GLOBAL_TABLE;
    UpdateGlobalTableSettings: Admin, OF_GLOBAL_TABLE;
    UpdateTableReplicaAutoScaling: Admin, OF_TABLE;

    CancelBulkOperation: Admin, OF_NOTHING;
    DescribeBulkOperation: Read, OF_NOTHING;
    ListBulkOperations: Read, OF_NOTHING;
    StartBulkPutItems: Admin, OF_NOTHING;
}
