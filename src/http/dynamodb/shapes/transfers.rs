//! The shapes of export and import requests.

use super::tables::CREATE_TABLE;
use super::words::{LONG, integer, list, list_of, named, one_of, optional, pattern, required, structure, text};
use super::{Kind, List, Shape, Structure, is_name};

const BUCKET: Shape = pattern(r"^[a-z0-9A-Z]+[\.\-\w]*[a-z0-9A-Z]+$", is_bucket, 1, 255);
const BUCKET_OWNER: Shape = pattern("[0-9]{12}", is_account, 0, usize::MAX);
const CLIENT_TOKEN: Shape = pattern(r"^[^\$]+$", is_client_token, 1, 1024);
const COLUMN: Shape = pattern(r"[\x20-\x21\x23-\x2B\x2D-\x7E]*", is_column, 1, 65_536);
const IMPORT_TOKEN: Shape = pattern("([0-9a-f]{16})+", is_import_token, 112, 1024);

static HEADER: List = list_of(COLUMN, 1, 255);

pub(crate) static EXPORT_TABLE_TO_POINT_IN_TIME: Structure = Structure {
    name: "ExportTableToPointInTimeInput",
    members: &[
        required("TableArn", named(Kind::TableOfItems, 1, 1024)),
        optional("ExportTime", LONG),
        optional("ClientToken", CLIENT_TOKEN),
        required("S3Bucket", BUCKET),
        optional("S3BucketOwner", BUCKET_OWNER),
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
    members: &[
        required("S3Bucket", BUCKET),
        optional("S3BucketOwner", BUCKET_OWNER),
        optional("S3KeyPrefix", text(0, 1024)),
    ],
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
        optional("ClientToken", CLIENT_TOKEN),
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
        optional("NextToken", IMPORT_TOKEN),
    ],
};

fn is_bucket(name: &str) -> bool {
    let [first, .., last] = name.as_bytes() else { return false };
    first.is_ascii_alphanumeric() && last.is_ascii_alphanumeric() && is_name(name)
}

fn is_account(id: &str) -> bool {
    id.len() == 12 && id.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_client_token(token: &str) -> bool {
    !token.contains('$')
}

fn is_column(name: &str) -> bool {
    name.bytes().all(|byte| matches!(byte, b' '..=b'~')) && !name.contains(['"', ','])
}

fn is_import_token(token: &str) -> bool {
    token.len().is_multiple_of(16) && token.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}
