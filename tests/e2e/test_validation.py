"""What `holdfastctl apply` makes of the text of cluster.yaml, and that it accepts only what holdfastd starts with."""

import pathlib
import random
import re
import subprocess

import pytest
import yaml

from harness.cluster import HOLDFASTCTL, HOLDFASTD, ctl, free_ports, run, wait_until

DESCRIPTION = pathlib.Path("prod/cluster.yaml")
HEAD = "members:\n  n1: {host: 127.0.0.1}\nsettings:\n"


@pytest.fixture(autouse=True)
def prod(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    ctl("init", "--member", "n1=127.0.0.1", "--backup", "none", "--out", "prod")


def apply(text, *flags):
    DESCRIPTION.write_bytes(text if isinstance(text, bytes) else text.encode())
    return run([HOLDFASTCTL, "apply", "prod", *(flags or ["--files-only", "--yes"])], check=False)


def generated(text):
    done = apply(text)
    assert done.returncode == 0, done.stderr
    return yaml.load(pathlib.Path("prod/n1/holdfast.yaml").read_text(), yaml.BaseLoader)


def test_what_people_type_is_written_as_every_version_reads_it():
    for key, typed, written in [
        ("auto-compaction-retention", "7d", "168h"), ("auto-compaction-retention", "2 weeks", "336h"),
        ("auto-compaction-retention", "48", "48"), ("scrub-interval", "1d12h", "36h"),
        ("replace-after", "90 min", "1h30m0s"), ("election-timeout", "2s", "2000"), ("auth-token-ttl", "5m", "300"),
        ("quota-backend-bytes", "8GB", "8000000000"), ("quota-backend-bytes", "8 GiB", "8589934592"),
        ("quota-backend-bytes", "80 %", "80%"), ("max-request-bytes", "1.5MiB", "1572864"),
        ("tls-min-version", "1.3", "TLS1.3"), ("console", "yes", "on"), ("console", "False", "off"),
    ]:
        assert generated(f"{HEAD}  {key}: {typed}\n")[key] == written, typed


@pytest.mark.parametrize("encode", [
    lambda text: text.encode("utf-8-sig"), lambda text: text.encode("utf-16"),
    lambda text: text.replace("\n", "\r\n"), lambda text: f"---\n{text}---\n# nothing\n",
    lambda text: f"generation: 7\n{text}",
], ids=["bom", "utf-16", "crlf", "empty-document", "generation"])
def test_the_form_of_the_file_does_not_matter(encode):
    assert generated(encode(f"{HEAD}  zone: a\n"))["zone"] == "a"


def test_merge_keys():
    settings = generated("x-a: &a {zone: a, log-level: warn}\nx-b: &b {zone: b, console: 'on', log-level: error}\n"
                         "members:\n  n1: {log-level: debug, <<: [*a, *b], host: 127.0.0.1}\n")
    assert (settings["zone"], settings["console"], settings["log-level"]) == ("a", "on", "debug")


def test_a_file_of_keys_may_have_a_bom_and_crlf():
    pathlib.Path("prod/files").mkdir()
    pathlib.Path("prod/files/key").write_text(f"\ufeff{'ab' * 32}\r\n")
    pathlib.Path("prod/files/password").write_text(f"\ufeff{'x' * 72}\r\n")
    assert generated(f"{HEAD}  encryption-key: file:/etc/holdfast/key\n"
                     "  initial-root-password-file: /etc/holdfast/password\n")


def test_a_mistake_is_named_with_its_line():
    pathlib.Path("prod/files").mkdir()
    pathlib.Path("prod/files/key").write_text("not a key\n")
    for text, message in [
        ("  quota-backend-bytes: 8G", "did you mean 8GiB or 8GB?"),
        ("  auto-compaction-retention: 1 month", "is not a duration"),
        ("  heartbeat-interval: 250", "at least 5 times"),
        ("  audit-level: write", "must be off, admin, writes or all"),
        ("  cipher-suites: AES", "unexpected TLS cipher suite"),
        ("  auth-token: jwt,sign-method=RS255,priv-key=/etc/jwt.key", "unknown sign-method"),
        ("  encryption-key: file:/etc/holdfast/key", "file:/etc/holdfast/key: a key must be"),
        ("  log-outputs: stderror", "not an absolute path"),
        ("  listen-metrics-urls: 0.0.0.0:2381", "cannot listen"),
        ("  client-cert-allowed-cn: app", "lock you out"),
        ("  backup-repository: s3:/bucket", "invalid repository URL"),
        ("  experimental-force-new-cluster: true", "override.yaml"),
        ("  cert-file: /etc/ssl/node.pem", "lacks key-file"),
        ("\tconsole: auto", "not tabs"),
        ("---\nclients: [app]", "second YAML document"),
        ("clients: [{app: {prefixes: [app/]}}]", "access: read"),
        ("clients: {app: {prefixes: [''], access: read}}", "1 to 256 bytes"),
        ("clients: {app: {prefixes: 'app/*', access: read}}", "no wildcards"),
        ("clients: {app: {prefixes: app/, access: read, quota: 1GB}}", "may write"),
        ("x-a: &a {<<: *a}\nclients: *a", "refers to itself"),
    ]:
        said = apply(f"{HEAD}  zone: a\n{text}\n", "--validate").stderr.decode()
        assert "prod/cluster.yaml:5: " in said and message in said, (text, said)


def test_a_pull_request_is_validated_without_secrets():
    pathlib.Path("checkout").mkdir()
    pathlib.Path("checkout/cluster.yaml").write_text(
        f"{HEAD}  backup-repository: s3://bucket/prod?endpoint=http://127.0.0.1:9&credentials=/etc/holdfast/aws\n"
        "  encryption-key: file:/etc/holdfast/key\n  auth-token: jwt,sign-method=ES256,priv-key=/etc/holdfast/jwt\n")
    said = ctl("apply", "checkout", "--validate")
    assert "is valid" in said and "not checked: /etc/holdfast/jwt, /etc/holdfast/key" in said
    assert [path.name for path in pathlib.Path("checkout").iterdir()] == ["cluster.yaml"]


def test_the_plan_shows_values_but_no_secrets():
    apply(f"{HEAD}  quota-backend-bytes: 2GB\n  encryption-key: 'command:echo first-secret'\n")
    said = apply(f"{HEAD}  quota-backend-bytes: 80%\n  encryption-key: 'command:echo second-secret'\n  zone: a\n",
                 "--files-only", "--dry-run").stdout.decode()
    assert "quota-backend-bytes from 2000000000 to 80%" in said and "zone from (unset) to a" in said
    assert "encryption-key" in said and "-secret" not in said


# ---- the property ----

NUMBERS = ["0", "1", "7", "250", "5000", "100000", "-1", "1.5", "1e6", "0x40", "99999999999"]
DURATIONS = ["1ms", "250ms", "5s", "2 min", "7d", "1w", "60d", "1y", "-1s"]
SIZES = ["1kB", "4 MiB", "8GB", "8GiB", "8G", "2TB", "80 %", "0%", "150%"]
WORDS = ["yes", "no", "on", "off", "true", "none", "auto", "write", "writes", "warning", "revision", "restore", "wait",
         "1.2", "1.3", "TLS1.1", "epoll", "console", "root", "a,b", "a b", "''", "x" * 300, "[a, b]"]
SPECIFIC = {
    "urls": ["http://127.0.0.1:2379", "https://127.0.0.1:2380", "127.0.0.1:0", "http://127.0.0.1:0",
             "https://127.0.0.1:0", "ftp://127.0.0.1:0", "http://127.0.0.1", "http://127.0.0.1:0/metrics"],
    "encryption-key": ["file:/etc/holdfast/key", "file:/etc/holdfast/junk", "/etc/holdfast/key", "file:key"],
    "auth-token": ["simple", "jwt",
                   *(f"jwt,sign-method={method},priv-key=/etc/holdfast/key" for method in ("HS256", "RS256"))],
    "password-file": ["/etc/holdfast/key", "/etc/holdfast/junk"],
    "cipher-suites": ["TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "ECDHE"],
    "log-output": ["stdout", "[stderr, stdout]", "/var/lib/holdfast/log", "stderror"],
    "audit-log": ["/var/lib/holdfast/audit", "audit.log"],
}


def values_of(flag, rng):
    """Mostly values that suit the flag, so that many are accepted."""
    for part, values in SPECIFIC.items():
        if flag.endswith((part, f"{part}s")):
            return values
    likely = (SIZES if "bytes" in flag else DURATIONS if re.search("interval|time|after|duration|retention|ttl", flag)
              else NUMBERS if re.search("max|count|entries|cost|keep|priority", flag) else WORDS)
    return rng.choice([likely, likely, NUMBERS, WORDS])


def why_it_does_not_start(directory):
    text = pathlib.Path("prod/n1/holdfast.yaml").read_text()
    for old, new in zip((":2379", ":2380"), free_ports(2), strict=True):
        text = text.replace(old, f":{new}")
    directory.mkdir()
    configuration, log = directory / "holdfast.yaml", directory / "log"
    configuration.write_text(text.replace("/etc/holdfast", str(pathlib.Path("prod/n1").resolve()))
                             .replace("/var/lib/holdfast", str(directory)))
    with log.open("ab") as out, subprocess.Popen([HOLDFASTD, "--config-file", configuration], stdout=out, stderr=out,
                                                 cwd=directory) as server:
        def serves():
            socket = directory / "data/member/control.sock"
            return run([HOLDFASTCTL, "--socket", socket, "get", "a"], check=False).returncode == 0

        try:
            wait_until(lambda: server.poll() is not None or serves(), f"it neither serves nor exits:\n{text}")
            return None if server.poll() is None else log.read_text()[-600:]
        finally:
            server.kill()


@pytest.mark.parametrize("seed", range(2))
def test_apply_accepts_a_setting_only_if_the_server_starts_with_it(seed, tmp_path):
    """Tries every flag with random values, and starts the server with each handful of the accepted ones."""
    rng = random.Random(seed)
    flags = re.findall(r"^  --(\S+)", run([HOLDFASTD, "--help"]).stdout.decode(), re.M)
    flags.remove("control-socket")  # the test needs it
    rng.shuffle(flags)
    pathlib.Path("prod/files").mkdir()
    pathlib.Path("prod/files/key").write_text(f"{'ab' * 32}\n")
    pathlib.Path("prod/files/junk").write_text("two\nlines\n")
    accepted = 0
    for start in range(0, len(flags), 20):
        text = HEAD
        for flag in flags[start:start + 20]:
            lines = (f"  {flag}: {rng.choice(values_of(flag, rng))}\n" for _ in range(2))
            text += next((line for line in lines if apply(text + line, "--validate").returncode == 0), "")
        accepted += text.count("\n") - HEAD.count("\n")
        done = apply(text)
        assert done.returncode == 0 and b"not checked" not in done.stdout, done
        assert (why := why_it_does_not_start(tmp_path / str(start))) is None, f"{text}\n{why}"
    assert len(flags) // 4 < accepted < len(flags)
