//! What stands below the arguments in the help of a command: meaning and examples.

/// What follows the program's help.
pub(crate) const PROGRAM_HELP: &str = "\
Exit codes: 0 ok, 1 failed, 2 usage, 3 not found, 4 conflict, 5 unavailable, 6 outcome unknown, 7 secret, \
8 throttled, 9 verification failed, 10 partly done. Results go to stdout, everything else to stderr.

Examples:
  slipring-admin status
  slipring-admin put kv cart:1 '{\"items\": [\"milk\"]}'
  slipring-admin --connect 10.0.0.1:7400,10.0.0.2:7400 import kv records.jsonl --key id";

/// What follows the session's list of commands.
pub(crate) const LINE_HELP: &str = "\
Of the session:
  \\json [on|off]    print JSON from now on
  \\timing [on|off]  print how long each command took
  exit              leave (also Ctrl-D); Ctrl-C cancels a line or a running command

`help COMMAND` shows its arguments and examples.";

/// What follows the help of `scan`.
pub(crate) const SCAN_HELP: &str = "\
Items come by partition, not by key, and in the same order each time. Siblings of one key are items of their own.

Examples:
  scan kv
  scan kv --limit 100
  scan orders user#7 --from 2026-01-01 --to 2026-01-31";

/// What follows the help of `query`.
pub(crate) const QUERY_HELP: &str = "\
Texts stand in quotes, names of unusual characters in backquotes. Beside = != < <= > >= there are `between A and B`, \
`in (A, B)`, `begins_with(NAME, TEXT)`, `contains(NAME, VALUE)`, `attribute_exists(NAME)`, `and`, `or`, `not`.

Examples:
  query people 'city = \"Oslo\" and age > 30'
  query people 'begins_with(name, \"Ad\")' --limit 5
  query people --index by-age --descending";

/// What follows the help of `index`.
pub(crate) const INDEX_HELP: &str = "\
An index is read by `query`, and by the DynamoDB API. Reads and writes go on while it is built, verified or repaired.

Examples:
  index create people by-city --key city --sort age:N
  index list people
  index verify people by-city";

/// What follows the help of `backup`.
pub(crate) const BACKUP_HELP: &str = "\
The node that is asked keeps backups in the folder `backup.directory` of its configuration.

Examples:
  backup create before-upgrade
  backup verify before-upgrade
  backup restore before-upgrade --table orders=orders-restored";

/// What follows the help of `archive` and of `restore`.
pub(crate) const ARCHIVE_HELP: &str = "\
The node that is asked keeps archives in `backup.directory`. `backup restore` restores a backup.

Examples:
  archive on orders --days 7
  archive list
  restore orders --at 2026-12-24T13:05:00Z --as orders-before";

/// What follows the help of `create`.
pub(crate) const CREATE_HELP: &str = "\
The table is there on every node that can be reached once this has answered; on the others as soon as they hear of it.

Examples:
  create sessions --key id --w 1
  create orders --key customer --sort at:N --conflict lww";

/// What follows the help of `cluster`.
pub(crate) const CLUSTER_HELP: &str = "\
Several changes may be staged and are done together. `plan` shows what a commit would move; `commit` begins, and `tasks` shows how \
far it is. Reads and writes go on meanwhile. `rebalance` goes by what `top` shows, and is done by itself.

Examples:
  cluster join 10.0.0.4:7400
  cluster leave node-2
  cluster replace node-3 --with 10.0.0.5:7400
  cluster rebalance
  cluster plan
  cluster commit";

/// What follows the help of `cluster recover`.
pub(crate) const RECOVER_HELP: &str = "\
Members and tables can be changed only while most of the voters answer that `metadata` shows. Where their disks are lost, ask a node \
that kept its disk. It keeps what any node knows that it reaches. Without --confirm nothing changes: it shows how the voters stand.

A node that is given up must not come back with its old disk: what it agreed on without the others would be forgotten.

Examples:
  cluster recover
  cluster recover --lost node-1,node-2
  cluster recover --lost node-1,node-2 --confirm node-3";

/// What follows the help of `task`.
pub(crate) const TASK_HELP: &str = "\
A move is cancelled as a whole. What has not settled yet is back at once or with the next requests, what has is copied back; \
nothing that was acknowledged is lost. A move that replaces a lost node cannot be cancelled once partitions have settled.

Examples:
  task show move-7-d
  task cancel move-7
  task retry move-7-d";

/// What follows the help of `put`.
pub(crate) const PUT_HELP: &str = "\
The key attribute may be left out of the JSON: it is added. Without --context the item stays beside what is there, as \
a sibling; with the context of a `get` it replaces what that `get` has shown.

Examples:
  put kv cart:1 {\"items\": [\"milk\"]}             in a session; in a shell put the JSON in quotes
  put kv cart:1 {\"items\": [\"milk\", \"tea\"]} --context AQx5…
  put kv session:9 {\"user\": 7} --ttl 3600";

/// What follows the help of `top`.
pub(crate) const TOP_HELP: &str = "\
Rates are of the last seconds: what was asked for 10 s ago counts half. Of a key REQUESTS/S is what is certain, and \
AT MOST what is possible. A client's request is a request for several copies: N for a write, R for a read.

Examples:
  top keys
  top partitions --limit 20
  top nodes
  watch 2 top keys";

/// What follows the help of `import`.
pub(crate) const IMPORT_HELP: &str = "\
FILE is JSON Lines, an array of objects, an object with one array of objects, DynamoDB JSON, or CSV whose first
line names the columns; it may be packed with gzip. `-` is the standard input.
Interrupted or failed in part, run it again: what is there already is left alone.

Examples:
  import kv records.jsonl --key id
  import kv iso_639-3.json --key alpha_3 --concurrency 64
  import kv customers.csv --key id --encoding windows-1252
  import stock stock.csv --type count:N --type sold:BOOL --type tags:JSON";

/// What follows the help of `export`.
pub(crate) const EXPORT_HELP: &str = "\
Of an item with siblings each is written, on a line of its own (exit code 10). A file whose name ends in `.gz` is packed. CSV and TSV have \
a column for every attribute that any item has, lists and maps as JSON in it; the table is read twice for them. \
A text that begins with = + - or @ gets an apostrophe before it, which `import` removes.

Examples:
  export kv
  export kv records.jsonl --key id
  export kv records.csv.gz
  export kv --form dynamodb";
