"""harness/lifetime.py and outside_ca.py on machines with a real sshd, sudo and systemd. The last one is the operator's."""

import contextlib
import shutil

from artifacts import commands_after, package
from harness.lifetime import Lifetime
from harness.outside_ca import OutsideCa
from machines import booted


class Site:
    def __init__(self, machines):
        self.operator = machines[-1]
        self.machines = {machine.address: machine for machine in machines}

    def call(self, script):
        result = self.operator.call(f"exec 2>&1\n{script}", check=False, timeout_s=900)
        return result.returncode, result.stdout.decode()

    def cut_power(self, host):
        self.machines[host].cut_power()

    def boot(self, host):
        self.machines[host].boot()


@contextlib.contextmanager
def installed(directory, count):
    with booted(directory, count) as machines:
        for machine in machines:
            shutil.copy(package(), machine.path("/root"))
            machine.sh(commands_after("## Install the package"), online=True)
            machine.sh("""echo 127.0.1.1 $(uname -n) >>/etc/hosts
                useradd -m -p '*' ops; cp -r .ssh ~ops; chown -R ops: ~ops
                echo 'ops ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ops""")
        machines[-1].sh("apt-get install -y --no-install-recommends curl git", online=True)
        machines[-1].sh("echo 'User ops' >>.ssh/config; install -d -o holdfast -g holdfast /srv/backup/prod")
        yield Site(machines)


def test_the_life_of_a_cluster(tmp_path):
    with installed(tmp_path, 8) as site:
        Lifetime(site).run()


def test_the_life_of_a_cluster_with_an_outside_ca(tmp_path):
    with installed(tmp_path, 5) as site:
        OutsideCa(site).run()
