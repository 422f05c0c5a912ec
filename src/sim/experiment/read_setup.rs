//! Parses the sections that describe a cluster and its workload, and checks that they can work.

use slipring_config::ReadOrder;

use super::document::Part;
use super::keys::KeyChoice;
use super::plan::{
    Coordinator, Cpu, DiskTime, Failures, FaultKind, Gossip, LinkTime, Loss, Mode, Observe, Operation, Order, Routing,
    ScriptedRequest, Setup, Shape, SlowNode, Spread, Workload,
};

/// The limit on nodes, because all of them run on one thread.
pub(super) const NODES_MAX: u64 = 128;

/// The limit on a latency or pause, because requests time out beyond it.
const WAIT_MAX_MS: u64 = 1_000;

/// The limit on a ring's partitions.
pub(super) const PARTITIONS_MAX: u64 = 1 << 12;

/// The limit on requests of one kind in one case.
pub(super) const REQUESTS_MAX: u64 = 1_000_000;

/// The limit on a point in time, and on the duration of a fault.
pub(super) const TIME_MAX_MS: u64 = 3_600_000;

/// The limit on a coordinator's timeout, which must end before the client's.
const TIMEOUT_MAX_MS: u64 = 8_000;

/// The faults that need no further key.
pub(super) const OUTAGES: [(&str, FaultKind); 5] = [
    ("crash", FaultKind::Crash),
    ("pause", FaultKind::Pause),
    ("cut", FaultKind::Cut),
    ("slow", FaultKind::Slow),
    ("sick", FaultKind::Sick),
];

#[derive(Clone, Copy)]
enum ChoiceWord {
    Uniform,
    Hotspot,
    Zipf,
}

/// Reads a setup from `part`, with defaults from `base`.
pub(super) fn setup(part: &Part<'_>, base: &Setup) -> Setup {
    let mut setup = Setup {
        cluster: shape(&part.part("cluster"), base.cluster),
        link: link(&part.part("link"), base.link),
        client_link: link(&part.part("client_link"), base.client_link),
        disk: disk(&part.part("disk"), base.disk),
        cpu: cpu(&part.part("cpu"), base.cpu),
        slow_node: slow_node(&part.part("slow_node"), base.slow_node),
        routing: routing(&part.part("routing"), base.routing),
        workload: workload(&part.part("workload"), &base.workload),
        faults: Vec::new(),
        failures: failures(&part.part("failures"), base.failures),
        network: loss(&part.part("network"), base.network),
        gossip: gossip(&part.part("gossip"), base.gossip),
        requests: base.requests.clone(),
        observe: observe(&part.part("observe"), base.observe),
    };
    let nodes = setup.cluster.nodes as u64;
    setup.requests.extend(part.parts("request").iter().map(|request| scripted(request, nodes)));
    let Setup { workload, requests, .. } = &mut setup;
    if let Some(last_client) = requests.iter().map(|request| request.client).max() {
        let count = |kind| requests.iter().filter(|request| request.kind == kind).count();
        (workload.puts, workload.gets) = (count(Operation::Put), count(Operation::Get));
        (workload.clients, workload.keys, workload.order) = (last_client + 1, 1, Order::Mixed);
    } else if workload.order == Order::Pairs {
        (workload.gets, workload.keys) = (workload.puts, workload.puts.max(1));
    }
    setup
}

fn scripted(part: &Part<'_>, nodes: u64) -> ScriptedRequest {
    let request = ScriptedRequest {
        at_ms: part.whole("at_ms", 0..=TIME_MAX_MS, 0),
        client: part.whole("client", 0..=9, 0) as usize,
        kind: part.choice("kind", &[("get", Operation::Get), ("put", Operation::Put)], Operation::Get),
        node: part.whole("node", 0..=nodes - 1, 0) as usize,
        value: part.text("value", ""),
        note: part.text("note", ""),
    };
    part.finish();
    request
}

fn failures(part: &Part<'_>, base: Failures) -> Failures {
    let failures = Failures {
        kind: part.choice("kind", &OUTAGES, base.kind),
        down: part.whole("down", 0..=NODES_MAX, base.down as u64) as usize,
        per_second: part.number("per_second", 0.0..=1_000.0, base.per_second),
        for_ms: part.whole("for_ms", 1..=TIME_MAX_MS, base.for_ms),
    };
    part.finish();
    failures
}

fn loss(part: &Part<'_>, base: Loss) -> Loss {
    // At 50 %, the doubling retransmission timeout has no finite mean.
    let loss = Loss { loss_percent: part.small("loss_percent", 0..=40, base.loss_percent) };
    part.finish();
    loss
}

fn gossip(part: &Part<'_>, base: Gossip) -> Gossip {
    let gossip = Gossip {
        enabled: part.flag("enabled", base.enabled),
        interval_ms: part.whole("interval_ms", 50..=60_000, base.interval_ms),
    };
    part.finish();
    gossip
}

fn observe(part: &Part<'_>, base: Observe) -> Observe {
    let observe = Observe {
        timeline: part.flag("timeline", base.timeline),
        timeline_from_ms: part.whole("timeline_from_ms", 0..=TIME_MAX_MS, base.timeline_from_ms),
        convergence: part.flag("convergence", base.convergence),
    };
    part.finish();
    observe
}

fn shape(part: &Part<'_>, base: Shape) -> Shape {
    let nodes = part.whole("nodes", 1..=NODES_MAX, base.nodes as u64) as usize;
    let shape = Shape {
        nodes,
        n: part.small("n", 1..=9, base.n),
        r: part.small("r", 1..=9, base.r),
        w: part.small("w", 1..=9, base.w),
        sloppy: part.choice("quorum", &[("sloppy", true), ("strict", false)], base.sloppy),
        partitions: part.power_of_two("partitions", 8..=PARTITIONS_MAX, base.partitions),
        mode: part.choice(
            "mode",
            &[("siblings", Mode::Siblings), ("lww", Mode::Lww), ("leader", Mode::Leader)],
            base.mode,
        ),
        read_timeout_ms: part.small("read_timeout_ms", 1..=TIMEOUT_MAX_MS, base.read_timeout_ms),
        write_timeout_ms: part.small("write_timeout_ms", 1..=TIMEOUT_MAX_MS, base.write_timeout_ms),
    };
    part.finish();
    shape
}

/// Checks that the settings of a cluster are consistent with each other.
pub(super) fn check(part: &Part<'_>, setup: &Setup) {
    check_cluster(&part.part("cluster"), setup);
    let nodes = setup.cluster.nodes;
    if setup.failures.down >= nodes {
        part.part("failures").contradicts("down", setup.failures.down, format!("0..={} (nodes = {nodes})", nodes - 1));
    }
    if let Some(request) = setup.requests.iter().find(|request| request.node >= nodes) {
        let allowed = format!("more than {0} (a request goes to node {0})", request.node);
        part.part("cluster").contradicts("nodes", nodes, allowed);
    }
    let DiskTime { sync_least_ms, sync_most_ms } = setup.disk;
    if sync_least_ms > sync_most_ms {
        let allowed = format!("at least {sync_least_ms} (sync_least_ms = {sync_least_ms})");
        part.part("disk").contradicts("sync_most_ms", sync_most_ms, allowed);
    }
    let slow = setup.slow_node.node;
    if slow >= nodes {
        part.part("slow_node").contradicts("node", slow, format!("0..={} (nodes = {nodes})", nodes - 1));
    }
}

fn check_cluster(part: &Part<'_>, setup: &Setup) {
    let Shape { nodes, n, r, w, partitions, mode, read_timeout_ms, write_timeout_ms, .. } = setup.cluster;
    if usize::from(n) > nodes {
        part.contradicts("n", n, format!("1..={nodes} (nodes = {nodes})"));
    }
    if (partitions as usize) < nodes {
        part.contradicts("partitions", partitions, format!("at least {nodes}, so that every node owns one"));
    }
    let (majority, round_trip_ms) = (n / 2 + 1, 2 * setup.link.least_ms);
    let quorums = [("r", r, "read_timeout_ms", read_timeout_ms), ("w", w, "write_timeout_ms", write_timeout_ms)];
    for (name, count, timeout, timeout_ms) in quorums {
        if count > n {
            part.contradicts(name, count, format!("1..={n} (n = {n})"));
        } else if mode == Mode::Leader && count != majority && count != 1 {
            part.contradicts(name, count, format!("1 or {majority}, because a leader table uses a majority of n"));
        }
        if count > 1 && u64::from(timeout_ms) < round_trip_ms {
            let allowed = format!("at least {round_trip_ms}, the shortest round trip between two nodes");
            part.contradicts(timeout, timeout_ms, allowed);
        }
    }
}

fn link(part: &Part<'_>, base: LinkTime) -> LinkTime {
    let shapes = [
        ("uniform", Spread::Uniform),
        ("exponential", Spread::Exponential),
        ("normal", Spread::Normal),
        ("fixed", Spread::Fixed),
    ];
    let link = LinkTime {
        least_ms: part.whole("least_ms", 0..=WAIT_MAX_MS, base.least_ms),
        shape: part.choice("shape", &shapes, base.shape),
        spread_ms: part.number("spread_ms", 0.0..=WAIT_MAX_MS as f64, base.spread_ms),
        mean_ms: part.number("mean_ms", 0.0..=WAIT_MAX_MS as f64, base.mean_ms),
        requests_only: part.flag("requests_only", base.requests_only),
    };
    part.finish();
    link
}

fn disk(part: &Part<'_>, base: DiskTime) -> DiskTime {
    let disk = DiskTime {
        sync_least_ms: part.whole("sync_least_ms", 0..=WAIT_MAX_MS, base.sync_least_ms),
        sync_most_ms: part.whole("sync_most_ms", 0..=WAIT_MAX_MS, base.sync_most_ms),
    };
    part.finish();
    disk
}

fn cpu(part: &Part<'_>, base: Cpu) -> Cpu {
    let cpu = Cpu {
        per_message_us: part.number("per_message_us", 0.0..=1e6, base.per_message_us),
        per_kib_us: part.number("per_kib_us", 0.0..=1e6, base.per_kib_us),
    };
    part.finish();
    cpu
}

fn slow_node(part: &Part<'_>, base: SlowNode) -> SlowNode {
    let slow = SlowNode {
        node: part.whole("node", 0..=NODES_MAX - 1, base.node as u64) as usize,
        cpu_times: part.number("cpu_times", 1.0..=1e6, base.cpu_times),
        link_times: part.number("link_times", 1.0..=1e6, base.link_times),
    };
    part.finish();
    slow
}

fn routing(part: &Part<'_>, base: Routing) -> Routing {
    let words = [ReadOrder::Fastest, ReadOrder::Random].map(|reads| (reads.as_str(), reads));
    let routing = Routing { reads: part.choice("reads", &words, base.reads) };
    part.finish();
    routing
}

fn workload(part: &Part<'_>, base: &Workload) -> Workload {
    let count = |name, most, base: usize| part.whole(name, 1..=most, base as u64) as usize;
    let workload = Workload {
        clients: count("clients", 10_000, base.clients),
        batch: count("batch", 1_000, base.batch),
        pause_ms: part.whole("pause_ms", 0..=60_000, base.pause_ms),
        puts: part.whole("puts", 0..=REQUESTS_MAX, base.puts as u64) as usize,
        gets: part.whole("gets", 0..=REQUESTS_MAX, base.gets as u64) as usize,
        order: part.choice(
            "order",
            &[("phases", Order::Phases), ("mixed", Order::Mixed), ("pairs", Order::Pairs)],
            base.order,
        ),
        keys: count("keys", REQUESTS_MAX, base.keys),
        choice: key_choice(part, base.choice),
        value_bytes: part.whole("value_bytes", 0..=300_000, base.value_bytes as u64) as usize,
        coordinator: part.choice(
            "coordinator",
            &[
                ("any", Coordinator::Any),
                ("primary", Coordinator::Primary),
                ("not_slow", Coordinator::NotSlow),
                ("healthy", Coordinator::Healthy),
                ("not_primary", Coordinator::NotPrimary),
            ],
            base.coordinator,
        ),
        key: part.text("key", &base.key),
        value: part.text("value", &base.value),
        attempts: count("attempts", 100, base.attempts),
        get_after_ms: part.wholes("get_after_ms", 0..=60_000, &base.get_after_ms),
        preload: part.flag("preload", base.preload),
    };
    part.finish();
    workload
}

fn key_choice(part: &Part<'_>, base: KeyChoice) -> KeyChoice {
    let (mut word, mut hot_keys, mut hot_requests, mut power) = (ChoiceWord::Uniform, 1.0, 50.0, 1.0);
    match base {
        KeyChoice::Uniform => {}
        KeyChoice::Hotspot { hot_keys_percent, hot_requests_percent } => {
            (word, hot_keys, hot_requests) = (ChoiceWord::Hotspot, hot_keys_percent, hot_requests_percent);
        }
        KeyChoice::Zipf { exponent } => (word, power) = (ChoiceWord::Zipf, exponent),
    }
    let words = [("uniform", ChoiceWord::Uniform), ("hotspot", ChoiceWord::Hotspot), ("zipf", ChoiceWord::Zipf)];
    let word = part.choice("choice", &words, word);
    let hot_keys_percent = part.number("hot_keys_percent", 0.0..=100.0, hot_keys);
    let hot_requests_percent = part.number("hot_requests_percent", 0.0..=100.0, hot_requests);
    let exponent = part.number("zipf_exponent", 0.0..=10.0, power);
    match word {
        ChoiceWord::Uniform => KeyChoice::Uniform,
        ChoiceWord::Hotspot => KeyChoice::Hotspot { hot_keys_percent, hot_requests_percent },
        ChoiceWord::Zipf => KeyChoice::Zipf { exponent },
    }
}
