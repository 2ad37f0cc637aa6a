//! Increments a counter with a compare-and-swap, registers a key with a lease, and watches a prefix.
use etcd_client::*;

async fn increment(client: &mut Client, key: &str) -> Result<i64, Error> {
    loop {
        let found = client.get(key, None).await?;
        let (count, revision) = match found.kvs().first() {
            Some(kv) => (kv.value_str()?.parse().unwrap_or(0) + 1, kv.mod_revision()),
            None => (1, 0),
        };
        let change = Txn::new()
            .when([Compare::mod_revision(key, CompareOp::Equal, revision)])
            .and_then([TxnOp::put(key, count.to_string(), None)]);
        if client.txn(change).await?.succeeded() {
            return Ok(count);
        }
    }
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let members = ["127.0.0.1:2379", "127.0.0.1:22379", "127.0.0.1:32379"];
    let mut client = Client::connect(members, None).await?;
    println!("visits: {}", increment(&mut client, "visits").await?);

    let services = client
        .get("services/", Some(GetOptions::new().with_prefix()))
        .await?;
    let revision = services.header().map_or(0, |header| header.revision());
    let lease = client.lease_grant(10, None).await?.id(); // seconds; renew it with lease_keep_alive
    client
        .put(
            "services/web/1",
            "http://10.0.0.7/",
            Some(PutOptions::new().with_lease(lease)),
        )
        .await?;

    let next = WatchOptions::new()
        .with_prefix()
        .with_start_revision(revision + 1);
    let mut changes = client.watch("services/", Some(next)).await?;
    while let Some(change) = changes.message().await? {
        if let Some(kv) = change.events().first().and_then(|event| event.kv()) {
            println!("{}", kv.key_str()?);
            return Ok(());
        }
    }
    Ok(())
}
