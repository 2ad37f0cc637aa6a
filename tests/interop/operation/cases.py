"""Generates ways to start a server from the flags and the configuration struct in etcd's source.

A case is a working configuration with some settings changed, and passes all of them in one way: as flags,
in the environment, or in a file. The values depend on the Go type, unless VALUES has better ones.
"""

import dataclasses
import pathlib
import random
import re
import subprocess

# {client}, {peer} and {other} are free addresses; {cert}, {key}, {ca} and {crl} are valid files.
PLAIN = {"name": "one", "data-dir": "data", "heartbeat-interval": "10", "election-timeout": "100",
         "listen-client-urls": "http://{client}", "advertise-client-urls": "http://{client}",
         "listen-peer-urls": "http://{peer}", "initial-advertise-peer-urls": "http://{peer}"}
TLS = {name: value.replace("http:", "https:") for name, value in PLAIN.items()} | {
    "cert-file": "{cert}", "key-file": "{key}", "peer-cert-file": "{cert}", "peer-key-file": "{key}"}
TLS_SETTING = re.compile(r"(?!discovery|config).*(-file|tls|cert|cipher|-san-).*")

# The settings whose effective values are compared: from the log, or by what a client observes.
DURATIONS = ("heartbeat-interval", "election-timeout", "auto-compaction-retention")
LOGGED = (*DURATIONS, "name", "data-dir", "pre-vote", "force-new-cluster", "snapshot-count",
          "snapshot-catchup-entries", "quota-backend-bytes", "max-request-bytes", "max-concurrent-streams",
          "max-learners", "auto-compaction-mode", "initial-cluster-state", "initial-cluster-token", "cors",
          "host-whitelist")
OBSERVED = ("config-file", "listen-client-urls", "initial-cluster", "max-txn-ops", "cert-file", "key-file",
            "client-cert-auth", "trusted-ca-file", "tls-min-version", "tls-max-version", "log-level", "log-format")

INTEGERS = ["0", "1", "20", "100000", "0x20", "040", "0b11", "1_000"]
BY_TYPE = {
    "bool": ["true", "false", "1", "F"],
    "uint": [*INTEGERS, "4000000000"],
    "int": [*INTEGERS, "-1", "+20"],
    "duration": ["0", "1ns", "1.5s", "1h30m", "-1s", "100000h"],
    "string": ["", "word"],
}
# In a file, these types have another syntax.
BY_TYPE_IN_FILE = {"bool": ["true", "no", "~"], "duration": ["0", "1", "1500000000", "-1", "6.0e+11"],
                   "uint": ["0", "20", "2.0e+1", "0x20"], "int": ["0", "20", "-1"]}
VALUES = {
    "name": ["", "default", "two words", "a=b", "ünïcode", "n" * 300],
    "data-dir": ["", "a/b/c", "data/", "./two words"],
    "listen-client-urls": ["http://{client},http://{other}", "http://{client}, http://{other}",
                           "http://{client},http://{client}", "http://{client},unix://socket:0",
                           "HTTP://{client}", "http://{client}/"],
    "listen-peer-urls": ["http://{peer},http://{other}", "http://127.0.0.1:0", "unix://socket:0"],
    "listen-client-http-urls": ["", "http://{other}"],
    "listen-metrics-urls": ["", "http://{other}", "http://127.0.0.1:0"],
    "advertise-client-urls": ["http://{other},http://{client}", "http://{client},http://{other}",
                              "https://localhost:1", "unix:///run/etcd.sock", "http://[::1]:1"],
    "initial-advertise-peer-urls": ["http://{other},http://{peer}", "http://{peer}, http://{other}",
                                    "http://localhost:1", "HTTP://{peer}"],
    "initial-cluster": ["", "one=http://{peer}", "one=http://{peer},", "one=http://{other}",
                        "default=http://localhost:2380"],
    "initial-cluster-state": ["", "new", "existing"],
    "discovery-srv": [""],  # any other value would query DNS
    "config-file": [""],
    "version": ["true"],  # images set ETCD_VERSION for their own purposes
    "auto-compaction-mode": ["", "periodic", "revision"],
    "auto-compaction-retention": ["", "0", "1", "30m", "1.5h", "-1", "+2", "100000"],
    "auth-token": ["", "simple", "simple,ttl=5m", "jwt,sign-method=ES256,priv-key={key},ttl=1m",
                   "jwt,sign-method=ES256,priv-key={key},unknown=1"],
    "bcrypt-cost": ["0", "4", "32"],
    "cors": ["", "*", "http://a.test", "http://a.test:80,https://b.test:443"],
    "host-whitelist": ["", "*", "localhost", "localhost,127.0.0.1"],
    "log-level": ["", "debug", "warn", "WARN", "error", "dpanic", "fatal"],
    "log-format": ["", "json", "console"],
    "log-outputs": ["", "default", "stdout", "stderr", "stderr,stdout", "file.log", "/dev/stdout"],
    "feature-gates": ["", "StopGRPCServiceOnDefrag=true", "AllAlpha=false"],
    "metrics": ["", "basic", "extensive"],
    "backend-bbolt-freelist-type": ["", "array"],
    "v2-deprecation": ["write-only", "write-only-drop-data", "gone"],
    "discovery-fallback": ["exit", "proxy"],
    "tls-min-version": ["", "TLS1.2", "TLS1.3"],
    "tls-max-version": ["", "TLS1.2", "TLS1.3"],
    "cipher-suites": ["", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "TLS_AES_128_GCM_SHA256",
                      "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305,TLS_RSA_WITH_3DES_EDE_CBC_SHA"],
}
BY_SUFFIX = {"crl-file": ["", "{crl}"], "ca-file": ["", "{ca}"], "cert-file": ["", "{cert}"],
             "key-file": ["", "{key}"], "allowed-cn": ["", "member", "a,b"],
             "allowed-hostname": ["", "localhost", "a.test,b.test"]}
SECTIONS = {"client-transport-security": "securityConfig", "peer-transport-security": "securityConfig",
            "socket-options": "SocketOpts", "discovery-config": "DiscoveryConfig", "client": "ConfigSpec",
            "secure": "SecureConfig", "auth": "AuthConfig"}
FIELD = re.compile(r'^\t(?:\w+ +)?(\S+) +`json:"(\w[\w-]*)', re.MULTILINE)


@dataclasses.dataclass
class Case:
    source: str  # flag, env or file
    changes: dict  # in a file, a name is a path such as socket-options.reuse-port, and a value is YAML

    def __str__(self):
        return " ".join([self.source, *(f"{name}={value[:60]}" for name, value in self.changes.items())])

    def settings(self):
        if not any(TLS_SETTING.fullmatch(name) for name in self.changes):
            return PLAIN | self.changes
        if self.source != "file":
            return TLS | self.changes
        return {re.sub(r"^(peer-)?(\w+-file)$", lambda m: f"{m[1] or 'client-'}transport-security.{m[2]}", name):
                value for name, value in TLS.items()} | self.changes


def source_of(module, *files):
    directory = subprocess.run(
        ["go", "list", "-mod=readonly", "-m", "-f", "{{.Dir}}", f"go.etcd.io/etcd/{module}/v3"],
        cwd=pathlib.Path(__file__).resolve().parents[1], check=True, capture_output=True, text=True).stdout
    return "".join(pathlib.Path(directory.strip(), file).read_text(encoding="utf-8") for file in files)


def kind_of(go_type):
    return next((kind for kind in BY_TYPE if kind in go_type.lower()), "string")


def values_of(name, kind, by_type):
    special = VALUES.get(name) or next((values for end, values in BY_SUFFIX.items() if name.endswith(end)), None)
    return special or by_type[kind]


def flags():
    """Yields (name, values)."""
    text = source_of("server", "embed/config.go", "etcdmain/config.go")
    found = re.findall(r'fs\.(\w*)Var\(\s*((?:[^\n"(]|\([^\n]*?\))+),\s*"([\w-]+)",', text)
    for function, target, name in [*found, ("", "", "feature-gates")]:
        yield name, values_of(name, kind_of(function or target.partition("(")[0]), BY_TYPE)


def keys(text, struct, path=""):
    """Yields (path, values)."""
    body = re.search(rf"^type {struct} struct {{.*?^}}", text, re.MULTILINE | re.DOTALL)[0]
    for go_type, name in FIELD.findall(body):
        kind = kind_of(go_type)
        if name in SECTIONS:
            yield from keys(text, SECTIONS[name], f"{path}{name}.")
        elif kind != "string":
            yield path + name, values_of(name, kind, BY_TYPE_IN_FILE)
        elif go_type == "[]string":
            yield path + name, [str(value.split(",") if value else []) for value in values_of(name, kind, BY_TYPE)]
        else:
            yield path + name, [f'"{value}"' for value in values_of(name, kind, BY_TYPE)]


def single_cases():
    """Every value of every setting. Variables are parsed like flags, so they get only the last value."""
    for name, values in flags():
        yield from (Case("flag", {name: value}) for value in values)
        yield Case("env", {name: values[-1]})
    text = (source_of("server", "embed/config.go", "etcdserver/api/v3discovery/discovery.go") +
            source_of("client", "config.go") + source_of("client/pkg", "transport/sockopt.go"))
    for struct in "Config", "configJSON":
        for path, values in keys(text, struct):
            yield from (Case("file", {path: value}) for value in values)


def combined_cases(agreed, count, seed):
    """Random sets of the changes with which both servers started and agreed."""
    generator = random.Random(seed)
    for _ in range(count if agreed else 0):
        source = generator.choice(agreed).source
        pool = [case for case in agreed if (case.source == "file") == (source == "file")]
        picked = generator.sample(pool, min(8, len(pool)))
        yield Case(source, {name: value for case in picked for name, value in case.changes.items()})
