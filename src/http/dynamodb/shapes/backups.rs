//! The shapes of backup requests.

use super::tables::{
    BILLING_MODE, GLOBAL_SECONDARY_INDEXES, LOCAL_SECONDARY_INDEXES, ON_DEMAND_THROUGHPUT, PROVISIONED_THROUGHPUT,
    SSE_SPECIFICATION,
};
use super::vectors::VECTOR_INDEXES;
use super::words::{BOOLEAN, LONG, integer, list, named, one_of, optional, required, structure, text};
use super::{Kind, Member, Structure};

const BACKUP_ARN: Member = required("BackupArn", text(37, 1024));

pub(crate) static CREATE_BACKUP: Structure = Structure {
    name: "CreateBackupInput",
    members: &[
        required("TableName", named(Kind::TableOfItems, 1, 1024)),
        required("BackupName", named(Kind::Name, 3, 255)),
    ],
};

pub(crate) static DESCRIBE_BACKUP: Structure = Structure { name: "DescribeBackupInput", members: &[BACKUP_ARN] };

pub(crate) static DELETE_BACKUP: Structure = Structure { name: "DeleteBackupInput", members: &[BACKUP_ARN] };

pub(crate) static LIST_BACKUPS: Structure = Structure {
    name: "ListBackupsInput",
    members: &[
        optional("TableName", named(Kind::TableOfItems, 1, 1024)),
        optional("Limit", integer(1, 100)),
        optional("TimeRangeLowerBound", LONG),
        optional("TimeRangeUpperBound", LONG),
        optional("ExclusiveStartBackupArn", text(37, 1024)),
        optional("BackupType", one_of(&["USER", "SYSTEM", "AWS_BACKUP", "ALL"])),
    ],
};

pub(crate) static RESTORE_TABLE_FROM_BACKUP: Structure = Structure {
    name: "RestoreTableFromBackupInput",
    members: &[
        required("TargetTableName", named(Kind::Name, 3, 255)),
        BACKUP_ARN,
        optional("BillingModeOverride", BILLING_MODE),
        optional("GlobalSecondaryIndexOverride", list(&GLOBAL_SECONDARY_INDEXES)),
        optional("LocalSecondaryIndexOverride", list(&LOCAL_SECONDARY_INDEXES)),
        optional("ProvisionedThroughputOverride", PROVISIONED_THROUGHPUT),
        optional("OnDemandThroughputOverride", ON_DEMAND_THROUGHPUT),
        optional("SSESpecificationOverride", SSE_SPECIFICATION),
        optional("VectorIndexOverride", VECTOR_INDEXES),
    ],
};

static POINT_IN_TIME_RECOVERY_SPECIFICATION: Structure = Structure {
    name: "PointInTimeRecoverySpecification",
    members: &[required("PointInTimeRecoveryEnabled", BOOLEAN), optional("RecoveryPeriodInDays", integer(1, 35))],
};

pub(crate) static UPDATE_CONTINUOUS_BACKUPS: Structure = Structure {
    name: "UpdateContinuousBackupsInput",
    members: &[
        required("TableName", named(Kind::TableOfItems, 1, 1024)),
        required("PointInTimeRecoverySpecification", structure(&POINT_IN_TIME_RECOVERY_SPECIFICATION)),
    ],
};

pub(crate) static DESCRIBE_CONTINUOUS_BACKUPS: Structure = Structure {
    name: "DescribeContinuousBackupsInput",
    members: &[required("TableName", named(Kind::TableOfItems, 1, 1024))],
};

pub(crate) static RESTORE_TABLE_TO_POINT_IN_TIME: Structure = Structure {
    name: "RestoreTableToPointInTimeInput",
    members: &[
        optional("SourceTableArn", named(Kind::TableOfItems, 1, 1024)),
        optional("SourceTableName", named(Kind::Name, 3, 255)),
        required("TargetTableName", named(Kind::Name, 3, 255)),
        optional("UseLatestRestorableTime", BOOLEAN),
        optional("RestoreDateTime", LONG),
        optional("BillingModeOverride", BILLING_MODE),
        optional("GlobalSecondaryIndexOverride", list(&GLOBAL_SECONDARY_INDEXES)),
        optional("LocalSecondaryIndexOverride", list(&LOCAL_SECONDARY_INDEXES)),
        optional("ProvisionedThroughputOverride", PROVISIONED_THROUGHPUT),
        optional("OnDemandThroughputOverride", ON_DEMAND_THROUGHPUT),
        optional("SSESpecificationOverride", SSE_SPECIFICATION),
        optional("VectorIndexOverride", VECTOR_INDEXES),
    ],
};
