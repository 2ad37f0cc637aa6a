// Exercises the whole API of Node's etcd3 against an empty cluster at HOST:PORT. Prints a line for each step
// that passes, and exits with status 1 at the first failure.
"use strict";

const assert = require("assert/strict");
const { once } = require("events");
const { Etcd3, EtcdLockFailedError, Range } = require("etcd3");

const steps = {
  async "put, get, touch, delete"(c) {
    await c.put("a").value("1");
    assert.equal(await c.get("a").string(), "1");
    assert.equal(await c.get("a").number(), 1);
    await c.put("a").touch();
    assert.equal((await c.get("a").exec()).kvs[0].version, "2");
    assert.equal(await c.get("none").string(), null);
    const previous = await c.delete().key("a").getPrevious();
    assert.equal(previous[0].value.toString(), "1");
  },

  async "ranges: prefix, sort, limit, keys, count"(c) {
    for (const key of ["r/a", "r/b", "r/c"]) await c.put(key).value(key.slice(2));
    assert.deepEqual(await c.getAll().prefix("r/").strings(), { "r/a": "a", "r/b": "b", "r/c": "c" });
    const sorted = c.getAll().prefix("r/").sort("Key", "Descend").limit(2);
    assert.deepEqual(await sorted.keys(), ["r/c", "r/b"]);
    assert.equal(await c.getAll().inRange({ start: "r/b", end: "r/d" }).count(), 2);
    assert.equal((await c.delete().prefix("r/")).deleted, "3");
  },

  async transactions(c) {
    await c.put("t").value("1");
    const made = await c.if("t", "Value", "==", "1").and("none", "Create", "==", 0)
      .then(c.put("t").value("2"), c.get("t")).else(c.get("t")).commit();
    assert.equal(made.succeeded, true);
    assert.equal(made.responses[1].response_range.kvs[0].value.toString(), "2");
  },

  async "software transactional memory"(c) {
    await c.put("count").value("0");
    const add = () => c.stm({ retries: 100 }).transact(async (tx) => {
      await tx.put("count").value(String(await tx.get("count").number() + 1));
    });
    await Promise.all(Array.from({ length: 5 }, add));
    assert.equal(await c.get("count").number(), 5);
  },

  async "watches: puts, deletions, history"(c) {
    const watcher = await c.watch().prefix("w/").withPreviousKV().create();
    const put = once(watcher, "put");
    const made = await c.put("w/a").value("1");
    assert.equal((await put)[0].value.toString(), "1");
    const deleted = once(watcher, "delete");
    await c.delete().key("w/a");
    assert.equal((await deleted)[1].value.toString(), "1");
    await watcher.cancel();
    const history = c.watch().key("w/a").startRevision(made.header.revision).watcher();
    assert.equal((await once(history, "put"))[0].value.toString(), "1");
    await history.cancel();
  },

  async "leases: keep-alive, revoke"(c) {
    const lease = c.lease(3);
    await lease.put("l").value("1");
    await once(lease, "keepaliveSucceeded");
    assert.equal((await lease.keepaliveOnce()).TTL, "3");
    await lease.revoke();
    assert.equal(await c.get("l").exists(), false);
  },

  async locks(c) {
    const held = await c.lock("lock").ttl(30).acquire();
    await assert.rejects(c.lock("lock").acquire(), EtcdLockFailedError);
    await held.release();
    assert.equal(await c.lock("lock").do(() => "done"), "done");
  },

  async "an election: campaign, observe, proclaim, resign"(c) {
    const election = c.election("election", 30);
    const campaign = election.campaign("first");
    await campaign.wait();
    const observer = await election.observe();
    assert.equal(observer.leader(), "first");
    const changed = once(observer, "change");
    await campaign.proclaim("second");
    assert.equal((await changed)[0], "second");
    await campaign.resign();
    await observer.cancel();
  },

  async "a namespace"(c) {
    await c.namespace("space/").put("a").value("1");
    assert.equal(await c.get("space/a").string(), "1");
  },

  async "maintenance and members"(c) {
    assert.ok((await c.maintenance.status()).version);
    assert.equal((await c.maintenance.alarm({})).alarms.length, 0);
    assert.equal((await c.cluster.memberList({})).members.length, 1);
    const revision = (await c.put("a").value("1")).header.revision;
    await c.kv.compact({ revision, physical: true });
    await c.maintenance.defragment();
  },

  async "users and roles"(c) {
    const role = await c.role("reader").create();
    await role.grant({ permission: "Read", range: Range.prefix("r/") });
    const user = await c.user("alice").create("secret");
    await user.addRole("reader");
    assert.deepEqual((await user.roles()).map((each) => each.name), ["reader"]);
    assert.equal((await role.permissions()).length, 1);
    await user.delete();
    await role.delete();
  },
};

async function main() {
  if (process.argv.length !== 3) throw new Error("usage: main.js HOST:PORT");
  const client = new Etcd3({ hosts: `http://${process.argv[2]}` });
  for (const [name, run] of Object.entries(steps)) {
    try {
      await run(client);
    } catch (error) {
      throw new Error(`${name}: ${error.stack}`);
    }
    console.log(name);
  }
  client.close();
}

main().then(() => process.exit(0), (error) => {
  console.error(error.message);
  process.exit(1);
});
