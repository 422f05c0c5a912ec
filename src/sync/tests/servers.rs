//! What servers and load balancers may do to a running job.

use std::time::Duration;

use futures_util::future::join;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::fake_table::{TABLE, refused};
use super::{FOLLOW, World, copied, in_virtual_time, item};
use crate::Ending;
use crate::endpoint::Fault;
use crate::room::SLOT_BYTES;

#[test]
fn a_running_job_outlasts_the_page_of_a_balancer_and_a_denial_and_reports_them() {
    let page = Fault::Refused { status: 404, code: "HTTP 404 Not Found".to_owned(), message: String::new() };
    for fault in [page, refused("AccessDeniedException")] {
        in_virtual_time(async {
            let world = copied(None).await;
            let outage = async {
                sleep(Duration::from_secs(5)).await;
                world.source.outage.replace((Instant::now() + Duration::from_secs(300), Some(fault.clone())));
                world.source.table.borrow_mut().write(7, None);
                sleep(Duration::from_secs(200)).await;
                assert!(world.state().problems.concat().contains(&fault.to_string()));
            };
            join(world.run_for(FOLLOW, 330), outage).await.0.unwrap();
            world.check_equal().unwrap();
        });
    }
}

#[test]
fn empty_pages_do_not_count_as_progress() {
    in_virtual_time(async {
        let world = copied(None).await;
        let mut state = world.state();
        state.tables.get_mut(TABLE).unwrap().shards.shard("0").unwrap().applied_ms = 1;
        world.save(&state).unwrap();
        world.source.table.borrow_mut().write(7, None);
        world.source.table.borrow_mut().empty_pages = 200;
        world.run_for(FOLLOW, 20).await.unwrap();
        assert_eq!(world.table().unwrap().shards.applied_ms(), Some(1));
        world.run_for(FOLLOW, 90).await.unwrap();
        assert!(world.table().unwrap().shards.applied_ms() > Some(1));
    });
}

#[test]
fn large_items_are_read_in_parts_and_the_largest_alone() {
    in_virtual_time(async {
        let world = World::new(1, None);
        let write = |id, bytes| {
            let mut item = item(id, 1);
            item["text"] = json!({"S": "x".repeat(bytes)});
            world.source.table.borrow_mut().write(id, Some(item));
        };
        (0..6).for_each(|id| write(2 * id, SLOT_BYTES / 3));
        world.run_until(FOLLOW, || world.is_copied()).await.unwrap();
        assert!(world.source.largest_reply.get() <= SLOT_BYTES);
        write(7, SLOT_BYTES);
        world.finish(Ending::Drain).await.unwrap();
        world.check_equal().unwrap();
    });
}
