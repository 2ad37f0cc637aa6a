"""Standbys: starting them, and observing what they have replicated."""

import contextlib
import pathlib
import shutil

from harness import layout
from harness.backup import copy_archive, supersede, wait_archived
from harness.cluster import Cluster, Node, ctl, free_ports, holdfastctl, wait_until

ALLOW = "--standby-allow-no-auth"


class Site:
    """A single-member cluster with a signed repository, and a standby that has not started yet."""

    def __init__(self, cluster, root, keys):
        self.cluster, self.root, self.keys, self.url = cluster, root, keys, f"file://{root}"
        self.standby = Node("standby", cluster.directory, *free_ports(2), [
            "--standby-of", self.url, "--backup-repository", self.url, ALLOW, "--backup-keys", str(keys)])

    def strict(self):
        """Returns the standby, without --standby-allow-no-auth."""
        self.standby.flags.remove(ALLOW)
        return self.standby

    def put(self, value):
        """Each value ends up in its own segment."""
        holdfastctl(self.cluster.endpoints, "put", "key", value)
        wait_archived(self.cluster)

    def read(self):
        return holdfastctl(self.standby.endpoint, "get", "--consistency=s", "key",
                           "--print-value-only", check=False).stdout.decode().strip()

    def demands_a_user(self):
        return b"user name is empty" in holdfastctl(self.standby.endpoint, "get", "--consistency=s",
                                                    "key", check=False).stderr

    def segments(self):
        return layout.segments(self.root)

    def copies(self):
        data = pathlib.Path(self.standby.member_dir)
        return list(data.parent.glob(data.name + ".old-*"))

    def enable_auth(self):
        for words in ["user add root:secret", "user grant-role root root", "auth enable"]:
            holdfastctl(self.cluster.endpoints, *words.split())

    def fall_behind_a_gap(self):
        self.standby.wait_ready().stop()
        self.put("lost")
        gap = self.segments()[-1]
        self.put("new")
        return gap


def timelines(site):
    return layout.restorable_timelines(site.root)


def restore(site, timeline):
    """Returns the new timeline, once it has a base backup."""
    node, before = site.cluster.nodes[0], timelines(site)
    node.kill()
    shutil.rmtree(node.data_dir)
    ctl("restore", "--repository", site.url, "--keys", site.keys, "--timeline", timeline.name,
        "--data-dir", node.data_dir, "--name", node.name, "--initial-advertise-peer-urls", node.peer_url,
        "--initial-cluster", f"{node.name}={node.peer_url}", "--initial-cluster-token", "test")
    supersede(node, site.root).start().wait_ready()
    wait_until(lambda: timelines(site) - before, "no base backup")
    return (timelines(site) - before).pop()


def standby_of(archived, repository, name):
    node = Node(name, archived.directory, *free_ports(2), ["--standby-of", repository,
                "--backup-repository", repository])
    node.flags += ["--initial-cluster", f"{name}={node.peer_url}"]
    return node


def stale(node, *arguments):
    return holdfastctl(node.endpoint, "get", "--consistency=s", *arguments).stdout


def has_value(node, key, value):
    return stale(node, key, "--print-value-only") == value.encode() + b"\n"


def accepts_writes(endpoints):
    return holdfastctl(endpoints, "put", "key001", "here", check=False).returncode == 0


def gate(node, repository, calls="*", action="exit 44"):
    """While the returned file exists, the standby runs `action` for each call that matches "OPERATION NAME"."""
    path = pathlib.Path(node.data_dir + ".gate")
    script = path.with_suffix(".sh")
    script.write_text(f'case "$1 $2" in {calls}) while [ -e {path} ]; do {action}; done;; esac\n'
                      f'exec examples/backup/store {repository[7:]} "$@"\n')
    node.flags = [f"exec:sh {script}" if flag == repository else flag for flag in node.flags]
    return path


def record_blocker(node, repository):
    """Keeps the standby from storing a timeline record, until the returned file is removed."""
    path = gate(node, repository, "create*/timelines/*")
    path.touch()
    return path


def mirror_of(repository, path):
    """A standby that reads this copy receives the log only when it is copied again."""
    copy_archive(repository[7:], path)
    return f"file://{path}"


def standbys_of(urls, repository, size=1):
    return Cluster(size, token="standbys", flags=["--standby-of", urls, "--backup-repository", repository])


def state(node):
    return holdfastctl(node.endpoint, "standby", "status", check=False).stdout.decode()


def wait_replicating(group):
    for node in group.nodes:
        wait_until(lambda n=node: "replicating from the member at" in state(n),
                   "the standby is not connected to a member")


def wait_value(group, value):
    for node in group.nodes:
        wait_until(lambda n=node: has_value(n, "key", value), "the value was not replicated")


@contextlib.contextmanager
def unreachable(directory):
    directory.rename(directory.with_suffix(".away"))
    directory.touch()  # so that the directory cannot be recreated
    yield
    directory.unlink()
    directory.with_suffix(".away").rename(directory)
