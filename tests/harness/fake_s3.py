"""An S3 bucket in memory that counts and delays requests. Like the bucket that docs/backup.md recommends, it does
not let members delete. It checks no signatures; s3.py has a server that does."""

import bisect
import datetime
import http.server
import itertools
import threading
import time
import urllib.parse

PAGE_NAMES = 1000


class Bucket(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"s3://bucket?endpoint=http://127.0.0.1:{self.server_port}"
        self.lock = threading.Lock()
        self.request_s = self.page_s = 0  # the latency of a request, and that of a listing
        self.cold = set()  # names that are listed but cannot be read, as in Glacier
        self.is_racy = False  # a condition is evaluated when the headers arrive, and not when the object is stored
        self.store_s = 0  # a condition is evaluated after the body, and the object is stored so much later
        self.load({})

    def __enter__(self):
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def load(self, objects):
        with self.lock:
            self.objects, self.names, self.requests = dict(objects), sorted(objects), []

    def remove(self, name):
        with self.lock:
            del self.objects[name]
            self.names.remove(name)

    def find(self, text):
        with self.lock:
            return [name for name in self.names if text in name]

    def entries(self, prefix, after, delimiter):
        """Yields each entry of a listing, with the token that continues after it."""
        at = max(bisect.bisect_left(self.names, prefix), bisect.bisect_right(self.names, after))
        while at < len(self.names) and (name := self.names[at]).startswith(prefix):
            if delimiter and (end := name.find(delimiter, len(prefix)) + 1):
                name = name[:end] + "~"
                yield f"<CommonPrefixes><Prefix>{name[:end]}</Prefix></CommonPrefixes>", name
            else:
                yield f"<Contents><Key>{name}</Key><Size>{len(self.objects[name])}</Size></Contents>", name
            at = bisect.bisect_right(self.names, name, at)

    def page(self, query):
        after = query.get("continuation-token") or query.get("start-after", "")
        entries = self.entries(query.get("prefix", ""), after, query.get("delimiter"))
        page = list(itertools.islice(entries, min(int(query.get("max-keys", PAGE_NAMES)), PAGE_NAMES)))
        token = f"<NextContinuationToken>{page[-1][1]}</NextContinuationToken>" if next(entries, None) else ""
        return success(f"<ListBucketResult><IsTruncated>{'true' if token else 'false'}</IsTruncated>{token}"
                       f"{''.join(xml for xml, _ in page)}</ListBucketResult>")

    def read(self, name, headers):
        if name not in self.objects:
            return failure(404, "NoSuchKey")
        if name in self.cold:
            return failure(403, "InvalidObjectState")
        return content_read(self.objects[name], headers)

    def write(self, name, query, headers, body):
        if name not in self.objects:
            bisect.insort(self.names, name)
        elif "If-None-Match" in headers:
            return failure(412, "PreconditionFailed")
        self.objects[name] = body
        return success()

    def respond(self, method, url, headers, body):
        query = dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
        name = name_of(url)
        with self.lock:
            self.requests.append(f"{method} {name or query}")
            if "list-type" in query:
                return self.page(query)
            if method == "DELETE":
                return failure(403, "AccessDenied")
            return self.read(name, headers) if method in ("GET", "HEAD") else self.write(name, query, headers, body)


class VersionedBucket(Bucket):
    """Keeps every version, and lets anyone delete. Its clock advances by a millisecond with each change."""

    def __init__(self):
        super().__init__()
        self.versions = {}  # by name, oldest first: the time, and the content or, for a delete marker, None
        self.clock = datetime.datetime(2026, 1, 1)
        self.versions_failure = None

    def now(self):
        return self.clock.isoformat(timespec="milliseconds") + "Z"

    def change(self, name, content):
        """The caller holds the lock, unless nothing else uses the bucket."""
        self.clock += datetime.timedelta(milliseconds=1)
        self.versions.setdefault(name, []).append((self.now(), content))
        if self.objects.pop(name, None) is not None:
            self.names.remove(name)
        if content is not None:
            self.objects[name] = content
            bisect.insort(self.names, name)

    def write(self, name, query, headers, body):
        response = super().write(name, query, headers, body)
        if response[0] == 200:
            self.change(name, self.objects[name])
        return response

    def version_entries(self, prefix, delimiter, after, after_id):
        """Yields each entry of a listing, with the markers that continue after it."""
        for name in sorted(name for name in self.versions if name.startswith(prefix)):
            if delimiter and (end := name.find(delimiter, len(prefix)) + 1):
                if name[:end] > after:
                    after = name[:end]
                    yield f"<CommonPrefixes><Prefix>{after}</Prefix></CommonPrefixes>", after, ""
            elif name >= after:
                for number in reversed(range(int(after_id or 0) if name == after else len(self.versions[name]))):
                    time, content = self.versions[name][number]
                    tag = "DeleteMarker" if content is None else "Version"
                    yield (f"<{tag}><Key>{name}</Key><VersionId>{number}</VersionId><LastModified>{time}</LastModified>"
                           f"<Size>{len(content or '')}</Size></{tag}>"), name, number

    def version_page(self, query):
        entries = self.version_entries(*(query.get(name, "") for name in
                                         ("prefix", "delimiter", "key-marker", "version-id-marker")))
        page = list(itertools.islice(entries, min(int(query["max-keys"]), PAGE_NAMES)))
        more = next(entries, None) and (f"<IsTruncated>true</IsTruncated><NextKeyMarker>{page[-1][1]}</NextKeyMarker>"
                                        f"<NextVersionIdMarker>{page[-1][2]}</NextVersionIdMarker>")
        return success(f"<ListVersionsResult>{more or '<IsTruncated>false</IsTruncated>'}"
                       f"{''.join(entry[0] for entry in page)}</ListVersionsResult>")

    def respond(self, method, url, headers, body):
        query = dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
        name = name_of(url)
        if not ({"versions", "versionId"} & set(query) or (method == "DELETE" and not query)):
            return super().respond(method, url, headers, body)
        with self.lock:
            self.requests.append(f"{method} {name or query}")
            if "versions" in query:
                return self.versions_failure or self.version_page(query)
            if "versionId" in query:
                return content_read(self.versions[name][int(query["versionId"])][1], headers)
            self.change(name, None)
            return success()


def content_read(content, headers):
    if "Range" not in headers:
        return 200, content, {}
    first, last = map(int, headers["Range"].removeprefix("bytes=").split("-"))
    if not (part := content[first:last + 1]):
        return failure(416, "InvalidRange")
    return 206, part, {"Content-Range": f"bytes {first}-{first + len(part) - 1}/{len(content)}"}


def name_of(url):
    return urllib.parse.unquote(url.path).partition("/bucket/")[2]


def success(xml=""):
    return 200, xml.encode(), {"ETag": '"0"'}


def failure(status, code):
    return status, f"<Error><Code>{code}</Code></Error>".encode(), {}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def handle(self):
        try:
            super().handle()
        except ConnectionError:  # the client was killed
            pass

    def serve(self):
        bucket, url = self.server, urllib.parse.urlsplit(self.path)
        size = int(self.headers.get("Content-Length", 0))
        if bucket.is_racy and name_of(url) not in bucket.objects:
            del self.headers["If-None-Match"]
        if len(body := self.rfile.read(size)) < size:
            raise ConnectionError
        if bucket.store_s and self.command == "PUT" and name_of(url) not in bucket.objects:
            del self.headers["If-None-Match"]
            time.sleep(bucket.store_s)
        status, content, headers = bucket.respond(self.command, url, self.headers, body)
        time.sleep(bucket.page_s if "list-type" in url.query else bucket.request_s)
        self.send_response(status)
        for header in {**headers, "Content-Length": len(content)}.items():
            self.send_header(*header)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve
