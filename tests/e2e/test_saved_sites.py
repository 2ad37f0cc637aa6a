"""This version opens the sites that each release has saved (save_sites.py), and serves what that release served.

The data ages, so a test that depends on the date runs the programs at the date of the data.
"""

import contextlib
import datetime
import shutil

import pytest

from harness import layout
from harness.backup import wait_archived
from harness.cluster import HOLDFASTCTL, control, holdfastctl, run, wait_until
from harness.saved import HERE, RELEASES, SavedSite, served, without
from harness.standby import accepts_writes, has_value
from harness.witness import wait_healthy
from save_sites import KEPT_DAYS, report, start, three_members, two_members, two_regions


@pytest.fixture(params=RELEASES)
def opened(request):
    """Returns a function that unpacks one of the release's sites."""
    with contextlib.ExitStack() as sites:
        yield lambda name: sites.enter_context(SavedSite(f"{request.param}-{name}"))


# ---- three members ----

def test_three_members_replay_their_journals(opened):
    site = opened("members")
    n1, n2, n3 = three_members(site)
    for node in n1, n2, n3:
        assert b"journal/19" not in (site.path / node.name / "member/snap/db").read_bytes()
    start(n2, n3)  # n3 must get the last entries from n2's journal
    assert served(n2) == served(n3) == site.record
    start(n1)
    assert served(n1) == site.record
    holdfastctl(n1.endpoint, "alarm", "disarm")
    holdfastctl(n1.endpoint, "put", "new", "write")
    holdfastctl(n1.endpoint, "auth", "enable")
    for node in n1, n2, n3:
        assert holdfastctl(node.endpoint, "--user=root:secret", "get", "new").stdout == b"new\nwrite\n"
    assert b"permission denied" in holdfastctl(n3.endpoint, "--user=bob:pass", "get", "new", check=False).stderr


# ---- a witness ----

def test_the_witness_keeps_its_vote(opened):
    site = opened("witness")
    n1, n2 = two_members(site)
    witnesses = set((site.path / "witness/witness").iterdir())
    n2.start().wait_for("the witness refused its vote").kill()
    n1.start().wait_for("won the witness's vote")
    assert served(n1.wait_ready()) == site.record
    wait_healthy(n2.start().wait_ready())
    n1.kill()
    wait_until(lambda: holdfastctl(n2.endpoint, "get", "key", check=False).returncode == 0)
    assert served(n2) == site.record
    assert set((site.path / "witness/witness").iterdir()) == witnesses, "the witness was replaced"


def test_a_closed_witness_stays_closed(opened):
    site = opened("witness")
    n1, _ = two_members(site, witness="closed")
    n1.start().wait_for("this cluster has a successor")
    assert "won the witness's vote" not in n1.log


def test_the_registration_keeps_blank_members_from_bootstrapping(opened):
    site = opened("witness")
    nodes = site.group(["n1", "n2"], f"--witness={HERE}/witness")
    for node in nodes:
        shutil.rmtree(node.data_dir)
        node.start()
    for node in nodes:
        node.wait_for("according to the repository of --witness, this cluster has run before")


# ---- two regions and their archive ----

def test_every_recovery_target_is_restored(opened):
    """They are in a bundle, in pruned history, and on both timelines."""
    site = opened("regions")
    for target, expected in site.record["restored"].items():
        assert site.restored(*target.split()) == expected, target


def test_the_lost_writes_are_listed(opened):
    site = opened("regions")
    site.archive("standby", "lost")  # which fails without the demotion record
    listed = report(site, "standby", "lost", "--values")
    assert len(listed) == len(site.record["lost"]) == 5
    assert all(saved.items() <= change.items() for saved, change in zip(site.record["lost"], listed, strict=True))


def test_recorded_damage_stands_until_a_verification_resolves_it(opened):
    site = opened("regions")
    saved, status = site.record["status"], report(site, "backup", "status")
    for field in "timeline", "base_backups", "restore_points", "last_verification", "last_drill", "recovery_ms":
        assert status[field] == saved[field]
    latest, place = status["problems"]
    assert saved["problems"][0].partition(";")[0] in latest and saved["problems"][1].partition(";")[0] in place
    site.archive("backup", "verify", "--replay")
    assert report(site, "backup", "status")["problems"] == []


def test_pruning_follows_the_recorded_policy_and_keeps_the_restore_points(opened):
    site = opened("regions")
    refused = site.archive("backup", "prune", f"--days={KEPT_DAYS - 1}", check=False)
    assert f"less than the previous {KEPT_DAYS}".encode() in refused.stderr
    first = layout.timeline_of(layout.bases(site.path / "repository")[0]).name
    for timeline in [], [f"--timeline={first}"]:
        site.archive("backup", "prune", *timeline, "--force", "--window=1s", "--days=0", "--weeks=0", "--months=0")
    for target in "--mark=pruned-around", "--mark=in-a-bundle":
        assert site.restored(target) == site.record["restored"][target]


def test_the_standby_resumes_and_is_promoted(opened):
    site = opened("regions")
    west, _ = two_regions(site)
    west.start().wait_ready()
    wait_until(lambda: has_value(west, "last/004", "text 4"))
    assert "with a new copy" not in west.log and not west.old_directories
    control(west, "standby", "promote", "--force")
    wait_until(lambda: accepts_writes(west.endpoint))
    holdfastctl(west.endpoint, "del", "key001")
    assert all(served(west)[field] == site.record["served"][field] for field in ("keys", "leases", "users", "roles"))


def test_the_promoted_member_continues_its_timeline_and_switches_back(opened):
    site = opened("regions")
    timelines = layout.restorable_timelines(site.path / "repository")
    west, east = two_regions(site)
    primary = start(east)
    assert served(east) == site.record["served"]
    holdfastctl(east.endpoint, "put", "new", "write")
    wait_archived(primary)
    assert layout.restorable_timelines(site.path / "repository") == timelines
    before = served(east)
    assert site.restored()["keys"] == before["keys"]
    west.start().wait_ready()
    wait_until(lambda: has_value(west, "new", "write"))
    holdfastctl(west.endpoint, "standby", "switch", "--from", east.endpoint)
    assert without(served(west), "members") == without(before, "members")


# ---- the operator's directory ----

class Operator:
    """Works on the saved directory a day after its last change, while its certificates are valid."""

    def __init__(self, site):
        self.site = site
        self.prod = site.path / "prod"
        self.ledger = (self.prod / "operator/ledger").read_text()
        self.now = datetime.datetime.fromisoformat(self.ledger.splitlines()[-1].split()[0]) + datetime.timedelta(days=1)

    def apply(self, *flags):
        command = ["faketime", self.now.isoformat(), HOLDFASTCTL, "apply", self.prod, "--files-only", "--yes", *flags]
        return run(command, env={"ASAN_OPTIONS": "verify_asan_link_order=0"}).stdout.decode()

    def files(self, *patterns):
        return {path: path.read_bytes() for pattern in patterns for path in self.prod.glob(pattern)}

    def trusts(self, machine, certificate):
        return run(["openssl", "verify", f"-attime={int(self.now.timestamp()) + 3600}",
                    f"-CAfile={self.prod}/{machine}/ca.crt", self.site.path / certificate], check=False).returncode == 0


@pytest.mark.native("faketime")
def test_apply_keeps_the_keys_certificates_and_ledger(opened):
    operator = Operator(opened("operator"))
    credentials = ["*/*.crt", "*/*.key", "*/*.keys"]
    before = operator.files(*credentials)
    description = operator.files("cluster.yaml")
    said = operator.apply()
    assert operator.files(*credentials) == before and operator.files("cluster.yaml") == description
    assert "Record the changes" not in said, "the digest of a file with a generation must stay the same"
    assert (operator.prod / "operator/ledger").read_text().startswith(operator.ledger)


@pytest.mark.native("faketime")
def test_a_new_machine_gets_the_trust_and_the_revocations_of_the_ledger(opened):
    operator = Operator(opened("operator"))
    description = operator.prod / "cluster.yaml"
    description.write_text(description.read_text().replace("\nstandbys:\n", "\nstandbys:\n  s2: {host: 10.0.0.7}\n"))
    (operator.prod / "operator/revoked.crl").unlink()
    operator.apply()
    serial = run(["openssl", "x509", "-noout", "-serial", "-in", operator.site.path / "revoked.crt"]).stdout
    revoked = run(["openssl", "crl", "-noout", "-text", "-in", operator.prod / "s2/revoked.crl"]).stdout
    assert serial.strip().removeprefix(b"serial=") in revoked and revoked.count(b"Serial Number") == 2
    assert operator.trusts("s2", "prod/app/client.crt") and operator.trusts("s2", "prod/n1/node.crt")
    assert operator.trusts("n1", "prod/s2/node.crt")


@pytest.mark.native("faketime")
def test_the_rotations_are_finished(opened):
    operator = Operator(opened("operator"))
    shutil.copy(operator.prod / "n1/node.crt", operator.site.path / "old.crt")
    recovery_key = operator.files("operator/recovery.key")
    recipients = [line.split()[2:] for line in operator.ledger.splitlines() if " rotating " in line]
    operator.apply("--finish=ca,backup-keys")
    assert operator.trusts("n1", "prod/app/client.crt") and operator.trusts("s1", "prod/n1/node.crt")
    assert not operator.trusts("n1", "old.crt")
    keys = (operator.prod / "operator/members.keys").read_text().splitlines()
    assert {line for line in keys if line.startswith("age1")} == set(recipients[-1])
    assert operator.files("operator/recovery.key") == recovery_key
