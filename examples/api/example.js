// Increments a counter with a compare-and-swap, registers a key with a lease, and watches a prefix.
const { Etcd3 } = require("etcd3");

async function increment(client, key) {
  for (;;) {
    const found = (await client.get(key).exec()).kvs[0];
    const count = found ? Number(found.value) + 1 : 1;
    const done = await client.if(key, "Mod", "==", found ? found.mod_revision : 0)
      .then(client.put(key).value(count)).commit();
    if (done.succeeded) return count;
  }
}

async function main() {
  const client = new Etcd3({
    hosts: ["http://127.0.0.1:2379", "http://127.0.0.1:22379", "http://127.0.0.1:32379"],
  });
  console.log("visits:", await increment(client, "visits"));

  const services = await client.getAll().prefix("services/").exec();
  const lease = client.lease(10); // seconds; renewed as long as the program runs
  await lease.put("services/web/1").value("http://10.0.0.7/");

  const next = String(Number(services.header.revision) + 1);
  const watcher = await client.watch().prefix("services/").startRevision(next).create();
  watcher.on("put", async (kv) => {
    console.log(kv.key.toString());
    await watcher.cancel();
    await lease.revoke();
    client.close();
  });
}

main();
