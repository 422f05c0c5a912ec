//! Requests on backups.

use super::decode::{Timestamp, enumeration, name_of_table, structure};
use super::tables::{
    BillingMode, GlobalSecondaryIndex, LocalSecondaryIndex, OnDemandThroughput, ProvisionedThroughput, SseSpecification,
};

enumeration! {
    /// Who has taken backups.
    ListedBackupType {
        /// By users.
        "USER" => User,
        /// By the service, when a table was deleted.
        "SYSTEM" => System,
        /// By another service.
        "AWS_BACKUP" => AwsBackup,
        /// Of any type.
        "ALL" => All,
    }
}

structure! {
    /// Takes a backup of a table.
    CreateBackup {
        /// The table.
        "TableName" => table_name: String, name_of_table;
        /// What it shall be called.
        "BackupName" => backup_name: String;
    }
}

structure! {
    /// Describes a backup.
    DescribeBackup {
        /// Its ARN.
        "BackupArn" => backup_arn: String;
    }
}

structure! {
    /// Deletes a backup.
    DeleteBackup {
        /// Its ARN.
        "BackupArn" => backup_arn: String;
    }
}

structure! {
    /// Lists the backups.
    ListBackups {
        /// Only those of this table.
        "TableName" => table_name: Option<String>;
        /// How many at most, 1..=100.
        "Limit" => limit: Option<u32>;
        /// Only those that were taken then or later.
        "TimeRangeLowerBound" => time_range_lower_bound: Option<Timestamp>;
        /// Only those that were taken before.
        "TimeRangeUpperBound" => time_range_upper_bound: Option<Timestamp>;
        /// After which to go on.
        "ExclusiveStartBackupArn" => exclusive_start_backup_arn: Option<String>;
        /// Only those that these have taken.
        "BackupType" => backup_type: Option<ListedBackupType>;
    }
}

structure! {
    /// Makes a new table of a backup.
    RestoreTableFromBackup {
        /// The name of the new table.
        "TargetTableName" => target_table_name: String;
        /// The backup.
        "BackupArn" => backup_arn: String;
        /// How it would be paid for.
        "BillingModeOverride" => billing_mode_override: Option<BillingMode>;
        /// The global indexes that it keeps.
        "GlobalSecondaryIndexOverride" => global_secondary_index_override: Option<Vec<GlobalSecondaryIndex>>;
        /// The local indexes that it keeps.
        "LocalSecondaryIndexOverride" => local_secondary_index_override: Option<Vec<LocalSecondaryIndex>>;
        /// What is provisioned.
        "ProvisionedThroughputOverride" => provisioned_throughput_override: Option<ProvisionedThroughput>;
        /// What may be used.
        "OnDemandThroughputOverride" => on_demand_throughput_override: Option<OnDemandThroughput>;
        /// Its encryption.
        "SSESpecificationOverride" => sse_specification_override: Option<SseSpecification>;
    }
}

structure! {
    /// Whether the changes of a table are archived.
    PointInTimeRecoverySpecification {
        /// They are.
        "PointInTimeRecoveryEnabled" => is_enabled: bool;
        /// For how many days they are kept.
        "RecoveryPeriodInDays" => days: Option<u32>;
    }
}

structure! {
    /// Turns the archive of a table on or off.
    UpdateContinuousBackups {
        /// The table.
        "TableName" => table_name: String, name_of_table;
        /// What is wanted.
        "PointInTimeRecoverySpecification" => specification: PointInTimeRecoverySpecification;
    }
}

structure! {
    /// Says which times of a table can be restored.
    DescribeContinuousBackups {
        /// The table.
        "TableName" => table_name: String, name_of_table;
    }
}

structure! {
    /// Makes a new table of one as it was at a time.
    RestoreTableToPointInTime {
        /// The table, by its ARN.
        "SourceTableArn" => source_table_arn: Option<String>;
        /// The table, by its name.
        "SourceTableName" => source_table_name: Option<String>;
        /// The name of the new table.
        "TargetTableName" => target_table_name: String;
        /// As late as can be.
        "UseLatestRestorableTime" => use_latest_restorable_time: Option<bool>;
        /// The time.
        "RestoreDateTime" => restore_date_time: Option<Timestamp>;
        /// How it would be paid for.
        "BillingModeOverride" => billing_mode_override: Option<BillingMode>;
        /// The global indexes that it keeps.
        "GlobalSecondaryIndexOverride" => global_secondary_index_override: Option<Vec<GlobalSecondaryIndex>>;
        /// The local indexes that it keeps.
        "LocalSecondaryIndexOverride" => local_secondary_index_override: Option<Vec<LocalSecondaryIndex>>;
        /// What is provisioned.
        "ProvisionedThroughputOverride" => provisioned_throughput_override: Option<ProvisionedThroughput>;
        /// What may be used.
        "OnDemandThroughputOverride" => on_demand_throughput_override: Option<OnDemandThroughput>;
        /// Its encryption.
        "SSESpecificationOverride" => sse_specification_override: Option<SseSpecification>;
    }
}
