//! Exercises the whole etcd-client API against an empty cluster at HOST:PORT. Prints a line for each
//! step that passes, and exits with status 1 at the first failure.

use etcd_client::*;

type Done = std::result::Result<(), Box<dyn std::error::Error>>;

fn expect(ok: bool, what: impl std::fmt::Debug) -> Done {
    if ok {
        Ok(())
    } else {
        Err(format!("{what:?}").into())
    }
}

async fn keys(c: &mut Client) -> Done {
    c.put("a", "1", None).await?;
    let put = c.put("a", "2", Some(PutOptions::new().with_prev_key())).await?;
    expect(put.prev_key().is_some_and(|kv| kv.value() == b"1"), &put)?;
    let got = c.get("a", None).await?;
    expect(got.kvs()[0].version() == 2 && got.kvs()[0].value() == b"2", &got)?;
    let deleted = c.delete("a", Some(DeleteOptions::new().with_prev_key())).await?;
    expect(deleted.deleted() == 1 && deleted.prev_kvs().len() == 1, &deleted)
}

async fn ranges(c: &mut Client) -> Done {
    for key in ["r/a", "r/b", "r/c"] {
        c.put(key, key, None).await?;
    }
    let sorted = GetOptions::new()
        .with_prefix()
        .with_limit(2)
        .with_sort(SortTarget::Key, SortOrder::Descend);
    let got = c.get("r/", Some(sorted)).await?;
    expect(got.kvs()[0].key() == b"r/c" && got.more() && got.count() == 3, &got)?;
    let counted = c.get("r/a", Some(GetOptions::new().with_range("r/c").with_count_only())).await?;
    expect(counted.count() == 2 && counted.kvs().is_empty(), &counted)
}

async fn transactions(c: &mut Client) -> Done {
    let txn = Txn::new()
        .when([Compare::value("r/a", CompareOp::Equal, "r/a"), Compare::version("r/b", CompareOp::Greater, 0)])
        .and_then([TxnOp::put("t", "1", None), TxnOp::get("r/a", None), TxnOp::delete("r/b", None)])
        .or_else([TxnOp::get("r/b", None)]);
    let made = c.txn(txn).await?;
    expect(made.succeeded() && made.op_responses().len() == 3, &made)
}

async fn compaction(c: &mut Client) -> Done {
    let put = c.put("t", "2", None).await?;
    let revision = put.header().ok_or("no header")?.revision();
    c.compact(revision, Some(CompactionOptions::new().with_physical())).await?;
    let refused = c.get("t", Some(GetOptions::new().with_revision(revision - 1))).await;
    expect(refused.is_err_and(|e| e.to_string().contains("has been compacted")), "expected a compaction error")
}

async fn watches(c: &mut Client) -> Done {
    let mut watched = c.watch("w/", Some(WatchOptions::new().with_prefix().with_prev_key())).await?;
    let created = watched.message().await?.ok_or("the watch stream closed")?;
    expect(created.created(), &created)?;
    c.put("w/a", "1", None).await?;
    c.delete("w/a", None).await?;
    let mut seen = Vec::new();
    while seen.len() < 2 {
        let response = watched.message().await?.ok_or("the watch stream closed")?;
        seen.extend(response.events().iter().map(|e| e.event_type()));
    }
    expect(seen == [EventType::Put, EventType::Delete], &seen)?;
    watched.request_progress().await?;
    let progress = watched.message().await?.ok_or("the watch stream closed")?;
    expect(progress.events().is_empty(), &progress)?;
    watched.cancel(created.watch_id()).await?;
    let canceled = watched.message().await?.ok_or("no response to the cancellation")?;
    expect(canceled.canceled(), &canceled)
}

async fn leases(c: &mut Client) -> Done {
    let id = c.lease_grant(300, None).await?.id();
    c.put("l", "1", Some(PutOptions::new().with_lease(id))).await?;
    let (mut keeper, mut renewed) = c.lease_keep_alive(id).await?;
    keeper.keep_alive().await?;
    let response = renewed.message().await?.ok_or("the keep-alive stream closed")?;
    expect(response.ttl() == 300, &response)?;
    let left = c.lease_time_to_live(id, Some(LeaseTimeToLiveOptions::new().with_keys())).await?;
    expect(left.granted_ttl() == 300 && left.keys().len() == 1, &left)?;
    expect(c.leases().await?.leases().len() == 1, "expected one lease")?;
    c.lease_revoke(id).await?;
    expect(c.get("l", None).await?.count() == 0, "the key outlived its lease")
}

async fn locks(c: &mut Client) -> Done {
    let lease = c.lease_grant(60, None).await?.id();
    let held = c.lock("lock", Some(LockOptions::new().with_lease(lease))).await?;
    expect(held.key().starts_with(b"lock/"), &held)?;
    c.unlock(held.key()).await?;
    c.lease_revoke(lease).await?;
    Ok(())
}

async fn election(c: &mut Client) -> Done {
    let lease = c.lease_grant(60, None).await?.id();
    let campaign = c.campaign("election", "first", lease).await?;
    let leader = campaign.leader().ok_or("no leader")?;
    let mut observed = c.observe("election").await?;
    let first = observed.message().await?.ok_or("no leader observed")?;
    expect(first.kv().is_some_and(|kv| kv.value() == b"first"), &first)?;
    c.proclaim("second", Some(ProclaimOptions::new().with_leader(leader.clone()))).await?;
    let second = observed.message().await?.ok_or("no leader observed")?;
    expect(second.kv().is_some_and(|kv| kv.value() == b"second"), &second)?;
    c.resign(Some(ResignOptions::new().with_leader(leader.clone()))).await?;
    expect(c.leader("election").await.is_err(), "there is still a leader after resigning")
}

async fn maintenance(c: &mut Client) -> Done {
    let status = c.status().await?;
    expect(!status.version().is_empty() && status.leader() != 0, &status)?;
    let alarms = c.alarm(AlarmAction::Get, AlarmType::None, None).await?;
    expect(alarms.alarms().is_empty(), &alarms)?;
    let before = c.hash_kv(0).await?.hash();
    c.defragment().await?;
    expect(before == c.hash_kv(0).await?.hash(), "defragmentation changed the hash")?;
    let mut snapshot = c.snapshot().await?;
    let mut size = 0;
    while let Some(chunk) = snapshot.message().await? {
        size += chunk.blob().len();
    }
    expect(size % 512 == 32, size)
}

async fn members(c: &mut Client) -> Done {
    let learner = MemberAddOptions::new().with_is_learner();
    let added = c.member_add(["http://127.0.0.1:1"], Some(learner)).await?;
    expect(c.member_list().await?.members().len() == 2, "expected two members")?;
    c.member_remove(added.member().ok_or("no member")?.id()).await?;
    Ok(())
}

async fn users(c: &mut Client) -> Done {
    c.role_add("reader").await?;
    c.role_grant_permission("reader", Permission::read("r/").with_prefix()).await?;
    c.user_add("alice", "secret", None).await?;
    c.user_grant_role("alice", "reader").await?;
    expect(c.user_get("alice").await?.roles() == ["reader"], "alice's roles")?;
    expect(c.role_get("reader").await?.permissions().len() == 1, "the reader's permissions")?;
    c.user_delete("alice").await?;
    c.role_delete("reader").await?;
    Ok(())
}

#[tokio::main]
async fn main() -> Done {
    let endpoint = std::env::args().nth(1).ok_or("usage: holdfast-interop-rust HOST:PORT")?;
    let mut client = Client::connect([endpoint], None).await?;
    let c = &mut client;
    macro_rules! step {
        ($name:literal, $run:ident) => {
            $run(c).await.map_err(|e| format!("{}: {e}", $name))?;
            println!("{}", $name);
        };
    }
    step!("put, get, delete", keys);
    step!("ranges", ranges);
    step!("transactions", transactions);
    step!("compaction", compaction);
    step!("watches: events, progress, cancellation", watches);
    step!("leases", leases);
    step!("locks", locks);
    step!("an election", election);
    step!("maintenance", maintenance);
    step!("members", members);
    step!("users and roles", users);
    Ok(())
}
