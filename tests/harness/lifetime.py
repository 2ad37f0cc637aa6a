"""Takes a cluster with standbys through every procedure of `holdfastctl apply`, under load. Each kind of step is
interrupted once, and no acknowledged write may be lost.

A site has the machines 10.0.0.1 to 10.0.0.7. Its `call` runs a script in the operator's shell and returns the exit
status and the output; `cut_power` and `boot` take a host."""

from harness.cluster import wait_until

# How the progress line of each kind of step begins (tools/ctl/setup/steps.c), and the seconds until it is interrupted.
STEPS = {"Trust the new CA": 0.05, "Install a new certificate": 0.05, "Install the revocation list": 0.05,
         "Withdraw the old CA": 0.05, "Update the files": 0.02,
         "Create a new cluster": 0.1, "Start n": 0.1, "Start the": 0.1, "Add the member": 0.3,
         "Replace the member": 0.3, "Remove the member": 0.02, "Stop ": 0.05, "Restart the": 0.1}
CTL = "holdfastctl --context prod/operator"
LOAD = f"""i=0; while [ ! -e stop ]; do
    i=$((i + 1)); ! {CTL} put load/$i $i || echo load/$i >>acknowledged; sleep 0.1
done; touch stopped"""


def host(number):
    return f"10.0.0.{number}"


class Operator:
    def __init__(self, site):
        self.site = site

    def sh(self, script):
        code, output = self.site.call(script)
        assert code == 0, f"{script} exited with {code}:\n{output}"
        return output

    def fails(self, script):
        code, output = self.site.call(script)
        assert code != 0, f"{script} succeeded:\n{output}"
        return output

    def edit(self, expression):
        self.sh(f"sed -i '{expression}' prod/cluster.yaml")


class Lifetime(Operator):
    def __init__(self, site):
        super().__init__(site)
        self.uninterrupted = set(STEPS)

    def apply(self, flags=""):
        """Kills the command and its ssh processes in the first step of a new kind, and repeats it."""
        while True:
            cases = "".join(f"'['*'] {step}'*) sleep {STEPS[step]} ;; " for step in self.uninterrupted)
            output = self.sh(f"""rm -f progress; mkfifo progress
                setsid holdfastctl apply --yes prod {flags} >progress 2>&1 &
                while IFS= read -r line; do
                    echo "$line"
                    case "$line" in {cases} *) continue; esac
                    kill -KILL -- -$!; wait; echo killed; exit
                done <progress
                wait $!""")
            print(output)
            if not output.rstrip().endswith("killed"):
                return output
            last = [line for line in output.splitlines() if line.startswith("[")][-1].split("] ", 1)[1]
            self.uninterrupted -= {step for step in STEPS if last.startswith(step)}

    def has_voters(self, *numbers):
        rows = [line.split(", ") for line in self.sh(f"{CTL} member list").splitlines()]
        assert sorted((row[3], row[5]) for row in rows) == [(f"https://{host(n)}:2380", "false") for n in numbers]
        before = self.sh("wc -l <acknowledged")
        wait_until(lambda: self.sh("wc -l <acknowledged") != before, "the cluster takes no writes")

    def is_refused(self, cert, key, number):
        """Whether both ports reject the certificate."""
        curl = f"curl -sS -m 20 --tls-max 1.2 --cacert prod/operator/ca.crt --cert {cert} --key {key} https://{host(number)}"
        return all("alert" in self.fails(f"{curl}:{port}/version") for port in (2379, 2380))

    def create(self):
        members = " ".join(f"--member n{n}={host(n)},zone=z{n}" for n in (1, 2, 3))
        self.sh(f"""holdfastctl init {members} --backup file:///srv/backup/prod --out prod
            mkdir prod/files; openssl rand -hex 32 >prod/files/key
            echo '  encryption-key: file:/etc/holdfast/key' >>prod/cluster.yaml""")
        self.edit("/^clients:/a\\  - app: {prefixes: [app/], access: readwrite, quota: 1GiB}")
        self.apply()
        self.sh(f"touch acknowledged; ({LOAD}) >/dev/null 2>&1 </dev/null &")

    def change_members(self):
        self.sh("cp -r prod/operator leaked")
        self.apply("--revoke root")
        self.edit(f"/^members:/a\\  n4: {{host: {host(4)}, zone: z4}}")
        self.apply()
        self.has_voters(1, 2, 3, 4)
        assert self.is_refused("leaked/root.crt", "leaked/root.key", 4)
        self.fails(f"ssh {host(4)} sudo grep -rq -D skip a-secret /var/lib/holdfast")
        self.edit("/^  n4:/d")
        assert "--remove n4" in self.fails("holdfastctl apply --yes prod")
        self.apply("--remove n4")
        self.has_voters(1, 2, 3)

    def add_standbys(self):
        for number in 5, 6, 7:
            self.edit(f"/^standbys:/a\\  s{number}: {{host: {host(number)}, zone: z{number}}}")
        self.apply()

    def replace_a_dead_member(self):
        """Its successor is the machine that was removed earlier, with its old data."""
        self.sh("cp -r prod/n3 lost")
        self.site.cut_power(host(3))
        self.edit(f"s/{host(3)},/{host(4)},/")
        assert "signing key" in self.apply("--remove n3")
        self.site.boot(host(3))
        wait_until(lambda: "revoked" in self.site.call(f"ssh {host(3)} sudo journalctl -u holdfast -n 20")[1],
                   "the old machine does not try to return")
        self.has_voters(1, 2, 4)
        assert all(self.is_refused("lost/node.crt", "lost/node.key", number) for number in (1, 4, 5))

    def correct_a_setting(self):
        self.sh("echo '  audit-log: /no/such/directory/log' >>prod/cluster.yaml")
        said = self.fails("holdfastctl apply --yes prod")
        assert "/no/such/directory is missing" in said and "] Restart" not in said
        self.edit(f"s|audit-log: .*|listen-metrics-urls: http://{host(99)}:2381|")
        assert self.fails("holdfastctl apply --yes prod").count("] Restart") == 1
        self.edit("s|listen-metrics-urls: .*|scrub-interval: 2d|")
        self.apply()
        self.edit("s/80%/2kB/")
        said = self.fails("holdfastctl apply --yes prod")
        assert said.count("] Restart") == 1 and "stopped after the change to s5" in said
        self.edit("s/2kB/80%/")
        self.apply()

    def check_out(self):
        """What a CI job does before it applies. It has neither root's nor the clients' keys."""
        self.sh(f"""rm -rf ci; git clone -q repository ci; holdfastctl apply ci/prod --validate
            mkdir ci/prod/operator; cp prod/operator/{{ca.key,recovery.key}} ci/prod/operator
            holdfastctl pull ci/prod {host(1)}""")

    def apply_from_git(self):
        commit = "git -C repository add -A; git -C repository -c user.name=a -c user.email=a@b commit -qm edit"
        files = f"ssh {host(2)} sudo \"sh -c 'stat -c %n%z /etc/holdfast/*'\""
        self.sh(f"git init -q repository; cp -a prod repository; {commit}")
        assert self.sh("git -C repository ls-files").split() == ["prod/.gitignore", "prod/cluster.yaml"]
        before = self.sh(files)
        self.check_out()
        self.sh("holdfastctl apply ci/prod --check-drift")
        assert "Nothing to change" in self.sh("holdfastctl apply --yes ci/prod") and self.sh(files) == before

        self.sh(f"sed -i '/^clients:/a\\  - reader: {{prefixes: [app/], access: read}}' repository/prod/cluster.yaml; {commit}")
        self.check_out()
        assert "Create the user reader" in self.fails("holdfastctl apply ci/prod --check-drift")
        assert self.sh("holdfastctl apply --yes ci/prod").count("Issue a certificate") == 1
        assert self.sh("git -C ci status --porcelain") == ""
        assert "a-secret" in self.sh("holdfastctl --context ci/prod/reader get app/secret")

        assert "clients.reader" in self.sh(f"holdfastctl pull prod {host(1)}")
        assert "--remove reader" in self.fails("holdfastctl apply --yes prod")
        self.sh("cp ci/prod/cluster.yaml prod")
        assert "Nothing to change" in self.apply()

    def rotate(self):
        self.sh("cp -r prod/app old-app; cp -r prod stale")
        self.apply("--rotate ca,backup-keys")
        self.sh("holdfastctl --context old-app put app/a 1; cp -r prod/app new-app")
        self.apply("--finish ca,backup-keys")
        self.sh("holdfastctl --context new-app put app/a 2")
        assert self.is_refused("old-app/client.crt", "old-app/client.key", 1)
        assert "holdfastctl pull" in self.fails("holdfastctl apply --yes stale")

    def change_the_second_region(self):
        self.sh(f"{CTL} standby switch")
        self.edit("/^  s7:/d; /^  n2:/d")
        self.apply("--remove s7,n2")
        self.has_voters(5, 6)
        self.edit(f"/^standbys:/a\\  s7: {{host: {host(7)}, zone: z7}}")
        self.edit(f"/^members:/a\\  n2: {{host: {host(2)}, zone: z2}}")
        self.apply("--timeout 80s")  # less than a standby's interval between scans of the archive
        self.has_voters(5, 6, 7)
        self.sh(f"{CTL} standby switch")
        self.has_voters(1, 2, 4)

    def renew_without_a_quorum(self):
        expire = "openssl x509 -req -copy_extensions copy -CA prod/operator/ca.crt -CAkey prod/operator/ca.key -days -1"
        for name, number in ("n1", 1), ("n2", 2), ("n3", 4):
            self.sh(f"""serial=$(openssl x509 -in prod/{name}/node.crt -noout -serial | cut -d= -f2)
                openssl x509 -x509toreq -copy_extensions copy -in prod/{name}/node.crt -key prod/{name}/node.key |
                    {expire} -set_serial 0x$serial -out expired.crt
                cp expired.crt prod/{name}/node.crt
                ssh {host(number)} sudo tee /etc/holdfast/node.crt <expired.crt
                ssh {host(number)} sudo systemctl stop holdfast""")
        self.sh(f"ssh {host(1)} sudo systemctl start --no-block holdfast")
        self.apply()
        self.has_voters(1, 2, 4)

    def lose_the_directory(self):
        self.sh(f"rm -r prod; holdfastctl pull prod {host(5)}")
        said = self.fails("holdfastctl apply --yes prod --rotate ca,backup-keys")
        assert "Done." in said and "other keys than yours" in said
        self.sh("holdfastctl --context new-app put app/a 3")
        self.apply("--finish ca,backup-keys")
        self.has_voters(1, 2, 4)
        self.sh(f"{CTL} backup now; {CTL} backup drill")

    def run(self):
        self.create()
        self.sh(f"{CTL} put app/secret a-secret")
        self.change_members()
        self.add_standbys()
        self.replace_a_dead_member()
        self.correct_a_setting()
        self.apply_from_git()
        self.rotate()
        self.change_the_second_region()
        self.renew_without_a_quorum()
        self.lose_the_directory()
        assert "Nothing to change" in self.apply() and not self.uninterrupted
        self.sh("touch stop")
        wait_until(lambda: self.site.call("test -e stopped")[0] == 0, "the load does not stop")
        acknowledged = set(self.sh("cat acknowledged").split())
        print(f"{len(acknowledged)} writes were acknowledged")
        assert acknowledged <= set(self.sh(f"{CTL} get load/ --prefix --keys-only").split())
