"""Accounts, sessions and presence.

    forum/users/NAME       {"salt", "hash", "joined"}
    forum/sessions/TOKEN   NAME        expires with its lease, 30 minutes after the last use
    forum/online/NAME      true        attached to the same lease
"""
import hashlib
import json
import re
import secrets
import time

from service import Refused

SESSION_SECONDS = 1800
NAME = re.compile(r"\w[\w-]{1,19}")  # letters of any script


def password_hash(password, salt):
    return hashlib.scrypt(password.encode(), salt=bytes.fromhex(salt), n=1 << 14, r=8, p=1).hex()


def serve(service):
    store = service.store

    def session(name):
        """Creates a session. It is a key with a lease, so no cleanup job is needed."""
        token = secrets.token_urlsafe(24)
        lease = store.lease(SESSION_SECONDS)
        store.commit([store.absent(f"forum/sessions/{token}")],
                     [store.put(f"forum/sessions/{token}", json.dumps([name, lease]), lease),
                      store.put(f"forum/online/{name}", "true", lease)])
        return {"name": name, "token": token}

    @service.route("POST", "join")
    def join(request):
        name, password = request.text("name", 20), request.text("password", 200)
        if not NAME.fullmatch(name):
            raise Refused("invalid name")
        salt = secrets.token_hex(16)
        user = {"salt": salt, "hash": password_hash(password, salt), "joined": int(time.time())}
        # If two users claim the same name concurrently, the comparison lets only one succeed.
        key = f"forum/users/{name}"
        if not store.commit([store.absent(key)], [store.put(key, json.dumps(user))]):
            if store.get(key)[0] != user:  # if equal, our first attempt succeeded but its response was lost
                raise Refused("this name is taken", 409)
        return session(name)

    @service.route("POST", "enter")
    def enter(request):
        name, password = request.text("name", 20), request.text("password", 200)
        user = store.get(f"forum/users/{name}")[0] if NAME.fullmatch(name) else None
        if not user or not secrets.compare_digest(user["hash"],
                                                  password_hash(password, user["salt"])):
            raise Refused("wrong name or password", 403)
        return session(name)

    @service.route("GET", "session")
    def who(request):
        """Returns the session's user, and renews its lease."""
        name, lease = store.get(f"forum/sessions/{request.part(1)}")[0] or ("", 0)
        if not name or not store.renew(lease):
            raise Refused("sign in first", 401)
        return {"name": name}

    @service.route("POST", "leave")
    def leave(request):
        name, lease = store.get(f"forum/sessions/{request.text('token', 64)}")[0] or ("", 0)
        if name:
            store.revoke(lease)  # deletes both keys
        return {}

    @service.route("GET", "online")
    def online(request):
        return [name for name, _ in store.list("forum/online/", limit=200)]
