//! The parameters of exports and imports.

use super::decode::{Timestamp, name_of_table, structure};
use super::tables::CreateTable;

structure! {
    /// Exports a table, as of a point in time, to a bucket.
    ExportTableToPointInTime {
        "TableArn" => table: String, name_of_table;
        /// The default is the latest restorable time.
        "ExportTime" => time: Option<Timestamp>;
        /// The idempotency token.
        "ClientToken" => client_token: Option<String>;
        "S3Bucket" => bucket: String;
        "S3Prefix" => prefix: Option<String>;
        "ExportFormat" => format: Option<String>;
        "ExportType" => kind: Option<String>;
    }
}

structure! {
    /// Describes an export.
    DescribeExport {
        "ExportArn" => arn: String;
    }
}

structure! {
    /// Lists the exports.
    ListExports {
        "TableArn" => table: Option<String>;
        "MaxResults" => limit: Option<u32>;
        "NextToken" => next_token: Option<String>;
    }
}

structure! {
    /// Where the files of an import are.
    S3BucketSource {
        "S3Bucket" => bucket: String;
        "S3KeyPrefix" => prefix: Option<String>;
    }
}

structure! {
    /// How CSV is read.
    CsvOptions {
        "Delimiter" => delimiter: Option<String>;
        /// The column names, if the files have no header line.
        "HeaderList" => header: Option<Vec<String>>;
    }
}

structure! {
    /// How files are read.
    InputFormatOptions {
        "Csv" => csv: Option<CsvOptions>;
    }
}

structure! {
    /// Imports files from a bucket into a new table.
    ImportTable {
        /// The idempotency token.
        "ClientToken" => client_token: Option<String>;
        "S3BucketSource" => source: S3BucketSource;
        "InputFormat" => format: String;
        "InputFormatOptions" => options: Option<InputFormatOptions>;
        "InputCompressionType" => compression: Option<String>;
        "TableCreationParameters" => table: CreateTable;
    }
}

structure! {
    /// Describes an import.
    DescribeImport {
        "ImportArn" => arn: String;
    }
}

structure! {
    /// Lists the imports.
    ListImports {
        "TableArn" => table: Option<String>;
        "PageSize" => limit: Option<u32>;
        "NextToken" => next_token: Option<String>;
    }
}
