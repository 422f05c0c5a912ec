//! The handshake that opens a connection. It establishes who the other side is, which cluster it
//! belongs to, and whether it knows the secret.
//!
//! ```text
//!  dialler                              listener
//!    "SLIP" version Hello   ────────▶      admit(Hello): name, UUID, role, identity
//!                           ◀────────   "SLIP" version Result<Welcome, Refusal>
//!    Proof                  ────────▶      (secret known? does the node run twice?)
//!                           ◀────────   Result<Ready, Refusal>, and the Welcome's cluster
//! ```
//!
//! A listener with a secret describes its cluster only after the proof. A dialler says after its
//! `Hello` that it can wait for that. Those before version 0.6.0 cannot: see `Dialler`.
//!
//! Between members, a [`Claim`] follows the `Hello` and the `Welcome` in the same message, and
//! identifies each side's process. It is encoded as a map with field names, and a build that does
//! not know it skips it.
//!
//! Version, cluster name and UUID are checked before anything else is parsed. Until `Ready`, a
//! listener reads no message longer than 64 KiB. If there is a secret, each side proves that it
//! knows it by an HMAC over both nonces. The secret itself is never sent. During a rotation, the
//! listener appends a proof of the next secret, and the dialler answers with either.

use std::sync::{Arc, PoisonError, RwLock};
use std::{fmt, io};

use hmac::{Hmac, KeyInit, Mac};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use slipring_dynamo::failure_detection::lives::Claim;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::node_id::NodeId;
use slipring_messages::cluster::{FoundedCluster, MemberAddress};
use thiserror::Error;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use uuid::Uuid;

use super::transport::{ByteStream, send};

const MAGIC: [u8; 4] = *b"SLIP";

/// The version of the handshake, the frames and the operations. Raised when an older node could
/// misunderstand a newer one.
pub const PROTOCOL_VERSION: u16 = 5;

/// The maximum length of a handshake message.
const MESSAGE_MAX_BYTES: u32 = 64 * 1024;

/// The maximum length of a welcome to a node that looks for its cluster. It has all the tables.
const METADATA_MAX_BYTES: u32 = 64 << 20;

/// The secret that the members of a cluster share. Clones see its changes.
#[derive(Clone)]
pub struct Secret(Arc<RwLock<Vec<Vec<u8>>>>);

impl Secret {
    /// Wraps the bytes of the secret file.
    pub fn new(bytes: Vec<u8>) -> Self {
        Self(Arc::new(RwLock::new(vec![bytes])))
    }

    /// Changes the secret for new connections. `next` is accepted too.
    pub fn replace(&self, current: Vec<u8>, next: Option<Vec<u8>>) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = [current].into_iter().chain(next).collect();
    }

    fn accepted(&self) -> Vec<Vec<u8>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// The role that the dialler requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// A member of the cluster, or a node that is founding it.
    Peer {
        /// Its name and address.
        member: MemberAddress,
        /// Its data directory's id.
        directory: u64,
    },
    /// An application.
    Client,
    /// The admin REPL.
    Admin,
}

impl Role {
    /// Its name in logs.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Peer { .. } => "peer",
            Self::Client => "client",
            Self::Admin => "admin",
        }
    }
}

/// The dialler's first message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The cluster's name; a client need not know it.
    pub cluster_name: Option<String>,
    /// The cluster's UUID, if the dialler knows it.
    pub cluster_uuid: Option<Uuid>,
    pub role: Role,
    /// Drawn at random for this connection.
    pub nonce: [u8; 16],
}

impl Hello {
    /// Whether the dialler is a node that looks for its cluster, and so is sent the metadata.
    pub fn is_looking(&self) -> bool {
        matches!(self.role, Role::Peer { .. }) && self.cluster_uuid.is_none()
    }
}

/// The listener's answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    /// The listener's name and address.
    pub member: MemberAddress,
    /// Its data directory's id.
    pub directory: u64,
    /// Its cluster, once that is founded.
    pub founded: Option<FoundedCluster>,
    /// Drawn at random for this connection.
    pub nonce: [u8; 16],
    /// Its proof that it knows the secret, where there is one.
    pub proof: Option<[u8; 32]>,
}

/// When a dialler learns what the listener's [`Welcome`] says about the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialler {
    /// It gets that after its proof, or no proof is needed.
    Trusted,
    /// It expects that before its proof, so any stranger can read what it gets.
    Unproved,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Proof {
    proof: Option<[u8; 32]>,
}

/// Why a listener refused a dialler. Nothing that the dialler sent has been acted on.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum Refusal {
    /// Another protocol version.
    #[error("protocol version {theirs} is not spoken here (this node speaks {PROTOCOL_VERSION})")]
    OtherVersion {
        /// The dialler's version.
        theirs: u16,
    },
    /// Another cluster's name.
    #[error("this node belongs to the cluster named `{ours}`, not `{theirs}`")]
    OtherName {
        /// The listener's cluster.
        ours: String,
        /// The dialler's cluster.
        theirs: String,
    },
    /// The same name, but another cluster.
    #[error("this node belongs to the cluster {ours}, not {theirs}: two clusters never merge")]
    OtherCluster {
        /// The listener's cluster.
        ours: Uuid,
        /// The dialler's cluster.
        theirs: Uuid,
    },
    /// Not in the list of members.
    #[error("`{node}` at {address} is not a member of this cluster")]
    NotAMember {
        /// The name it gave.
        node: NodeId,
        /// The address it gave.
        address: String,
    },
    /// Another node has that name.
    #[error("another node goes by the name `{node}`")]
    NameTaken {
        /// The name it gave.
        node: NodeId,
    },
    /// The node has a secret and the dialler did not prove that it knows it.
    #[error("the cluster secret does not match (cluster.secret_file)")]
    WrongSecret,
    /// The cluster is not founded yet.
    #[error("the cluster is being founded: {waiting_for}")]
    Founding {
        /// What the founding is waiting for.
        waiting_for: String,
    },
    /// Too many connections.
    #[error("limits.connections = {max} is reached")]
    TooManyConnections {
        /// The limit.
        max: u64,
    },
    /// The message is not a handshake.
    #[error("not a Slipring handshake")]
    NotUnderstood,
    /// The dialler is looking for its cluster, and this node reaches too few members to know that
    /// its own view is current.
    #[error(
        "this node reaches {reachable} of {members} members: it may know a cluster that is long another one, ask a member that reaches most"
    )]
    Isolated {
        /// How many members it reaches, itself and the dialler included.
        reachable: u32,
        /// How many members it knows of.
        members: u32,
    },
    /// Another process of the node was connected a moment ago. Sent only to a dialler with a
    /// [`Claim`].
    #[error("another process of `{node}` was connected from {other} until a moment ago: it has to fall silent first")]
    LifeInDoubt {
        /// The name it gave.
        node: NodeId,
        /// Where the other process runs.
        other: String,
    },
    /// Another process of the node is alive. Sent only to a dialler with a [`Claim`].
    #[error("`{node}` runs twice: another process with a copy of its data directory runs at {other}")]
    RunsTwice {
        /// The name it gave.
        node: NodeId,
        /// Where the other process runs.
        other: String,
    },
    /// The connection is not encrypted.
    #[error("the node requires TLS (tls.bridge)")]
    TlsRequired,
    /// The node's version is too old for the cluster.
    #[error("`{node}` has feature level {level}, and the cluster needs {required}: upgrade that node")]
    UpgradeNeeded { node: NodeId, level: FeatureLevel, required: FeatureLevel },
    /// The node has started from an older state of its disk.
    #[error("`{node}` has started from an older copy of its data directory")]
    RolledBack { node: NodeId },
}

/// Why the handshake failed.
#[derive(Debug, Error)]
pub enum HandshakeError {
    /// The operating system reports an error, or the other side closed the connection.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The process that answers does not speak this protocol.
    #[error("this is not a Slipring bridge port")]
    NotSlipring,
    /// The listener speaks another version.
    #[error("the node speaks protocol version {theirs}, this program speaks {PROTOCOL_VERSION}")]
    OtherVersion {
        /// The listener's version.
        theirs: u16,
    },
    /// The listener refused.
    #[error("refused: {0}")]
    Refused(#[from] Refusal),
    /// A message could not be understood or is too long.
    #[error("an unintelligible handshake")]
    NotUnderstood,
    /// The other side did not prove that it knows the secret.
    #[error("the other side does not know the cluster secret (cluster.secret_file)")]
    WrongSecret,
}

/// Performs the dialler's side of the handshake as versions before 0.6.0 do. A node with a secret
/// may tell such a dialler little, or refuse it, so use [`greet`].
pub async fn dial(
    stream: &mut (impl ByteStream + ?Sized),
    hello: &Hello,
    secret: Option<&Secret>,
) -> Result<Welcome, HandshakeError> {
    dial_as(stream, hello, None, secret).await.map(|(welcome, _)| welcome)
}

/// Like [`dial`], for a member. It sends its own [`Claim`] and returns the listener's.
pub async fn dial_as(
    stream: &mut (impl ByteStream + ?Sized),
    hello: &Hello,
    claim: Option<&Claim>,
    secret: Option<&Secret>,
) -> Result<(Welcome, Option<Claim>), HandshakeError> {
    let mut opening = preamble().to_vec();
    append_with(&mut opening, hello, claim);
    open(stream, &opening, hello, secret).await
}

/// Performs the dialler's side of the handshake. A member sends its own [`Claim`], and gets the
/// listener's. The future is `Send` if the stream is.
pub async fn greet(
    stream: &mut (impl ByteStream + ?Sized),
    hello: &Hello,
    claim: Option<&Claim>,
    secret: Option<&Secret>,
) -> Result<(Welcome, Option<Claim>), HandshakeError> {
    let can_wait = true;
    let mut opening = preamble().to_vec();
    append_parts(&mut opening, hello, claim, Some(&can_wait));
    open(stream, &opening, hello, secret).await
}

async fn open(
    stream: &mut (impl ByteStream + ?Sized),
    opening: &[u8],
    hello: &Hello,
    secret: Option<&Secret>,
) -> Result<(Welcome, Option<Claim>), HandshakeError> {
    send(stream, opening).await?;
    let theirs = read_preamble(stream).await?;
    if theirs != PROTOCOL_VERSION {
        return Err(HandshakeError::OtherVersion { theirs });
    }
    let max_bytes = if hello.is_looking() { METADATA_MAX_BYTES } else { MESSAGE_MAX_BYTES };
    let answer = read_message(stream, max_bytes).await?;
    let (welcome, theirs) = decode::<Result<Welcome, Refusal>>(&answer)?;
    let mut welcome = welcome?;
    let mut proof = None;
    if let Some(secret) = secret {
        let offered = [welcome.proof, third_part(&answer)?];
        let is_shared =
            |own: &Vec<u8>| offered.iter().any(|proof| proves(own, "listener", hello, &welcome.nonce, *proof));
        let shared = secret.accepted().into_iter().find(is_shared).ok_or(HandshakeError::WrongSecret)?;
        proof = Some(prove(&shared, "dialler", hello, &welcome.nonce));
    }
    let mut message = Vec::new();
    append(&mut message, &Proof { proof });
    send(stream, &message).await?;
    let ready = read_message(stream, max_bytes).await?;
    decode::<Result<(), Refusal>>(&ready)?.0?;
    if let Some(founded) = third_part(&ready)? {
        welcome.founded = Some(founded);
    }
    Ok((welcome, theirs))
}

/// Performs the listener's side of the handshake. `admit` decides on the `Hello`. A refusal is sent
/// before the connection is closed.
pub async fn accept(
    stream: &mut dyn ByteStream,
    secret: Option<&Secret>,
    admit: impl FnOnce(&Hello) -> Result<Welcome, Refusal>,
) -> Result<Hello, HandshakeError> {
    accept_as(stream, secret, None, admit, |_, _| Ok(())).await.map(|(hello, ())| hello)
}

/// Like [`accept`], for a member, which sends its own [`Claim`]. `enter` makes the final decision,
/// after the dialler has proved that it knows the secret.
pub async fn accept_as<T>(
    stream: &mut dyn ByteStream,
    secret: Option<&Secret>,
    claim: Option<&Claim>,
    admit: impl FnOnce(&Hello) -> Result<Welcome, Refusal>,
    enter: impl FnOnce(&Hello, Option<Claim>) -> Result<T, Refusal>,
) -> Result<(Hello, T), HandshakeError> {
    accept_warily(stream, secret, claim, |hello, _| admit(hello), enter).await
}

/// Like [`accept_as`], but `admit` also learns who can read its welcome.
pub async fn accept_warily<T>(
    stream: &mut dyn ByteStream,
    secret: Option<&Secret>,
    claim: Option<&Claim>,
    admit: impl FnOnce(&Hello, Dialler) -> Result<Welcome, Refusal>,
    enter: impl FnOnce(&Hello, Option<Claim>) -> Result<T, Refusal>,
) -> Result<(Hello, T), HandshakeError> {
    let theirs = read_preamble(stream).await?;
    send(stream, &preamble()).await?;
    if theirs != PROTOCOL_VERSION {
        return refuse(stream, Refusal::OtherVersion { theirs }).await;
    }
    let (hello, their_claim, can_wait) = match read_hello(stream).await {
        Ok(read) => read,
        Err(HandshakeError::NotUnderstood) => return refuse(stream, Refusal::NotUnderstood).await,
        Err(error) => return Err(error),
    };
    let dialler = if can_wait || secret.is_none() { Dialler::Trusted } else { Dialler::Unproved };
    let mut welcome = match admit(&hello, dialler) {
        Ok(welcome) => welcome,
        Err(refusal) => return refuse(stream, refusal).await,
    };
    let withheld = if can_wait && secret.is_some() { welcome.founded.take() } else { None };
    let secrets = secret.map(Secret::accepted).unwrap_or_default();
    let nonce = welcome.nonce;
    let mut proofs = secrets.iter().map(|secret| prove(secret, "listener", &hello, &nonce));
    welcome.proof = proofs.next();
    let mut message = Vec::new();
    append_parts(&mut message, &Ok::<_, Refusal>(welcome), claim, proofs.next().as_ref());
    send(stream, &message).await?;
    let Proof { proof } = read(stream).await?;
    if secret.is_some() && !secrets.iter().any(|secret| proves(secret, "dialler", &hello, &nonce, proof)) {
        return refuse(stream, Refusal::WrongSecret).await;
    }
    let entered = match enter(&hello, their_claim) {
        Ok(entered) => entered,
        Err(refusal) => return refuse(stream, refusal).await,
    };
    let mut ready = Vec::new();
    append_parts(&mut ready, &Ok::<_, Refusal>(()), None, withheld.as_ref());
    send(stream, &ready).await?;
    Ok((hello, entered))
}

/// Also returns whether the dialler can wait for the cluster's description.
async fn read_hello(stream: &mut dyn ByteStream) -> Result<(Hello, Option<Claim>, bool), HandshakeError> {
    let message = read_message(stream, MESSAGE_MAX_BYTES).await?;
    let (hello, claim) = decode(&message)?;
    Ok((hello, claim, third_part(&message)?.unwrap_or(false)))
}

async fn refuse<T>(stream: &mut dyn ByteStream, refusal: Refusal) -> Result<T, HandshakeError> {
    answer::<Result<(), Refusal>>(stream, &Err(refusal.clone())).await?;
    stream.shutdown().await?;
    Err(HandshakeError::Refused(refusal))
}

fn preamble() -> [u8; 6] {
    let [low, high] = PROTOCOL_VERSION.to_le_bytes();
    let [a, b, c, d] = MAGIC;
    [a, b, c, d, low, high]
}

async fn read_preamble(stream: &mut (impl ByteStream + ?Sized)) -> Result<u16, HandshakeError> {
    let mut magic = [0; 4];
    stream.read_exact(&mut magic).await?;
    if magic != MAGIC {
        return Err(HandshakeError::NotSlipring);
    }
    Ok(stream.read_u16_le().await?)
}

fn append<T: Serialize>(bytes: &mut Vec<u8>, message: &T) {
    append_with(bytes, message, None);
}

fn append_with<T: Serialize>(bytes: &mut Vec<u8>, message: &T, claim: Option<&Claim>) {
    append_parts(bytes, message, claim, None::<&()>);
}

/// A message has up to three parts. A version skips those that it does not know.
fn append_parts(bytes: &mut Vec<u8>, message: &impl Serialize, claim: Option<&Claim>, third: Option<&impl Serialize>) {
    let start = bytes.len();
    bytes.extend([0; 4]);
    bytes.extend(rmp_serde::to_vec(message).expect("a handshake is plain data"));
    if claim.is_some() || third.is_some() {
        rmp_serde::encode::write_named(bytes, &claim).expect("a claim is plain data");
    }
    if let Some(third) = third {
        rmp_serde::encode::write(bytes, third).expect("a handshake is plain data");
    }
    let length = u32::try_from(bytes.len() - start - 4).unwrap_or(u32::MAX);
    bytes[start..start + 4].copy_from_slice(&length.to_le_bytes());
}

async fn answer<T: Serialize>(stream: &mut dyn ByteStream, message: &T) -> io::Result<()> {
    let mut bytes = Vec::new();
    append(&mut bytes, message);
    send(stream, &bytes).await
}

async fn read<T: DeserializeOwned>(stream: &mut (impl ByteStream + ?Sized)) -> Result<T, HandshakeError> {
    decode(&read_message(stream, MESSAGE_MAX_BYTES).await?).map(|(message, _)| message)
}

async fn read_message(stream: &mut (impl ByteStream + ?Sized), max_bytes: u32) -> Result<Vec<u8>, HandshakeError> {
    let length = stream.read_u32_le().await?;
    if length > max_bytes {
        return Err(HandshakeError::NotUnderstood);
    }
    let mut bytes = vec![0; length as usize];
    stream.read_exact(&mut bytes).await?;
    Ok(bytes)
}

fn decode<T: DeserializeOwned>(message: &[u8]) -> Result<(T, Option<Claim>), HandshakeError> {
    super::frame::decode_with(0, message).map_err(|_| HandshakeError::NotUnderstood)
}

/// Returns what follows the claim, if anything does. A part that is not understood is an error,
/// because a node that took a cluster for absent could found a second one.
fn third_part<T: DeserializeOwned>(message: &[u8]) -> Result<Option<T>, HandshakeError> {
    let mut rest = message;
    for _ in 0..2 {
        if !rest.is_empty() {
            let mut skipping = rmp_serde::Deserializer::new(&mut rest);
            skipping.set_max_depth(super::frame::DEPTH_MAX);
            IgnoredAny::deserialize(&mut skipping).map_err(|_| HandshakeError::NotUnderstood)?;
        }
    }
    if rest.is_empty() { Ok(None) } else { decode(rest).map(|(third, _)| Some(third)) }
}

fn mac(secret: &[u8], side: &str, hello: &Hello, listener_nonce: &[u8; 16]) -> Option<Hmac<Sha256>> {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret).ok()?;
    let mut said = Vec::new();
    append(&mut said, hello);
    for part in [side.as_bytes(), &said, listener_nonce] {
        mac.update(part);
    }
    Some(mac)
}

fn prove(secret: &[u8], side: &str, hello: &Hello, listener_nonce: &[u8; 16]) -> [u8; 32] {
    mac(secret, side, hello, listener_nonce).map(|mac| mac.finalize().into_bytes().into()).unwrap_or_default()
}

fn proves(secret: &[u8], side: &str, hello: &Hello, nonce: &[u8; 16], proof: Option<[u8; 32]>) -> bool {
    mac(secret, side, hello, nonce).zip(proof).is_some_and(|(mac, proof)| mac.verify_slice(&proof).is_ok())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::{HandshakeError, Hello, MAGIC, PROTOCOL_VERSION, Refusal, Role, Secret, Welcome, accept, dial, greet};
    use slipring_dynamo::node_id::NodeId;
    use slipring_dynamo::ring::Member;
    use slipring_messages::cluster::{ClusterIdentity, FoundedCluster, MemberAddress};
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

    fn hello() -> Hello {
        Hello { cluster_name: Some("slipring".to_owned()), cluster_uuid: None, role: Role::Client, nonce: [1; 16] }
    }

    fn welcome() -> Welcome {
        let member = Member { id: NodeId::new("a").unwrap(), zone: None, weight: 1 };
        let member = MemberAddress { member, address: "127.0.0.1:7400".to_owned() };
        Welcome { member, directory: 7, founded: None, nonce: [2; 16], proof: None }
    }

    async fn meet(
        dialler: Option<Secret>,
        listener: Option<Secret>,
        verdict: Result<Welcome, Refusal>,
    ) -> (Result<Welcome, HandshakeError>, Result<Hello, HandshakeError>) {
        let (mut near, mut far) = duplex(1 << 16);
        // Each side owns its end, so that a side that fails closes the connection.
        tokio::join!(async move { dial(&mut near, &hello(), dialler.as_ref()).await }, async move {
            accept(&mut far, listener.as_ref(), |_| verdict).await
        },)
    }

    fn secret(text: &str) -> Option<Secret> {
        Some(Secret::new(text.as_bytes().to_vec()))
    }

    #[tokio::test]
    async fn both_sides_meet_with_the_same_secret_or_none() {
        for shared in [None, secret("sixteen bytes or more")] {
            let (dialled, accepted) = meet(shared.clone(), shared, Ok(welcome())).await;
            assert_eq!(dialled.unwrap().directory, 7);
            assert_eq!(accepted.unwrap(), hello());
        }
    }

    #[tokio::test]
    async fn a_wrong_or_missing_secret_is_refused() {
        let (dialled, _) = meet(secret("wrong"), secret("right"), Ok(welcome())).await;
        assert_matches!(dialled, Err(HandshakeError::WrongSecret));
        let (dialled, accepted) = meet(None, secret("right"), Ok(welcome())).await;
        assert_matches!(dialled, Err(HandshakeError::Refused(Refusal::WrongSecret)));
        assert_matches!(accepted, Err(HandshakeError::Refused(Refusal::WrongSecret)));
    }

    /// Returns the dialler's result, and all that the listener has sent.
    async fn overheard(dialler: Option<Secret>, admitted: Welcome) -> (Result<Welcome, HandshakeError>, Vec<u8>) {
        let ((mut near, mut near_tap), (mut far, mut far_tap)) = (duplex(1 << 16), duplex(1 << 16));
        let dialling = async move { greet(&mut near, &hello(), None, dialler.as_ref()).await };
        let accepting = async move { accept(&mut far, secret("right").as_ref(), |_| Ok(admitted)).await };
        let tapping = async move {
            let (mut heard, mut up, mut down) = (Vec::new(), [0; 4096], [0; 4096]);
            loop {
                tokio::select! {
                    biased;
                    read = far_tap.read(&mut down) => {
                        let Ok(count @ 1..) = read else { return heard };
                        heard.extend_from_slice(&down[..count]);
                        let _ = near_tap.write_all(&down[..count]).await;
                    }
                    read = near_tap.read(&mut up) => {
                        let Ok(count @ 1..) = read else { return heard };
                        let _ = far_tap.write_all(&up[..count]).await;
                    }
                }
            }
        };
        let (dialled, _, heard) = tokio::join!(dialling, accepting, tapping);
        (dialled.map(|(welcome, _)| welcome), heard)
    }

    #[tokio::test]
    async fn the_cluster_is_described_only_after_the_proof() {
        let founded = FoundedCluster {
            identity: ClusterIdentity { uuid: uuid::Uuid::nil(), name: "slipring".to_owned() },
            members: vec![MemberAddress { address: "hidden-host:7400".to_owned(), ..welcome().member }],
            partitions: 1,
            owners: vec![0],
            log_ids: [].into(),
            joined: None,
            replaces_lost_disk: false,
        };
        let admitted = Welcome { founded: Some(founded), ..welcome() };
        for (dialler, is_told) in [(secret("right"), true), (secret("wrong"), false), (None, false)] {
            let (dialled, heard) = overheard(dialler, admitted.clone()).await;
            assert_eq!(String::from_utf8_lossy(&heard).contains("hidden-host"), is_told);
            assert_eq!(dialled.ok().map(|welcome| welcome.founded), is_told.then(|| admitted.founded.clone()));
        }
    }

    #[tokio::test]
    async fn the_dialler_learns_why_it_is_refused() {
        let refusal = Refusal::OtherName { ours: "x".to_owned(), theirs: "y".to_owned() };
        let (dialled, _) = meet(None, None, Err(refusal.clone())).await;
        assert_matches!(dialled, Err(HandshakeError::Refused(found)) if found == refusal);
    }

    async fn after(opening: &[u8]) -> (Vec<u8>, Result<Hello, HandshakeError>) {
        let (mut near, far): (DuplexStream, DuplexStream) = duplex(1 << 16);
        near.write_all(opening).await.unwrap();
        let accepted = async {
            let mut far = far;
            accept(&mut far, None, |_| Ok(welcome())).await
        };
        let accepted = accepted.await;
        near.shutdown().await.unwrap();
        let mut answer = Vec::new();
        near.read_to_end(&mut answer).await.unwrap();
        (answer, accepted)
    }

    #[tokio::test]
    async fn another_version_is_told_so_and_garbage_is_told_nothing() {
        let (answer, accepted) = after(b"SLIP\x63\x00").await;
        assert_matches!(accepted, Err(HandshakeError::Refused(Refusal::OtherVersion { theirs: 0x63 })));
        assert!(answer.starts_with(b"SLIP") && answer[4..6] == PROTOCOL_VERSION.to_le_bytes());
        let (answer, accepted) = after(b"GET / HTTP/1.1\r\n\r\n").await;
        assert_matches!(accepted, Err(HandshakeError::NotSlipring));
        assert!(answer.is_empty());
    }

    #[tokio::test]
    async fn an_overlong_hello_is_refused_before_it_is_read() {
        let preamble = [&MAGIC[..], &PROTOCOL_VERSION.to_le_bytes(), &[0xff; 4]].concat();
        let (_, accepted) = after(&preamble).await;
        assert_matches!(accepted, Err(HandshakeError::Refused(Refusal::NotUnderstood)));
    }
}
