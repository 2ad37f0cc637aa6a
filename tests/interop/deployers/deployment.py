"""A cluster that is operated as deployers do it: with etcd's own etcdctl, and through the file system."""

import json
import os
import shutil
import tempfile

from harness.certs import Authority
from harness.cluster import Node, free_ports, run, wait_until

ETCDCTL = os.path.abspath("build/peers/etcdctl")
ETCDUTL = os.path.abspath("build/peers/etcdutl")


def as_flags(member, settings):
    return [member.program, *(f"--{name}={value}" for name, value in settings.items())]


def as_variables(member, settings):
    return ["env", *(f"ETCD_{name.upper().replace('-', '_')}={value}" for name, value in settings.items()),
            member.program]


def as_file(member, settings):
    """The TLS settings have sections of their own there, and other names."""
    lines = [f"{name}: {value}" for name, value in settings.items() if not name.endswith(("-file", "-cert-auth"))]
    for section, prefix in [("client", ""), ("peer", "peer-")] if "cert-file" in settings else []:
        lines.append(f"{section}-transport-security:")
        lines += [f"  {name}: {settings[prefix + name]}"
                  for name in ("cert-file", "key-file", "trusted-ca-file", "client-cert-auth")]
    path = f"{member.data_dir}.yaml"
    with open(path, "w", encoding="utf-8") as file:
        file.write("\n".join(lines) + "\n")
    return [member.program, f"--config-file={path}"]


class Member(Node):
    def __init__(self, deployment, name):
        super().__init__(name, deployment.directory, *free_ports(2), [])
        self.program, self.render = deployment.program, deployment.render
        self.scheme = "https" if deployment.tls else "http"
        self.settings = {"name": name, "data-dir": self.data_dir, "listen-client-urls": self.client_url,
                         "advertise-client-urls": self.client_url, "listen-peer-urls": self.peer_url,
                         "initial-advertise-peer-urls": self.peer_url, **deployment.settings}
        self.overrides = {}
        os.mkdir(self.data_dir, 0o700)  # the volume

    def command(self):
        settings = {**self.settings, **self.overrides}
        return self.render(self, {name: value for name, value in settings.items() if value is not None})

    def start_with(self, **overrides):
        """The overrides last until the next call. None removes a setting."""
        self.overrides = {name.replace("_", "-"): value for name, value in overrides.items()}
        return self.start()

    def wipe(self):
        self.kill()
        shutil.rmtree(self.data_dir)
        os.mkdir(self.data_dir, 0o700)


def listing(members):
    return ",".join(f"{member.name}={member.peer_url}" for member in members)


class Deployment:
    """Has three members, which are not started yet. `utl` is the etcdutl that comes with `program`."""

    def __init__(self, program, utl):
        self.program, self.utl = program, utl
        self.directory = tempfile.mkdtemp(prefix="holdfast-")
        self.members, self.credentials, self.keys = [], [], []

    def configure(self, render, settings, tls=False):
        self.render, self.settings, self.tls = render, dict(settings), tls
        if tls:
            authority = Authority(self.directory)
            cert, key = authority.sign("member")
            self.credentials = ["--cacert", authority.cert, "--cert", cert, "--key", key]
            for prefix in "", "peer-":
                self.settings.update({f"{prefix}cert-file": cert, f"{prefix}key-file": key,
                                      f"{prefix}trusted-ca-file": authority.cert, f"{prefix}client-cert-auth": "true"})
        self.members = [Member(self, f"etcd-{i}") for i in range(3)]
        return self.members

    def close(self):
        for member in self.members:
            member.kill()
        shutil.rmtree(self.directory)

    def ctl(self, member, *words, stdin=b""):
        """Retries, as every deployer does, and returns the output."""
        results = []

        def succeeds():
            results[:] = [run([ETCDCTL, "--endpoints", member.client_url, *self.credentials, *words], False, stdin,
                              {"ETCDCTL_COMMAND_TIMEOUT": "5s"})]
            return results[0].returncode == 0

        try:
            wait_until(succeeds, timeout_s=60)
        except AssertionError:
            raise AssertionError(f"etcdctl {' '.join(words)}: {results[0].stderr.decode()}") from None
        return results[0].stdout.decode()

    def listed(self, via):
        return json.loads(self.ctl(via, "member", "list", "-w", "json"))["members"]

    def id_of(self, member, via):
        return next(f"{each['ID']:x}" for each in self.listed(via) if member.peer_url in each["peerURLs"])

    def bootstrap(self, members):
        for member in members:
            member.start_with(initial_cluster=listing(members), initial_cluster_state="new")
        self.check(members)

    def join(self, member, via, is_learner=False):
        """Starts the member with the variables that `member add` prints."""
        output = self.ctl(via, "member", "add", member.name, "--peer-urls", member.peer_url, f"--learner={is_learner}")
        printed = dict(line.replace('"', "").split("=", 1) for line in output.splitlines() if line.startswith("ETCD_"))
        member.start_with(initial_cluster=printed["ETCD_INITIAL_CLUSTER"],
                          initial_cluster_state=printed["ETCD_INITIAL_CLUSTER_STATE"]).wait_ready()
        if is_learner:
            self.ctl(via, "member", "promote", self.id_of(member, via))

    def grow(self, is_learner=True):
        """Adds the other members to the first, one at a time."""
        for member in self.members[1:]:
            self.join(member, self.members[0], is_learner)
        self.check(self.members)

    def remove(self, member, via):
        self.ctl(via, "member", "remove", self.id_of(member, via))

    def roll(self, **overrides):
        """Restarts one member at a time, as for an upgrade."""
        for member in self.members:
            member.stop()
            member.start_with(**{**member.overrides, **overrides}).wait_ready()
            self.ctl(member, "endpoint", "health")
        self.check(self.members)

    def back_up(self):
        self.snapshot, self.saved_keys = f"{self.directory}/snapshot.db", list(self.keys)
        self.ctl(self.members[0], "snapshot", "save", self.snapshot)
        assert json.loads(run([self.utl, "snapshot", "status", self.snapshot, "-w", "json"]).stdout)["totalKey"] > 0
        self.check(self.members)

    def restore(self, member, members, *flags, utl=None, data_dir=None):
        run([utl or self.utl, "snapshot", "restore", self.snapshot, "--name", member.name, "--data-dir",
             data_dir or member.data_dir, "--initial-cluster", listing(members), "--initial-advertise-peer-urls",
             member.peer_url, *flags])
        self.keys = list(self.saved_keys)

    def wipe(self):
        for member in self.members:
            member.wipe()

    def check(self, members):
        """Writes another key. These must be the only members, and each must have exactly the expected keys."""
        self.keys.append(f"key{len(self.keys):03}")
        for member in members:
            member.wait_ready()
        self.ctl(members[-1], "put", self.keys[-1], "value")
        for member in members:
            assert self.ctl(member, "get", "--prefix", "key", "--keys-only").split() == self.keys
        found = sorted((each.get("name"), each.get("isLearner", False)) for each in self.listed(members[0]))
        assert found == [(member.name, False) for member in members], found
