// Each sentence of each preset's summary, with a check of the figures that it rests on.

/** The tables of a preset's results. A row maps the names of the columns to its cells. */
export class Figures {
  constructor(tables) {
    const cell = (text) => (/^-?[\d.]+( %|x| of \d+)?$/.test(text) ? parseFloat(text) : text);
    const rows = ([header, ...body]) => body.map((row) => Object.fromEntries(row.map((it, at) => [header[at], cell(it)])));
    this.rows = tables.flatMap(rows);
  }

  /** Returns the rows that have this column, and these values or patterns in others. There must be one. */
  with(column, wanted = {}) {
    const fits = (cell, value) => (value instanceof RegExp ? value.test(cell) : cell === value);
    const isWanted = (row) => column in row && Object.entries(wanted).every(([name, it]) => fits(row[name], it));
    const rows = this.rows.filter(isWanted);
    if (rows.length === 0) throw new Error(`no row has ${column} and ${Object.entries(wanted).join("; ")}`);
    return rows;
  }

  column(name, wanted) {
    return this.with(name, wanted).map((row) => row[name]);
  }

  /** Returns a column of the latency table, for one kind of request in the matching cases. */
  of(request, name, cases = /./) {
    return this.with("mean ms", { request, case: cases }).map((row) => row[name]);
  }
}

const isNear = (value, expected, share = 0.05) => Math.abs(value - expected) <= share * expected;
const rises = (values) => values.slice(1).every((value, at) => value > values[at]);
const pairs = (ones, others) => ones.map((one, at) => [one, others[at]]);
const growth = (values) => values.at(-1) / values[0];
const waitsLong = ({ most, failed }) => most > 200 && failed === 0;

const SMALL_QUORUMS = /R=1|W=1/;
const SIZES = [3, 4, 6, 8, 12, 16];

/** By the label of the preset. */
export const CLAIMS = {
  Quorums: {
    // Half of the eight nodes store a key, and a call takes 10 ms.
    "A quorum of one costs the client's call, and a second call if the client's node stores no copy.": (it) =>
      [...it.of("get", "mean ms", /R=1/), ...it.of("put", "mean ms", /W=1/)].every((mean) => isNear(mean, 15)),
    "A get with R = 3 always takes two calls, and a put with W = 3 takes two or three.": (it) =>
      it.of("get", "mean ms", /R=3/)[0] === 20 &&
      it.of("get", "most", /R=3/)[0] === 20 &&
      isNear(it.of("put", "mean ms", /W=3/)[0], 25) &&
      it.of("put", "most", /W=3/)[0] === 30,
    "All four means are at the floor that these calls allow.": (it) =>
      it.with("floor ms").every((row) => isNear(row["simulated ms"], row["floor ms"])),
    "The published means are higher, and come in the same order.": (it) => {
      const rows = it.with("published ms").toSorted((one, other) => one["simulated ms"] - other["simulated ms"]);
      return rises(rows.map((row) => row["published ms"])) && rows.every((row) => row["published ms"] > row["simulated ms"]);
    },
  },
  "Fresh reads": {
    "With R + W ≤ N, a get can miss a put that was just acknowledged.": (it) =>
      it.column("fresh gets", { case: SMALL_QUORUMS, "ms after the put": 0 }).every((percent) => percent < 100),
    "After 100 ms, at least 95 % of the gets are fresh.": (it) =>
      it.column("fresh gets", { "ms after the put": 100 }).every((percent) => percent >= 95),
    "With R + W > N, every get is fresh.": (it) =>
      it.column("stale reads", { case: /R=2 W=3/ }).every((stale) => stale === 0),
  },
  "Fresh replies": {
    "A get with R = 5 is always fresh, but not all of its replies are.": (it) =>
      it.column("stale reads").every((stale) => stale === 0) && it.column("fresh replies").some((percent) => percent < 100),
    "More than W of the five hold the write on average, because the others catch up while the get is under way.": (it) =>
      [2, 4].every((w) => it.column("fresh replies", { case: RegExp(`W=${w}`) }).every((percent) => percent > 20 * w)),
  },
  "Nodes down": {
    "With a sloppy quorum, less than 3 % of the requests fail, even with five of eight nodes down.": (it) =>
      pairs(it.of("get", "failed"), it.of("put", "failed")).every(([gets, puts]) => gets + puts < 0.03 * 600),
    "The price is stale reads: with five down, about one get in ten misses an acknowledged put.": (it) =>
      it.column("stale reads", { case: /0 down/ }).every((stale) => stale === 0) &&
      it.column("stale reads", { case: /5 down/ }).every((stale) => isNear(stale, 30, 0.3)),
    "The gossip interval hardly changes these figures.": (it) =>
      [it.of("put", "failed", /5 down/), it.column("stale reads", { case: /5 down/ })].every(
        (counts) => Math.max(...counts) - Math.min(...counts) <= 0.02 * 300,
      ),
    "The puts that succeed even get faster, but up to one in twenty fails.": (it) =>
      pairs(it.of("put", "mean ms", /0 down/), it.of("put", "mean ms", /5 down/)).every(([up, down]) => down < up) &&
      it.of("put", "failed", /5 down/).every((failed) => failed > 0 && failed <= 300 / 20),
  },
  "Failure rate": {
    "Pauses raise the p99 far more than the mean, and no put fails.": (it) => {
      const [p99, mean] = ["p99", "mean ms"].map((name) => it.of("put", name, /pauses/));
      return p99.at(-1) - p99[0] > 3 * (mean.at(-1) - mean[0]) && it.of("put", "failed", /pauses/).every((n) => n === 0);
    },
    "From 20 a second, crashes cost less time than pauses, although a node that starts holds its clients until it has caught up.":
      (it) =>
        ["p99", "mean ms"].every((name) => {
          const [crashes, pauses] = [/^[235]\d crashes/, /^[235]\d pauses/].map((cases) => it.of("put", name, cases));
          return rises(crashes) && pairs(crashes, pauses).every(([crashed, paused]) => crashed < paused);
        }) &&
        isNear(growth(it.of("put", "p99", /crashes/)), 3.5, 0.25) &&
        growth(it.of("put", "mean ms", /crashes/)) < 1.6,
    "But some puts fail despite their three attempts: hardly any up to 20 crashes per second, and more with each step above.": (it) =>
      it.of("put", "failed", /^(1|5|10|20) crashes/).every((failed) => failed <= 0.002 * 1500) &&
      rises(it.of("put", "failed", /^[235]\d crashes/)),
  },
  Availability: {
    "A ring with one position per node survives n − ⌈n/N⌉ failures at best, which the table calls the claim.": (it) =>
      it.with("claimed").every(({ nodes, claimed }) => claimed === nodes - Math.ceil(nodes / 3)),
    "With 256 partitions, a ring of six or more nodes survives fewer even at best, and about four of 24 at random.": (it) =>
      it.with("claimed").every((row) => (row["at best"] < row.claimed) === (row.nodes >= 6)) &&
      it.column("at random", { nodes: 24 }).every((mean) => isNear(mean, 4, 0.1)),
    "Only N − 1 failures are always survived.": (it) => it.column("at worst").every((failures) => failures === 2),
  },
  "Gossip interval": {
    "An interval that shortens sends more messages during a failure.": (it) =>
      intervals(it).every(([fixed, shortening]) => shortening["during a failure"] > fixed["during a failure"]),
    "It detects the failure no sooner, within the standard error, so nodes keep a fixed interval.": (it) =>
      intervals(it).every(([fixed, shortening]) => {
        const gain = fixed["detected after ms"] - shortening["detected after ms"];
        return gain < Math.hypot(fixed["standard error"], shortening["standard error"]);
      }),
  },
  "One faulty node": {
    "With R = W = 2, the median request takes at most a millisecond longer while one node is slow, paused or dead.": (it) =>
      ["get", "put"].every((request) => Math.max(...it.of(request, "p50")) <= it.of(request, "p50", "nothing")[0] + 1),
    "Some requests wait long for a slow node, but none fails.": (it) => it.with("most", { case: "slow" }).every(waitsLong),
    "Gets also wait for a paused node, and one that it has begun may time out.": (it) =>
      it.with("most", { case: "paused", request: "get" }).every(({ most, failed }) => most > 200 && failed <= 1) &&
      it.with("error", { case: "paused" }).every((row) => row.request === "put" || row.error === "quorum not reached"),
    "When that node wakes, it throttles a few puts, because their clients may have given up.": (it) =>
      it.with("error", { case: "paused", request: "put" }).every((row) => row.error === "overloaded" && row.count <= 20),
    "Requests that a client sends to the dead node fail, and one or two may miss their quorum as it starts again.": (it) =>
      it.with("error", { case: "dead" }).every(
        (row) => row.error.includes("connection") || (row.error.includes("quorum") && row.count <= 2),
      ),
  },
  "Hot spot": {
    "With one client, five hot keys make no difference.": (it) =>
      ["get", "put"].every((request) => isNear(growth(it.of(request, "mean ms", /1 client/)), 1, 0.02)),
    "With 24 clients, they lengthen the tail of the puts.": (it) =>
      growth(it.of("put", "p99", /^(uniform|hotspot), 24/)) > 1.25,
    "A single hot key also loads its replicas more than the other nodes, and fewer puts are served.": (it) =>
      growth(it.of("put", "busiest node", /24 clients/)) > 1.1 && growth(it.of("put", "per second", /24 clients/)) < 0.9,
  },
  "Cluster size": {
    "With N = 1 or R = 2, each larger cluster serves more gets, but fewer for each node.": (it) =>
      [/N=1/, /R=2/].every((series) => {
        const rates = it.of("get", "per second", series);
        return rises(rates) && rises(rates.map((rate, at) => SIZES[at] / rate));
      }),
    "With N = 3 and R = 1, four and six nodes serve fewer gets than three, each of which has every key.": (it) => {
      const [three, four, six] = it.of("get", "per second", /R=1/);
      return four < three && six < three;
    },
    "A put gets slower with each size.": (it) =>
      [/N=1/, /R=1/, /R=2/].every((series) => rises(it.of("put", "mean ms", series))),
  },
  "Read routing": {
    "If all nodes are alike, it hardly matters which replicas a get asks.": (it) =>
      [/alike,/, /busy,/].every((cases) => isNear(growth(it.of("get", "mean ms", cases)), 1)),
    "Gets that ask the fastest ones avoid a slow node, and those that ask random ones wait for it.": (it) => {
      const [alike] = it.of("get", "mean ms", "all alike, fastest");
      const avoids = it.of("get", "mean ms", /^slow.*fastest/).every((mean) => isNear(mean, alike));
      return avoids && it.of("get", "mean ms", /^slow.*random/).every((mean) => mean > 1.5 * alike);
    },
  },
  "Slow replica": {
    "A put waits for W = 2 of the three replicas, so one that is ten times as slow adds less than a fifth to its mean.": (it) =>
      growth(it.of("put", "mean ms")) < 1.2,
  },
  Balance: {
    "Equal partitions spread requests at least as evenly as random tokens.": (it) =>
      it.with("efficiency").every((row) => row.efficiency >= row["random tokens"]),
    "Fewer nodes are out of balance under high load than under low load.": (it) =>
      [64, 256, 1024].every((partitions) => growth(it.column("out of balance", { partitions })) < 0.75),
  },
  "Data movement": {
    "A node that joins or leaves moves at most a fifth more copies than it must.": (it) =>
      // Of two columns with this name, the last is that of the copies.
      it.column("over least").every((ratio) => ratio <= 1.2),
  },
};

function intervals(figures) {
  return pairs(figures.with("ms", { interval: "fixed" }), figures.with("ms", { interval: "shortening" }));
}
