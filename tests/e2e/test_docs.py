"""The commands in docs/, run in page order, behave as the page describes."""

import collections
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import urllib.request

import pytest

from harness.cluster import BUILD, WAIT_S, Etcd, free_ports, run, wait_until

DOCS = pathlib.Path(__file__).resolve().parents[2] / "docs"
BLOCK = re.compile(r"^```(sh|text)\n(.*?)^```$", re.M | re.S)
LONG_TIMEOUTS = {"ETCDCTL_COMMAND_TIMEOUT": "60s"}  # an election on a busy machine takes longer
PATH = f"{BUILD}:{os.path.dirname(Etcd.program)}:{os.environ['PATH']}"
KILL = re.compile(r"^kill -9 (\d+)$", re.M)
MEMBER = re.compile(r"(n\d)  http://(\S+)  process (\d+)")


class Step:
    """One block of commands, and the output that the page shows for it, if any."""

    def __init__(self, command):
        self.command = command
        self.expected = None
        self.keeps_running = command.startswith("# third terminal")

    def check(self, output):
        """`…` in the page matches anything within a line or, on a line of its own, any number of lines."""
        pattern = "".join(r"(.*\n)*" if line == "…" else ".*".join(map(re.escape, line.split("…"))) + r"\n"
                          for line in (self.expected or "").strip().split("\n"))
        assert self.expected is None or re.fullmatch(pattern, output.strip() + "\n"), \
            f"{self.command}\nprinted\n{output}\ninstead of\n{self.expected}"


def steps_of(page, fill_in=str):
    steps = []
    for language, text in BLOCK.findall(fill_in((DOCS / page).read_text())):
        if language == "sh":
            steps.append(Step(text))
        elif steps[-1].expected is None:
            steps[-1].expected = text
        else:  # further output of the long-running command
            next(step for step in steps if step.keeps_running).expected = text
    return steps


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


def on_free_ports():
    """Returns a function that replaces each of the guides' ports with a free one, the same in every call."""
    ports = collections.defaultdict(lambda: str(free_ports(1)[0]))
    return lambda text: re.sub(r"\b\d?23(79|80)\b", lambda port: ports[port[0]], text)


@pytest.mark.parametrize("page", sorted(page.name for page in DOCS.glob("how-to/*.md")))
def test_how_to_guide(page, tmp_path):
    guide = (DOCS / "how-to" / page).read_text()
    first, *numbered, last = re.findall(r"^## (\S+)", guide, re.M)
    assert (first, numbered, last) == ("Prerequisites", [f"{i + 1}." for i in range(len(numbered))], "Check")
    assert "(../practice.md)" in guide
    assert not re.search(r"^ *holdfastd ", guide, re.M), "use ./start, or the reader's cleanup misses the member"
    fill_in = on_free_ports()
    steps = steps_of("practice.md", fill_in) + steps_of(f"how-to/{page}", fill_in)
    assert steps[-1].expected, "the final check shows no output"
    follow(steps, tmp_path / "work")


def test_practice_scripts_report_mistakes(tmp_path):
    step = Step("""./start n5; ./start n1 --no-such-flag
        ./start n4; ./start n4; ./start s1
        ls *.pid; ./stop n4; ./start s1 && ./stop s1 && echo stopped""")
    step.expected = "usage: …\nn1 has exited: …\n…\nn4 is already running\nport … is in use…\nn4.pid\nstopped"
    follow([*steps_of("practice.md", on_free_ports()), step], tmp_path / "work")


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
    program = re.search(r"^```python\n(.*?)^```$", (DOCS / "api.md").read_text(), re.M | re.S)[1]
    printed = run(["/usr/bin/python3", "-c", demo.fill_in(program)]).stdout
    assert printed == b"visits: 1\nservices/web/1\n"


def test_translations_have_the_same_commands():
    for translated in DOCS.glob("*.zh.md"):
        original = steps_of(translated.name.replace(".zh", ""))
        assert [step.command for step in steps_of(translated.name)] == \
            [step.command for step in original]
