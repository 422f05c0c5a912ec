//! Every key of `node.toml`, declared once: type, default, unit, rule, what it does, how to choose
//! it.
//!
//! The typed fields, parsing, validation, `--check`, `docs/reference/configuration.md` and
//! `config/node.toml` follow from this list. After a change here, `SLIPRING_BLESS=1 cargo test
//! --test formats config_reference` rewrites the two files.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use super::declare::{Key, Section, declare_config};
use super::issuers::Issuer;
use super::rule::Rule;
use super::setting::{Durability, Field, LogFormat, LoggedRequests, Placement, ReadOrder, TlsMode};

const KIB: i64 = 1 << 10;
const MIB: i64 = KIB << 10;
const GIB: i64 = MIB << 10;
const TIB: i64 = GIB << 10;

/// The origins of pages that are served from the browser's own machine.
const LOOPBACK_ORIGINS: [&str; 6] = [
    "http://localhost:*",
    "http://127.0.0.1:*",
    "http://[::1]:*",
    "https://localhost:*",
    "https://127.0.0.1:*",
    "https://[::1]:*",
];

/// The most worker threads of one node.
pub(super) const WORKERS_MAX: usize = 64;

declare_config! {
    /// This node's name, its data directory, and its share of the machine.
    [node] NodeSection {
        /// The name of this node, unique in the cluster.
        name: String = "node-1".to_owned(),
            unit "", within Rule::Name { optional: false },
            choose "Pick a name that outlives the machine, such as `a` or `rack2-db1`. It appears in logs, metrics \
                and `slipring-admin`.";
        /// The directory for everything that this node stores. It is created if it is missing.
        data_dir: PathBuf = PathBuf::from("./slipring-data"),
            unit "", within Rule::Path { optional: false },
            choose "For a service, use an absolute path on a local disk. Two nodes must never share it.";
        /// The failure domain of this node, such as a rack or an availability zone. Empty means
        /// none.
        zone: Option<String> = None,
            unit "", within Rule::Name { optional: true },
            choose "Replicas are placed in different zones if there are enough. Set it on all nodes or on none.";
        /// This node's share of the partitions, relative to the other nodes. Once the node is a
        /// member, only `cluster weight` changes it.
        weight: u32 = 1,
            unit "", within Rule::Integer { min: 1, max: 64 },
            choose "Leave it at 1 if the machines are alike. A node with 2 gets twice the partitions of a node with \
                1.";
        /// The number of worker threads. 0 means one per core up to 8, or half the cores if that is
        /// more.
        workers: usize = 0,
            unit "threads", within Rule::Integer { min: 0, max: WORKERS_MAX as i64 },
            choose "Leave it at 0 on a dedicated machine. Use 1 if several nodes share a small machine. \
                The default also leaves each thread 256 MiB of `memory_bytes`.";
        /// The memory that this node stays within. Requests that do not fit wait, and are then
        /// throttled. 0 means the limit of its container or service, or else the machine's memory.
        /// On macOS it means 4 GiB. Any other value must be at least 128 MiB.
        memory_bytes: u64 = 0,
            unit "bytes", within Rule::Integer { min: 0, max: 64 * TIB },
            choose "Leave it at 0 unless the node shares its machine without such a limit. Use at least 512 MiB. \
                What the node does not need serves as page cache.";
    }

    /// The cluster that this node belongs to.
    [cluster] ClusterSection {
        /// The name of the cluster. A node refuses peers and clients that name another cluster.
        name: String = "slipring".to_owned(),
            unit "", within Rule::Name { optional: false },
            choose "Use the same name on every node. Give staging and production different names, so that they \
                cannot mix.";
        /// The AWS account in the ARNs of the DynamoDB API. A request with an ARN of another
        /// account is refused.
        account_id: String = "000000000000".to_owned(),
            unit "", within Rule::Account,
            choose "Use your application's account if it has fixed ARNs. Set it before clients store the ARNs of \
                streams or backups, because a change makes those invalid.";
        /// Bridge addresses of members of the cluster that this node will join. Without seeds, a
        /// new node founds a cluster.
        seeds: Vec<String> = Vec::new(),
            unit "", within Rule::Addresses,
            choose "One address is enough, and more help if that one is down. A node with seeds waits for \
                `slipring-admin cluster join` and never founds a cluster. Once the cluster has other members, give \
                the founder seeds too, so that it finds its cluster after losing its disk.";
        /// Bridge addresses of all nodes that found the cluster together. Empty means that this
        /// node founds it alone. A node that is not in the list uses it as its seeds.
        founders: Vec<String> = Vec::new(),
            unit "", within Rule::Addresses,
            choose "Give every node the same list of advertised addresses, and no seeds. After the first start, \
                change members with `slipring-admin cluster`, and replace this list with seeds when you do.";
        /// The nodes whose data directory was restored from a snapshot. For each new label, such a
        /// node starts once as if it had `--restored`.
        restored: Vec<String> = Vec::new(),
            unit "", within Rule::Restores,
            choose "Add an entry before the restored node starts, with a label that was never used for it. The \
                node stores the label, so the entry can stay, and all nodes can share the list.";
        /// A file with the shared secret that authenticates nodes and clients on the bridge, and
        /// encrypts it. Empty means none.
        secret_file: Option<PathBuf> = None,
            unit "", within Rule::Path { optional: true },
            choose "Set it if other machines can reach the bridge. Use the same 16 to 4,096 bytes on every node, \
                readable only by the owner (`umask 077; openssl rand -hex 32 > FILE`). If another user owns the \
                file, the node's group may read it. Read-only container mounts may have any permissions. \
                The node rereads the file, and also accepts a secret in FILE.next.";
        /// Allows listening on addresses other than loopback without authentication, and access
        /// keys without a cluster secret.
        insecure: bool = false,
            unit "", within Rule::Switch,
            choose "Leave it false unless a firewall or a private network protects the ports, because anyone who \
                reaches them can read and change everything.";
    }

    /// The bridge is the cluster port, which other nodes, `slipring-admin` and the Rust client
    /// connect to.
    [bridge] BridgeSection {
        /// The address that the bridge listens on.
        listen: SocketAddr = SocketAddr::from((Ipv4Addr::LOCALHOST, 7400)),
            unit "", within Rule::Listen,
            choose "An address other than loopback requires `cluster.secret_file` or `cluster.insecure`. With \
                0.0.0.0, also set `bridge.advertise`.";
        /// The bridge address that others connect to. Empty means `bridge.listen`.
        advertise: Option<String> = None,
            unit "", within Rule::Address,
            choose "Set it if others reach this node at a different address, as with 0.0.0.0, containers, NAT or DNS \
                names.";
        /// The largest frame that the bridge accepts. A larger one closes the connection. Between
        /// members, the limit is at least 8 MiB, which fits any write of a leader table.
        frame_max_bytes: usize = 16 << 20,
            unit "bytes", within Rule::Integer { min: MIB, max: 64 * MIB },
            choose "It limits the memory of one connection, and must fit the \
                largest item with all its siblings.";
        /// Whether a node with a secret accepts unencrypted connections of `slipring-admin` and
        /// Rust clients. Only programs that cannot encrypt make them.
        accept_plain_clients: bool = true,
            unit "", within Rule::Switch,
            choose "Turn it off once all nodes are upgraded, and `security` shows no more such connections.";
    }

    /// The HTTP port serves the DynamoDB API, the KV API, the console, `/health` and `/metrics`.
    [http] HttpSection {
        /// The address that HTTP listens on.
        listen: SocketAddr = SocketAddr::from((Ipv4Addr::LOCALHOST, 8000)),
            unit "", within Rule::Listen,
            choose "An address other than loopback requires `http.access_keys_file` or `cluster.insecure`. Set \
                `tls.http` to encrypt it. `/health` and `/metrics` need no key.";
        /// A file with the keys that requests to both APIs must be signed with. Empty means that no
        /// signature is required.
        access_keys_file: Option<PathBuf> = None,
            unit "", within Rule::Path { optional: true },
            choose "Set it if other machines can reach HTTP. It requires `cluster.secret_file`. \
                Write one line `ID SECRET ROLE [TABLE ...]` or \
                `ID SECRET policy=FILE ...` per key, optionally with `rate=N`, `tag:NAME=VALUE` and `trust=FILE`. \
                Give every node the same file, readable \
                only by the owner. Clients use them as `aws_access_key_id` and `aws_secret_access_key`. The node \
                rereads the file and its policies while it runs.";
        /// Whether `/metrics` has figures for each access key.
        key_metrics: bool = false,
            unit "", within Rule::Switch,
            choose "`/metrics` needs no key, so turn this on only if its readers may know the ids of the keys. \
                `slipring-admin top access-keys` shows the same figures in any case.";
        /// The origins of web pages that may use both APIs from a browser. `*` after a host means
        /// any port, and `["*"]` means any page.
        cors_origins: Vec<String> = LOOPBACK_ORIGINS.map(str::to_owned).to_vec(),
            unit "", within Rule::Origins,
            choose "The default allows pages from this machine, such as an application under development. `[]` \
                allows none. `[\"*\"]` requires `http.access_keys_file`, because otherwise any web page could read \
                and change everything.";
        /// The public DNS names that requests may use if there are no access keys. `*.example.com`
        /// matches all subdomains.
        hosts: Vec<String> = Vec::new(),
            unit "", within Rule::Hosts,
            choose "List the names in your clients' URLs, or in the `Host` header from your proxy. IP addresses, \
                names without a dot, private names (such as `.local`, `.internal` or `.test`) and the hosts in \
                `http.cors_origins` or the cluster's addresses need no entry. Other names are refused, to prevent \
                DNS rebinding.";
        /// Whether the node answers like DynamoDB Local where that differs from AWS. It also lowers
        /// the default of `garbage.walk_interval_s` to 1.
        like_dynamodb_local: bool = false,
            unit "", within Rule::Switch,
            choose "Turn it on only for test suites that were written for DynamoDB Local. The flag \
                `--like-dynamodb-local` does the same.";
    }

    /// The STS API on the HTTP port, which issues temporary credentials.
    [sts] StsSection {
        /// The OpenID Connect providers whose tokens `AssumeRoleWithWebIdentity` accepts.
        issuers: Vec<Issuer> = Vec::new(),
            unit "", within Rule::Issuers,
            choose "Replace this line by one `[[sts.issuers]]` table for each. `url` is the `iss` of its tokens, and \
                `audience` their `aud`. The node follows `jwks_file`, or else fetches the keys by discovery.";
    }

    /// The web console at `/console` of the HTTP port.
    [console] ConsoleSection {
        /// Whether this node serves the console.
        enabled: bool = true,
            unit "", within Rule::Switch,
            choose "The console can do what `slipring-admin` does, without the cluster's secret. Turn it off if \
                clients that must not do that have `admin` keys, or reach a node that has no access keys.";
        /// The URL at which browsers reach this node. Empty means the port of `http.listen`, on its
        /// address or else on the host of `bridge.advertise`.
        url: Option<String> = None,
            unit "", within Rule::Server,
            choose "When a node dies, its open pages link to this URL of the other members. Set it behind a proxy, \
                or if the container's port is mapped to another one.";
        /// How many simulations the console may run at the same time. 0 turns the simulator off.
        simulations: u64 = 0,
            unit "simulations", within Rule::Integer { min: 0, max: 64 },
            choose "Each one is a process of low priority that can keep four cores busy. The playground allows two.";
        /// The overview advises adding a node when every node has been this busy for five minutes.
        busy_percent: u64 = 75,
            unit "% of a core for each worker", within Rule::Integer { min: 1, max: 1_000 },
            choose "Leave room for the others to carry the load of a node that fails.";
        /// The time after which a simulation is stopped.
        simulation_timeout_s: u64 = 120,
            unit "s", within Rule::Integer { min: 1, max: 3_600 },
            choose "The longest preset takes about 12 seconds on two idle cores.";
        /// The memory at which a simulation is stopped. Only Linux enforces it.
        simulation_memory_bytes: u64 = 1_073_741_824,
            unit "bytes", within Rule::Integer { min: 1 << 20, max: 1 << 40 },
            choose "Leave this much free for each of `simulations`, beside the node's own memory.";
    }

    /// TLS with certificates, on the usual ports of HTTP and the bridge. The node rereads the files
    /// every two seconds, so a renewal needs no restart.
    [tls] TlsSection {
        /// Certificates on the bridge. "allow" and "prefer" accept connections with and without
        /// them, and "prefer" also checks them when it dials other nodes.
        bridge: TlsMode = TlsMode::Off,
            unit "", within Rule::Choice(TlsMode::CHOICES),
            choose "Leave it off unless your rules demand certificates, because `cluster.secret_file` encrypts the \
                bridge. Take a running cluster to \"require\" through \"allow\" and \"prefer\", with one rolling \
                restart for each.";
        /// HTTPS. "allow" serves HTTP too, and "require" serves only health checks and metrics
        /// without TLS.
        http: TlsMode = TlsMode::Off,
            unit "", within Rule::Choice(&["off", "allow", "require"]),
            choose "Use \"allow\" until all clients have an https endpoint.";
        /// A PEM file with this node's certificate, followed by any intermediate ones.
        certificate_file: Option<PathBuf> = None,
            unit "", within Rule::Path { optional: true },
            choose "Its subject alternative names must include the host of `bridge.advertise`, and the hosts that \
                clients connect to.";
        /// A PEM file with the certificate's private key, without a passphrase.
        key_file: Option<PathBuf> = None,
            unit "", within Rule::Path { optional: true },
            choose "It needs the same permissions as `cluster.secret_file`.";
        /// A PEM file with the certificate authorities that issue the certificates of all nodes.
        ca_file: Option<PathBuf> = None,
            unit "", within Rule::Path { optional: true },
            choose "Only the bridge needs it. List both the old and the new authority while you change it.";
    }

    /// The consistent-hashing ring that spreads keys over the nodes.
    [ring] RingSection {
        /// The number of equal slices of the ring. Nodes own and move whole partitions.
        partitions: u32 = 256,
            unit "partitions", within Rule::PowerOfTwo { min: 8, max: 16_384 },
            choose "It must be the same on every node, and cannot change after the cluster is founded. Choose at \
                least 16 for every node that the cluster may ever have. Each costs a little memory and background \
                work.";
    }

    /// The defaults for tables that do not set their own replication.
    [replication] ReplicationSection {
        /// The number of replicas of each item (N).
        n: usize = 3,
            unit "replicas", within Rule::Integer { min: 1, max: 9 },
            choose "With 3, quorums of 2 survive the loss of one node. With 5, quorums of 3 survive the loss of two. \
                A node holds at most one replica of an item.";
        /// The number of replicas that must answer a read (R).
        r: usize = 2,
            unit "replicas", within Rule::Integer { min: 1, max: 9 },
            choose "It must not exceed N. With R + W > N and strict quorums, a read sees the latest acknowledged \
                write. 1 is fastest, but may return stale data.";
        /// The number of replicas that must store a write before it is acknowledged (W).
        w: usize = 2,
            unit "replicas", within Rule::Integer { min: 1, max: 9 },
            choose "It must not exceed N. An acknowledged write survives the immediate loss of W - 1 disks.";
        /// Whether other nodes may stand in for absent replicas of `siblings` and sloppy tables.
        sloppy: bool = true,
            unit "", within Rule::Switch,
            choose "True keeps writes available while replicas are down, but reads may miss those writes until they \
                are handed over. False refuses such writes.";
    }

    /// Which replicas this node asks when it coordinates a read.
    [routing] RoutingSection {
        /// "fastest" asks the replicas that are expected to answer first, and "random" asks any.
        reads: ReadOrder = ReadOrder::Fastest,
            unit "", within Rule::Choice(ReadOrder::CHOICES),
            choose "Keep \"fastest\", which avoids slow or busy replicas. \"random\" exists for comparisons. The \
                choice does not affect consistency.";
    }

    /// This node's disk and caches.
    [storage] StorageSection {
        /// "always" syncs a write to disk before acknowledging it. "interval" syncs it up to
        /// `sync_interval_ms` later.
        durability: Durability = Durability::Always,
            unit "", within Rule::Choice(Durability::CHOICES),
            choose "Keep \"always\" for data that you cannot write again. \"interval\" is faster on slow disks, but \
                a power failure on W nodes at once can lose acknowledged writes.";
        /// The time between syncs with `durability = "interval"`.
        sync_interval_ms: u64 = 100,
            unit "ms", within Rule::Integer { min: 1, max: 60_000 },
            choose "A power failure can lose this much time's writes. It has no effect with \"always\".";
        /// The part of `node.memory_bytes` for the record cache. 0 means a sixteenth, up to 96 MiB.
        cache_bytes: u64 = 0,
            unit "bytes", within Rule::Integer { min: 0, max: TIB },
            choose "Make it large enough for frequently read items. Requests get what the caches leave.";
        /// The part of `node.memory_bytes` for the storage engine's block cache. 0 means a
        /// sixteenth.
        engine_cache_bytes: u64 = 0,
            unit "bytes", within Rule::Integer { min: 0, max: TIB },
            choose "Leave it at 0, because the page cache backs it. The memory is allocated only as the cache fills.";
        /// The part of `node.memory_bytes` for the vectors that searches compare. 0 means about
        /// 3 %.
        vector_cache_bytes: u64 = 0,
            unit "bytes", within Rule::Integer { min: 0, max: TIB },
            choose "Allow four bytes for each dimension and 200 more for each vector. The memory is allocated only \
                as searches fill it.";
        /// The most reads that the node has under way at its disk. Each takes a thread.
        reader_threads: usize = 32,
            unit "", within Rule::Integer { min: 8, max: 1_024 },
            choose "Multiply the reads per second that the disk can serve by the seconds that one takes. 32 is \
                enough for 32,000 reads per second of 1 ms each.";
        /// The free disk space below which the node refuses writes, so that it can still delete
        /// items and reclaim their space. 0 means a part of the disk that suits its size.
        reserve_bytes: u64 = 0,
            unit "bytes", within Rule::Integer { min: 0, max: 1024 * TIB },
            choose "Leave it at 0, which keeps a tenth of a disk of up to 40 GiB, and a fiftieth of one from \
                200 GiB. With less, a full disk may need more space before it can be emptied.";
        /// Declares that the disk of `node.data_dir` is encrypted. It encrypts nothing itself.
        encrypted: bool = false,
            unit "", within Rule::Switch,
            choose "Set it if a cloud, ZFS or the drive encrypts the disk, so that tables may have an \
                `SSESpecification`. The node detects fscrypt and dm-crypt without it.";
    }

    /// Timeouts, and the load at which a node answers `Overloaded`.
    [limits] LimitsSection {
        /// The time after which a request fails if it has not reached its quorum.
        request_timeout_ms: u64 = 2000,
            unit "ms", within Rule::Integer { min: 10, max: 600_000 },
            choose "Use at least five times the usual latency of requests, or they are throttled early, but less \
                than half of your clients' timeout.";
        /// The number of requests that one worker coordinates at a time. More are refused as
        /// `Overloaded`.
        inflight_requests: usize = 4096,
            unit "requests per worker", within Rule::Integer { min: 1, max: 1_000_000 },
            choose "Use four times the product of a worker's throughput and latency.";
        /// The number of connections that the bridge and HTTP each serve at a time. More are
        /// refused as `overloaded`. The links between members do not count.
        connections: usize = 1024,
            unit "connections", within Rule::Integer { min: 1, max: 1_000_000 },
            choose "Use more than all clients open together. If the open-file limit is too low, the node serves \
                fewer, and `slipring-admin status` says so. Other nodes can always connect. One of several access \
                keys gets at most three quarters.";
        /// How long a stopping node keeps serving while `/health` already answers 503.
        stop_notice_ms: u64 = 1000,
            unit "ms", within Rule::Integer { min: 0, max: 600_000 },
            choose "Use more than your load balancer's check interval times its failure threshold, and at most half \
                of `stop_timeout_ms`. The node skips this if nothing has requested `/health` in the last minute.";
        /// The deadline for a graceful shutdown, including the notice. Requests that are still
        /// running then are aborted.
        stop_timeout_ms: u64 = 9000,
            unit "ms", within Rule::Integer { min: 0, max: 3_600_000 },
            choose "Use more than `stop_notice_ms` plus `request_timeout_ms`, but less than your service manager \
                waits: 10 s for Docker, 30 s for Kubernetes, 90 s for systemd.";
        /// The number of messages in flight on one link to a peer. More are refused as
        /// `Overloaded`.
        peer_inflight: usize = 4096,
            unit "messages per link", within Rule::Integer { min: 1, max: 1_000_000 },
            choose "Raise it for high-latency links. Lower it to limit the memory that a slow peer ties up.";
        /// The number of queries that one worker runs at a time over HTTP, and likewise of scans
        /// and of batch or transactional gets. More wait for up to `request_timeout_ms`, and are
        /// then throttled. While one table takes all of this number, others may still run an eighth
        /// of it.
        large_reads: usize = 32,
            unit "requests per worker", within Rule::Integer { min: 1, max: 1_000_000 },
            choose "Raise it for small reads from distant replicas.";
        /// The number of concurrent long polls (`wait_ms`) in the KV API. More are refused as
        /// `overloaded`.
        long_polls: usize = 1024,
            unit "requests per worker", within Rule::Integer { min: 0, max: 1_000_000 },
            choose "Each holds a connection and costs about one quorum read per second. 0 disables long polling. One \
                of several access keys gets at most three quarters.";
        /// The node logs a warning if an item has more siblings than this.
        siblings_warn: usize = 25,
            unit "siblings per item", within Rule::Integer { min: 1, max: 10_000 },
            choose "It must not exceed `siblings_max`. Many siblings mean that clients write without the context of \
                a read.";
        /// The node refuses a write that would give an item more siblings than this.
        siblings_max: usize = 100,
            unit "siblings per item", within Rule::Integer { min: 1, max: 10_000 },
            choose "Make it high enough for normal bursts. A refused write succeeds with the context of a new read.";
        /// The disk space for hints for one absent node. Beyond it, the missed writes are marked
        /// for repair instead.
        hints_max_bytes: u64 = 1 << 30,
            unit "bytes", within Rule::Integer { min: MIB, max: TIB },
            choose "Use the bytes written per second, times the longest usual outage, divided by the number of \
                nodes.";
        /// How far a node's clock may differ from the median of all nodes' clocks. Beyond that, the
        /// node uses the median. It also refuses a context that is further than this in the future.
        max_clock_skew_ms: u64 = 500,
            unit "ms", within Rule::Integer { min: 10, max: 60_000 },
            choose "Use much more than your time synchronisation guarantees. 500 is generous with NTP.";
    }

    /// Hints are writes that a node stores for another node that is down, and delivers when that
    /// node is back.
    [hinted_handoff] HintedHandoffSection {
        /// The age at which a hint is discarded, provided that W primaries have its write. The
        /// missed write is then marked for repair.
        max_age_s: u64 = 3 * 3600,
            unit "s", within Rule::Integer { min: 1, max: 10 * 365 * 24 * 3600 },
            choose "Make it longer than usual outages. After a longer outage, comparing replicas is cheaper than \
                delivering every missed write.";
        /// The minimum rate at which hints are delivered, even if client requests slow down.
        rate_min: u32 = 100,
            unit "hints per second", within Rule::Integer { min: 1, max: 1_000_000 },
            choose "It guarantees that hints drain, so choose a rate that never hurts.";
        /// The maximum rate at which hints are delivered.
        rate_max: u32 = 20_000,
            unit "hints per second", within Rule::Integer { min: 1, max: 10_000_000 },
            choose "It must be at least `rate_min`. Between the two, hints yield to clients like all background work.";
    }

    /// How quickly a node detects that another is down.
    [failure_detection] FailureDetectionSection {
        /// The time between probes. Each probe goes to the next member.
        probe_interval_ms: u64 = 500,
            unit "ms", within Rule::Integer { min: 50, max: 60_000 },
            choose "Use at least three times `probe_timeout_ms`. A shorter interval detects failures sooner, but \
                sends more messages.";
        /// The time between probes while a member is suspected. 0 means `probe_interval_ms`.
        suspect_probe_interval_ms: u64 = 0,
            unit "ms", within Rule::Integer { min: 0, max: 60_000 },
            choose "Leave it at 0. The experiment `gossip.toml` shows that a shorter interval costs messages and \
                detects a failure no sooner.";
        /// The time after which the node asks other members to probe a member that has not
        /// answered.
        probe_timeout_ms: u64 = 150,
            unit "ms", within Rule::Integer { min: 5, max: 30_000 },
            choose "Make it longer than nearly all round trips between members; see `slipring-admin links`.";
        /// How long a suspected member has to respond before the cluster marks it down.
        suspicion_ms: u64 = 2500,
            unit "ms", within Rule::Integer { min: 100, max: 600_000 },
            choose "Make it longer than the longest pause of a healthy node. It is most of the detection time. A \
                broken connection is avoided at once regardless.";
        /// Whether a node that is far slower than its peers gives up its leaderships and fails
        /// `/health`. `settings set` overrides it on all members.
        shed_sick_nodes: bool = true,
            unit "", within Rule::Switch,
            choose "Turn it off if a slow node must keep leading. `status` still names such a node, and reads \
                still avoid it.";
    }

    /// Replicas compare their records in the background and repair the differences.
    [anti_entropy] AntiEntropySection {
        /// Whether the node keeps digests, compares them with other replicas, and repairs
        /// differences.
        enabled: bool = true,
            unit "", within Rule::Switch,
            choose "Leave it true, because nothing else repairs items that are never read. While it is off, every \
                start reads all records to count them. If you turn it back on, the node reads them once more.";
        /// Every partition is compared with each of its other replicas within this time.
        interval_s: u64 = 600,
            unit "s", within Rule::Integer { min: 1, max: 7 * 86_400 },
            choose "Comparing equal replicas takes one small message, so short intervals are cheap. Known \
                differences are repaired at once.";
        /// Every record and every file on this disk is verified within this time.
        audit_interval_s: u64 = 7 * 86_400,
            unit "s", within Rule::Integer { min: 1, max: 365 * 86_400 },
            choose "This finds bit rot in data that is never read. Each audit reads all of the node's data twice.";
        /// The maximum rate at which this node transfers or audits records for repair.
        records_per_s: u64 = 10_000_000,
            unit "records per second", within Rule::Integer { min: 1, max: 10_000_000 },
            choose "Leave it alone, because background work yields to clients by itself. A lower value also slows \
                down moves and the refill of a lost disk.";
        /// The maximum rate at which this node transfers or audits bytes for repair.
        bytes_per_s: u64 = 100 << 30,
            unit "bytes per second", within Rule::Integer { min: 64 * KIB, max: 100 * GIB },
            choose "Set it only for a node with a slower disk or link than the others. The cluster's setting \
                `background.bytes_per_s` limits all nodes.";
    }

    /// The background removal of expired values and tombstones.
    [garbage] GarbageSection {
        /// The pause between passes over tombstones, expiring values, and items whose TTL attribute
        /// is due.
        walk_interval_s: u64 = 60,
            unit "s", within Rule::Integer { min: 1, max: 7 * 86_400 },
            choose "It determines how soon items with a TTL attribute are deleted and disk space is reclaimed. \
                Values with `ttl_ms` are hidden on time regardless.";
        /// How long an expired value stays on disk. Reads hide it at once. The longest value of any
        /// member holds.
        expired_min_age_s: u64 = 3_600,
            unit "s", within Rule::Integer { min: 0, max: 365 * 86_400 },
            choose "If all clocks jump ahead, values that expired wrongly come back once the clocks are corrected, \
                provided that they are still on disk. Shorten it if expired values use much disk space.";
        /// The minimum age at which a tombstone is removed, once no node has the versions that it
        /// deleted. The longest value of any member holds.
        tombstones_min_age_s: u64 = 86_400,
            unit "s", within Rule::Integer { min: 1, max: 10 * 365 * 86_400 },
            choose "Make it longer than the age of any data directory copy that you might start a node from, because \
                such a copy lacks later deletes.";
        /// How often a node rewrites the files that hold deleted or overwritten data, so that none
        /// of it stays. With 0, only `purge` does that.
        erase_interval_s: u64 = 604_800,
            unit "s", within Rule::Integer { min: 0, max: 365 * 86_400 },
            choose "Shorten it if deleted data must go sooner. Each time, a node writes 64 MB and at most all of its \
                data once.";
    }

    /// The streams of tables.
    [streams] StreamsSection {
        /// How long a stream keeps its records. The longest value of any member holds, unless
        /// `settings set` overrides it.
        retention_s: u64 = 86_400,
            unit "s", within Rule::Integer { min: 1, max: 365 * 86_400 },
            choose "Make it longer than any outage of a consumer. DynamoDB keeps records for 24 hours.";
        /// The most bytes that one stream keeps, divided evenly among its shards. Beyond that, its
        /// oldest records are removed early. The greatest value of any member holds, unless
        /// `settings set` overrides it.
        max_bytes: u64 = 10 << 30,
            unit "bytes", within Rule::Integer { min: MIB, max: 10_000 * GIB },
            choose "Allow for all changes within `streams.retention_s`. Each replica of a shard needs this space.";
        /// The number of shards of a stream that a DynamoDB client turns on through this node.
        shards: u16 = 1,
            unit "", within Rule::Integer { min: 1, max: 100 },
            choose "Keep 1, because many consumers read only the first shard. More shards spread the work of a busy \
                stream over the nodes, and over its consumers.";
        /// How long a shard of the DynamoDB API stays open before its child follows it. 0 means
        /// that shards never close.
        shard_lifetime_s: u64 = 0,
            unit "s", within Rule::Integer { min: 0, max: 365 * 86_400 },
            choose "Set it for consumers that read only closed shards, such as Singer's `tap-dynamodb`. DynamoDB \
                closes a shard after about 14,400 s.";
        /// The file of triggers, which post the changes of tables to URLs. It is reread when it
        /// changes. Use the same content on every node.
        triggers_file: Option<PathBuf> = None,
            unit "", within Rule::Path { optional: true },
            choose "Set it to run handlers that were written for AWS Lambda.";
    }

    /// Backups, and the archives for point-in-time recovery.
    [backup] BackupSection {
        /// The folder for backups, created if it is missing, or a bucket as `s3://BUCKET/PREFIX`.
        /// Empty means that this node takes no backups. An in-memory node defaults to `memory://`.
        directory: Option<PathBuf> = None,
            unit "", within Rule::Path { optional: true },
            choose "Give all nodes the same shared folder or bucket, on a different disk from `node.data_dir`.";
        /// The address of the S3-compatible server. Empty means Amazon S3 in `backup.s3_region`.
        s3_endpoint: Option<String> = None,
            unit "", within Rule::Server,
            choose "It applies only if `backup.directory` begins with `s3://`. With `http://`, backups cross the \
                network unencrypted.";
        /// The region that requests to the bucket are signed for.
        s3_region: String = "us-east-1".to_owned(),
            unit "", within Rule::Name { optional: false },
            choose "Use the bucket's region. Most self-hosted servers accept any.";
        /// A file with the bucket's access key: one line `ID SECRET`, or `ID SECRET SESSION_TOKEN`
        /// for a temporary key. The node reads it for each request.
        s3_key_file: Option<PathBuf> = None,
            unit "", within Rule::Path { optional: true },
            choose "Make it readable only by the owner. The key needs permission to list, read, write and delete \
                under the prefix.";
        /// A file with the keys that encrypt backups and archives, one on each line. The first
        /// encrypts, and all decrypt. Empty means no encryption.
        encryption_key_file: Option<PathBuf> = None,
            unit "", within Rule::Path { optional: true },
            choose "Make it with `umask 077; openssl rand -hex 32 > FILE`, and keep a copy outside the cluster: \
                without it, the backups are lost. It needs a `directory` without plain backups. The node rereads the \
                file while it runs.";
        /// The timeout for one request to the bucket. After a transient error, the node retries for
        /// three times as long, and for at least 15 seconds.
        s3_timeout_ms: u64 = 60_000,
            unit "ms", within Rule::Integer { min: 100, max: 3_600_000 },
            choose "Allow enough time to transfer 32 MiB when the network is at its slowest.";
        /// The node backs up all tables once per period of this length. Periods are aligned to
        /// midnight UTC, or to 1970 if they exceed a day. 0 disables scheduled backups.
        interval_s: u64 = 0,
            unit "s", within Rule::Integer { min: 0, max: 366 * 86_400 },
            choose "Set it on all nodes, which then take one backup per period between them. Backups are \
                incremental, so 3600 (hourly) is cheap.";
        /// How many of the latest scheduled backups are kept. Manual backups are never deleted
        /// automatically.
        keep_last: usize = 3,
            unit "", within Rule::Integer { min: 1, max: 10_000 },
            choose "Keep enough that you notice a mistake before the last good backup is deleted. A backup stays while \
                the `keep_` settings of any member keep it.";
        /// The last scheduled backup of each day is also kept, for this many days.
        keep_daily: usize = 7,
            unit "days", within Rule::Integer { min: 0, max: 10_000 },
            choose "Days without a backup do not count. The last backup of a dropped table is kept as long.";
        /// The last scheduled backup of each week is also kept, for this many weeks.
        keep_weekly: usize = 4,
            unit "weeks", within Rule::Integer { min: 0, max: 10_000 },
            choose "More weeks cost little if the data changes little. The last backup of a dropped table is kept as \
                long.";
        /// The maximum rate at which a backup, a restore or an archive's copy reads records.
        records_per_s: u64 = 200_000,
            unit "records per second", within Rule::Integer { min: 100, max: 100_000_000 },
            choose "Below it, a backup yields to clients like all background work.";
        /// The maximum rate at which a backup, a restore or an archive's copy reads bytes.
        bytes_per_s: u64 = 256 << 20,
            unit "bytes per second", within Rule::Integer { min: 1 << 20, max: 1 << 40 },
            choose "It works like `backup.records_per_s`, and is the effective limit for large items.";
        /// How often the changes of archived tables are written to `backup.directory`.
        archive_interval_s: u64 = 30,
            unit "s", within Rule::Integer { min: 1, max: 120 },
            choose "Losing the whole cluster loses up to two intervals of writes. Each interval with changes creates \
                a file.";
        /// The disk space for changes that are not archived yet. Beyond it, writes continue, but
        /// the archive gets a gap.
        log_max_bytes: u64 = 1 << 30,
            unit "bytes", within Rule::Integer { min: 1024, max: 1 << 40 },
            choose "Allow for this node's writes during the longest outage of `backup.directory`.";
    }

    /// Balancing moves partitions so that each node's load is within 15 % of the share that its
    /// weight gives it.
    [balancing] BalancingSection {
        /// The reaction to an imbalance: "off" does nothing, "propose" logs that `cluster
        /// rebalance` would help, and "auto" moves partitions.
        placement: Placement = Placement::Propose,
            unit "", within Rule::Choice(Placement::CHOICES),
            choose "Review some proposals before you choose \"auto\". Data moves at the rates of anti-entropy.";
        /// How long a node must be continuously out of balance before the cluster reacts.
        patience_s: u64 = 60,
            unit "s", within Rule::Integer { min: 1, max: 7 * 86_400 },
            choose "Make it longer than your bursts of load, and longer than moving partitions takes.";
        /// How much replica requests count in a node's load, relative to the other two weights.
        requests_weight: u32 = 4,
            unit "", within Rule::Integer { min: 0, max: 1_000 },
            choose "If all three weights are 0, only requests count.";
        /// How much the bytes of replica requests count in a node's load.
        bytes_weight: u32 = 2,
            unit "", within Rule::Integer { min: 0, max: 1_000 },
            choose "Raise it if item sizes vary widely and disks or networks are the bottleneck.";
        /// How much CPU time counts in a node's load. It is ignored if any node does not report its
        /// CPU time.
        cpu_weight: u32 = 1,
            unit "", within Rule::Integer { min: 0, max: 1_000 },
            choose "Raise it if the machines differ. Use 0 if clients connect to only a few nodes, because moving \
                partitions does not move the work of coordinating.";
    }

    /// What the node logs, and in which format.
    [log] LogSection {
        /// Which lines are logged, in the syntax of `tracing`: one level, or levels by module.
        filter: String = "info,fjall=warn,lsm_tree=warn,actix_server=warn".to_owned(),
            unit "", within Rule::Filter,
            choose "Use `info` in production, `info,slipring=debug` for details of repairs and retries, or `warn` for \
                problems only. The request log has the target `slipring::requests`.";
        /// The format of log lines.
        format: LogFormat = LogFormat::Text,
            unit "", within Rule::Choice(LogFormat::CHOICES),
            choose "Use \"text\" for people and \"json\" for log collectors.";
        /// Which requests of the two HTTP APIs are logged. Problems are the requests that are slow,
        /// fail with a status from 500, or are abandoned by their client.
        requests: LoggedRequests = LoggedRequests::Problems,
            unit "", within Rule::Choice(LoggedRequests::CHOICES),
            choose "Use \"all\" only for a while, because a line costs about as much as a small read.";
        /// A request that takes longer than this is slow. 0 means that none is.
        slow_request_ms: u64 = 500,
            unit "ms", within Rule::Integer { min: 0, max: 3_600_000 },
            choose "Set it to the latency at which your users would notice.";
    }
}
