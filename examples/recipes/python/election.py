"""Campaigns in app/leader, and leads until its lease or key is lost. An election is a lock that names its holder."""
import contextlib
import sys

from client import connect
from session import Lock, Lost, Session

if len(sys.argv) != 2:
    sys.exit("usage: election.py NAME")
name = sys.argv[1]
with Session(connect()) as session:
    with contextlib.suppress(Lost):
        lock = Lock(session, "app/leader")
        token = lock.acquire(name)
        print("leader", name, token, flush=True)
        # Start the leader's work here, and send the token with every write.
        session.wait_until_lost(lock.key)
    print("lost", flush=True)
sys.exit(1)
