"""An unchanged Go client with the endpoints of both regions follows the primary, whichever that is."""

import contextlib
import json
import subprocess
import types

import pytest

from harness import layout
from harness.cluster import Cluster, control, holdfastctl, wait_until
from harness.standby import gate

USER = "root:secret"


class Application:
    def __init__(self, process):
        self.process = process

    def report(self):
        self.process.stdin.write("\n")
        self.process.stdin.flush()
        return types.SimpleNamespace(**json.loads(self.process.stdout.readline()))

    def wait_writing(self):
        """Returns a report from before the last events that the watch has delivered."""
        before = len(self.report().acknowledged)
        wait_until(lambda: len(self.report().acknowledged) >= before + 30, "the application does not write")
        report = self.report()
        wait_until(lambda: report.acknowledged[-1] in self.report().watched or self.report().losses, "no event")
        return report


@contextlib.contextmanager
def application(program, *flags):
    with subprocess.Popen([program, *flags], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield Application(process)
        finally:
            process.kill()


def wait_replicating(region):
    for node in region.nodes:
        wait_until(lambda n=node: b"from the member at" in control(n, "standby", "status", check=False).stdout,
                   "the standby is not connected to a member")


@contextlib.contextmanager
def regions(root, size, has_password):
    """Yields a cluster and its standbys, which are configured as `holdfastctl init` would."""
    flags = ["--backup-repository", f"file://{root}", "--bcrypt-cost", "4"]
    with Cluster(size, [*flags, "--initial-cluster-state", "primary"]) as east, Cluster(size, flags, token="w") as west:
        for own, other in (east, west), (west, east):
            for node in own.nodes:
                node.flags += ["--standby-of", other.peer_urls,
                               "--other-region-client-urls", ",".join(n.client_url for n in other.nodes)]
        east.start()
        for words in [f"user add {USER}", "user grant-role root root", "auth enable"] if has_password else []:
            holdfastctl(east.endpoints, *words.split())
        wait_until(lambda: layout.manifests(root), "no base backup")
        wait_replicating(west.start())
        yield east, west


def keys(region, login, prefix):
    return holdfastctl(region.endpoints, *login, "get", "--prefix", "--keys-only", prefix).stdout.decode().split()


@pytest.mark.parametrize("has_password, auto_sync", [(False, "0"), (True, "0"), (True, "500ms")],
                         ids=["plain", "password", "password-and-auto-sync"])
def test_an_application_follows_the_primary(program, tmp_path, has_password, auto_sync):
    login = ["--user", USER] if has_password else []
    with (regions(tmp_path, 3, has_password) as (east, west),
          application(program, "--endpoints", f"{east.endpoints},{west.endpoints}", "--auto-sync", auto_sync,
                      *login) as app):
        assert app.wait_writing().errors == []
        if auto_sync != "0":
            wait_until(lambda: all("://" in url for url in app.report().endpoints), "no auto-sync")
            assert len(app.report().endpoints) == 6

        for old, new in (east, west), (west, east):
            control(new.nodes[0], "standby", "switch", "--from", old.endpoints, *["--from-user", USER] * has_password)
            wait_replicating(old)
            report = app.wait_writing()
            now = app.report()
            assert now.losses == [] and report.lock in keys(new, login, "lock/")
            assert now.watched == sorted(set(now.watched)) and set(report.acknowledged) <= set(now.watched)
            assert set(report.acknowledged) <= set(keys(new, login, "written/"))
            assert now.errors == []

        for node in east.nodes:
            node.kill()
        control(west.nodes[0], "standby", "promote", "--force")
        lost_region = set(app.report().acknowledged)
        app.wait_writing()

        for node in east.nodes:
            gate(node, f"file://{tmp_path}").touch()
            node.start()
        refusal = []

        def is_refused():
            result = holdfastctl(east.endpoints, *login, "--command-timeout=1s", "put", "k", "v", check=False)
            assert result.returncode != 0, "the old region has accepted a write"
            refusal[:] = [result.stderr.decode()]
            return "this cluster is fenced" in refusal[0]
        wait_until(is_refused, "the old region is not fenced")
        assert "unfence" not in refusal[0]
        assert set(app.wait_writing().acknowledged) - lost_region <= set(keys(west, login, "written/"))


def test_an_idle_application_with_a_password_keeps_its_lease(program, tmp_path):
    """With two endpoints, its logins and its streams alternate between them."""
    with (regions(tmp_path, 1, True) as (east, west),
          application(program, "--endpoints", f"{east.endpoints},{west.endpoints}", "--user", USER, "--idle") as app):
        wait_until(lambda: app.report().renewals >= 2 or app.report().losses, "no renewal")
        assert app.report().losses == []
