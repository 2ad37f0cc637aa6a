"""sd_notify messages: READY when the node serves, WATCHDOG while its loop runs, and STOPPING."""

import os
import socket

from harness.cluster import STOPPED, WAIT_S, Cluster


def test_notifies_the_service_manager(monkeypatch, tmp_path):
    path = str(tmp_path / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(path)
        manager.settimeout(WAIT_S)
        monkeypatch.setenv("NOTIFY_SOCKET", path)
        monkeypatch.setenv("WATCHDOG_USEC", "300000")

        def wait_for(state):
            while state not in manager.recv(4096).decode().splitlines():
                pass

        with Cluster(1) as cluster:
            node = cluster.nodes[0].start()
            wait_for("READY=1")
            for _ in range(3):
                wait_for("WATCHDOG=1")
            node.signal(15)
            wait_for("STOPPING=1")
            assert node.wait_exit() == STOPPED
    os.unlink(path)
