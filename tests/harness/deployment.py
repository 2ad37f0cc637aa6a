"""An operator's shell, from which machines at any address in 10.0.0.0/8 can be reached with ssh. The script `machine`
simulates them. Without root, the service runs as the same user as the operator."""

import os
import pathlib
import re
import subprocess
import time

from harness.cluster import BUILD, WAIT_S, run
from harness.pages import Step, steps_of

IS_ROOT = os.geteuid() == 0
UNSHARE = ["unshare", *([] if IS_ROOT else ["--map-root-user"]), "--net", "--mount-proc", "--pid", "--kill-child"]
PATH = f"/srv/bin:/usr/sbin:{os.environ['PATH']}"
# A reader repeats such a command until the cluster has reached the state that the guide describes.
QUERY = re.compile(
    r"tail |holdfastctl (--context \S+ )?(doctor|survive|get|blame|history|standby (status|lost)|alarm list|undo$)\b")


def is_supported():
    return run([*UNSHARE, "ip", "link", "add", "type", "veth"], check=False, env={"PATH": PATH}).returncode == 0


def as_tested(text):
    """Replaces the bucket, and answers the prompts."""
    text = re.sub(r"'s3://bucket/(\w+)\S*'", r"file:///srv/backup/\1", text)
    return text.replace("holdfastctl apply prod", "yes | holdfastctl apply prod")


class Deployment:
    timeout_s = 6 * WAIT_S  # of one script

    def __init__(self, build=BUILD):
        self.build = build

    def __enter__(self):
        self.world = subprocess.Popen(
            [*UNSHARE, pathlib.Path(__file__).with_name("machine"), self.build, "379" if IS_ROOT else "0"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, env={**os.environ, "PATH": PATH})
        assert self.world.stdout.readline() == b"ready\n"
        return self

    def __exit__(self, *_):
        print(self.call("tail -n 15 /srv/machines/*/lib/log")[1])  # shown if the test has failed
        self.world.communicate()

    def command(self, script):
        """Returns the command that runs a script in the operator's shell."""
        pid = self.world.pid
        return ["nsenter", f"--target={pid}", *([] if IS_ROOT else ["--user", "--preserve-credentials"]), "--net",
                "--mount", f"--pid=/proc/{pid}/ns/pid_for_children", "env", f"PATH={PATH}", "HOME=/srv/home",
                "bash", "-ec", f"cd; exec 2>&1\n{script}"]

    def call(self, script):
        """Returns the exit status and the output. The first command that fails ends the script."""
        result = run(self.command(script), check=False, timeout_s=self.timeout_s)
        return result.returncode, result.stdout.decode()

    def take(self, step):
        deadline = time.monotonic() + (WAIT_S if QUERY.match(step.command) else 0)
        while True:
            code, output = self.call(step.command)
            try:
                step.check(output)
                assert code == 0 or step.expected, f"{step.command} exited with {code}:\n{output}"
                return output
            except AssertionError:
                if time.monotonic() >= deadline:
                    raise
            time.sleep(0.25)

    def sh(self, script, expected=None):
        step = Step(script)
        step.expected = expected
        return self.take(step)

    def on(self, hosts, command):
        for host in hosts:
            self.sh(f"ssh {host} '{command}'")

    def cut_power(self, host):
        self.sh(f"ssh {host} systemctl kill --signal=KILL holdfast; touch /srv/machines/{host}/dead")

    def boot(self, host):
        self.sh(f"rm /srv/machines/{host}/dead; ssh {host} systemctl start --no-block holdfast")

    def follow(self, section):
        for step in steps_of(section, as_tested):
            self.take(step)
