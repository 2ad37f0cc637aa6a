"""Increments app/counter N times, each time under the lock app/lock."""
import sys

from client import connect, encode
from session import Lock, Session

COUNTER = "app/counter"

if len(sys.argv) != 2:
    sys.exit("usage: lock.py N")
client = connect()
with Session(client) as session:
    lock = Lock(session, "app/lock")
    for _ in range(int(sys.argv[1])):
        token = lock.acquire()
        found = client.get(COUNTER)
        value = int(found[0]) + 1 if found else 1
        # A paused process can lose the lock without noticing, so the cluster checks it with the write.
        # A retry writes the same value, so it cannot count twice.
        lock.commit({"request_put": {"key": encode(COUNTER), "value": encode(str(value))}})
        print(token, value, flush=True)
        lock.release()
