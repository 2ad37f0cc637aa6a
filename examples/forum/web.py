"""The web front end: serves the page and proxies API requests to the services.

It is the only part of the forum meant to be exposed. It resolves each request's session and passes the user
name to the service.
"""
import contextlib
import json
from http.cookies import SimpleCookie
from pathlib import Path

from service import Refused

STATIC = Path(__file__).parent / "static"
CONTENT_TYPES = {".html": "text/html; charset=utf-8", ".css": "text/css", ".js": "text/javascript",
                 ".json": "application/json"}
SECURITY_HEADERS = [("Content-Security-Policy", "default-src 'self'; img-src 'self' data:"),
                    ("X-Content-Type-Options", "nosniff"), ("Referrer-Policy", "same-origin"),
                    ("Cache-Control", "no-cache")]
COOKIE = "forum=%s; Path=/; HttpOnly; SameSite=Strict"


def serve(service):
    files = {path.name: path.read_bytes() for path in STATIC.iterdir()}

    def token_of(request):
        cookie = SimpleCookie(request.handler.headers.get("Cookie", "")).get("forum")
        return cookie.value if cookie else ""

    def user_of(request):
        token = token_of(request)
        if not token:
            return ""
        try:
            return service.registry.call("users", "GET", f"/session/{token}")["name"]
        except Refused as error:
            if error.status != 401:
                raise
            return ""

    @service.route("GET", "*")
    def page(request):
        """Serves static files. Every other path gets index.html, which does its own routing."""
        name = request.parts[-1] if request.parts[0] == "static" else "index.html"
        if name not in files:
            raise Refused("not found", 404)
        request.send(200, CONTENT_TYPES[Path(name).suffix], files[name], SECURITY_HEADERS)

    @service.route("GET", "me")
    def me(request):
        return {"name": user_of(request)}

    @service.route("POST", "enter")
    def enter(request):
        """Signs in or registers, and stores the token in an HttpOnly cookie."""
        if request.parts[1:] not in (["enter"], ["join"]):
            raise Refused("not found", 404)
        found = service.registry.call("users", "POST", f"/{request.parts[1]}", request.body)
        request.send(200, "application/json", json.dumps({"name": found["name"]}).encode(),
                     [("Set-Cookie", COOKIE % found["token"])])

    @service.route("POST", "leave")
    def leave(request):
        service.registry.call("users", "POST", "/leave", {"token": token_of(request)})
        request.send(200, "application/json", b"{}", [("Set-Cookie", COOKIE % "; Max-Age=0")])

    def forward(request):
        """Proxies the request to an instance of the service named in the path. Events are streamed."""
        method = request.handler.command
        if request.parts[1] not in ("posts", "messages", "drill") and request.parts[1:] != ["users", "online"]:
            raise Refused("not found", 404)
        path = request.handler.path.split("/", 3)[3]
        body = json.dumps(request.body) if method == "POST" else None
        response, connection = service.registry.open(request.parts[1], method, "/" + path, body,
                                                 user_of(request))
        kind = response.headers["Content-Type"]
        with contextlib.closing(connection):
            if kind != "text/event-stream":
                request.send(response.status, kind, response.read())
                return
            request.has_responded = request.handler.close_connection = True
            request.handler.send_response(200)
            request.handler.send_header("Content-Type", kind)
            request.handler.end_headers()
            while data := response.read1(65536):
                request.handler.wfile.write(data)

    service.route("GET", "api")(forward)
    service.route("POST", "api")(forward)
