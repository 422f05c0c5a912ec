//! The shapes of export and import requests.

use super::tables::CREATE_TABLE;
use super::words::{LONG, integer, list, list_of, named, one_of, optional, required, structure, text};
use super::{Kind, List, Structure};

static HEADER: List = list_of(text(1, 65_536), 1, 255);

pub(crate) static EXPORT_TABLE_TO_POINT_IN_TIME: Structure = Structure {
    name: "ExportTableToPointInTimeInput",
    members: &[
        required("TableArn", named(Kind::TableOfItems, 1, 1024)),
        optional("ExportTime", LONG),
        optional("ClientToken", text(1, 1024)),
        required("S3Bucket", text(1, 255)),
        optional("S3Prefix", text(0, 1024)),
        optional("ExportFormat", one_of(&["DYNAMODB_JSON", "ION"])),
        optional("ExportType", one_of(&["FULL_EXPORT", "INCREMENTAL_EXPORT"])),
    ],
};

pub(crate) static DESCRIBE_EXPORT: Structure =
    Structure { name: "DescribeExportInput", members: &[required("ExportArn", text(37, 1024))] };

pub(crate) static LIST_EXPORTS: Structure = Structure {
    name: "ListExportsInput",
    members: &[
        optional("TableArn", named(Kind::TableOfItems, 1, 1024)),
        optional("MaxResults", integer(1, 25)),
        optional("NextToken", text(1, 1024)),
    ],
};

static S3_BUCKET_SOURCE: Structure = Structure {
    name: "S3BucketSource",
    members: &[required("S3Bucket", text(1, 255)), optional("S3KeyPrefix", text(0, 1024))],
};

static CSV_OPTIONS: Structure = Structure {
    name: "CsvOptions",
    members: &[optional("Delimiter", one_of(&[",", ";", ":", "|", "\t", " "])), optional("HeaderList", list(&HEADER))],
};

static INPUT_FORMAT_OPTIONS: Structure =
    Structure { name: "InputFormatOptions", members: &[optional("Csv", structure(&CSV_OPTIONS))] };

pub(crate) static IMPORT_TABLE: Structure = Structure {
    name: "ImportTableInput",
    members: &[
        optional("ClientToken", text(1, 1024)),
        required("S3BucketSource", structure(&S3_BUCKET_SOURCE)),
        required("InputFormat", one_of(&["DYNAMODB_JSON", "ION", "CSV"])),
        optional("InputFormatOptions", structure(&INPUT_FORMAT_OPTIONS)),
        optional("InputCompressionType", one_of(&["GZIP", "ZSTD", "NONE"])),
        required("TableCreationParameters", structure(&CREATE_TABLE)),
    ],
};

pub(crate) static DESCRIBE_IMPORT: Structure =
    Structure { name: "DescribeImportInput", members: &[required("ImportArn", text(37, 1024))] };

pub(crate) static LIST_IMPORTS: Structure = Structure {
    name: "ListImportsInput",
    members: &[
        optional("TableArn", named(Kind::TableOfItems, 1, 1024)),
        optional("PageSize", integer(1, 25)),
        optional("NextToken", text(1, 1024)),
    ],
};
