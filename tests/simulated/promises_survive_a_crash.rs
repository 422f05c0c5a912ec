//! A replica that has answered a read that binds refuses a node that assumes an older epoch, also
//! after it has lost its memory. Its answer includes the writes that it has accepted before.

use crate::virtual_cluster::{VirtualCluster, on_one_thread};
use slipring::actors::coordinator::coordination::ReplicaRecipients;
use slipring::dynamo::record_key::RecordKey;
use slipring::dynamo::versions::precedence::Insistence;
use slipring::dynamo::versions::siblings::Siblings;
use slipring::item::Conflict;
use slipring::messages::TraceId;
use slipring::messages::replica::{ReadReplica, ReadReplicaError, Slot, StaleEpoch, WriteReplica};
use slipring::messages::together::Together;

/// The replica's answer to a request that assumes this epoch.
async fn read(
    cluster: &VirtualCluster,
    key: &RecordKey,
    epoch: u64,
    binds: bool,
) -> Result<Siblings, ReadReplicaError> {
    let (read, answer) = Together::alone(ReadReplica {
        trace: TraceId(1),
        epoch,
        key: key.clone(),
        slot: Slot::Own,
        binds,
        is_for_repair: false,
    });
    ReplicaRecipients::of(&cluster.nodes[0]).read.do_send(read);
    answer.await.expect("an answer")
}

#[tokio::test(start_paused = true)]
async fn what_is_promised_outlives_the_process() {
    on_one_thread(async {
        let mut cluster = VirtualCluster::start(1, (1, 1, 1), false);
        let key = cluster.record_key("k");
        assert_eq!(read(&cluster, &key, 7, false).await, Ok(Siblings::default()));
        assert_eq!(read(&cluster, &key, 1, false).await, Ok(Siblings::default()), "nobody was promised anything");
        assert_eq!(read(&cluster, &key, 9, true).await, Ok(Siblings::default()));
        let refused = Err(ReadReplicaError::Stale(StaleEpoch { epoch: 9 }));
        assert_eq!(read(&cluster, &key, 8, false).await, refused);
        cluster.crash(0);
        assert_eq!(read(&cluster, &key, 8, false).await, refused);
        assert_eq!(read(&cluster, &key, 9, false).await, Ok(Siblings::default()));
    })
    .await;
}

/// Returns the record that a put leaves on the only node of this cluster.
async fn written(cluster: &VirtualCluster, value: &str) -> Siblings {
    cluster.put(0, "k", value, None).await.expect("it is acknowledged");
    cluster.stored("k").remove(0).expect("a record")
}

/// The former sequencer still counts its write, so the new one must not decide without it.
#[tokio::test(start_paused = true)]
async fn a_binding_read_shows_a_write_that_is_on_its_way_to_the_disk() {
    on_one_thread(async {
        let mut source = VirtualCluster::start(1, (1, 1, 1), false);
        source.keep_the_last_write();
        let (older, newer) = (written(&source, "older").await, written(&source, "newer").await);
        let cluster = VirtualCluster::start(1, (1, 1, 1), false);
        let key = cluster.record_key("k");
        let write = |siblings| {
            let (write, acknowledgement) = Together::alone(WriteReplica {
                trace: TraceId(2),
                epoch: 1,
                key: key.clone(),
                slot: Slot::Own,
                siblings,
                conflict: Conflict::Lww,
                insists: Insistence::Nothing,
            });
            ReplicaRecipients::of(&cluster.nodes[0]).write.do_send(write);
            acknowledgement
        };
        assert_eq!(write(older).await.expect("an answer"), Ok(()));
        // The read enters the mailbox behind the write, and ahead of the disk's report.
        let acknowledgement = write(newer.clone());
        let found = read(&cluster, &key, 2, true).await.expect("it is read");
        assert_eq!(acknowledgement.await.expect("an answer"), Ok(()));
        assert_eq!(found.versions(), newer.versions());
    })
    .await;
}
