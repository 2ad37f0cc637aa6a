"""A rolling upgrade from the real 1.0.0-rc.2, on simulated machines that its own `apply` has set up. Its holdfastctl
writes throughout, and no acknowledged write may be lost."""

import base64
import json
import time

import pytest

from harness.cluster import BUILD, WAIT_S
from harness.deployment import Deployment, is_supported
from harness.history import RC2, Version

pytestmark = pytest.mark.skipif(not is_supported(), reason="needs network namespaces")

OLD = Version(RC2)
CTL = "holdfastctl --context prod/operator"
# Each round has a put, a value that is compressed, a transaction, a lease, and the deletion of a range.
LOAD = """ctl() { ./old-ctl --context prod/operator "$@"; }
i=0; while [ ! -e stop ]; do
    i=$((i + 1))
    ! ctl put load/$1/$i $i || echo load/$1/$i >>acknowledged
    ctl put scratch/$1/large "$(seq $i $((i + 500)))" || true
    printf 'version("scratch/%s/large") > "0"\\n\\nput scratch/%s/txn %s\\n\\n\\n' $1 $1 $i | ctl txn || true
    ctl put scratch/$1/leased $i --lease "$(ctl lease grant 2 | cut -d' ' -f2)" || true
    [ $((i % 5)) != 0 ] || ctl del scratch/$1/ --prefix || true
    sleep 0.2
done; touch stopped-$1"""
DATA = "/var/lib/holdfast/data"
WRITERS = ["a", "b"]


class Regions:
    """A cluster with standbys. Any of its machines, and the operator's, can have either version."""

    def __init__(self, machines, member_count, standby_count):
        self.machines = machines
        self.members = [f"10.0.0.{i + 1}" for i in range(member_count)]
        self.standbys = [f"10.0.1.{i + 1}" for i in range(standby_count)]
        self.hosts = self.members + self.standbys
        listed = [*(f"--member n{host[-1]}={host},zone=a{host[-1]}" for host in self.members),
                  *(f"--standby s{host[-1]}={host},zone=b{host[-1]}" for host in self.standbys)]
        witness = "--witness file:///srv/backup/witness" if member_count % 2 == 0 else ""
        self.sh(f"""holdfastctl init {" ".join(listed)} --backup file:///srv/backup/prod {witness} --out prod
            holdfastctl apply --yes prod; cp /srv/bin/holdfastctl old-ctl; touch acknowledged
            cat >load <<'END'\n{LOAD}\nEND""")
        if witness:
            self.sh(f"{CTL} witness add")
        self.start_load()

    def sh(self, script):
        print("$", script.splitlines()[0])
        return self.machines.sh(script)

    def succeeds(self, script):
        """Repeats the script until it does, and returns its output."""
        print("$", script)
        deadline = time.monotonic() + WAIT_S
        while (done := self.machines.call(script))[0] != 0:
            assert time.monotonic() < deadline, f"{script}:\n{done[1]}"
            time.sleep(0.25)
        return done[1]

    def install(self, directory, hosts):
        """Like a package, this restarts nothing. Every machine has its own mounts; None is the operator's."""
        script = f"for p in holdfastd holdfastctl; do mount --bind {directory}/$p /srv/bin/$p; done"
        for host in hosts:
            self.sh(f"ssh {host} '{script}'" if host else script)

    def restart_with(self, directory, hosts):
        self.install(directory, hosts)
        for host in hosts:
            self.sh(f"ssh {host} sudo systemctl restart holdfast")
            self.expect_healthy()

    def rolling_restart_with(self, directory):
        """The steps of docs/operations.md#upgrade-or-restart. The standbys go last."""
        self.install(directory, [None, *self.hosts])
        self.sh(f"{CTL} rolling-restart --unit holdfast")
        self.restart_with(directory, self.standbys)
        for host in self.hosts:
            self.sh(f"ssh {host} 'cmp /proc/$(cat /var/lib/pid)/exe {directory}/holdfastd'")

    def roll_back(self):
        """The old version cannot read a converted store, so each node starts again without data."""
        self.install(OLD.directory, [None, *self.hosts])
        for host in self.hosts:
            code, log = self.machines.call(f"ssh {host} sudo systemctl restart holdfast")
            assert code != 0 and "written by a newer version" in log
            self.sh(f"ssh {host} 'mv {DATA}/member /var/lib/holdfast/member.saved; systemctl start holdfast'")
            self.expect_healthy()

    def start_load(self):
        self.sh("rm -f stop stopped-*")
        for writer in WRITERS:
            self.sh(f"bash load {writer} >/dev/null 2>&1 </dev/null &")

    def stop_load(self):
        self.sh("touch stop")
        self.succeeds(f"ls {' '.join(f'stopped-{writer}' for writer in WRITERS)}")

    def expect_writes(self):
        self.succeeds(f"test $(wc -l <acknowledged) -ge {int(self.sh('wc -l <acknowledged')) + 6}")

    def expect_healthy(self):
        self.succeeds(f"{CTL} survive")
        self.succeeds(f"test $({CTL} standby status | grep -c '^caught up with this member') = {len(self.standbys)}")
        self.expect_writes()

    def swap_roles(self):
        self.members, self.standbys = self.standbys, self.members

    def switch_over(self):
        self.sh(f"{CTL} standby switch")
        self.swap_roles()
        self.expect_healthy()

    def undo_a_deletion(self):
        """From feature level 2 on, the log marks such a repair. Before that, 1.0.0-rc.2 must be able to apply it."""
        self.sh(f"{CTL} put undone/key value")
        revision = json.loads(self.sh(f"{CTL} del undone/ --prefix -w json"))["header"]["revision"]
        self.sh(f"{CTL} undo --prefix undone/ --since {revision} --yes")
        assert self.sh(f"{CTL} get undone/key --print-value-only") == "value\n"

    def log_of(self, host):
        return self.sh(f"ssh {host} cat /var/lib/log")

    def expect_all_writes(self):
        """Every node has the same keys, among them every acknowledged write. No node has logged an error."""
        self.stop_load()
        acknowledged = set(self.sh("cat acknowledged").split())
        revision = json.loads(self.sh(f"{CTL} put last write -w json"))["header"]["revision"]
        copies = []
        for host in self.hosts:
            there = f"{CTL} --endpoints https://{host}:2379 --standby-endpoints ''"
            listed = self.succeeds(f"{there} get '' --prefix --consistency=s --rev {revision} -w json")
            copies.append(json.loads(listed))
            assert copies[-1]["kvs"] == copies[0]["kvs"], host
            assert '"level":"error"' not in self.log_of(host)
        assert len({copy["header"]["member_id"] for copy in copies}) == len(self.hosts)
        assert acknowledged <= {base64.b64decode(kv["key"]).decode() for kv in copies[0]["kvs"]}
        print(f"{len(acknowledged)} writes were acknowledged")


@pytest.fixture
def regions(request):
    """Two members and a witness, with two standbys, unless the test has other numbers."""
    with Deployment(OLD.directory) as machines:
        yield Regions(machines, *getattr(request, "param", (2, 2)))


@pytest.mark.parametrize("regions", [(2, 2), (3, 3)], indirect=True, ids=["witness", "three"])
def test_upgrade_roll_back_and_finish(regions):
    regions.install(BUILD, regions.hosts)
    for host in regions.hosts:
        checked = regions.sh(f"ssh {host} sudo holdfastd --config-file /etc/holdfast/holdfast.yaml --check-config")
        assert "No unsafe settings" in checked
    regions.rolling_restart_with(BUILD)
    assert "you can still roll back" in regions.sh(f"{CTL} upgrade")
    regions.undo_a_deletion()
    regions.sh("grep ^generation: prod/cluster.yaml; cp prod/cluster.yaml written-by-rc2")
    assert "Issue" not in regions.sh(f"holdfastctl apply --yes prod; {CTL} backup now")
    regions.sh("cmp prod/cluster.yaml written-by-rc2; holdfastctl apply prod --check-drift")

    regions.roll_back()
    regions.sh(f"holdfastctl apply --yes prod; {CTL} backup verify --replay; {CTL} backup drill")

    regions.rolling_restart_with(BUILD)
    regions.sh(f"{CTL} upgrade finish")
    regions.succeeds(f"{CTL} upgrade | grep 'No upgrade is in progress'")
    regions.undo_a_deletion()
    regions.sh("echo '  scrub-interval: 12h' >>prod/cluster.yaml; holdfastctl apply --yes prod --renew all")
    regions.switch_over()
    regions.switch_over()
    regions.sh(f"{CTL} backup verify --replay; {CTL} backup drill")
    regions.expect_all_writes()

    host = regions.members[0]
    regions.install(OLD.directory, [host])
    code, log = regions.machines.call(f"ssh {host} sudo systemctl restart holdfast")
    assert code != 0 and "written by a newer version" in log


@pytest.mark.parametrize("regions", [(3, 1)], indirect=True)
def test_no_node_is_restarted_while_one_lacks_the_space_to_convert(regions):
    regions.stop_load()
    full = [regions.members[2], regions.standbys[0]]
    for host in full:
        regions.sh(f"""ssh {host} 'systemctl stop holdfast; mv {DATA} /var/lib/moved; mkdir {DATA}
            mount -t tmpfs -o size=160m tmpfs {DATA}; cp -a /var/lib/moved/. {DATA}; systemctl start holdfast'""")
        for _ in range(2):  # the node then deletes its reserve
            regions.sh(f"ssh {host} 'head -c $(($(df -B1 --output=avail {DATA} | tail -1) - 4000000)) /dev/zero "
                       f">>{DATA}/member/filler'")
            regions.succeeds(f"ssh {host} test ! -e {DATA}/member/reserve")
    regions.install(BUILD, [None, *regions.hosts])
    regions.sh("echo '  scrub-interval: 12h' >>prod/cluster.yaml")
    regions.succeeds(f"{CTL} rolling-restart 'false {{name}}' 2>&1 | grep 'n3 needs .*{full[1]}:2379 needs'")
    for command in f"{CTL} rolling-restart --unit holdfast", "holdfastctl apply --yes prod":
        code, output = regions.machines.call(command)
        assert code != 0 and "nothing was restarted" in output and f"{full[1]}:2379 needs" in output
    _, output = regions.machines.call(f"{CTL} rolling-restart --skip-space-check 'false {{name}}'")
    assert "the command failed" in output
    assert not any("converting" in regions.log_of(host) for host in regions.hosts)


@pytest.mark.parametrize("regions", [(1, 0)], indirect=True)
def test_apply_waits_while_a_conversion_makes_progress(regions):
    """Each of the conversion's 13 commits takes at least 0.7 s, so that it outlasts the timeout."""
    regions.sh(f"""mkdir /srv/slow; cp {BUILD}/holdfastctl /srv/slow; cp {BUILD}/holdfastd /srv/slow/real
        cat >/srv/slow/holdfastd <<'END'\n#!/bin/sh
exec strace -D -o /dev/null --inject=pwrite64:delay_enter=700ms /srv/slow/real "$@"
END
        chmod -R a+rx /srv/slow; echo '  scrub-interval: 12h' >>prod/cluster.yaml""")
    regions.install("/srv/slow", [None, *regions.hosts])
    output = regions.machines.call("holdfastctl apply --yes prod --timeout 8s")[1]
    assert "Waiting for the store to be converted" in output and "Done." in output, output
    regions.expect_all_writes()


def test_either_version_continues_alone_and_rebuilds_the_other(regions):
    """Each needs the witness's records as the other has left them, and later installs the other's snapshot."""
    regions.restart_with(BUILD, [regions.members[0], regions.standbys[0]])
    regions.install(BUILD, [None])
    for host in regions.members:
        regions.machines.cut_power(host)
        regions.expect_writes()
        regions.machines.boot(host)
        regions.expect_healthy()
    regions.undo_a_deletion()
    regions.sh("echo '  snapshot-catchup-entries: 1' >>prod/cluster.yaml; holdfastctl apply --yes prod")
    for host in regions.members:
        regions.sh(f"{CTL} defrag; {CTL} defrag")  # each flushes, and the second trims the log
        regions.sh(f"ssh {host} 'systemctl stop holdfast; rm -r /var/lib/holdfast/data; systemctl start holdfast'")
        regions.expect_healthy()
        assert "installed a snapshot" in regions.log_of(host)
    regions.switch_over()
    regions.expect_all_writes()


@pytest.mark.parametrize("is_operator_new", [False, True], ids=["old-operator", "new-operator"])
@pytest.mark.parametrize("upgraded", ["members", "standbys"])
def test_regions_of_different_versions_switch_and_fail_over(regions, upgraded, is_operator_new):
    regions.restart_with(BUILD, getattr(regions, upgraded))
    regions.install(BUILD if is_operator_new else OLD.directory, [None])
    regions.switch_over()
    regions.switch_over()

    regions.stop_load()  # a failover may lose the last writes
    regions.sh(f"{CTL} backup now")
    for host in regions.members:
        regions.machines.cut_power(host)
    promote = f"{CTL} standby promote {'--old-members-stopped' * is_operator_new}"
    if is_operator_new and upgraded == "members":  # the standbys cannot tell whether the old cluster is alive
        assert "add --force" in regions.machines.call(promote)[1]
        promote += " --force"
    regions.sh(promote)
    regions.swap_roles()
    regions.start_load()
    for host in regions.standbys:
        regions.machines.boot(host)
    regions.expect_healthy()
    regions.expect_all_writes()
