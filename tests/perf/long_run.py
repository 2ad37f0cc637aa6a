"""The long-running workloads: a large data set, restarts with it, and leader failover."""

import math
import time

import load
import maintenance
import rows
from first_get import wait_for_get

VALUE_BYTES = 1024
KEYS = 1_000_000
REVISIONS_MEMORY = 1_700_000
REVISIONS_RESTART = 1_800_000
KILLS = 9  # leader kills, summed over all pairs
LOADED_S = 3  # duration of the write load before a kill
GAP_S = 8  # duration of the write load around a leader kill
# Its rate in writes per second. The loop is open because etcd's members lose requests that they forwarded
# to a dead leader: a closed loop would soon be stuck on those, and measure only its own timeout.
GAP_RATE = 1000
MB = 1_000_000


def scaled(count, scale):
    """Scales a count, keeping enough keys for the requests in flight."""
    return max(round(count * scale), 1000)


def put_more(session, cluster, revisions, watch=None):
    """Overwrites existing keys at random."""
    scale = session.options.scale
    session.check_setup(session.bench(cluster).run(
        cluster.target(session.options.target), (), "put-random",
        ["--connections", 16, "--in-flight", 64, "--keys", scaled(KEYS, scale),
         "--value-bytes", VALUE_BYTES, "--total", scaled(revisions, scale),
         "--warm-up", 0], watch=watch))


def load_and_memory(session, cluster):
    name = cluster.system.name
    memory = load.MemoryWatch(cluster.pids())
    raw = session.bench(cluster).run(
        cluster.target(session.options.target), cluster.pids(), "load",
        ["--connections", 16, "--in-flight", 4,
         "--keys", scaled(KEYS, session.options.scale), "--value-bytes", VALUE_BYTES,
         "--warm-up", 0], watch=memory)
    session.record(name, rows.LOAD, load.metrics(raw), raw)
    put_more(session, cluster, REVISIONS_MEMORY - KEYS, memory)
    session.record(name, rows.MEMORY, {"anonymous_mb": memory.now() / MB,
                                       "peak_mb": max(memory.peak, memory.now()) / MB})


def any_follower(cluster):
    leader = cluster.leader()
    return next(n for n in cluster.nodes if n is not leader)


def time_restart(node):
    """Starts the node, and returns the milliseconds from exec to its first serializable get."""
    started = time.monotonic()
    node.start()
    wait_for_get(node.client_port)
    return 1000 * (time.monotonic() - started)


def restart_after_term(session, cluster):
    node = any_follower(cluster)
    node.stop()
    session.record(cluster.system.name, rows.RESTART_TERM, {"first_get_ms": time_restart(node)})
    cluster.leader()


def restart_after_kill(session, cluster):
    node = any_follower(cluster)
    writes = session.bench(cluster).start(
        cluster.target("leader"), (), "put-random",
        ["--connections", 16, "--in-flight", 4,
         "--keys", scaled(KEYS, session.options.scale), "--value-bytes", VALUE_BYTES,
         "--seconds", load.EXTRA_S])
    try:
        time.sleep(LOADED_S)
        node.kill()
    finally:
        load.stop(writes)
    session.record(cluster.system.name, rows.RESTART_KILL, {"first_get_ms": time_restart(node)})
    cluster.leader()


def measure_data(session, cluster):
    load_and_memory(session, cluster)
    if not any(map(session.is_chosen, (rows.RESTART_TERM, rows.RESTART_KILL, *rows.MAINTENANCE))):
        return
    put_more(session, cluster, REVISIONS_RESTART - REVISIONS_MEMORY)
    if session.is_chosen(rows.RESTART_TERM):
        restart_after_term(session, cluster)
    if session.is_chosen(rows.RESTART_KILL):
        restart_after_kill(session, cluster)
    maintenance.run(session, cluster, scaled(KEYS, session.options.scale))


def run_data(session, systems):
    """Runs once however many pairs there are, because loading the data into etcd takes so long."""
    if not any(map(session.is_chosen, rows.LARGE_DATA)):
        return
    for system in systems:
        with session.cluster(system) as cluster:
            measure_data(session, cluster)


def kill_leader(session, cluster):
    """Kills the leader while writing through all members, and restarts it afterwards."""
    writes = session.bench(cluster).start(
        cluster.endpoints, (), "put",
        ["--rate", GAP_RATE, "--connections", 15, "--in-flight", 400, "--seconds", GAP_S,
         "--call-timeout", 5000])
    try:
        time.sleep(LOADED_S)
        leader = cluster.leader()
        leader.kill()
        raw = load.finish(writes, GAP_S + load.EXTRA_S)
    except BaseException:
        if writes.poll() is None:
            load.stop(writes)
        raise
    session.record(cluster.system.name, rows.FAILOVER,
                   {"gap_ms": raw["longest_gap_ms"],
                    "errors": sum((raw.get("errors") or {}).values())}, raw)
    leader.start()
    cluster.leader()


def run_failover(session, systems):
    if not session.is_chosen(rows.FAILOVER):
        return
    share = math.ceil(KILLS * min(session.options.scale, 1) / session.options.pairs)
    for system in systems:
        with session.cluster(system) as cluster:
            for _ in range(share):
                kill_leader(session, cluster)
