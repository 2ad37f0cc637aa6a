"""Prints the settings under app/config/, and then every change to them."""
from client import connect

previous = {}
for settings in connect().mirror("app/config/"):
    for key, kv in sorted(settings.items()):
        if kv != previous.get(key):
            print(f"{key}={kv.value}", flush=True)
    for key in sorted(previous.keys() - settings.keys()):
        print(key, "deleted", flush=True)
    previous = settings
