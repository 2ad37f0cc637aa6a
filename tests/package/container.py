"""Containers under crun, each with a read-only root file system and a loopback network of its own."""

import json
import os
import subprocess

from artifacts import artifact
from harness.cluster import WAIT_S, run, wait_until


class Container:
    def __init__(self, directory, arch):
        """Unpacks the image, with a volume that starts as a copy of the image's directory, as in Docker."""
        self.directory, self.bundle = directory, directory / "bundle"
        self.root = self.bundle / "rootfs"
        self.name = f"holdfast-{os.getpid()}"
        self.process = None
        layout = directory / "layout"
        layout.mkdir()
        run(["tar", "-xf", artifact(f"holdfast-*-{arch}-image.tar"), "-C", layout])
        tag = run(["umoci", "ls", "--layout", layout]).stdout.decode().strip()
        run(["umoci", "unpack", "--image", f"{layout}:{tag}", self.bundle])
        self.config = json.loads((self.bundle / "config.json").read_text())
        self.config["root"]["readonly"] = True
        self.config["process"].update(terminal=False, capabilities={}, noNewPrivileges=True)
        volume = self.config["mounts"][-1]
        run(["cp", "-a", f"{self.root}{volume['destination']}", directory / "volume"])
        volume.update(type="bind", source=str(directory / "volume"), options=["bind"])

    def crun(self, *arguments):
        """crun refuses to run on a host that mixes cgroup v1 and v2, even if it is told to use neither."""
        return ["unshare", "--mount", "sh", "-ec",
                'umount -R /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup; exec "$@"', "-",
                "crun", "--cgroup-manager=disabled", f"--root={self.directory}/state", *arguments]

    def start(self, *command):
        self.config["process"]["args"] = command or self.config["process"]["args"]
        (self.bundle / "config.json").write_text(json.dumps(self.config))
        with open(self.directory / "log", "wb") as log:
            self.process = subprocess.Popen(self.crun("run", "--bundle", self.bundle, self.name),
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def log(self):
        return (self.directory / "log").read_text()

    def wait_for(self, text):
        wait_until(lambda: self.process.poll() is not None or text in self.log())
        assert text in self.log()

    def call(self, *command, check=True):
        """Runs another program in the container, and returns its output."""
        process = {**self.config["process"], "args": command}
        (self.directory / "process.json").write_text(json.dumps(process))
        done = run(self.crun("exec", f"--process={self.directory}/process.json", self.name), check=check)
        return (done.stdout + done.stderr).decode()

    def stop(self, signal="TERM"):
        run(self.crun("kill", self.name, signal), check=False)
        return self.process.wait(WAIT_S)

    def close(self):
        if self.process:
            self.stop("KILL")
