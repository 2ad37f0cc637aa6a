"""L3 against etcd: a fleet of well-behaved clients gets no kind of error that etcd would not give it, and the members
stay within their memory. A seed draws the fleet. If Holdfast gives errors, etcd serves the same fleet for comparison.

HOLDFAST_FLEET_SEED sets the first seed. With HOLDFAST_FLEET_MINUTES, larger fleets follow each other for that long."""

import asyncio
import collections
import contextlib
import dataclasses
import os
import random
import shutil
import socket
import struct
import time

import grpc
import pytest

from harness import etcdrpc as pb
from harness.cluster import WAIT_S, Cluster, Etcd, NewEtcd, Node, etcdctl, leader_of, status, wait_until
from harness.http2 import DATA, AttackScenario, fields, frame
from harness.locks import LOCK, lock_request
from harness.metrics import MB, anon_bytes, metric, skip_if_sanitized
from harness.rpc import SMALL_WINDOW, Delete, Put, Range, prefix_end, txn

FIRST_SEED = int(os.environ.get("HOLDFAST_FLEET_SEED", "1"))
MINUTES = float(os.environ.get("HOLDFAST_FLEET_MINUTES", "0"))
CALL = {"timeout": 4 * WAIT_S, "wait_for_ready": True}
LAST_KEY = b"jobs/last"
LISTED = {"key": b"config/", "range_end": b"config0"}
LISTED_KEYS, BULK_KEYS = 2000, 50


@dataclasses.dataclass(frozen=True)
class Plan:
    seed: int
    memory_bytes: int
    members: int
    clients: int
    workers: int  # per client, on its one connection
    requests: int  # per worker
    is_compressible: bool
    restarts: bool
    replaces: bool  # the member that restarts is removed first, and joins again without data

    @classmethod
    def draw(cls, seed):
        rng = random.Random(seed)
        members = rng.choice([1, 3]) if MINUTES else 1
        return cls(seed, memory_bytes=rng.choice([512, 1024, 2048] if MINUTES else [512]) * MB, members=members,
                   clients=rng.randint(20, 300) if MINUTES else 40, workers=rng.choice([1, 4, 16]) if MINUTES else 4,
                   requests=3, is_compressible=rng.random() < 0.5, restarts=members > 1,
                   replaces=members > 1 and rng.random() < 0.5)


def attempts():
    """Like etcd's clients, ours try again for as long as a member needs to catch up."""
    end = time.monotonic() + CALL["timeout"]
    while (now := time.monotonic()) < end:
        yield now


def replace(cluster, node, member_id):
    """Uses etcd's procedure, which both servers support. A change may take effect although its request fails."""
    others = ",".join(n.endpoint for n in cluster.nodes if n is not node)

    def change(is_member, *words):
        etcdctl(others, "member", *words, check=False)
        listed = etcdctl(others, "member", "list", check=False)
        return listed.returncode == 0 and (f" {node.peer_url},".encode() in listed.stdout) == is_member
    wait_until(lambda: change(False, "remove", f"{member_id:x}"), "the member was not removed")
    shutil.rmtree(node.data_dir)
    wait_until(lambda: change(True, "add", node.name, "--peer-urls", node.peer_url), "the member was not added")
    node.flags = [*node.flags, "--initial-cluster-state=existing"]


class Fleet:
    def __init__(self, plan, cluster, is_holdfast):
        self.plan, self.cluster, self.is_holdfast = plan, cluster, is_holdfast
        rng = random.Random(plan.seed)
        self.data = rng.randbytes(100) * (MB // 100) if plan.is_compressible else rng.randbytes(MB)
        self.errors = collections.Counter()
        self.restarting_until = 0.0  # calls that began earlier may meet a member that is down, or an election
        self.first_revision = 0
        self.peak_bytes = 0

    def note(self, what, error, began):
        """Lock reports the failure of a nested call as UNKNOWN."""
        code = error.code().name
        if error.details() == "Internal error from Core":  # grpc.aio's own status, if a stream ends during a write
            code = "UNAVAILABLE"
        if error.details().startswith("there is no connection available"):  # etcd's Go client tries its next endpoint
            return
        if began >= self.restarting_until or code not in ("UNAVAILABLE", "UNKNOWN"):
            self.errors[what, code, error.details().split(":")[-1].strip()] += 1

    async def until_done(self, method, request):
        """For requests that the fleet depends on."""
        for began in attempts():
            try:
                return await method(request, **CALL)
            except grpc.RpcError as error:
                self.note(type(request).__name__, error, began)
                await asyncio.sleep(0.1)
        raise AssertionError(f"{type(request).__name__} keeps failing: {self.errors}")

    def restart(self):
        node = random.Random(self.plan.seed).choice(self.cluster.nodes)
        member_id = status(node)["header"]["member_id"]
        self.restarting_until = float("inf")
        node.stop()
        if self.plan.replaces:
            replace(self.cluster, node, member_id)
        node.start().wait_ready()
        leader_of(self.cluster)
        self.restarting_until = time.monotonic()

    async def measure(self):
        while True:
            for node in self.cluster.nodes:
                with contextlib.suppress(OSError, StopIteration, AttributeError):  # it is restarting
                    self.peak_bytes = max(self.peak_bytes, anon_bytes(node))
            await asyncio.sleep(0.02)

    async def run(self):
        clients = [Client(self, i) for i in range(self.plan.clients)]
        await clients[0].load()
        is_idle = asyncio.Event()
        measuring = asyncio.create_task(self.measure())
        watches = [asyncio.create_task(c.watch(is_idle)) for c in clients]
        sessions = [asyncio.create_task(c.session(is_idle)) for c in clients]
        restart = [asyncio.to_thread(self.restart)] if self.plan.restarts else []
        await asyncio.gather(clients[0].write_jobs(), *restart,
                             *(c.work(w) for c in clients for w in range(self.plan.workers)))
        is_idle.set()
        await asyncio.gather(*sessions)
        events = await asyncio.gather(*watches)
        assert len(events[0]) >= 2 * BULK_KEYS
        assert all(seen == events[0] for seen in events), "the watches disagree"
        measuring.cancel()
        for client in clients:
            await client.channel.close()


class Client:
    """One connection. Every fourth client reads its watch only when it has nothing else to do."""

    def __init__(self, fleet, number):
        self.fleet, self.number = fleet, number
        self.is_lazy = number % 4 == 1
        node = fleet.cluster.nodes[number % fleet.plan.members]
        self.channel = grpc.aio.insecure_channel(node.endpoint, [
            ("grpc.use_local_subchannel_pool", 1), ("grpc.max_receive_message_length", -1),
            ("grpc.enable_retries", 0), ("grpc.max_reconnect_backoff_ms", 200), *(SMALL_WINDOW * self.is_lazy)])
        self.kv, self.leases = pb.KVStub(self.channel), pb.LeaseStub(self.channel)

    async def load(self):
        fleet = self.fleet
        for first in range(0, LISTED_KEYS, 100):
            await fleet.until_done(self.kv.Txn, txn(success=[
                Put(key=b"config/%04d" % i, value=fleet.data[i:i + 1000]) for i in range(first, first + 100)]))
        await fleet.until_done(self.kv.Put, Put(key=b"medium", value=fleet.data[:200_000]))
        response = await fleet.until_done(self.kv.Put, Put(key=b"large", value=fleet.data))
        fleet.first_revision = response.header.revision + 1

    async def write_jobs(self):
        """With its previous values, the delete is too large for a small member to keep in memory."""
        for i in range(BULK_KEYS):
            await self.fleet.until_done(self.kv.Put, Put(key=b"jobs/%02d" % i, value=self.fleet.data[:90_000]))
        await self.fleet.until_done(self.kv.DeleteRange, Delete(key=b"jobs/", range_end=b"jobs0"))
        await self.fleet.until_done(self.kv.Put, Put(key=LAST_KEY))

    async def watch(self, is_idle):
        """Returns all events. Like etcd's clients, it resumes after UNAVAILABLE, which it must expect if it pauses."""
        events = []
        while True:  # for as long as the fleet may run
            began = time.monotonic()
            call = pb.WatchStub(self.channel).Watch(iter([pb.WatchRequest(create_request=pb.WatchCreateRequest(
                key=b"jobs/", range_end=prefix_end(b"jobs/"), prev_kv=self.number % 8 < 2,
                start_revision=events[-1][0] + 1 if events else self.fleet.first_revision))]), wait_for_ready=True)
            try:
                async for response in call:
                    assert not response.canceled, response
                    events += [(e.kv.mod_revision, e.type, e.kv.key) for e in response.events]
                    if LAST_KEY in (keys := [key for _, _, key in events]):
                        call.cancel()
                        return events[:keys.index(LAST_KEY)]
                    if self.is_lazy:
                        await is_idle.wait()
            except grpc.RpcError as error:
                if not (self.is_lazy and error.code().name == "UNAVAILABLE"):
                    self.fleet.note("watch", error, began)
                await asyncio.sleep(0.1)

    async def session(self, is_idle):
        lease = (await self.fleet.until_done(self.leases.LeaseGrant, pb.LeaseGrantRequest(TTL=600))).ID
        while not is_idle.is_set():
            began = time.monotonic()
            call = self.leases.LeaseKeepAlive(wait_for_ready=True)
            try:
                while not is_idle.is_set():
                    await call.write(pb.LeaseKeepAliveRequest(ID=lease))
                    assert (await call.read()).TTL > 0 or not self.fleet.is_holdfast  # etcd may not know it yet
                    await asyncio.sleep(0.3)
                call.cancel()
            except (grpc.RpcError, asyncio.InvalidStateError):
                self.fleet.note("renewal", grpc.aio.AioRpcError(await call.code(), None, None, await call.details()),
                                began)
                await asyncio.sleep(0.1)

    async def lock(self, rng):
        lease = (await self.leases.LeaseGrant(pb.LeaseGrantRequest(TTL=600), **CALL)).ID
        name = b"lock%d" % rng.randrange(10)
        try:
            await self.channel.unary_unary(LOCK)(lock_request(name, lease), **CALL)
        finally:
            await self.fleet.until_done(self.kv.DeleteRange, Delete(key=b"%s/%x" % (name, lease)))

    async def list(self, _):
        assert len((await self.kv.Range(Range(**LISTED), **CALL)).kvs) == LISTED_KEYS

    async def sort(self, _):
        assert len((await self.kv.Range(Range(**LISTED, sort_order=Range.DESCEND), **CALL)).kvs) == LISTED_KEYS

    async def get(self, rng):
        value = (await self.kv.Range(Range(key=rng.choice([b"medium", b"large"])), **CALL)).kvs[0].value
        assert len(value) >= 200_000
        assert self.fleet.data.startswith(value)

    async def put(self, rng):
        value = self.fleet.data[:rng.choice([10, 3000, 100_000, 500_000])]
        await self.kv.Put(Put(key=b"status/%d" % rng.randrange(20), value=value, prev_kv=rng.random() < 0.5), **CALL)

    async def update(self, _):
        response = await self.kv.Txn(txn(success=[Put(key=b"counter"), Range(key=b"medium")]), **CALL)
        assert len(response.responses[1].response_range.kvs[0].value) == 200_000

    async def work(self, worker):
        rng = random.Random(f"{self.fleet.plan.seed} {self.number} {worker}")
        for _ in range(self.fleet.plan.requests):
            request = rng.choice([self.list, self.sort, self.get, self.put, self.put, self.update, self.lock])
            began = time.monotonic()
            try:
                await request(rng)
            except grpc.RpcError as error:
                self.fleet.note(request.__name__, error, began)


def serve(plan, node_class):
    """Returns the fleet when it has finished, and how many responses had to wait."""
    is_holdfast = node_class is Node
    flags = ["--sizing-memory-bytes", str(plan.memory_bytes)] * is_holdfast
    with Cluster(plan.members, flags, node_class=node_class) as cluster:
        fleet = Fleet(plan, cluster.start(), is_holdfast)
        asyncio.run(asyncio.wait_for(fleet.run(), 10 * WAIT_S))
        return fleet, sum(metric(n, "holdfast_responses_delayed_total") for n in cluster.nodes if is_holdfast)


def check(plan):
    """Returns how many responses had to wait."""
    fleet, waits = serve(plan, Node)
    print(f"{plan}: {waits:.0f} responses waited; at most {fleet.peak_bytes // MB} MiB; errors: {dict(fleet.errors)}")
    assert fleet.peak_bytes < plan.memory_bytes, plan
    if fleet.errors:
        reference = serve(plan, NewEtcd if os.path.exists(NewEtcd.program) else Etcd)[0]
        assert {kind: count for kind, count in fleet.errors.items() if kind not in reference.errors} == {}, plan
    return waits


@pytest.mark.native("adds its own memory to the member's")
def test_a_fleet_gets_only_the_errors_that_etcd_gives():
    skip_if_sanitized()
    end = time.monotonic() + 60 * MINUTES
    seed, delayed = FIRST_SEED, 0
    while seed == FIRST_SEED or time.monotonic() < end:
        seed, delayed = seed + 1, delayed + check(Plan.draw(seed))
    assert delayed > 0, "the fleet was too small to test anything"


@pytest.mark.native("adds its own memory to the member's")
def test_a_member_is_replaced_under_a_fleet():
    skip_if_sanitized()
    check(Plan(FIRST_SEED, 512 * MB, members=3, clients=9, workers=2, requests=3, is_compressible=True, restarts=True,
               replaces=True))


def test_a_small_member_has_calls_for_a_large_fleet():
    """3,200 clients have a watch stream and a keep-alive stream each. Ten share a connection, to save descriptors."""
    with Cluster(1, ["--sizing-memory-bytes", str(512 * MB)]) as cluster, \
            AttackScenario(cluster.start().nodes[0]) as connections:
        for _ in range(320):
            connection = connections.attacker()
            connection.call(10, fields("Watch/Watch"))
            connection.call(10, fields("Lease/LeaseKeepAlive"))
        assert metric(connections.node, "holdfast_calls_open") == 2 * 3200


def test_a_paused_json_client_yields_its_memory():
    with Cluster(1, ["--sizing-memory-bytes", str(512 * MB)]) as cluster:
        node = cluster.start().nodes[0]
        with grpc.insecure_channel(node.endpoint) as channel, \
                socket.create_connection(("127.0.0.1", node.client_port)) as paused:
            kv = pb.KVStub(channel)
            for i in range(25):
                kv.Put(Put(key=b"a%d" % i, value=bytes(1_000_000)), **CALL)
            body = b'{"key": "YQ==", "range_end": "Yg=="}'
            paused.sendall(b"POST /v3/kv/range HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
            assert paused.recv(12) == b"HTTP/1.1 200"
            assert kv.Range(Range(key=b"a0"), **CALL).count == 1
        assert metric(node, "holdfast_responses_evicted_total") == 1


def test_an_applied_write_is_answered_although_its_connection_has_no_memory_left():
    """A long range in a write is read afterwards, and the rest of the response has to be kept meanwhile."""
    def announce(connection, count, size):
        for _ in range(count):
            headers = connection.frames(fields("KV/Put"))
            connection.send(headers + frame(DATA, struct.pack(">BI", 0, size), 0, connection.stream))

    def served():
        return metric(node, 'grpc_server_handled_total{grpc_code="OK",grpc_method="Txn"[^}]*}')

    def refused():
        return metric(node, "holdfast_calls_refused_total")

    with Cluster(1, ["--sizing-memory-bytes", str(512 * MB)]) as cluster, \
            AttackScenario(node := cluster.start().nodes[0]) as connections, \
            grpc.insecure_channel(node.endpoint) as channel:
        for first in range(0, LISTED_KEYS, 100):
            pb.KVStub(channel).Txn(txn(success=[Put(key=b"config/%d" % (first + i)) for i in range(100)]), **CALL)
        pb.KVStub(channel).Put(Put(key=b"medium", value=bytes(20_000)), **CALL)
        heavy = connections.attacker()
        announce(heavy, 20, 200_000)
        for _ in range(40):
            announce(connections.attacker(), 2, 50_000)
        before = served()
        heavy.rpc(1, "KV/Txn", txn(success=[Put(key=b"k"), Range(key=b"medium"),
                                            Range(**LISTED, sort_order=Range.DESCEND, limit=1)]))
        wait_until(lambda: served() + refused() > before, "the call is unanswered")
        assert refused() == 0
