//! The parameters of backup operations.

use super::decode::{Timestamp, enumeration, name_of_table, structure};
use super::tables::{
    BillingMode, GlobalSecondaryIndex, LocalSecondaryIndex, OnDemandThroughput, ProvisionedThroughput,
    SseSpecification, VectorIndex,
};

enumeration! {
    /// The type of backups to list.
    ListedBackupType {
        "USER" => User,
        /// Taken by DynamoDB when a table was deleted.
        "SYSTEM" => System,
        "AWS_BACKUP" => AwsBackup,
        "ALL" => All,
    }
}

structure! {
    /// Takes a backup of a table.
    CreateBackup {
        "TableName" => table_name: String, name_of_table;
        "BackupName" => backup_name: String;
    }
}

structure! {
    /// Describes a backup.
    DescribeBackup {
        "BackupArn" => backup_arn: String;
    }
}

structure! {
    /// Deletes a backup.
    DeleteBackup {
        "BackupArn" => backup_arn: String;
    }
}

structure! {
    /// Lists the backups.
    ListBackups {
        "TableName" => table_name: Option<String>;
        /// The page size, 1..=100.
        "Limit" => limit: Option<u32>;
        /// The inclusive lower bound of the creation time.
        "TimeRangeLowerBound" => time_range_lower_bound: Option<Timestamp>;
        /// The exclusive upper bound of the creation time.
        "TimeRangeUpperBound" => time_range_upper_bound: Option<Timestamp>;
        "ExclusiveStartBackupArn" => exclusive_start_backup_arn: Option<String>;
        "BackupType" => backup_type: Option<ListedBackupType>;
    }
}

structure! {
    /// Restores a backup into a new table.
    RestoreTableFromBackup {
        "TargetTableName" => target_table_name: String;
        "BackupArn" => backup_arn: String;
        "BillingModeOverride" => billing_mode_override: Option<BillingMode>;
        /// The global indexes to restore. The default is all of them.
        "GlobalSecondaryIndexOverride" => global_secondary_index_override: Option<Vec<GlobalSecondaryIndex>>;
        /// The local indexes to restore. The default is all of them.
        "LocalSecondaryIndexOverride" => local_secondary_index_override: Option<Vec<LocalSecondaryIndex>>;
        "ProvisionedThroughputOverride" => provisioned_throughput_override: Option<ProvisionedThroughput>;
        "OnDemandThroughputOverride" => on_demand_throughput_override: Option<OnDemandThroughput>;
        "SSESpecificationOverride" => sse_specification_override: Option<SseSpecification>;
        /// The vector indexes to restore. The default is all of them.
        "VectorIndexOverride" => vector_index_override: Option<Vec<VectorIndex>>;
    }
}

structure! {
    /// The point-in-time recovery settings of a table.
    PointInTimeRecoverySpecification {
        "PointInTimeRecoveryEnabled" => is_enabled: bool;
        "RecoveryPeriodInDays" => days: Option<u32>;
    }
}

structure! {
    /// Turns point-in-time recovery of a table on or off.
    UpdateContinuousBackups {
        "TableName" => table_name: String, name_of_table;
        "PointInTimeRecoverySpecification" => specification: PointInTimeRecoverySpecification;
    }
}

structure! {
    /// Describes the times to which a table can be restored.
    DescribeContinuousBackups {
        "TableName" => table_name: String, name_of_table;
    }
}

structure! {
    /// Restores a table, as of a point in time, into a new table.
    RestoreTableToPointInTime {
        "SourceTableArn" => source_table_arn: Option<String>;
        "SourceTableName" => source_table_name: Option<String>;
        "TargetTableName" => target_table_name: String;
        "UseLatestRestorableTime" => use_latest_restorable_time: Option<bool>;
        "RestoreDateTime" => restore_date_time: Option<Timestamp>;
        "BillingModeOverride" => billing_mode_override: Option<BillingMode>;
        /// The global indexes to restore. The default is all of them.
        "GlobalSecondaryIndexOverride" => global_secondary_index_override: Option<Vec<GlobalSecondaryIndex>>;
        /// The local indexes to restore. The default is all of them.
        "LocalSecondaryIndexOverride" => local_secondary_index_override: Option<Vec<LocalSecondaryIndex>>;
        "ProvisionedThroughputOverride" => provisioned_throughput_override: Option<ProvisionedThroughput>;
        "OnDemandThroughputOverride" => on_demand_throughput_override: Option<OnDemandThroughput>;
        "SSESpecificationOverride" => sse_specification_override: Option<SseSpecification>;
        /// The vector indexes to restore. The default is all of them.
        "VectorIndexOverride" => vector_index_override: Option<Vec<VectorIndex>>;
    }
}
