"""The manual's procedures work as written, on the cluster that `init` creates. Only the bucket is replaced."""

import collections
import inspect
import pathlib
import re

import pytest

from harness.cluster import Etcd
from harness.deployment import as_tested
from harness.pages import DOCS, steps_of

MEMBERS = [f"10.0.0.{i}" for i in (1, 2, 3)]
CRASH = "systemctl kill --signal=KILL holdfast"
WIPE = "rm -r /var/lib/holdfast/data"
START = "systemctl start --no-block holdfast"
HEALTHY = "…\n3 of 3 voters are healthy…\n…"


@pytest.fixture
def prod(machines):
    machines.follow("install.md#set-up-a-cluster")
    return machines


def command_count(steps):
    """A loop counts once for each machine."""
    text = "".join(step.command for step in steps).replace("\\\n", "")
    text = re.sub(r"for i in 1 2 3; do\n(.*?)done\n", lambda loop: 3 * loop[1], text, flags=re.S)
    assert not re.search(";|&&", text)
    return text.count("\n")


def test_the_number_of_commands():
    set_up = steps_of("install.md#set-up-a-cluster")[:-1]
    assert command_count(set_up) == 2 and not set_up[-1].expected, "apply must exit with 0"
    add_and_remove = steps_of("operations.md#add-or-remove-a-member")
    assert [command_count([step]) for step in add_and_remove] == [2, 2], "an edit, and apply"
    assert command_count(steps_of("security.md#add-an-application")[:1]) == 2
    assert command_count(steps_of("operations.md#replace-a-member")) == 2
    assert command_count(steps_of("security.md#rotate-the-ca-or-the-backup-keys")) == 2 + 2
    # The last step of these only reads a key.
    assert command_count(steps_of("recovery.md#restore-a-lost-cluster")[:-1]) == len(MEMBERS)
    assert command_count(steps_of("failover.md#fail-over")[:-1]) == 1


def test_every_procedure_is_followed():
    """Each sh block of the manual is in a page or section that a test runs. test_docs.py checks the translations."""
    here = pathlib.Path(__file__)
    files = here, here.with_name("test_docs.py"), here.parents[1] / "interop/stores/test_ransomware.py"  # needs MinIO
    tests = "".join(file.read_text() for file in files).replace(inspect.getsource(test_the_number_of_commands), "")
    sections = set(re.findall(r'(?:follow|steps_of)\("([^"]+)"', tests))
    for page in DOCS.glob("*.md"):
        if ".zh" not in page.suffixes and "\n```sh\n" in page.read_text():
            own = [section for section in sections if section.partition("#")[0] == page.name]
            followed = collections.Counter(step.command for section in own for step in steps_of(section))
            assert not collections.Counter(step.command for step in steps_of(page.name)) - followed, page.name


def test_restore(prod):
    assert "nothing was changed" in prod.call(steps_of("recovery.md#restore-a-lost-cluster")[0].command)[1]
    prod.sh("holdfastctl blame greeting", "… put …")
    prod.on(MEMBERS, f"{CRASH}; {WIPE}")
    prod.on(MEMBERS[:1], START)  # as after a reboot
    prod.on(MEMBERS[2:], "rmdir /var/lib/holdfast")  # as on a new machine
    prod.follow("recovery.md#restore-a-lost-cluster")
    prod.sh("holdfastctl survive", HEALTHY)
    prod.sh("! grep -r AGE-SECRET /srv/machines/*/etc/holdfast")


def test_failover_and_failback(prod):
    prod.follow("failover.md#set-up-standbys")
    prod.sh("! grep -r $(tail -n 1 prod/operator/recovery.key) /srv/machines/*/etc/holdfast")
    prod.on(MEMBERS, CRASH)
    prod.follow("failover.md#fail-over")
    prod.sh("holdfastctl put written during-the-outage")
    prod.on(MEMBERS[2:], WIPE)
    prod.follow("failover.md#fail-back")
    prod.sh("ssh 10.0.0.3 sudo holdfastctl get written", "written\nduring-the-outage")
    prod.sh("holdfastctl survive", HEALTHY)


def test_standbys_from_the_start(machines):
    machines.sh("""holdfastctl init --backup file:///srv/backup/prod --out prod \
        $(for i in 1 2 3; do echo --member n$i=10.0.0.$i,zone=$i --standby s$i=10.1.0.$i,zone=$i; done)
        holdfastctl apply --yes prod
        mkdir .config; ln -s ~/prod/operator .config/holdfast""")
    machines.take(steps_of("failover.md#set-up-standbys")[-1])
    machines.follow("security.md#add-an-application")
    machines.sh("grep ^endpoints: prod/app/context.yaml | grep -o https | wc -l", "6")
    machines.follow("failover.md#switch-over")
    machines.sh("holdfastctl --context prod/app put app/region second", "OK")

    machines.on(MEMBERS, CRASH)
    # The members remember no standby, but their configuration names them.
    machines.follow("operations.md#upgrade-or-restart")
    machines.sh("ssh 10.1.0.1 sudo holdfastctl doctor", "…\nwarning  standbys … has contacted no member\n…")
    machines.sh("holdfastctl doctor | grep -c '^warning  standbys'", "3")


def test_membership(prod):
    prod.on(MEMBERS[2:], CRASH)
    prod.follow("operations.md#diagnose-a-cluster")
    prod.follow("operations.md#add-or-remove-a-member")
    prod.on(["10.0.0.4"], WIPE)  # as that section says, since the next one uses the machine again
    prod.follow("operations.md#replace-a-member")
    prod.follow("operations.md#upgrade-or-restart")


def test_credentials(prod):
    prod.follow("security.md#add-an-application")
    for step in steps_of("monitoring.md"):
        prod.take(step)
    prod.follow("security.md#renew-a-certificate")
    prod.follow("security.md#revoke-a-certificate")
    prod.follow("security.md#rotate-the-ca-or-the-backup-keys")
    prod.follow("security.md#issue-jwts")
    prod.sh("holdfastctl init --member n1=10.0.0.1 --backup file:///srv/backup/witness --out other")
    prod.sh("holdfastctl doctor --keys other/operator/recovery.key", "…\nfailed … to other keys than yours\n…")


def test_a_lost_directory(prod):
    prod.follow("security.md#add-an-application")
    prod.sh("cp -r prod/app old-app; rm -r prod")
    *recover, withdraw = steps_of("security.md#recover-the-operators-directory", as_tested)
    for step in recover:
        prod.take(step)
    prod.sh("holdfastctl --context old-app put app/still works", "OK")
    prod.take(withdraw)
    prod.sh("holdfastctl --context prod/app get app/still", "app/still\nworks")


def test_backups(prod):
    prod.sh("holdfastctl backup now; (echo; seq -f 'put board/%g text' 100; echo; echo) | holdfastctl txn")
    prod.sh("holdfastctl del board/ --prefix")
    prod.follow("undo.md#undo-an-incident")
    prod.sh("holdfastctl del board/1")
    prod.sh("ssh 10.0.0.1 sudo holdfastctl restore --prefix board/ --revision 3 --keys - <prod/operator/recovery.key",
            "…\nRestored  1 of 100 keys\n…")
    prod.sh("holdfastctl --endpoints 10.0.0.1:2379 snapshot save backup.db; holdfastctl put greeting later")
    prod.on(MEMBERS[:1], "systemctl start holdfast-backup@verify.service")
    prod.follow("backup.md#test-and-prune-the-backup")
    prod.follow("recovery.md#restore-a-snapshot")


def test_rollback(prod):
    prod.sh("holdfastctl put greeting garbage")
    prod.follow("recovery.md#roll-a-cluster-back")


def test_quorum_loss_with_a_survivor_behind_the_backup(prod):
    prod.on(MEMBERS[:1], "systemctl stop holdfast")
    prod.sh("holdfastctl put late write")
    prod.sh("holdfastctl blame late", "… put …")
    prod.on(MEMBERS[1:], f"{CRASH}; {WIPE}")
    prod.follow("recovery.md#recover-from-quorum-loss")
    prod.sh("holdfastctl get late", "late\nwrite")


def test_full_quota(prod):
    prod.on(MEMBERS, "echo quota-backend-bytes: 8000000 >>/etc/holdfast/holdfast.yaml; systemctl restart holdfast")
    prod.sh("until holdfastctl alarm list | grep NOSPACE; do openssl rand 400000 | holdfastctl put reports/1 || :; done")
    for step in steps_of("usage.md"):
        prod.take(step)


def test_witness(machines):
    machines.follow("plan.md#set-up-a-witness")
    machines.sh("echo '  scrub-interval: 12h' >>prod/cluster.yaml; holdfastctl apply --yes prod")
    assert "witness remove" in machines.call("sed -i '/^  witness:/d' prod/cluster.yaml; holdfastctl apply --yes prod")[1]


def test_migration(machines):
    url = "http://10.0.0.9:2379"
    machines.on(["10.0.0.9"], f"{Etcd.program} --listen-client-urls {url} --advertise-client-urls {url} >log 2>&1 &")
    machines.sh(f"holdfastctl --endpoints {url} put greeting hello")
    machines.follow("moving-from-etcd.md#migrate-a-live-cluster")
