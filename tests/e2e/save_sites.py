"""The sites that save_data.py saves for each release, and test_saved_sites.py opens."""

import json
import shutil
import tarfile
import types

from harness import etcdrpc as pb
from harness import layout
from harness.backup import fill, wait_archived
from harness.cluster import control, holdfastctl, leader_of, wait_until
from harness.deployment import Deployment
from harness.faults import flush
from harness.rpc import alarm
from harness.saved import HERE, SavedSite, fill_journal, fill_store, served
from harness.standby import ALLOW, accepts_writes, has_value
from harness.witness import wait_healthy, witness_add

REPOSITORY = f"--backup-repository={HERE}/repository"
STANDBY = [f"--standby-of={HERE}/repository", "--backup-keys=standby.keys", ALLOW]
SEGMENTS_PER_BUNDLE = 64
KEPT_DAYS = 45  # a retention policy that is not the default


def start(*nodes):
    """Returns them as a cluster, for the harness."""
    for node in nodes:
        node.start()
    endpoints = ",".join(node.wait_ready().endpoint for node in nodes)
    return types.SimpleNamespace(nodes=nodes, endpoints=endpoints)


def make_repository(site):
    (site.path / "repository").mkdir()
    site.ctl("backup", "init", f"--repository={HERE}/repository", "--keys=members.keys", "--standby-keys=standby.keys",
             "--recovery-key=recovery.key")


def report(site, *words):
    """Returns what a command on the archive prints as JSON, whether it finds a problem or not."""
    return json.loads(site.archive(*words, "-w", "json", check=False).stdout)


# ---- three members ----

def three_members(site):
    return site.group(["n1", "n2", "n3"])


def write_members(site):
    """All were killed, and their journals have entries of several terms that no store has. n3 missed the last ones."""
    cluster = start(*three_members(site))
    n1, n2, n3 = cluster.nodes
    fill_store(n1)
    for node in n2, n3:
        flush(node)
    fill_journal(n2)
    deletion = json.loads(holdfastctl(n2.endpoint, "del", "journal/0", "-w", "json").stdout)["header"]["revision"]
    holdfastctl(n2.endpoint, "undo", "--prefix=journal/", f"--since={deletion}", "--yes")
    holdfastctl(n3.endpoint, "user", "add", "bob:pass")
    leader = leader_of(cluster)
    leader.kill()
    leader.start().wait_ready()
    fill(n3, "all/", 5)
    n3.kill()
    wait_until(lambda: accepts_writes(n1.endpoint))
    fill(n1, "majority/", 5)
    alarm(n1, pb.AlarmRequest.ACTIVATE, pb.NOSPACE, served(n1)["members"]["n2"][0])
    site.record = served(n1)
    assert served(n2) == site.record
    for node in n1, n2:
        node.kill()


# ---- a witness ----

def two_members(site, witness="witness"):
    return site.group(["n1", "n2"], f"--witness={HERE}/{witness}", REPOSITORY, "--backup-keys=members.keys")


def write_witness(site):
    """n1 has the witness's vote, and writes that n2 lacks. `closed` is the witness after n2 was forced to go on."""
    make_repository(site)
    (site.path / "witness").mkdir()
    cluster = start(*two_members(site))
    n1, n2 = cluster.nodes
    witness_add(cluster)
    fill(n1, "both/", 5)
    n1.kill()
    wait_until(lambda: accepts_writes(n2.endpoint))
    wait_healthy(n1.start().wait_ready())
    n2.kill()
    wait_until(lambda: accepts_writes(n1.endpoint))
    fill(n1, "alone/", 5)
    site.record = served(n1)
    n1.kill()
    with SavedSite() as copy:
        shutil.copytree(site.path, copy.path, dirs_exist_ok=True, ignore=shutil.ignore_patterns("*.sock", "*:2380"))
        _, forced = two_members(copy)
        forced.flags += ["--force-new-cluster", "--backup-heartbeat-timeout=2s"]
        forced.start().wait_for("closed the previous cluster's witness").kill()
        shutil.copytree(copy.path / "witness", site.path / "closed")


# ---- two regions and their archive ----

def two_regions(site):
    """Returns the first primary, which ends as a standby, and its successor."""
    return [site.group([name], REPOSITORY, *STANDBY)[0] for name in ("west", "east")]


def mark(site, node, name):
    site.ctl("backup", "mark", name, f"--endpoints={node.endpoint}", f"--repository={HERE}/repository",
             "--keys=members.keys")


def write_first_timeline(site):
    """It was pruned down to a restore point and the newest base backup, and lacks the last writes."""
    [west] = site.group(["west"], REPOSITORY, "--backup-keys=members.keys")
    cluster = start(west)
    west.wait_for("base backup complete")
    fill_store(west)
    holdfastctl(west.endpoint, "undo", "1", "--dismiss")  # or nothing since that incident would be pruned
    mark(site, west, "pruned-around")
    for prefix in "expired/", "kept/":
        fill(west, prefix, 5)
        holdfastctl(west.endpoint, "backup", "now")
    fill_journal(west)
    while len(layout.manifests(site.path / "repository")) > 2:  # the window ends at the last write
        holdfastctl(west.endpoint, "put", "clock", "tick")
        wait_archived(cluster)
        site.archive("backup", "prune", "--force", "--window=1s", "--days=0", "--weeks=0", "--months=0")
    west.kill()
    west.flags[west.flags.index(REPOSITORY)] += "/unreachable"
    fill(west.start().wait_ready(), "lost/", 5)
    west.kill()


def write_bundle(site, node):
    """Writes one segment after another until the leader bundles them, and then removes the copies, as it would."""
    root, cluster = site.path / "repository", types.SimpleNamespace(nodes=[node])
    for count in range(SEGMENTS_PER_BUNDLE + 2):
        holdfastctl(node.endpoint, "put", "slow", str(count))
        wait_archived(cluster)
        if count == SEGMENTS_PER_BUNDLE // 2:
            mark(site, node, "in-a-bundle")
    node.stop()
    node.start().wait_ready()  # a new leader bundles what it finds, instead of waiting for as many segments again
    wait_until(lambda: layout.numbered(root, "bundles"), "no bundle")
    [path] = layout.numbered(root, "bundles")
    with tarfile.open(path) as bundle:
        for segment in layout.segments(root, layout.timeline_of(path).name):
            if segment.name.partition("-")[2] in bundle.getnames():
                segment.unlink()


def record_damage(site):
    """Leaves the record of a failed verification, and repairs the file."""
    path = layout.row_files(site.path / "repository")[-1]
    intact = path.read_bytes()
    path.write_bytes(intact[:-40] + bytes(40))
    assert site.archive("backup", "verify", check=False).returncode == 1
    path.write_bytes(intact)


def write_regions(site):
    """East was promoted. West was demoted, and stopped as a standby before the last writes."""
    make_repository(site)
    write_first_timeline(site)
    west, east = two_regions(site)
    control(east.start().wait_ready(), "standby", "promote", "--force")
    east.wait_for("base backup complete")
    west.start().wait_for("restarting as a standby")
    write_bundle(site, east)
    fill(east, "followed/", 1)
    wait_until(lambda: has_value(west, "followed/000", "text 0"))
    west.stop()
    fill(east, "last/", 5)
    site.record["served"] = served(east)
    east.stop()
    for words in ["prune", f"--days={KEPT_DAYS}"], ["verify", "--days=7"], ["drill"]:
        site.archive("backup", *words)
    first = layout.timeline_of(layout.bases(site.path / "repository")[0]).name
    targets = ["", "--mark=pruned-around", "--mark=in-a-bundle", f"--timeline={first}",
               f"--revision={site.record['served']['revision'] - 2}"]
    site.record["restored"] = {target: site.restored(*target.split()) for target in targets}
    site.record["lost"] = report(site, "standby", "lost", "--values")
    record_damage(site)
    site.record["status"] = report(site, "backup", "status")


# ---- the operator's directory ----

def write_operator(site):
    """Its ledger has every kind of event, and both the CA and the backup keys are being rotated."""
    with Deployment() as machines:
        machines.sh(f"""holdfastctl init --out prod --member n1=10.0.0.1,zone=a --member n2=10.0.0.2,zone=b \
                --standby s1=10.0.0.5,zone=c --client app --backup file:///srv/backup/prod \
                --witness file:///srv/backup/witness
            holdfastctl apply --yes prod
            cp prod/app/client.crt revoked.crt
            sed -i s/10.0.0.5/10.0.0.6/ prod/cluster.yaml
            holdfastctl apply --yes prod --remove s1 --revoke app --rotate ca,backup-keys
            cp -a prod revoked.crt {site.path}""")


SITES = {"members": write_members, "witness": write_witness, "regions": write_regions, "operator": write_operator}


def save_site(name, path):
    with SavedSite() as site:
        SITES[name](site)
        site.save(path)
