//! `--check`: finds what would keep the node from starting, also while it runs.

use slipring_actors::backup::check_location;
use slipring_actors::membership::founding::{FoundingError, check_founded};
use slipring_config::{AccessKeyPair, Config};
use slipring_http::sts::Issuers;
use slipring_messages::cluster::FoundedCluster;
use slipring_storage::{DataDirectory, OpenError, StateFile};

use super::certificates::Certificates;
use super::expulsion;
use super::home::{identity, parse_cluster_file};
use super::key_files::read_next_secret;
use super::log::complain;
use super::member_names;
use super::start_error::StartError;

/// The warnings of one check, or why the node would not start.
type Outcome = Result<Vec<String>, StartError>;

/// Reports all that is wrong with the certificate, the key files, the backup location and the data
/// directory. Returns whether the node would start with them.
pub fn passes(config: &Config, is_in_memory: bool) -> bool {
    let mut outcomes = vec![check_certificates(config), check_key_files(config), check_backups(config)];
    if !is_in_memory {
        outcomes.push(check_data_directory(config).or_else(excuse_if_unreadable));
    }
    for outcome in &outcomes {
        match outcome {
            Ok(warnings) => warnings.iter().for_each(|warning| complain(&format!("slipring-node: warning: {warning}"))),
            Err(error) => complain(&format!("slipring-node: {error}")),
        }
    }
    outcomes.iter().all(Result::is_ok)
}

fn check_certificates(config: &Config) -> Outcome {
    Ok(Vec::from_iter(Certificates::load(config)?.and_then(|certificates| certificates.warning())))
}

fn check_key_files(config: &Config) -> Outcome {
    read_next_secret(config)?;
    Issuers::check(config)?;
    // Loading the configuration has reported a key file that cannot be used.
    let keys = config.access_key_file().keys().unwrap_or_default();
    Ok(keys.iter().filter_map(warning_of_lists).collect())
}

/// A node starts without its backup location, because that may be away for a while.
fn check_backups(config: &Config) -> Outcome {
    let warning = |error| format!("backups and archives cannot use backup.directory: {error}");
    Ok(Vec::from_iter(check_location(config).err().map(warning)))
}

fn excuse_if_unreadable(error: StartError) -> Outcome {
    match error {
        StartError::Founding(_)
        | StartError::EarlierExpulsion(_)
        | StartError::UnknownRestoredNode(_)
        | StartError::DataDirectory(OpenError::OtherNode { .. } | OpenError::EncryptionLocked { .. }) => Err(error),
        // The node may run as another user.
        _ => Ok(vec![format!("node.data_dir was not checked: {error}")]),
    }
}

fn warning_of_lists(key: &AccessKeyPair) -> Option<String> {
    let paths = Vec::from_iter(key.rights.lists_without_grant());
    let paths = (!paths.is_empty()).then(|| paths.join(", "))?;
    Some(format!(
        "a grant on a table does not let the access key `{}` list its streams or backups: if it needs to, add the \
         ARNs that end with {paths}",
        key.id
    ))
}

fn check_data_directory(config: &Config) -> Outcome {
    let root = &config.node.data_dir;
    DataDirectory::check_owner(root, &config.node.name)?;
    let Some(file) = StateFile::Cluster.peek(root)? else { return Ok(Vec::new()) };
    let founded = parse_cluster_file(config, &file)?;
    // The id of the directory plays no part in this.
    check_founded(&identity(config, 0)?, &founded)?;
    expulsion::check(root)?;
    member_names::check_restored(config)?;
    check_replicas(config)?;
    Ok(Vec::from_iter(warning_of_zone(config, &founded)))
}

/// Refuses another N than the cluster's. A start needs this too, because the first founder would
/// build its ring with that N if its engine had no metadata. The start reports unreadable files.
pub fn check_replicas(config: &Config) -> Result<(), FoundingError> {
    let read = |file: StateFile| file.peek(&config.node.data_dir).ok().flatten();
    let Some(founded) = read(StateFile::Cluster).and_then(|file| parse_cluster_file(config, &file).ok()) else {
        return Ok(());
    };
    let of_joined = founded.joined.as_ref().map(|joined| joined.topology().ring().n());
    let of_founder = read(StateFile::Replicas).and_then(|file| serde_json::from_slice::<usize>(&file).ok());
    let configured = config.replication.n;
    match of_joined.or(of_founder) {
        Some(found) if found != configured => Err(FoundingError::OtherReplicas { found, configured }),
        _ => Ok(()),
    }
}

fn warning_of_zone(config: &Config, founded: &FoundedCluster) -> Option<String> {
    let members = founded.present();
    let joined = members.iter().find(|known| known.member.id.as_str() == config.node.name)?;
    let warning = "node.zone has changed, but the zone with which this node has joined still places its copies";
    (joined.member.zone != config.node.zone).then(|| warning.to_owned())
}
