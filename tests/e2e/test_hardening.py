"""The privileges that a member drops at startup, and its warnings about insecure settings."""

import os
import pathlib
import re
import shutil
import socket
import subprocess

import pytest

from harness.cluster import BUILD, HOLDFASTCTL, Cluster, Node, free_ports, run

NOBODY = 65534
SERVICE = pathlib.Path(__file__).resolve().parent.parent.parent / "deploy/systemd/holdfast.service"


def process_status(node):
    text = pathlib.Path(f"/proc/{node.process.pid}/status").read_text(encoding="ascii")
    return dict(line.split(":\t", 1) for line in text.splitlines() if ":\t" in line)


@pytest.mark.native("lacks seccomp")
def test_system_calls_and_privileges_are_limited():
    with Cluster(size=1) as cluster:
        node = cluster.start().nodes[0]
        limited = process_status(node)
        assert (limited["Seccomp"], limited["NoNewPrivs"]) == ("2", "1")
        assert int(limited["CapEff"], 16) & 1 << 21 == 0, "CAP_SYS_ADMIN"
        node.stop()
        node.flags += ["--no-sandbox"]
        node.start().wait_ready()
        assert process_status(node)["NoNewPrivs"] == "0"
        node.stop()


@pytest.mark.parametrize("program", ["holdfastd", "holdfastctl"])
def test_the_programs_are_built_with_hardening(program):
    elf = run(["readelf", "--wide", "--program-headers", "--dynamic", "--syms",
               f"{BUILD}/{program}"]).stdout.decode()
    assert "GNU_RELRO" in elf and "BIND_NOW" in elf, "full RELRO"
    assert re.search(r"FLAGS_1.* PIE", elf), "position-independent"
    assert re.search(r"GNU_STACK.* RW ", elf), "non-executable stack"
    assert "__stack_chk_fail" in elf
    # The sanitizers replace FORTIFY_SOURCE.
    assert "__snprintf_chk" in elf or "__asan_init" in elf


class UnprivilegedNode(Node):
    """Runs as an unprivileged user."""

    def command(self):
        program = shutil.copy(self.program, self.directory)  # a copy that this user can read
        os.chown(self.directory, NOBODY, NOBODY)
        return ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", program,
                *super().command()[1:]]


@pytest.mark.skipif(os.geteuid() != 0, reason="needs to become another user")
@pytest.mark.parametrize("flags, owner", [
    ([], NOBODY), (["--auto-tls"], 0), (["--encryption-key", "command:echo " + 32 * "a5"], 0),
])
def test_a_process_with_keys_leaves_no_core_dump(flags, owner):
    """The /proc files of a non-dumpable process are owned by root."""
    with Cluster(1, flags, node_class=UnprivilegedNode) as cluster:
        node = cluster.start().nodes[0]
        assert os.stat(f"/proc/{node.process.pid}/fd").st_uid == owner
        assert b"process_open_fds" in run(["curl", "-sf", f"{node.client_url}/metrics"]).stdout
        node.stop()


class OpenNode(Node):
    """Listens on all interfaces."""

    def command(self):
        return [*super().command(), "--listen-client-urls", f"http://0.0.0.0:{self.client_port}"]


def test_unsafe_settings_are_reported():
    with Cluster(size=1, node_class=OpenNode) as cluster:
        node = cluster.start().nodes[0]
        warning = "clients on other machines connect without TLS"
        assert warning in node.log
        page = run(["curl", "-sf", f"{node.client_url}/readyz?verbose"]).stdout.decode()
        assert "[!]unsafe settings" in page and warning not in page and page.endswith("ok\n")
        assert run(["curl", "-sf", f"{node.client_url}/readyz"]).stdout == b"ok\n"
        node.stop()


class SafeNode(Node):
    @property
    def client_url(self):
        return f"https://127.0.0.1:{self.client_port}"

    @property
    def peer_url(self):
        return f"https://{self.address}:{self.peer_port}"


def test_a_first_cluster_with_certificates(tmp_path):
    certs = str(tmp_path / "certs")
    members = [f"n{i}=127.0.0.1" for i in (1, 2, 3)]
    run([HOLDFASTCTL, "certs", certs, *members, "root"])
    run([HOLDFASTCTL, "certs", certs, "later"])
    many = ",".join(f"host-{i}.example.com" for i in range(400))
    assert run([HOLDFASTCTL, "certs", certs, f"n9={many}"], check=False).returncode != 0
    with Cluster(size=3, node_class=SafeNode) as cluster:
        for node in cluster.nodes:
            for kind in ("", "peer-"):
                node.flags += [f"--{kind}cert-file", f"{certs}/{node.name}.crt",
                               f"--{kind}key-file", f"{certs}/{node.name}.key",
                               f"--{kind}trusted-ca-file", f"{certs}/ca.crt",
                               f"--{kind}client-cert-auth"]
        cluster.start()
        for user in ("root", "later"):
            run([HOLDFASTCTL, "--endpoints", cluster.nodes[0].client_url, "--cacert",
                 f"{certs}/ca.crt", "--cert", f"{certs}/{user}.crt", "--key",
                 f"{certs}/{user}.key", "put", "a", user])

        # Signed by the same CA, with a host name as its name.
        run([HOLDFASTCTL, "certs", certs, "localhost"])
        intruder = SafeNode("intruder", cluster.directory, *free_ports(2), [
            "--join", cluster.nodes[0].peer_url, "--peer-trusted-ca-file", f"{certs}/ca.crt",
            "--cert-file", f"{certs}/localhost.crt", "--key-file", f"{certs}/localhost.key",
            "--peer-cert-file", f"{certs}/localhost.crt", "--peer-key-file", f"{certs}/localhost.key"])
        intruder.address = "localhost"
        cluster.nodes.append(intruder)
        assert not intruder.start().serves_or_exits()
        assert "is not valid for the host of its peer URL" in intruder.log


@pytest.mark.parametrize("command", [
    [HOLDFASTCTL, "--user", "root:secret", "get", "a"],
    [HOLDFASTCTL, "--user=root", "--password=secret", "get", "a"],
    [HOLDFASTCTL, "--auth-jwt-token=secret", "get", "root"],
    [HOLDFASTCTL, "user", "add", "root:secret"],
    [HOLDFASTCTL, "user", "add", "root", "--new-user-password", "secret"],
    [f"{BUILD}/holdfast-bench", "--user", "root:secret", "put"],
], ids=lambda command: " ".join(command[1:]))
@pytest.mark.native("shows its own copy of the arguments")
def test_a_command_line_shows_no_password(command):
    """`ps` shows the command line to every user of the machine."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        endpoint = f"--endpoints=127.0.0.1:{server.getsockname()[1]}"
        with subprocess.Popen([command[0], endpoint, *command[1:]]) as process:
            with server.accept()[0]:
                shown = pathlib.Path(f"/proc/{process.pid}/cmdline").read_bytes()
            process.kill()
    assert b"root" in shown and b"secret" not in shown


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="needs systemd-analyze")
def test_the_systemd_unit_is_hardened(tmp_path):
    unit = tmp_path / SERVICE.name
    text = SERVICE.read_text(encoding="utf-8")
    unit.write_text(text.replace("@bindir@/holdfastd", "/bin/true").replace("@sysconfdir@", "/etc"))
    run(["systemd-analyze", "security", "--offline=true", "--threshold=20", str(unit)])
