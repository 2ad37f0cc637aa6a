"""`holdfastctl apply` and `pull` on simulated machines. tests/unit/tools/ctl/setup has the plans, test_init.py the
files, and test_guides.py the usual procedures."""

from harness.cluster import wait_until
from harness.lifetime import Lifetime
from harness.outside_ca import OutsideCa

APPLY = "holdfastctl apply --yes prod"
HOSTS = [f"10.0.0.{i}" for i in (1, 2, 3)]


def create(machines, count, settings="", backup="none"):
    members = " ".join(f"--member n{i}=10.0.0.{i},zone=z{i}" for i in range(1, count + 1))
    machines.sh(f"""holdfastctl init {members} --client app --backup {backup} --out prod
        mkdir .config prod/files; ln -s ~/prod/operator .config/holdfast; openssl rand -hex 32 >prod/files/key
        printf '{settings}' >>prod/cluster.yaml; {APPLY}; holdfastctl put greeting hello""")


def refusal(machines, script):
    code, output = machines.call(script)
    assert code != 0, output
    return output


def test_the_life_of_a_cluster(machines):
    Lifetime(machines).run()


def test_the_life_of_a_cluster_with_an_outside_ca(machines):
    OutsideCa(machines).run()


def test_a_harmful_setting_reaches_one_member_and_is_reverted(machines):
    create(machines, 3)
    said = refusal(machines, f"sed -i s/80%/2kB/ prod/cluster.yaml; {APPLY}")
    assert said.count("] Restart") == 1 and "from 80% to 2000" in said and "quota: " in said
    said = refusal(machines, f"echo '  scrub-interval: 1d' >>prod/cluster.yaml; {APPLY}")
    assert "] Restart" not in said and "--ignore quota" in said, "a later run must not take the damage for normal"
    said = refusal(machines, f"sed -i '/scrub/d; s/2kB/3kB/' prod/cluster.yaml; {APPLY}")
    assert said.count("] Restart") == 1 and "--ignore quota" in said, "nor may a correction that cures nothing"
    assert machines.sh(f"sed -i s/3kB/80%/ prod/cluster.yaml; {APPLY}").count("] Restart") == 1


def test_a_setting_that_has_failed_on_a_canary_spreads_only_once_corrected(machines):
    create(machines, 3)
    refusal(machines, f"sed -i 's/z1/z1, quota-backend-bytes: 2kB/' prod/cluster.yaml; {APPLY}")
    said = refusal(machines, f"sed -i 's/, quota-backend-bytes: 2kB//; s/80%/2kB/' prod/cluster.yaml; {APPLY}")
    assert "] Restart" not in said and "--ignore quota" in said
    assert machines.sh(f"sed -i s/2kB/1GB/ prod/cluster.yaml; {APPLY}").count("] Restart") == 3


def test_a_setting_that_locks_the_operator_out_is_reverted(machines):
    create(machines, 1)
    refusal(machines, f"echo '  client-cert-allowed-hostname: nobody' >>prod/cluster.yaml; {APPLY} --timeout 2s")
    machines.sh(f"sed -i /nobody/d prod/cluster.yaml; {APPLY}; holdfastctl get greeting")


def test_applications_are_declared(machines):
    def declare(entry, flags=""):
        return machines.call(f"sed -i 's|^  - app.*|  - app{entry}|' prod/cluster.yaml; {APPLY} {flags}")

    create(machines, 1)
    machines.sh("holdfastctl user add app --no-password; holdfastctl role add other; holdfastctl quota set other/ --keys 5")
    entry = ": {prefixes: [app/, shared/: read], access: readwrite, quota: {bytes: 1MiB, keys: 10}}"
    assert "did not create" in declare(entry)[1]
    machines.sh("holdfastctl user delete app")
    assert declare(entry)[0] == 0
    machines.sh("holdfastctl --context prod/app put app/a 1; holdfastctl --context prod/app get shared/a")
    assert "permission denied" in refusal(machines, "holdfastctl --context prod/app put shared/a 1")
    assert "app/" in machines.sh("holdfastctl quota list; holdfastctl apply prod --check-drift")

    machines.sh("""holdfastctl user grant-role app root; holdfastctl role grant-permission app readwrite shared/ --prefix
        holdfastctl role grant-permission app read greeting; holdfastctl quota remove app/""")
    said = refusal(machines, "holdfastctl apply prod --check-drift")
    assert all(change in said for change in ("Revoke the role root", "Give app read access to shared/",
                                             "access of app to greeting", "from none to 1.0 MB and 10 keys"))
    machines.sh(f"{APPLY}; holdfastctl apply prod --check-drift")

    assert "--remove app" in declare("")[1] and declare("", "--remove app")[0] == 0
    machines.sh("holdfastctl user list; holdfastctl role list | grep -vx root", "root\nother")
    quotas = machines.sh("holdfastctl quota list")
    assert "other/" in quotas and "app/" not in quotas


def test_a_run_that_stops_before_its_applications_owns_no_user(machines):
    create(machines, 1)
    refusal(machines, f"""sed -i 's|^  - app|&: {{prefixes: [app/], access: read}}|' prod/cluster.yaml
        echo '  client-cert-allowed-hostname: nobody' >>prod/cluster.yaml; {APPLY} --timeout 2s""")
    machines.sh("ssh 10.0.0.1 sudo holdfastctl user add app --no-password")
    assert "did not create" in refusal(machines, f"sed -i /nobody/d prod/cluster.yaml; {APPLY}")


def test_pull_takes_only_the_current_version_of_a_secret(machines):
    """The run that replaces it has recorded the new version everywhere, but has installed it nowhere, then on n2."""
    create(machines, 2)
    machines.sh(f"""cp -a prod other; cp prod/files/key old; echo fresh >prod/files/key; {APPLY} --files-only
        for host in 1 2; do cp prod/n1/ledger /srv/machines/10.0.0.$host/etc/holdfast; done""")
    assert "no machine that answers has the version of key" in refusal(machines, "holdfastctl pull other 10.0.0.1")
    machines.sh("cp prod/files/key /srv/machines/10.0.0.2/etc/holdfast; mkdir -p ci/files new/files")
    machines.sh("cp old ci/files/key; echo newer >new/files/key")
    for directory, expected in ("other", "fresh"), ("ci", "fresh"), ("new", "newer"):
        machines.sh(f"holdfastctl pull {directory} 10.0.0.1 >said; cat {directory}/files/key", expected)
        machines.sh(f"stat -c %a {directory}", "700")
    machines.sh("! grep -e fresh -e $(echo fresh | sha256sum | cut -c-16) prod/operator/ledger")


def interrupted(flags, files):
    """Returns a script that leaves the files as a run would that is killed just after it has installed them."""
    return f"{APPLY} --files-only {flags}; cp prod/n1/{files} /srv/machines/10.0.0.1/etc/holdfast"


def test_a_run_that_was_interrupted_before_the_nodes_loaded_their_files(machines):
    create(machines, 1)
    assert "No leader" not in machines.sh(f"{interrupted('--rotate ca', 'ca.crt')}; {APPLY}")
    machines.sh(f"{interrupted('--finish ca', 'node.*')}; {APPLY}")
    machines.sh(f"cp -r prod/app leaked; {interrupted('--revoke app', 'revoked.crl')}; {APPLY}")
    assert "revoked" in refusal(machines, "holdfastctl --context leaked --dial-timeout 5s --command-timeout 5s get a")


def test_a_file_that_the_node_cannot_load_is_installed_again(machines):
    create(machines, 1)
    machines.sh(f"""cp -r prod/app leaked; ssh 10.0.0.1 sudo chmod 600 /etc/holdfast/revoked.crl
        {interrupted('--revoke app', 'revoked.crl')}""")
    assert "Install the revocation list on n1" in machines.sh(APPLY)
    assert "revoked" in refusal(machines, "holdfastctl --context leaked --dial-timeout 5s --command-timeout 5s get a")


def test_a_second_operator(machines):
    create(machines, 1)
    machines.sh("ssh 10.0.0.1 stat -c %a /run/holdfast-apply.lock", "600")
    machines.sh("cp -r prod other; cp -r prod/app leaked; mkfifo answer")
    machines.sh("holdfastctl apply prod --revoke app <>answer >asked 2>&1 &")
    wait_until(lambda: "Proceed" in machines.call("cat asked")[1], "apply does not ask")
    assert "locked by another run" in refusal(machines, "holdfastctl apply --yes other")
    machines.sh("echo y >answer; flock prod grep 'Give app' asked")  # apply locks its directory until it exits
    machines.sh("echo '  scrub-interval: 1h' >>other/cluster.yaml")
    assert "holdfastctl pull other 10.0.0.1" in refusal(machines, "holdfastctl apply --yes other")
    machines.sh("holdfastctl pull other 10.0.0.1 | grep 'scrub-interval from (unset) to 1h'")
    machines.sh("grep scrub other/cluster.yaml; holdfastctl apply --yes other")
    assert "revoked" in refusal(machines, "holdfastctl --context leaked --dial-timeout 5s --command-timeout 5s get a")


def test_diverged_copies_are_merged(machines):
    """Each operator has reached only some of the machines."""
    create(machines, 1)
    machines.sh(f"""cp -r prod other; cp prod/app/client.crt app.crt; cp prod/operator/root.crt root.crt
        holdfastctl apply --yes --files-only other --revoke app
        {APPLY} --revoke root
        holdfastctl pull other 10.0.0.1; holdfastctl apply --yes other
        holdfastctl pull prod 10.0.0.1; {APPLY}""")
    listed = machines.sh("ssh 10.0.0.1 openssl crl -text -in /etc/holdfast/revoked.crl")
    assert all(machines.sh(f"openssl x509 -in {name}.crt -noout -serial").split("=")[1] in listed for name in ("app", "root"))


def test_pull_takes_no_trust_from_a_machine_that_lags_or_lies(machines):
    create(machines, 1, backup="file:///srv/backup/prod")
    machines.sh(f"""cp -r prod stale; {APPLY} --revoke app --rotate backup-keys; {APPLY} --finish backup-keys
        holdfastctl certs evil x
        id=$(openssl x509 -in evil/ca.crt -noout -ext subjectKeyIdentifier | tail -n 1 | tr -d ' :')
        cd /srv/machines/10.0.0.1/etc/holdfast
        cat ~/evil/ca.crt >>ca.crt; echo "$(grep trusted ledger),$id" >>ledger
        cp ~/stale/n1/backup.keys .; cp ~/stale/n1/revoked.crl .
        cd; holdfastctl pull stale 10.0.0.1 | grep 'obsolete.*recovery.key, standby.keys'
        holdfastctl apply --yes --files-only stale
        cmp prod/n1/ca.crt stale/n1/ca.crt; cmp prod/n1/backup.keys stale/n1/backup.keys
        openssl crl -text -in stale/n1/revoked.crl | grep 'Serial Number'""")


def test_data_is_not_put_at_risk(machines):
    create(machines, 1, "  encryption-key: file:/etc/holdfast/key\\n")
    machines.sh("cp -r prod good")
    for mistake, message in [
        ("openssl rand -hex 32 >prod/files/key", "lacks a key that the data on n1 may still need"),
        ("sed -i /encryption-key/d prod/cluster.yaml", "the data on n1 is encrypted"),
        ("echo '  data-dir: /var/lib/holdfast/other' >>prod/cluster.yaml", "would start with an empty data-dir"),
        ("rm -r prod; holdfastctl init --member n1=10.0.0.1 --backup none --out prod", "files of another cluster"),
        ("ssh 10.0.0.1 'echo force-new-cluster: true >/etc/holdfast/override.yaml'", "setting for a recovery"),
    ]:
        assert message in refusal(machines, f"{mistake}; {APPLY}")
        machines.sh("rm -r prod; cp -r good prod; ssh 10.0.0.1 rm -f /etc/holdfast/override.yaml")
    machines.sh(f"sed -i \"1i $(openssl rand -hex 32)\" prod/files/key; {APPLY}; sed -i 2d prod/files/key; {APPLY}")
    machines.sh("holdfastctl get greeting", "greeting\nhello")

    machines.on(HOSTS[:1], "systemctl stop holdfast; rm -r /var/lib/holdfast/data")
    assert "restore it" in refusal(machines, APPLY)
    machines.sh("ssh 10.0.0.1 ls /var/lib/holdfast", "")


def test_the_only_member_is_replaced_without_a_second_bootstrap(machines):
    create(machines, 1)
    machines.sh(f"sed -i 's/n1: {{host: 10.0.0.1/n2: {{host: 10.0.0.2/' prod/cluster.yaml; {APPLY} --remove n1")
    machines.sh("holdfastctl get greeting", "greeting\nhello")


def test_a_restore_on_new_machines(machines):
    create(machines, 1, backup="file:///srv/backup/prod")
    machines.sh("holdfastctl blame greeting", "… put …")
    machines.cut_power(HOSTS[0])
    assert "restore it" in refusal(machines, f"sed -i s/10.0.0.1/10.0.0.2/ prod/cluster.yaml; {APPLY} --remove n1")
    machines.sh("ssh 10.0.0.2 sudo holdfastctl restore --unit holdfast --keys - <prod/operator/recovery.key")
    machines.sh("holdfastctl get greeting", "greeting\nhello")
    assert "revoke its certificates" in machines.sh(f"{APPLY} --remove n1")


def test_the_work_of_a_spare_is_not_undone(machines):
    create(machines, 3, "  replace-after: 5s\\nspares:\\n  p4: {host: 10.0.0.4, zone: z3}\\n")
    machines.cut_power(HOSTS[2])
    wait_until(lambda: "n3" not in machines.sh("holdfastctl member list"), "the spare does not take over")
    assert "p4 is a member now" in refusal(machines, APPLY)
    machines.sh(f"sed -i '/^  p4:/d; s/^  n3:.*/  p4: {{host: 10.0.0.4, zone: z3}}/' prod/cluster.yaml; {APPLY} --remove n3")
