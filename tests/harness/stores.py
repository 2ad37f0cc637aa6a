"""Object stores that we did not write, on loopback. Each is a context manager that installs its program if
necessary, in HOLDFAST_STORES or else build/peers, and keeps its data in the given directory.

All of them have `bucket(name)`, which creates one, and `url(bucket, prefix)`, which includes credentials."""

import base64
import contextlib
import hashlib
import hmac
import http.server
import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import threading
import urllib.parse

import pytest

from harness import s3
from harness.cluster import ctl, free_ports, run, wait_until

PROGRAMS = pathlib.Path(os.environ.get("HOLDFAST_STORES", "build/peers")).resolve()
START_S = 180


def installed(path, *command, **environment):
    """Returns PROGRAMS/path, after running the command if it does not exist."""
    if not (PROGRAMS / path).exists():
        if not shutil.which(command[0]):
            pytest.skip(f"needs {command[0]} to install {path}")
        subprocess.run(command, check=True, env={**os.environ, **environment})
    return PROGRAMS / path


def from_conda(directory, program, *packages):
    return installed(f"{directory}/bin/{program}", "micromamba", "create", "-q", "-y", "-p", PROGRAMS / directory,
                     "-c", "conda-forge", *packages)


def status_of(method, url, *flags):
    return int(run(["curl", "--silent", "--output", "/dev/null", "--write-out", "%{http_code}", "--request", method,
                    *flags, url], check=False).stdout)


class Store(contextlib.ExitStack):
    def __init__(self, directory):
        super().__init__()
        self.directory = pathlib.Path(directory)
        self.directory.mkdir(parents=True, exist_ok=True)
        self.port, = free_ports(1)
        self.endpoint = f"http://127.0.0.1:{self.port}"

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def serve(self, *command, **environment):
        log = self.directory / "log"
        server = self.enter_context(subprocess.Popen(
            [str(word) for word in command], stdout=self.enter_context(log.open("w")), stderr=subprocess.STDOUT,
            cwd=self.directory, env={**os.environ, **environment}))
        self.callback(server.kill)

        def is_listening():
            assert server.poll() is None, log.read_text()
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", self.port)) == 0
        wait_until(is_listening, "the store is not listening", START_S)

    def file(self, name, text):
        (self.directory / name).write_text(text)
        return self.directory / name


class S3(Store):
    KEY, SECRET = s3.KEYS.values()

    def credentials_file(self, key, secret):
        return self.file(f"{key}.credentials", f"[default]\naws_access_key_id = {key}\naws_secret_access_key = {secret}\n")

    def bucket(self, name, locked=False):
        flags = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{self.KEY}:{self.SECRET}",
                 "--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD",
                 *["--header", "x-amz-bucket-object-lock-enabled: true"] * locked]
        wait_until(lambda: status_of("PUT", f"{self.endpoint}/{name}", *flags) == 200, "no bucket", START_S)

    def url(self, bucket, prefix, credentials=None):
        credentials = credentials or self.directory / f"{self.KEY}.credentials"
        return f"s3://{bucket}/{prefix}?endpoint={self.endpoint}&credentials={credentials}"

    def __enter__(self):
        self.credentials_file(self.KEY, self.SECRET)
        return super().__enter__()


def minio_program():
    return from_conda("minio", "minio", "minio-server=2025.01.20.14.49.07", "minio-client")


class MinIO(S3):
    def start(self):
        self.program = minio_program()
        self.serve(self.program, "server", "--quiet", "--address", f"127.0.0.1:{self.port}", "data",
                   MINIO_ROOT_USER=self.KEY, MINIO_ROOT_PASSWORD=self.SECRET, MINIO_BROWSER="off", MINIO_UPDATE="off")
        wait_until(lambda: self.mc("alias", "set", "store", self.endpoint, self.KEY, self.SECRET,
                                   check=False).returncode == 0, "MinIO is not ready", START_S)

    def mc(self, *words, **options):
        """Runs MinIO's client, in which this server is named "store"."""
        return run([self.program.with_name("mc"), "--config-dir", self.directory / "mc", *words], **options)

    def user(self, name, policy):
        """Creates a user with a policy in JSON, and returns its credentials file."""
        self.mc("admin", "user", "add", "store", name, f"{name}-secret")
        self.mc("admin", "policy", "create", "store", name, self.file(f"{name}.json", policy))
        self.mc("admin", "policy", "attach", "store", name, "--user", name)
        return self.credentials_file(name, f"{name}-secret")


class ProtectedMinIO(MinIO):
    """Its buckets have object lock, and its URLs have only the rights that `backup init --policies` grants: those of
    the witness in the bucket of that name, and otherwise those of the members."""

    def bucket(self, name):
        super().bucket(name, locked=True)
        self.mc("retention", "set", "--default", "compliance", "1d", f"store/{name}")

    def url(self, bucket, prefix, role=None):
        role = role or ("witness" if bucket == "witness" else "members")
        user, policies = f"{bucket}-{prefix}-{role}", self.directory / "policies"
        credentials = self.directory / f"{user}.credentials"
        if not credentials.exists():
            ctl("backup", "init", "--repository", super().url(bucket, prefix), "--policies", policies)
            self.user(user, (policies / f"{role}.policy.json").read_text())
        return super().url(bucket, prefix, credentials)


def nginx_program():
    return from_conda("nginx", "nginx", "nginx")


def proxy_configuration(upstream, port, directory):
    """Returns deploy/minio/nginx.conf without TLS, as the whole configuration of a single process."""
    shipped = pathlib.Path(__file__).resolve().parents[2].joinpath("deploy/minio/nginx.conf").read_text()
    shipped = re.sub("ssl_certificate.*", "", shipped).replace("9443 ssl", str(port))
    paths = "".join(f"{kind}_temp_path {directory}/nginx; " for kind in "client_body proxy fastcgi uwsgi scgi".split())
    return (f"user root; daemon off; master_process off; pid {directory}/nginx.pid; events {{}}\n"
            f"http {{ access_log off; {paths}\n{shipped.replace('http://127.0.0.1:9000', upstream)} }}")


class Proxy(S3):
    def __init__(self, directory, upstream):
        super().__init__(directory)
        self.upstream = upstream

    def start(self):
        self.serve(nginx_program(), "-e", "stderr", "-c",
                   self.file("nginx.conf", proxy_configuration(self.upstream.endpoint, self.port, self.directory)))


class SeaweedFS(S3):
    def __init__(self, directory, version="4.18"):
        super().__init__(directory)
        self.version = version

    def start(self):
        program = from_conda(f"seaweedfs-{self.version}", "weed", f"seaweedfs={self.version}")
        config = self.file("s3.json", json.dumps({"identities": [{
            "name": "root", "credentials": [{"accessKey": self.KEY, "secretKey": self.SECRET}],
            "actions": ["Admin", "Read", "Write", "List", "Tagging"]}]}))
        names = "master.port master.port.grpc volume.port volume.port.grpc filer.port filer.port.grpc s3.port.grpc".split()
        self.serve(program, "server", "-ip=127.0.0.1", "-dir=.", "-s3", f"-s3.port={self.port}", f"-s3.config={config}",
                   "-s3.port.iceberg=0", "-master.volumeSizeLimitMB=64", "-volume.max=200", "-volume.minFreeSpace=0",
                   *(f"-{name}={port}" for name, port in zip(names, free_ports(len(names)))))


class VersityGW(S3):
    def start(self):
        installed("versitygw", "go", "install", s3.SERVER, GOBIN=str(PROGRAMS), GOFLAGS="-mod=mod")
        self.serve(PROGRAMS / "versitygw", *s3.command(self.directory, f"127.0.0.1:{self.port}")[1:])


class TokenService(http.server.ThreadingHTTPServer):
    """Stands in for a cloud's identity service. `issue(request, form)` returns an access token, or None."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            form = urllib.parse.parse_qsl(self.rfile.read(int(self.headers.get("Content-Length", 0))).decode())
            token = self.server.issue(self, dict(form))
            body = json.dumps({"access_token": token, "expires_in": 3599} if token else {"error": "invalid_grant"})
            self.send_response(200 if token else 400)
            self.send_header("Content-Length", len(body))
            self.end_headers()
            self.wfile.write(body.encode())

        do_GET = do_POST

        def log_message(self, *_):
            pass

    def __init__(self, issue):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.issue, self.url = issue, f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class FakeGCS(Store):
    """fake-gcs-server checks no tokens, so the token service verifies the service account's signature instead."""

    def start(self):
        program = installed("fake-gcs-server", "go", "install", "github.com/fsouza/fake-gcs-server@v1.56.1",
                            GOBIN=str(PROGRAMS), GOFLAGS="-mod=mod")
        self.serve(program, "-scheme", "http", "-host", "127.0.0.1", "-port", self.port, "-backend", "memory",
                   "-log-level", "error")
        self.key = self.file("key.pem", run(["openssl", "genrsa", "2048"]).stdout.decode())
        self.token_url = self.enter_context(TokenService(self.issue)).url + "/token"
        self.file("key.json", json.dumps({"type": "service_account", "client_email": "backup@example.com",
                                          "private_key": self.key.read_text(), "token_uri": self.token_url}))

    def issue(self, _, form):
        signed, signature = form["assertion"].rsplit(".", 1)
        claims = json.loads(base64.urlsafe_b64decode(signed.split(".")[1] + "=="))
        expected = run(["openssl", "dgst", "-sha256", "-sign", self.key], stdin=signed.encode()).stdout
        return claims["aud"] == self.token_url and base64.urlsafe_b64decode(signature + "==") == expected and "token"

    def bucket(self, name):
        assert status_of("POST", f"{self.endpoint}/storage/v1/b", "--json", json.dumps({"name": name})) == 200

    def url(self, bucket, prefix):
        return f"gs://{bucket}/{prefix}?endpoint={self.endpoint}&credentials={self.directory}/key.json"


class Azurite(Store):
    """Verifies shared access signatures and, with the flags for TLS and --oauth, the claims of access tokens."""
    ACCOUNT, KEY = "holdfast", b"an account key"

    def __init__(self, directory, *flags):
        super().__init__(directory)
        self.flags = flags
        self.endpoint = f"http{'s' * ('--cert' in flags)}://127.0.0.1:{self.port}/{self.ACCOUNT}"

    def start(self):
        program = installed("azurite/node_modules/.bin/azurite-blob", "npm", "install", "--silent", "--prefix",
                            PROGRAMS / "azurite", "azurite@3.35.0")
        self.serve(program, "--blobHost", "127.0.0.1", "--blobPort", self.port, "--inMemoryPersistence", "--silent",
                   "--disableTelemetry", *self.flags,
                   AZURITE_ACCOUNTS=f"{self.ACCOUNT}:{base64.b64encode(self.KEY).decode()}")

    def signed(self, fields, lines):
        signature = base64.b64encode(hmac.digest(self.KEY, "\n".join(lines).encode(), hashlib.sha256))
        return urllib.parse.urlencode({"sv": "2018-11-09", "se": "2999-01-01T00:00:00Z", **fields, "sig": signature})

    def sas(self, container, permissions):
        return self.signed({"sr": "c", "sp": permissions},
                           [permissions, "", "2999-01-01T00:00:00Z", f"/blob/{self.ACCOUNT}/{container}", "", "", "",
                            "2018-11-09", "c", *[""] * 6])

    def bucket(self, name):
        sas = self.signed({"ss": "b", "srt": "c", "sp": "wc"},
                          [self.ACCOUNT, "wc", "b", "c", "", "2999-01-01T00:00:00Z", "", "", "2018-11-09", ""])
        assert status_of("PUT", f"{self.endpoint}/{name}?restype=container&{sas}", "--insecure") == 201

    def url(self, bucket, prefix, permissions="rwdl"):
        file = self.file(f"{bucket}-{permissions}.sas", self.sas(bucket, permissions) + "\n")
        return f"azblob://{bucket}/{prefix}?endpoint={self.endpoint}&credentials={file}"
