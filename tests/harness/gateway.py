"""The JSON gateway over persistent connections, with authentication."""

import contextlib
import http.client
import json

from harness.cluster import WAIT_S

PASSWORDS = {"root": "secret", "mallory": "guess", "ben": "other"}


def post(connection, path, body, token=None):
    connection.request("POST", path, json.dumps(body), {"Authorization": token} if token else {})
    response = connection.getresponse()
    text = response.read()
    assert response.status == 200, text
    return json.loads(text)


def connect(port):
    return contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, WAIT_S))


def login(node, name):
    with connect(node.client_port) as connection:
        return post(connection, "/v3/auth/authenticate", {"name": name, "password": PASSWORDS[name]})["token"]
