"""The commands in docs/, run in page order, behave as the page describes."""

import contextlib
import os
import re
import signal
import subprocess
import sys
import urllib.request

import pytest

from harness.cluster import BUILD, WAIT_S, Etcd, run, wait_until
from harness.pages import DOCS, steps_of

LONG_TIMEOUTS = {"ETCDCTL_COMMAND_TIMEOUT": "60s"}  # an election on a busy machine takes longer
PATH = f"{BUILD}:{os.path.dirname(Etcd.program)}:{os.environ['PATH']}"
KILL = re.compile(r"^kill -9 (\d+)$", re.M)
MEMBER = re.compile(r"(n\d)  http://(\S+)  process (\d+)")


class Demo:
    """`make cluster` as the reader starts it."""

    def __init__(self, log):
        self.log = log
        with open(log, "w") as out:
            self.process = subprocess.Popen([f"{BUILD}/holdfast-demo", "--cluster"], stdout=out, stderr=out)
        wait_until(lambda: "Ctrl-C" in log.read_text(), "the cluster did not start")

    def members(self):
        """Returns the name, address and PID of each member."""
        return MEMBER.findall(self.log.read_text())

    def fill_in(self, text):
        """Substitutes the values that the page tells the reader to copy from the first terminal."""
        members = self.members()
        ports = {default: address.split(":")[1] for default, (_, address, _) in
                 zip(("2379", "22379", "32379"), members)}
        text = re.sub(r"\b[23]?2379\b", lambda port: ports[port[0]], text)
        leader = re.search(r"(n\d) is the leader", self.log.read_text())[1]
        process = next(process for name, _, process in members if name == leader)
        return text.replace("$PWD/build", BUILD).replace("PROCESS", process)

    def close(self):
        self.process.send_signal(signal.SIGINT)
        self.process.wait()


@pytest.fixture
def demo(tmp_path):
    running = Demo(tmp_path / "first-terminal")
    yield running
    running.close()


def shell(command, directory):
    """Starts the command with its output in a file, so that a long-running command can be inspected. Waits
    for a killed process to exit, as a reader would before typing the next line."""
    command = KILL.sub(r"\g<0>; tail --pid=\1 -f /dev/null", command)
    out = directory / f"output-{len(list(directory.iterdir()))}"
    with open(out, "w") as stream:
        process = subprocess.Popen(["bash", "-c", command], stdout=stream, stderr=stream, cwd=directory,
                                   stdin=subprocess.DEVNULL, start_new_session=True,
                                   env={**os.environ, **LONG_TIMEOUTS, "PATH": PATH})
    return process, out


def is_watched(demo):
    for _, address, _ in demo.members():
        with urllib.request.urlopen(f"http://{address}/metrics") as page:
            if re.search(r"^etcd_debugging_mvcc_watcher_total [1-9]", page.read().decode(), re.M):
                return True
    return False


def kill_group(process):
    """Also kills the members that the command has left in the background."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def follow(steps, directory, demo=None):
    """Runs the steps in order, and compares their output with the page."""
    directory.mkdir()
    settings, running = "", []
    with contextlib.ExitStack() as stack:
        for step in steps:
            process, out = shell(settings + step.command, directory)
            stack.callback(kill_group, process)
            settings += "".join(re.findall(r"^export .*\n", step.command, re.M))
            if step.keeps_running:
                running.append((step, out))
                wait_until(lambda: is_watched(demo), "no watch was created")
            else:
                code = process.wait(WAIT_S)
                step.check(out.read_text())
                assert code == 0 or step.expected, f"{step.command} exited with {code}:\n{out.read_text()}"
        for step, out in running:
            wait_until(lambda: out.read_text() == step.expected, f"{step.command} did not print the expected output")


def test_getting_started(demo, tmp_path):
    first, *steps = steps_of("getting-started.md", demo.fill_in)
    assert first.command == "make cluster\n"
    follow(steps, tmp_path / "work", demo)


def test_the_cluster_shows_its_console_and_no_log_of_a_killed_member(demo):
    with urllib.request.urlopen(re.search(r"web console: (\S+)", demo.log.read_text())[1]) as page:
        assert page.headers.get_content_type() == "text/html"
    os.kill(int(demo.members()[0][2]), signal.SIGKILL)
    wait_until(lambda: "n1 is down" in demo.log.read_text(), "the demo did not notice")
    assert "tail of" not in demo.log.read_text()


def test_the_figures_of_the_demo_add_up():
    output = run([f"{BUILD}/holdfast-demo"]).stdout.decode()
    acknowledged, unknown = re.search(r"(\d+) writes acknowledged, (\d+) with unknown", output).groups()
    extra = re.findall(rf"has {acknowledged} of {acknowledged} acknowledged writes, and (\d+) of those", output)
    assert len(extra) == 3 and int(extra[0]) <= int(unknown) and not re.search(r"\bnodes?\b", output)


def test_api_with_curl(demo, tmp_path):
    follow(steps_of("api.md", demo.fill_in), tmp_path / "work", demo)


def test_api_in_python(demo):
    program = (DOCS.parent / "examples/api/example.py").read_text()
    printed = run([sys.executable, "-c", demo.fill_in(program)]).stdout
    assert printed == b"visits: 1\nservices/web/1\n"


def test_translations_have_the_same_commands():
    for translated in DOCS.glob("*.zh.md"):
        original = steps_of(translated.name.replace(".zh", ""))
        assert [step.command for step in steps_of(translated.name)] == \
            [step.command for step in original]
