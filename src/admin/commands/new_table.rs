//! Turns the arguments of `create` into a table.

use slipring_item::{Conflict, KeyAttribute, Mode, TableId, TableName, TableSchema, TableSettings};

use crate::cli::command::{ConflictArgument, CreateArguments, KeyAttributeArgument, OwnQuorum};
use crate::cli::usage::UsageError;

/// Returns the table that `create` asks for. Fails if the name is invalid, if the options
/// contradict each other, or if they need a mode that is not given.
pub fn new_table(arguments: &CreateArguments) -> Result<TableSchema, UsageError> {
    let name = TableName::new(&arguments.table)?;
    let mode = match named_mode(arguments)? {
        Some(mode) => mode,
        None => default_mode(&name, arguments)?,
    };
    let OwnQuorum { n, r, w } = arguments.quorum;
    let mut table = TableSchema {
        name,
        id: TableId::default(),
        partition_key: key(&arguments.key),
        sort_key: arguments.sort.as_ref().map(key),
        n,
        r,
        w,
        conflict: if mode == Mode::Siblings { Conflict::Siblings } else { Conflict::Lww },
        settings: TableSettings::default(),
    };
    match mode {
        Mode::Leader if arguments.sloppy => return Err(UsageError::SloppyLeader),
        Mode::Leader => table = table.with_leader(),
        Mode::Lww => table.settings.later.is_strict = !arguments.sloppy,
        Mode::Siblings => {}
    }
    Ok(table)
}

/// Returns the mode that `--mode` or `--conflict` names.
fn named_mode(arguments: &CreateArguments) -> Result<Option<Mode>, UsageError> {
    let conflict = arguments.conflict.map(|conflict| match conflict {
        ConflictArgument::Siblings => Mode::Siblings,
        ConflictArgument::Lww => Mode::Lww,
    });
    match (arguments.mode, conflict) {
        (Some(Mode::Leader), Some(Mode::Lww)) => Ok(Some(Mode::Leader)),
        (Some(mode), Some(conflict)) if mode != conflict => Err(UsageError::ModeAndConflict { mode, conflict }),
        (mode, conflict) => Ok(mode.or(conflict)),
    }
}

/// A table without a mode is one that DynamoDB clients see, and whose writes survive a failover.
fn default_mode(name: &TableName, arguments: &CreateArguments) -> Result<Mode, UsageError> {
    if arguments.quorum.w == Some(1) && arguments.quorum.n != Some(1) {
        return Err(UsageError::OneWriteWithoutMode);
    }
    if !name.fits_dynamodb() {
        return Err(UsageError::ShortNameWithoutMode { table: name.to_string() });
    }
    Ok(Mode::Leader)
}

fn key(argument: &KeyAttributeArgument) -> KeyAttribute {
    KeyAttribute { name: argument.name.clone(), kind: argument.kind }
}
