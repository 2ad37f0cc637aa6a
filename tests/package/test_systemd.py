"""The package on three machines with a real systemd. Runs the commands of the manual, and checks that
members and timers work within the restrictions of their units. `make test-systemd` builds the package
first."""

import shutil

import pytest

from artifacts import HOST_ARCH, artifact, commands_after, older, package
from harness.cluster import wait_until
from harness.deployment import QUERY, as_tested
from harness.disks import damage_store
from harness.pages import steps_of
from machines import booted

CONFIGURATION = "/etc/holdfast/holdfast.yaml"
DROP_IN = "/etc/systemd/system/holdfast.service.d"
WATCHDOG_S = 3
START = "systemctl enable --now --no-block holdfast"
TIMERS = "systemctl enable --now holdfast-backup@{check,drill,prune}.timer"


def show(machine, name):
    return machine.sh(f"systemctl show -P {name} holdfast")


def log(machine):
    """Returns the service's log since its last start."""
    return machine.sh(f"journalctl --sync; journalctl -o cat _SYSTEMD_INVOCATION_ID={show(machine, 'InvocationID')}")


def wait_serving(machine, restarts=0):
    wait_until(lambda: int(show(machine, "NRestarts")) >= restarts and show(machine, "SubState") == "running",
               f"{machine.name} does not serve")
    assert int(show(machine, "NRestarts")) == restarts


def add_setting(machine, line):
    machine.sh(f"echo '{line}' >>{CONFIGURATION}")


def edit_unit(machine, line):
    machine.sh(f"mkdir -p {DROP_IN}; printf '[Service]\n{line}\n' >>{DROP_IN}/override.conf; systemctl daemon-reload")


def configure(machine):
    """Edits the template by hand, for a cluster without TLS, authentication or a backup."""
    machine.sh(f"""sed -E -e 's|^name:.*|name: {machine.name}|' -e '/^[a-z-]*-urls:/s|//[^:]*|//{machine.address}|' \\
        -e 's|https:|http:|g' -e '/^([a-z-]*-(file|auth)|backup-[a-z]*):/d' \\
        $(find /usr/share/doc /usr/local/share -path '*/holdfast/examples/holdfast.yaml') >{CONFIGURATION}""")


def follow(machine, steps):
    for step in steps:
        if QUERY.match(step.command):
            wait_until(lambda: machine.succeeds(step.command), step.command)
        step.check(machine.sh(step.command))


def guide(section):
    return steps_of(section, as_tested)


def start(machines):
    for machine in machines:
        machine.sh(START)
    for machine in machines:
        wait_serving(machine)


@pytest.fixture(scope="module")
def debian(tmp_path_factory):
    with booted(tmp_path_factory.mktemp("machines")) as machines:
        for machine in machines:
            shutil.copy(package(), machine.path("/root"))
            machine.sh(commands_after("## Install the package"), online=True)
            machine.sh("cp -a /etc/holdfast as-installed")
            assert show(machine, "ActiveState") == "inactive"
        yield machines


@pytest.fixture
def machines(debian):
    """The machines, configured but not yet started."""
    for machine in debian:
        configure(machine)
    debian[0].sh("install -d -o holdfast -g holdfast /srv/backup/prod")
    yield debian
    for machine in debian:
        print(machine.sh("journalctl -n 40 -o cat -u 'holdfast*'"))  # shown if the test has failed
        machine.sh(f"""systemctl stop 'holdfast*'
            rm -rf /etc/holdfast /var/lib/holdfast {DROP_IN} /srv/backup/* prod .config/holdfast
            cp -a as-installed /etc/holdfast
            systemctl daemon-reload
            systemctl reset-failed""")


def test_a_cluster_starts_and_survives_a_reboot(machines):
    first = machines[0]
    first.sh(START)
    wait_until(lambda: show(first, "StatusText") == "Waiting for a leader and a quorum")
    assert show(first, "ActiveState") == "activating"
    start(machines)
    assert show(first, "StatusText") == "Serving clients"
    assert first.sh("holdfastctl put greeting hello; holdfastctl get greeting").endswith("greeting\nhello")
    assert "control.sock" in first.sh("sudo holdfastctl endpoint status")
    first.reboot()
    wait_serving(first)
    assert first.sh("holdfastctl get greeting") == "greeting\nhello"


def test_the_unit_allows_io_uring_and_the_sandbox(machines):
    start(machines)
    assert "io_uring" in machines[0].sh(f"ls -l /proc/{show(machines[0], 'MainPID')}/fd")
    assert "--no-sandbox" not in log(machines[0])


@pytest.mark.parametrize("signal", ["KILL", "STOP"])
def test_a_member_that_dies_or_hangs_is_restarted(machines, signal):
    edit_unit(machines[0], f"WatchdogSec={WATCHDOG_S}")
    start(machines)
    machines[0].sh(f"systemctl kill --signal={signal} holdfast")
    wait_serving(machines[0], restarts=1)


def test_the_watchdog_does_not_kill_a_waiting_spare(machines):
    """A spare waits before its event loop runs, as does a standby that is fetching its copy. Tested first in
    the process that was a member, then in a new one."""
    first, _, spare = machines
    edit_unit(spare, f"WatchdogSec={WATCHDOG_S}")
    start(machines)
    add_setting(spare, f"spare: http://{first.address}:2380")
    spare.sh("systemctl restart holdfast")
    wait_until(lambda: first.succeeds("holdfastctl member remove n3"))
    for _ in range(2):
        wait_until(lambda: "waiting as a spare" in log(spare))
        pid = show(spare, "MainPID")
        spare.sh(f"sleep {2 * WATCHDOG_S}")
        assert show(spare, "MainPID") == pid
        spare.sh("systemctl stop holdfast; systemctl start --no-block holdfast")


def test_no_restart_after_a_permanent_failure(machines):
    last = machines[2]
    start(machines)
    add_setting(last, "election-timeout: soon")
    assert not last.succeeds("systemctl restart holdfast")
    assert (show(last, "SubState"), show(last, "ExecMainStatus")) == ("failed", "2")


def test_a_member_that_has_lost_its_disk_is_replaced(machines):
    first, _, last = machines
    start(machines)
    before = first.sh("holdfastctl put a b >/dev/null; holdfastctl member list | grep n3")
    last.sh("systemctl stop holdfast; rm -r /var/lib/holdfast/data; systemctl start holdfast")
    wait_until(lambda: first.succeeds("holdfastctl member list | grep 'n3.*false'"), "the learner was not promoted")
    assert before not in first.sh("holdfastctl member list")
    assert last.sh("holdfastctl get a") == "a\nb"


def test_a_member_is_replaced_as_the_manual_says(machines):
    first, _, last = machines
    start(machines)
    before = first.sh("holdfastctl put a b >/dev/null; holdfastctl member list | grep n3")
    last.sh(commands_after("For n3 with the package", "operations.md"))
    wait_until(lambda: first.succeeds("holdfastctl member list | grep 'n3.*false'"), "the learner was not promoted")
    assert before not in first.sh("holdfastctl member list")
    assert last.sh("systemctl restart holdfast; holdfastctl get a") == "a\nb"


def test_a_member_restarts_itself_for_a_repair(machines):
    first = machines[0]
    start(machines)
    first.sh(f"""holdfast-bench --endpoints {first.address}:2379 --keys 1000 --value-bytes 16384 load
        holdfastctl defrag
        holdfastctl put last 1
        systemctl stop holdfast""")
    damage_store(first.path("/var/lib/holdfast/data/member/snap/db"), "first half")
    first.sh("systemctl start holdfast")
    wait_until(lambda: first.succeeds("holdfastctl get --prefix '' >/dev/null"))
    assert log(first).count("listening for peers") == 2
    wait_serving(first)
    assert first.sh(f"cat /proc/{show(first, 'MainPID')}/comm") == "holdfastd"


def test_tls_audit_logs_and_a_key_as_credential(machines):
    first = machines[0]
    first.sh(guide("install.md#set-up-a-cluster")[0].command)
    first.sh("echo '  encryption-key: credential:holdfast-key' >>prod/cluster.yaml")
    for machine, audit in zip(machines, ("/var/log/holdfast/audit.log", "journald", "syslog")):
        first.sh(f"sed -i '/^  {machine.name}:/s|}}|, audit-log: {audit}}}|' prod/cluster.yaml")
        machine.sh("openssl rand -hex 32 | systemd-creds encrypt --name=holdfast-key - /etc/holdfast/key.cred")
        edit_unit(machine, "LoadCredentialEncrypted=holdfast-key:/etc/holdfast/key.cred")
    first.sh("holdfastctl apply --yes prod")
    client = "HOLDFASTCTL_CONTEXT=prod/operator "
    first.sh(client + "holdfastctl rolling-restart --unit holdfast")
    for machine in machines:
        first.sh(client + f"holdfastctl --endpoints https://{machine.address}:2379 put audited a-secret-value")
        audit = "cat /var/log/holdfast/audit.log" if machine is first else "journalctl -t holdfast-audit"
        wait_until(lambda: machine.succeeds(f"{audit} | grep audited"))
        assert not machine.succeeds("grep -r a-secret-value /var/lib/holdfast")
        assert "without TLS" not in log(machine)


def test_the_guides_for_set_up_backups_and_restore(machines):
    first, second, _ = machines
    follow(first, guide("install.md#set-up-a-cluster"))
    second.sh("systemctl is-active holdfast-backup@verify.timer; systemctl start holdfast-backup@verify")
    second.sh("systemctl is-active holdfast-backup@prune.timer; systemctl start holdfast-backup@prune")
    assert first.sh("find /srv/backup -path '*/verifications/*'")
    for machine in machines:
        machine.sh("systemctl stop holdfast; rm -r /var/lib/holdfast/data")
    second.sh("rmdir /var/lib/holdfast")
    follow(first, guide("recovery.md#restore-a-lost-cluster"))
    for machine in machines:
        wait_serving(machine)
    follow(first, steps_of("backup.md#test-and-prune-the-backup",
                           lambda text: text.replace("10.0.0.9", second.address)))


def test_upgrade_and_removal(machines, tmp_path):
    first = machines[0]
    install = "apt-get install -y --allow-downgrades"
    shutil.copy(older(tmp_path), first.path("/root"))
    first.sh(f"{install} -o Dpkg::Options::=--force-confold ./older.deb")
    start(machines)
    before = [show(machine, "MainPID") for machine in machines]
    first.sh(f"{install} ./holdfast_*.deb")
    assert show(first, "MainPID") == before[0]
    first.sh("holdfastctl rolling-restart --unit holdfast")
    assert all(show(machine, "MainPID") != pid for machine, pid in zip(machines, before))

    first.sh(TIMERS)
    first.sh("apt-get remove -y holdfast")
    assert first.sh("systemctl list-units --no-legend 'holdfast*'") == ""
    first.sh("apt-get purge -y holdfast")
    assert first.sh("find /etc -name 'holdfast*'") == ""
    assert first.path("/var/lib/holdfast/data/member/snap").is_dir()
    first.sh(f"{install} ./holdfast_*.deb")


def test_the_tarball_replaces_the_package(machines):
    """This must be the last test, since it leaves a machine without the package."""
    last = machines[2]
    last.sh("apt-get purge -y holdfast")
    shutil.copy(artifact(f"holdfast-*-{HOST_ARCH}.tar.gz"), last.path("/root"))
    last.sh(commands_after("On any other distribution"))
    configure(last)
    start(machines)
    assert last.sh("holdfastctl put greeting hello; holdfastctl get greeting").endswith("greeting\nhello")

    last.sh(commands_after("On any other distribution"))  # an upgrade
    assert "name: n3" in last.path(CONFIGURATION).read_text()
    last.sh(commands_after("If you installed the tarball"))
    assert last.sh("find /usr/local ! -type d -path '*holdfast*'") == ""
    assert last.path("/var/lib/holdfast/data").is_dir()
