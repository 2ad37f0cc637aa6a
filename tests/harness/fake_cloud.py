"""A cloud in memory: S3, Google Cloud Storage and Azure Blob Storage over the same objects, with their token services.

It has what emulators lack. It throttles, has outages, fails after it has sent status 200, loses responses, expires
tokens, serves few token requests at a time, and passes every deleted name to fill a listing, like a versioned bucket.
Every URL and variable that it hands out names this server, on loopback."""

import bisect
import collections
import dataclasses
import datetime
import email.utils
import http.server
import itertools
import json
import pathlib
import threading
import time
import urllib.parse

from harness import fake_s3

TOKEN_REQUESTS_MAX = 5  # at a time, as on Azure
TOKEN_REQUEST_S = 0.02
DELETED_NAME_S = 20e-6
TROUBLES = "throttled", "error with status 200", "cut off", "response lost"

# Each identity's service, and its variables. HERE stands for the server's URL, and FILE for a token's path.
IDENTITIES = {
    "IRSA": ("s3", {"AWS_ROLE_ARN": "arn:aws:iam::1:role/backup", "AWS_WEB_IDENTITY_TOKEN_FILE": "FILE"}),
    "EKS Pod Identity": ("s3", {"AWS_CONTAINER_CREDENTIALS_FULL_URI": "HERE/token/container"}),
    "EC2 instance role": ("s3", {}),
    "GCE service account": ("gs", {}),
    "Azure managed identity": ("azblob", {}),
    "Azure workload identity": ("azblob", {"AZURE_FEDERATED_TOKEN_FILE": "FILE", "AZURE_CLIENT_ID": "client",
                                           "AZURE_TENANT_ID": "tenant"}),
}

Object = collections.namedtuple("Object", "content mark stored")


@dataclasses.dataclass
class Request:
    method: str
    bucket: str
    name: str  # "": a listing
    query: dict
    headers: object
    body: bytes


class Dialect:
    """How one service words its requests and responses. Statuses and codes are from its reference."""

    def __init__(self, cloud):
        self.cloud = cloud

    def parse(self, method, path, query, headers, body):
        bucket, _, name = path.lstrip("/").partition("/")
        return Request(method, bucket, name, query, headers, body)

    def error(self, what):
        status, code = self.ERRORS[what]
        return status, f"<Error><Code>{code}</Code></Error>".encode(), {"x-ms-error-code": code}

    def upload(self, r):
        """Returns the content, the mark, and whether the write is conditional."""
        return r.body, r.headers[self.MARK], "If-None-Match" in r.headers

    def stored(self, r):
        return 200, b"", {}

    def read(self, r, found):
        status, content, headers = fake_s3.content_read(found.content, r.headers)
        return status, content, {**headers, self.MARK: found.mark,
                                 "Last-Modified": email.utils.formatdate(found.stored, usegmt=True)}

    def has_document(self, r):
        """Whether a successful response is the service's own text, in which it could report an error."""
        return not r.name


class S3(Dialect):
    MARK = "x-amz-meta-mark"
    ERRORS = {"busy": (503, "SlowDown"), "internal": (500, "InternalError"), "expired": (400, "ExpiredToken"),
              "exists": (412, "PreconditionFailed"), "absent": (404, "NoSuchKey"), "no bucket": (404, "NoSuchBucket"),
              "denied": (403, "AccessDenied"), "unconditional": (501, "NotImplemented")}

    def token(self, r):
        return r.headers["x-amz-security-token"]

    def has_document(self, r):
        return not r.name or r.method == "PUT"

    def listing(self, r):
        if "list-type" not in r.query:
            return self.error("denied")
        rows, more = self.cloud.page(r, r.query.get("continuation-token") or r.query.get("start-after", ""),
                                     r.query["max-keys"])
        entries = "".join(f"<CommonPrefixes><Prefix>{urllib.parse.quote(name)}</Prefix></CommonPrefixes>"
                          if size is None else
                          f"<Contents><Key>{urllib.parse.quote(name)}</Key><Size>{size}</Size></Contents>"
                          for name, size in rows)
        return fake_s3.success(f"<ListBucketResult><EncodingType>url</EncodingType>{entries}"
                               f"<IsTruncated>{'true' if more else 'false'}</IsTruncated>"
                               f"<NextContinuationToken>{more}</NextContinuationToken></ListBucketResult>")


class Azure(Dialect):
    MARK = "x-ms-meta-mark"
    ERRORS = {"busy": (503, "ServerBusy"), "internal": (500, "InternalError"), "exists": (409, "BlobAlreadyExists"),
              "expired": (401, "InvalidAuthenticationInfo"), "absent": (404, "BlobNotFound"),
              "no bucket": (404, "ContainerNotFound"), "denied": (403, "AuthorizationPermissionMismatch")}

    def token(self, r):
        return r.query.get("sig") or r.headers["Authorization"].removeprefix("Bearer ")

    def listing(self, r):
        rows, more = self.cloud.page(r, r.query.get("marker", ""), r.query["maxresults"])
        entries = "".join(f"<BlobPrefix><Name>{name}</Name></BlobPrefix>" if size is None else
                          f"<Blob><Name>{name}</Name><Properties><Content-Length>{size}</Content-Length>"
                          "</Properties></Blob>"
                          for name, size in rows)
        return fake_s3.success('\ufeff<?xml version="1.0" encoding="utf-8"?><EnumerationResults>'
                               f"<Blobs>{entries}</Blobs><NextMarker>{more}</NextMarker></EnumerationResults>")


class Google(Dialect):
    MARK = "x-goog-meta-mark"
    ERRORS = {"busy": (429, "rateLimitExceeded"), "internal": (500, "backendError"), "expired": (401, "authError"),
              "exists": (412, "conditionNotMet"), "absent": (404, "notFound"), "denied": (403, "forbidden"),
              "no bucket": (404, "The specified bucket does not exist.")}

    def parse(self, method, path, query, headers, body):
        bucket, _, name = path.partition("/b/")[2].partition("/o")
        return Request("PUT" if method == "POST" else method, bucket, query.get("name", name[1:]), query, headers, body)

    def error(self, what):
        status, reason = self.ERRORS[what]
        return status, json.dumps({"error": {"code": status, "message": reason}}).encode(), {}

    def token(self, r):
        return r.headers["Authorization"].removeprefix("Bearer ")

    def has_document(self, r):
        return r.method != "DELETE" and "alt" not in r.query

    def upload(self, r):
        boundary = b"--" + r.headers["Content-Type"].partition("=")[2].encode()
        metadata, content = (part.split(b"\r\n\r\n", 1)[1][:-2] for part in r.body.split(boundary)[1:3])
        return content, json.loads(metadata)["metadata"]["mark"], "ifGenerationMatch" in r.query

    def stored(self, r):
        return self.read(r, self.cloud.objects[r.bucket, r.name])

    def read(self, r, found):
        if "alt" in r.query:
            return super().read(r, found)
        return fake_s3.success(json.dumps({"name": r.name, "size": str(len(found.content)),
                                           "timeCreated": rfc3339(found.stored), "metadata": {"mark": found.mark}}))

    def listing(self, r):
        rows, more = self.cloud.page(r, r.query.get("pageToken") or r.query.get("startOffset", "")[:-1],
                                     r.query["maxResults"])
        fields = {"items": [{"name": name, "size": str(size)} for name, size in rows if size is not None],
                  "prefixes": [name for name, size in rows if size is None], "nextPageToken": more}
        return fake_s3.success(json.dumps({name: value for name, value in fields.items() if value}))


def rfc3339(unix_s):
    return datetime.datetime.fromtimestamp(unix_s, datetime.UTC).isoformat().replace("+00:00", "Z")


class Cloud(http.server.ThreadingHTTPServer):
    """Has the interface of harness/stores.py. `scheme` is the default for its URLs."""
    request_queue_size = 128
    is_racy, store_s, page_s, request_s = False, 0, 0, 0  # for fake_s3.Handler

    def __init__(self, directory, scheme="s3", trouble_one_in=0, token_s=3600):
        super().__init__(("127.0.0.1", 0), fake_s3.Handler)
        self.directory, self.scheme = pathlib.Path(directory), scheme
        self.endpoint = f"http://127.0.0.1:{self.server_port}"
        self.dialects = {"s3": S3(self), "gs": Google(self), "azblob": Azure(self)}
        self.lock = threading.Lock()
        self.buckets, self.objects, self.names = set(), {}, []  # `names` includes those that were deleted
        self.expiries = {"sas": float("inf")}
        self.counts = collections.Counter()
        self.token_slots = threading.Semaphore(TOKEN_REQUESTS_MAX)
        self.troubles, self.troubled = itertools.cycle(TROUBLES), set()
        # What a test may change.
        self.trouble_one_in = trouble_one_in  # of the requests; never the same one twice in a row
        self.is_throttled = lambda request: False
        self.token_failures = 0  # the next so many token requests
        self.token_s = token_s
        self.has_conditions = self.may_delete = True
        self.has_hierarchy = False

    def __enter__(self):
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def file(self, name, text):
        if not (self.directory / name).exists():
            (self.directory / name).write_text(text)
        return self.directory / name

    def bucket(self, name):
        self.buckets.add(name)

    def bare_url(self, bucket, prefix, scheme=None):
        """Leaves the credentials to the environment."""
        scheme = scheme or self.scheme
        return f"{scheme}://{bucket}/{prefix}?endpoint={self.endpoint}/{scheme}"

    def url(self, bucket, prefix, scheme=None):
        scheme = scheme or self.scheme
        credentials = self.file(f"{scheme}.credentials", {
            "s3": f"[default]\nrole_arn = backup\nweb_identity_token_file = {self.file('jwt', 'a.b.c')}\n",
            "gs": json.dumps({"type": "authorized_user", "refresh_token": "r", "token_uri": f"{self.endpoint}/token"}),
            "azblob": "sv=1&sig=sas"}[scheme])
        sts = f"&sts={self.endpoint}/token/sts" * (scheme == "s3")
        return f"{self.bare_url(bucket, prefix, scheme)}&credentials={credentials}{sts}"

    def environment(self, identity):
        """Any request for a cloud's own host name would go to the proxy, which is a closed port."""
        variables = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": "HERE/token", "AWS_ENDPOINT_URL_STS": "HERE/token/sts",
                     "AZURE_POD_IDENTITY_AUTHORITY_HOST": "HERE/token", "AZURE_AUTHORITY_HOST": "HERE/token",
                     "GCE_METADATA_HOST": f"127.0.0.1:{self.server_port}/token", "https_proxy": "http://127.0.0.1:1",
                     "HOME": str(self.directory), **IDENTITIES[identity][1]}
        return {name: str(self.file("jwt", "a.b.c")) if value == "FILE" else value.replace("HERE", self.endpoint)
                for name, value in variables.items()}

    # ---- the token services ----

    def token_issue(self, path):
        if path.endswith(("/api/token", "/security-credentials/")):
            return fake_s3.success("name")
        self.counts["tokens"] += 1
        token, expiry = f"token-{self.counts['tokens']}", time.time() + self.token_s
        self.expiries[token] = expiry
        aws = {"AccessKeyId": "id", "SecretAccessKey": "secret", "Expiration": rfc3339(expiry)}
        if path == "/sts":
            fields = "".join(f"<{name}>{value}</{name}>" for name, value in {**aws, "SessionToken": token}.items())
            return fake_s3.success(f"<Response><Credentials>{fields}</Credentials></Response>")
        return fake_s3.success(json.dumps({**aws, "Token": token} if path.startswith(("/latest", "/container")) else
                                          {"access_token": token, "expires_in": self.token_s}))

    def token_respond(self, path):
        if not self.token_slots.acquire(blocking=False):
            return 429, b"", {}
        time.sleep(TOKEN_REQUEST_S)
        self.token_slots.release()
        with self.lock:
            if self.token_failures > 0:
                self.token_failures -= 1
                return 503, b"Service Unavailable", {}
            return self.token_issue(path)

    # ---- the store ----

    def page(self, r, after, size):
        """Returns each entry's name and size, which is None for a directory, and the marker of the next page."""
        prefix, rows = r.query.get("prefix", ""), []
        at = max(bisect.bisect_left(self.names, (r.bucket, prefix)), bisect.bisect_right(self.names, (r.bucket, after)))
        while at < len(self.names) and self.names[at][0] == r.bucket and (name := self.names[at][1]).startswith(prefix):
            if len(rows) == int(size):
                return rows, after
            if (r.bucket, name) not in self.objects:
                self.counts["deleted names"] += 1
            elif "delimiter" in r.query and (end := name.find("/", len(prefix)) + 1):
                rows.append((name[:end], None))
                name = after = name[:end] + "~"
            else:
                rows.append((name, len(self.objects[r.bucket, name].content)))
                after = name
            at = bisect.bisect_right(self.names, (r.bucket, name), at)
        return rows, ""

    def write(self, dialect, r):
        content, mark, if_absent = dialect.upload(r)
        key = r.bucket, r.name
        if if_absent and not self.has_conditions:
            return dialect.error("unconditional")
        if key in self.objects and (if_absent or not self.may_delete):
            return dialect.error("exists" if if_absent else "denied")
        if self.names[(at := bisect.bisect_left(self.names, key)):at + 1] != [key]:
            self.names.insert(at, key)
        self.objects[key] = Object(content, mark, time.time())
        return dialect.stored(r)

    def execute(self, dialect, r):
        if r.bucket not in self.buckets:
            return dialect.error("no bucket")
        if not r.name:
            return dialect.listing(r)
        if r.method == "PUT":
            return self.write(dialect, r)
        if r.method == "DELETE" and not self.may_delete:
            return dialect.error("denied")
        if self.has_hierarchy and any(name.startswith(f"{r.name}/") for _, name in self.names):
            return 200, b"", {"x-ms-meta-hdi_isfolder": "true", "x-ms-resource-type": "directory"}
        if (r.bucket, r.name) not in self.objects:
            return dialect.error("absent")
        if r.method == "DELETE":
            del self.objects[r.bucket, r.name]
            return 204, b"", {}
        return dialect.read(r, self.objects[r.bucket, r.name])

    def trouble_choose(self, dialect, r):
        self.counts["requests"] += 1
        same = r.method, r.name, r.query.get("prefix")
        if self.is_throttled(r):
            return "throttled"
        if same in self.troubled or not self.trouble_one_in or self.counts["requests"] % self.trouble_one_in:
            self.troubled.discard(same)
            return None
        self.troubled.add(same)
        trouble = next(self.troubles)
        is_possible = trouble in ("throttled", "response lost") or (
            dialect.has_document(r) and (trouble != "cut off" or not r.name))
        return trouble if is_possible else "response lost"

    def store_respond(self, dialect, r):
        if self.expiries.get(dialect.token(r), 0) < time.time():
            self.counts["rejected tokens"] += 1
            return dialect.error("expired")
        trouble = self.trouble_choose(dialect, r)
        self.counts[trouble] += 1
        if trouble == "throttled":
            return dialect.error("busy")
        if trouble == "error with status 200":
            return 200, dialect.error("internal")[1], {}
        status, content, headers = self.execute(dialect, r)
        if trouble == "response lost":
            return dialect.error("internal")
        return status, content[:-1] if trouble == "cut off" and status == 200 else content, headers

    def respond(self, method, url, headers, body):
        service, slash, path = urllib.parse.unquote(url.path)[1:].partition("/")
        if service == "token":
            return self.token_respond(slash + path)
        dialect = self.dialects[service]
        request = dialect.parse(method, slash + path, dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True)),
                                headers, body)
        with self.lock:
            passed = self.counts["deleted names"]
            response = self.store_respond(dialect, request)
            passed = self.counts["deleted names"] - passed
        time.sleep(passed * DELETED_NAME_S)
        return response
