"""Registers an instance under app/services/, and prints the live instances as they change."""
import sys
import threading
import time

from etcd3gw.exceptions import Etcd3Exception

from client import connect
from session import Session

PREFIX = "app/services/"


def stay_registered(client, name, address, registered):
    """Registers again whenever the key is deleted or the lease is lost, for example after a long partition."""
    while True:
        try:
            with Session(client) as session:
                client.put(PREFIX + name, address, session.lease)
                registered.set()
                session.wait_until_lost(PREFIX + name)
        except Etcd3Exception as error:
            print("registration failed:", error, file=sys.stderr)
            time.sleep(1)


if len(sys.argv) != 2:
    sys.exit("usage: discovery.py NAME")
client, name, registered = connect(), sys.argv[1], threading.Event()
threading.Thread(target=stay_registered, args=(client, name, f"http://{name}:8080", registered), daemon=True).start()
registered.wait()
for instances in client.mirror(PREFIX):
    print("members:", *sorted(key.removeprefix(PREFIX) for key in instances), flush=True)
