"""Sites that the real 1.0.0-rc.1 writes, for the tests of `holdfastctl convert`.

tests/history writes them afresh. tests/e2e opens the copies that `tests/e2e/save_rc1.py` has saved."""

import contextlib
import io
import json
import shutil
import tarfile
import types

from harness import etcdrpc as pb
from harness.backup import fill, wait_archived
from harness.cluster import holdfastctl, run, wait_until
from harness.fake_s3 import Bucket
from harness.history import RC1, Version
from harness.rpc import Client, Put, alarm, txn
from harness.saved import HERE, PortableNode, fill_journal, fill_keys, fill_tables, key_flags, served
from harness.standby import ALLOW, accepts_writes, has_value

OLD = Version(RC1)
CREDENTIALS = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}
KEYS = ["--keys=recovery.key", "--backup-keys=members.keys"]
HEARTBEAT = "--backup-heartbeat-timeout=1s"  # for which each conversion waits


def as_old(*nodes):
    for node in nodes:
        node.__class__ = OLD.node_class(PortableNode)
    return nodes


def old_ctl(site, *words, **options):
    return run(["env", "-C", site.path, OLD.holdfastctl, *words], **options)


def start(*nodes):
    """Returns them as a cluster, for the harness."""
    for node in nodes:
        node.start()
    return types.SimpleNamespace(nodes=[node.wait_ready() for node in nodes])


def url_of(bucket, prefix):
    return bucket.url.replace("?", f"/{prefix}?")


@contextlib.contextmanager
def bucket_of(site, bucket_class=Bucket):
    """Serves the objects in the site's directory `bucket`."""
    root = site.path / "bucket"
    with bucket_class() as bucket:
        bucket.load({str(path.relative_to(root)): path.read_bytes() for path in root.rglob("*") if path.is_file()})
        yield bucket


def incidents_in(listing):
    return [[one["id"], one["prefix"], one["keys"]] for one in json.loads(listing.stdout)["incidents"]]


# ---- three members and a standby, with an encrypted archive on S3 ----

def three_members(site, url):
    """n1 is encrypted at rest."""
    nodes = site.group(["n1", "n2", "n3"], f"--backup-repository={url}", "--backup-keys=members.keys", HEARTBEAT)
    nodes[0].flags += key_flags(site.path)
    return nodes


def standby(site, url):
    return site.group(["s1"], f"--standby-of={url}", "--backup-keys=standby.keys", ALLOW)[0]


def delete_many(node, prefix):
    with Client(node.endpoint) as client:
        client.send(txn(success=[Put(key=f"{prefix}{i}".encode(), value=b"post") for i in range(100)]))
        client.delete(prefix.encode(), range_end=prefix[:-1].encode() + b"0")
    wait_until(lambda: prefix.encode() in OLD.ctl("undo", f"--endpoints={node.endpoint}").stdout, "no incident")


def mark(site, node, url, name):
    old_ctl(site, "backup", "mark", name, f"--endpoints={node.endpoint}", f"--repository={url}", "--keys=members.keys")
    site.record["marks"][name] = served(node)


def bundle_first_segments(bucket):
    """That version bundles only thousands of segments at a time, in this format."""
    names = bucket.find("/log/")[:4]
    numbers = [name.rpartition("/")[2].removesuffix(".seg") for name in names]
    with tarfile.open(fileobj=(file := io.BytesIO()), mode="w", format=tarfile.USTAR_FORMAT) as bundle:
        for name, number in zip(names[:-1], numbers, strict=False):
            entry = tarfile.TarInfo(f"{number}.seg")
            entry.size = len(bucket.objects[name])
            bundle.addfile(entry, io.BytesIO(bucket.objects[name]))
    path = f"{names[0].partition('/log/')[0]}/bundles/{numbers[0]}-{int(numbers[-1]) - 1:020}.tar"
    bucket.load({name: content for name, content in bucket.objects.items() if name not in names[:-1]} |
                {path: file.getvalue()})


def write_first_timeline(site, bucket, url):
    cluster = start(*as_old(*three_members(site, url)))
    node = cluster.nodes[0]
    wait_until(lambda: bucket.find("/manifest"), "no base backup")
    for step in fill_keys, fill_tables, lambda node: delete_many(node, "board/"), lambda node: fill(node, "one/", 3):
        step(node)
        wait_archived(cluster)
    mark(site, node, url, "first")
    fill(node, "abandoned/", 3)
    wait_archived(cluster)
    for node in cluster.nodes:
        node.kill()
        shutil.rmtree(node.data_dir)
    bundle_first_segments(bucket)


def restore_members(site, url):
    nodes = as_old(*three_members(site, url))
    for node in nodes:
        old_ctl(site, "restore", f"--repository={url}", "--keys=recovery.key", "--mark=first", f"--name={node.name}",
                f"--data-dir={node.name}", f"--initial-advertise-peer-urls={node.peer_url}", *node.flags[:2],
                *(key_flags(site.path) if node.name == "n1" else []))
    return start(*nodes)


def write_cluster(site):
    """It was restored once, and killed. Only n3 has flushed the second timeline's start and its incidents, and the
    standby lacks those incidents."""
    site.record["marks"] = {}
    with bucket_of(site) as bucket:
        url = url_of(bucket, "old")
        old_ctl(site, "backup", "init", f"--repository={url}", "--keys=members.keys", "--standby-keys=standby.keys",
                "--recovery-key=recovery.key")
        write_first_timeline(site, bucket, url)
        cluster = restore_members(site, url)
        n1, _, n3 = cluster.nodes
        wait_until(lambda: len(bucket.find("/manifest")) == 2, "no base backup")
        follower = start(*as_old(standby(site, url))).nodes[0]
        fill(n1, "followed/", 1)
        wait_until(lambda: has_value(follower, "followed/000", "text 0"))
        follower.kill()
        delete_many(n1, "undone/")
        number = incidents_in(OLD.ctl("undo", "-w", "json", f"--endpoints={n1.endpoint}"))[-1][0]
        OLD.ctl("undo", str(number), "--yes", f"--endpoints={n1.endpoint}")
        mark(site, n1, url, "second")
        delete_many(n1, "wall/")
        n3.stop()
        fill_journal(n3.start().wait_ready())
        alarm(n1, pb.AlarmRequest.ACTIVATE, pb.NOSPACE, served(n1)["members"]["n2"][0])
        wait_archived(cluster)
        site.record["served"] = served(n1)
        site.record["incidents"] = incidents_in(OLD.ctl("undo", "-w", "json", f"--endpoints={n1.endpoint}"))
        for node in cluster.nodes:
            node.kill()
        for name, content in bucket.objects.items():
            (site.path / "bucket" / name).parent.mkdir(parents=True, exist_ok=True)
            (site.path / "bucket" / name).write_bytes(content)


# ---- two members and a witness ----

def two_members(site, witness):
    return site.group(["n1", "n2"], f"--witness={HERE}/{witness}")


def is_witness_healthy(node):
    return OLD.ctl("witness", "status", f"--endpoints={node.endpoint}", check=False).returncode == 0


def write_witness(site):
    """n1 has the witness's vote, and writes that n2 lacks."""
    (site.path / "witness").mkdir()
    n1, n2 = start(*as_old(*two_members(site, "witness"))).nodes
    OLD.ctl("witness", "add", f"--endpoints={n1.endpoint}", check=False)
    wait_until(lambda: is_witness_healthy(n1))
    holdfastctl(n1.endpoint, "put", "both", "sites")
    n2.kill()
    wait_until(lambda: accepts_writes(n1.endpoint))
    fill(n1, "alone/", 5)
    site.record["served"] = served(n1)
    n1.stop()


# ---- the operator's directory ----

def write_operator(site):
    """The client's certificate has been renewed once, and n2 has a setting of its own."""
    (site.path / "backup").mkdir()
    old_ctl(site, "init", "--out=prod", *(f"--member=n{i}=10.0.0.{i},zone=z{i}" for i in (1, 2, 3)),
            "--standby=s1=standby.example.com", "--client=app", f"--backup={HERE}/backup")
    old_ctl(site, "init", "--out=prod", "--renew=app")
    with open(site.path / "prod/n2/holdfast.yaml", "a", encoding="ascii") as file:
        file.write("\n# An edit.\nlog-outputs:\n- stderr\n- /var/log/holdfast.log\n")


SITES = {"cluster": write_cluster, "witness": write_witness, "operator": write_operator}
