"""The rows of the API's methods. Each case becomes a row for gRPC and, if the method has a path there, for JSON."""

import functools
import time
from collections.abc import Callable, Iterator, Sequence

from harness.cluster import free_ports
from methods import data
from methods.data import LARGE_BYTES, SMALL_BYTES, large_key, noise, prefix, small_key, text
from methods.row import Call, Row
from methods.target import Fields, Target, routes

# Prepares, yields the requests to time exactly once, and cleans up.
type Case = Callable[[Target], Iterator[Sequence[Fields]]]

ROWS: list[Row] = []
TIMED: set[str] = set()
# One call of these does not measure their work, or changes what the cluster is.
UNTIMED = {
    "Cluster/MemberPromote": "waits for a new member's copy, which the workload `join` measures",
    "Maintenance/Downgrade": "is refused by a new cluster",
    "Operations/BaseBackup": "is timed as ctl/backup-now",
    **dict.fromkeys((f"Operations/{name}" for name in (
        "FinishUpgrade", "MemberReplace", "Repair", "Replay", "Standby", "Switchover", "Unfence", "Witness")),
        "is a step of an operator's procedure"),
}

MANY, SOME, FEW = 100, 20, 3  # calls in a row, for cheap to expensive ones
HOUR_S = 3600
MARK = b"the last one"
ETCD_HEALTH_S = 6  # etcd changes its members only after it has been connected to all of them for five seconds


def case(name: str, method: str, until: bytes | None = None, is_on_etcd: bool = True) -> Callable[[Case], Case]:
    def add(requests: Case) -> Case:
        def script(encode: Callable[..., Call], target: Target) -> Iterator[Sequence[Call]]:
            for batch in requests(target):
                yield [encode(target, method, fields, until) for fields in batch]

        is_shared = is_on_etcd and not method.startswith("Operations/")
        TIMED.add(method)
        ROWS.append(Row(f"grpc/{name}", functools.partial(script, Target.grpc_call), is_on_etcd=is_shared))
        if routes()[method].json_path:
            ROWS.append(Row(f"json/{name}", functools.partial(script, Target.json_call), is_on_etcd=is_shared))
        return requests
    return add


def each(name: str, method: str, count: int, request: Callable[[Target, int], Fields], until: bytes | None = None,
         is_on_etcd: bool = True) -> None:
    """Adds a case that needs no cleanup. `request` may prepare what its request needs."""
    case(name, method, until, is_on_etcd)(lambda t: iter([[request(t, i) for i in range(count)]]))


def same(name: str, method: str, count: int, **fields: object) -> None:
    each(name, method, count, lambda t, i: fields)


def new_key(t: Target) -> bytes:
    return b"/new/%d/" % t.unique()


def new_keys(t: Target, count: int, **fields: int) -> bytes:
    """Returns their prefix."""
    under = new_key(t)
    t.put_all({"key": under + b"%06d" % i, "value": text(SMALL_BYTES, i), **fields} for i in range(count))
    return under


def new_lease(t: Target, keys: int = 0) -> int:
    lease: int = t.call("Lease/LeaseGrant", TTL=HOUR_S).ID
    if keys:
        new_keys(t, keys, lease=lease)
    return lease


# ---- reads ----

each("get", "KV/Range", MANY, lambda t, i: {"key": small_key(i)})
each("get-serializable", "KV/Range", MANY, lambda t, i: {"key": small_key(MANY + i), "serializable": True})
each("get-1mb", "KV/Range", SOME, lambda t, i: {"key": large_key(i)})
same("page-500", "KV/Range", 5, **prefix(b"/small/"), limit=500)
same("list-12000", "KV/Range", FEW, **prefix(b"/small/a"))
same("list-12000-keys", "KV/Range", FEW, **prefix(b"/small/a"), keys_only=True)
same("list-10mb", "KV/Range", FEW, **prefix(b"/large/000"))
same("list-stream-12000", "KV/RangeStream", FEW, **prefix(b"/small/a"))
same("newest-of-12000", "KV/Range", FEW, **prefix(b"/small/a"), sort_target="MOD", sort_order="DESCEND", limit=1)
same("count", "KV/Range", 5, **prefix(b"/small/"), count_only=True)
OLD_REVISION = 1000  # half of the small keys were written after it
same("count-old", "KV/Range", 5, **prefix(b"/small/"), count_only=True, revision=OLD_REVISION)
same("page-500-old", "KV/Range", 5, **prefix(b"/small/"), limit=500, revision=OLD_REVISION)


@case("first-after-tombstones", "KV/Range")
def first_after_tombstones(t: Target) -> Iterator[Sequence[Fields]]:
    queue = new_keys(t, 50_001)
    t.call("KV/DeleteRange", key=queue, range_end=queue + b"050000")
    yield [{**prefix(queue), "limit": 1}] * SOME


# ---- writes ----

def puts(t: Target, count: int, size: int) -> Fields:
    return {"success": [{"request_put": {"key": new_key(t), "value": text(size, t.serial)}} for _ in range(count)]}


def swap(t: Target, i: int) -> Fields:
    key = new_key(t)
    return {"compare": [{"key": key, "target": "MOD", "mod_revision": t.put_all([{"key": key}])}],
            "success": [{"request_put": {"key": key, "value": text(SMALL_BYTES, i)}}]}


each("put", "KV/Put", MANY, lambda t, i: {"key": new_key(t), "value": text(SMALL_BYTES, i)})
each("put-100kb", "KV/Put", SOME, lambda t, i: {"key": new_key(t), "value": text(100_000, i)})
each("put-1mb", "KV/Put", SOME, lambda t, i: {"key": new_key(t), "value": text(LARGE_BYTES, i)})
each("put-1mb-random", "KV/Put", SOME, lambda t, i: {"key": new_key(t), "value": noise(LARGE_BYTES, i)})
each("txn", "KV/Txn", MANY, swap)
each("txn-100x100b", "KV/Txn", SOME, lambda t, i: puts(t, 100, SMALL_BYTES))
each("txn-100x4kb", "KV/Txn", SOME, lambda t, i: puts(t, 100, 4096))
each("delete", "KV/DeleteRange", SOME, lambda t, i: {"key": new_keys(t, 1) + b"000000"})
each("delete-5000", "KV/DeleteRange", FEW, lambda t, i: prefix(new_keys(t, 5000)))


# ---- watches ----

def catch_up(t: Target, events: int) -> Fields:
    first = t.put_all([{"key": new_key(t)}])
    under = new_keys(t, events)
    t.put_all([{"key": under + b"last", "value": MARK}])
    return {"create_request": {**prefix(under), "start_revision": first}}


each("watch-create", "Watch/Watch", SOME, lambda t, i: {"create_request": {"key": new_key(t)}}, until=b"")
each("watch-5000-old", "Watch/Watch", FEW, lambda t, i: catch_up(t, 5000), until=MARK)

# ---- leases ----

same("lease-grant", "Lease/LeaseGrant", MANY, TTL=HOUR_S)
each("lease-revoke", "Lease/LeaseRevoke", SOME, lambda t, i: {"ID": new_lease(t, 1)})
each("lease-revoke-5000", "Lease/LeaseRevoke", FEW, lambda t, i: {"ID": new_lease(t, 5000)})
case("lease-keep-alive", "Lease/LeaseKeepAlive")(lambda t: iter([[{"ID": new_lease(t)}] * MANY]))
case("lease-ttl", "Lease/LeaseTimeToLive")(lambda t: iter([[{"ID": new_lease(t)}] * MANY]))
case("lease-ttl-5000", "Lease/LeaseTimeToLive")(lambda t: iter([[{"ID": new_lease(t, 5000), "keys": True}] * SOME]))


@case("lease-list-1000", "Lease/LeaseLeases")
def lease_list(t: Target) -> Iterator[Sequence[Fields]]:
    for _ in range(1000 - len(t.call("Lease/LeaseLeases").leases)):
        new_lease(t)
    yield [{}] * SOME


# ---- locks and elections ----

def contender(t: Target, i: int = 0) -> Fields:
    return {"name": new_key(t), "lease": new_lease(t)}


def elected(t: Target) -> object:
    return t.call("Election/Campaign", **contender(t), value=MARK).leader


def election(t: Target) -> Iterator[Sequence[Fields]]:
    fields = contender(t)
    t.call("Election/Campaign", **fields, value=MARK)
    yield [{"name": fields["name"]}] * SOME


each("lock", "Lock/Lock", SOME, contender)
each("unlock", "Lock/Unlock", SOME, lambda t, i: {"key": t.call("Lock/Lock", **contender(t)).key})
each("campaign", "Election/Campaign", SOME, contender)
each("proclaim", "Election/Proclaim", SOME, lambda t, i: {"leader": elected(t), "value": text(SMALL_BYTES, i)})
each("resign", "Election/Resign", SOME, lambda t, i: {"leader": elected(t)})
case("election-leader", "Election/Leader")(election)
case("election-observe", "Election/Observe", until=MARK)(election)


# ---- users and roles ----

def new_name(t: Target) -> str:
    return f"name{t.unique()}"


def new_user(t: Target, **fields: object) -> str:
    t.call("Auth/UserAdd", name=(name := new_name(t)), **(fields or {"options": {"no_password": True}}))
    return name


def new_role(t: Target) -> str:
    t.call("Auth/RoleAdd", name=(name := new_name(t)))
    return name


def granted_role(t: Target, i: int) -> Fields:
    user, role = new_user(t), new_role(t)
    t.call("Auth/UserGrantRole", user=user, role=role)
    return {"name": user, "role": role}


def granted_permission(t: Target, i: int) -> Fields:
    t.call("Auth/RoleGrantPermission", name=(role := new_role(t)), perm=prefix(b"/small/"))
    return {"role": role, **prefix(b"/small/")}


ROOT = {"name": "root", "password": "secret"}


def root_add(t: Target) -> None:
    if "root" not in t.call("Auth/UserList").users:
        t.call("Auth/UserAdd", **ROOT)
        t.call("Auth/RoleAdd", name="root")
        t.call("Auth/UserGrantRole", user="root", role="root")


def auth_enable(t: Target) -> None:
    root_add(t)
    t.call("Auth/AuthEnable")
    t.token = t.call("Auth/Authenticate", **ROOT).token


def auth_disable(t: Target) -> None:
    t.token = t.call("Auth/Authenticate", **ROOT).token
    t.call("Auth/AuthDisable")
    t.token = ""


each("user-add", "Auth/UserAdd", FEW, lambda t, i: {"name": new_name(t), "password": "secret"})
each("user-password", "Auth/UserChangePassword", FEW, lambda t, i: {"name": new_user(t, password="a"), "password": "b"})
each("user-get", "Auth/UserGet", SOME, lambda t, i: {"name": new_user(t)})
each("user-grant", "Auth/UserGrantRole", SOME, lambda t, i: {"user": new_user(t), "role": new_role(t)})
each("user-revoke", "Auth/UserRevokeRole", SOME, granted_role)
each("user-delete", "Auth/UserDelete", SOME, lambda t, i: {"name": new_user(t)})
same("user-list", "Auth/UserList", SOME)
each("role-add", "Auth/RoleAdd", SOME, lambda t, i: {"name": new_name(t)})
each("role-get", "Auth/RoleGet", SOME, lambda t, i: {"role": new_role(t)})
each("role-grant", "Auth/RoleGrantPermission", SOME, lambda t, i: {"name": new_role(t), "perm": prefix(b"/small/")})
each("role-revoke", "Auth/RoleRevokePermission", SOME, granted_permission)
each("role-delete", "Auth/RoleDelete", SOME, lambda t, i: {"role": new_role(t)})
same("role-list", "Auth/RoleList", SOME)
same("auth-status", "Auth/AuthStatus", SOME)


@case("auth-enable", "Auth/AuthEnable")
def enable(t: Target) -> Iterator[Sequence[Fields]]:
    root_add(t)
    yield [{}]
    auth_disable(t)


@case("auth-disable", "Auth/AuthDisable")
def disable(t: Target) -> Iterator[Sequence[Fields]]:
    auth_enable(t)
    yield [{}]
    t.token = ""


@case("authenticate", "Auth/Authenticate")
def authenticate(t: Target) -> Iterator[Sequence[Fields]]:
    auth_enable(t)
    yield [ROOT] * FEW
    auth_disable(t)


@case("get-with-token", "KV/Range")
def get_with_token(t: Target) -> Iterator[Sequence[Fields]]:
    auth_enable(t)
    yield [{"key": small_key(i)} for i in range(MANY)]
    auth_disable(t)


# ---- status ----

same("status", "Maintenance/Status", MANY)
same("alarm-list", "Maintenance/Alarm", SOME)
same("member-list", "Cluster/MemberList", MANY, linearizable=True)
same("health", "Health/Check", MANY)
each("health-watch", "Health/Watch", SOME, lambda t, i: {}, until=b"")
each("reflection", "ServerReflection/ServerReflectionInfo", SOME, lambda t, i: {"list_services": "*"}, is_on_etcd=False)
same("cluster-state", "Operations/ClusterState", SOME)
same("fence-status", "Operations/FenceStatus", SOME)
same("incidents", "Operations/Incidents", SOME, with_samples=True)
same("log-position", "Operations/LogPosition", SOME)
same("member-stats", "Operations/MemberStats", SOME)
same("repairs", "Operations/Repairs", SOME)
same("usage", "Operations/Usage", FEW, prefix=b"/")
each("quota-set", "Operations/QuotaSet", FEW, lambda t, i: {"prefix": new_key(t), "keys_max": data.SMALL_KEYS})
same("quota-list", "Operations/Quotas", SOME)


# ---- maintenance ----

def own_id(t: Target) -> int:
    member: int = t.call("Maintenance/Status").header.member_id
    return member


def learner(t: Target) -> Fields:
    time.sleep(max(0, t.started + ETCD_HEALTH_S - time.monotonic()))
    return {"peerURLs": [f"http://127.0.0.1:{free_ports(1)[0]}"], "isLearner": True}


@case("member-add", "Cluster/MemberAdd")
def member_add(t: Target) -> Iterator[Sequence[Fields]]:
    yield [learner(t)]
    t.call("Cluster/MemberRemove", ID=next(m.ID for m in t.call("Cluster/MemberList").members if m.isLearner))


@case("move-leader", "Maintenance/MoveLeader")
def move_leader(t: Target) -> Iterator[Sequence[Fields]]:
    own = own_id(t)
    yield [{"targetID": next(m.ID for m in t.call("Cluster/MemberList").members if m.ID != own)}]
    t.command(t.build / "holdfastctl", f"--endpoints={t.cluster.leader().endpoint}", "move-leader", f"{own:x}")()
    t.cluster.leader()


def overwritten(t: Target, i: int = 0) -> Fields:
    """Compacts all earlier history, and then leaves 10,000 old versions."""
    under = new_keys(t, 10_000)
    t.call("KV/Compact", revision=t.put_all([{"key": under}]), physical=True)
    return {"revision": t.put_all({"key": under + b"%06d" % i} for i in range(10_000)), "physical": True}


each("member-remove", "Cluster/MemberRemove", 1,
     lambda t, i: {"ID": t.call("Cluster/MemberAdd", **learner(t)).member.ID})
each("member-update", "Cluster/MemberUpdate", FEW, lambda t, i: {"ID": own_id(t), "peerURLs": [t.node.peer_url]})
each("maintenance-off", "Operations/Maintenance", FEW, lambda t, i: {"id": own_id(t)})
same("hash", "Maintenance/Hash", FEW)
same("hash-kv", "Maintenance/HashKV", FEW)
same("snapshot", "Maintenance/Snapshot", 1)
each("compact-10000", "KV/Compact", 1, overwritten)
same("defragment", "Maintenance/Defragment", 1)
