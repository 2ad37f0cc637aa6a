"""HTTP/1.1 requests, each on a new connection."""

import base64
import http.client
import json

from harness.cluster import WAIT_S


def fetch(port, path, method="GET", body=None, headers=None):
    """Sends one request, and returns the status, headers and body."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)
    try:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        return response.status, response.headers, response.read().decode()
    finally:
        connection.close()


def post(node, path, request):
    status, _, body = fetch(node.client_port, path, "POST", json.dumps(request))
    return status, json.loads(body)


def b64(text):
    return base64.b64encode(text).decode()
