"""The network between the nodes. The tests run on its router, which has no route out."""

import pathlib

from harness.cluster import run

ROUTER = "10.200.0.254"
PODS = "10.244.0.0/16"
SERVICES = "10.96.0.0/12"
DOMAIN = "cluster.local"
STALE_NAMESPACE = "stale-dns"  # its addresses stay cached for longer than any test waits


def ip(*commands):
    run(["ip", "-batch", "-"], stdin="\n".join(commands).encode())


def create_router(directory):
    for name, value in ("ip_forward", "1"), ("conf/all/send_redirects", "0"), ("conf/default/send_redirects", "0"):
        pathlib.Path("/proc/sys/net/ipv4", name).write_text(value, encoding="ascii")
    # Without a MAC address of its own, a bridge changes it as nodes come and go.
    ip("link set lo up", "link add br0 address 02:00:00:00:00:01 up type bridge", f"address add {ROUTER}/24 dev br0")
    (directory / "resolv.conf").write_text("nameserver 127.0.0.1\n")
    run(["mount", "--bind", directory / "resolv.conf", "/etc/resolv.conf"])


def corefile(kubeconfig):
    """Pods get CoreDNS's usual cache of 30 seconds, and the tests get none."""
    def server(zone, address, ttl_s):
        cache = f"cache {ttl_s} {{\n denial 1024 30\n }}" if ttl_s else ""
        return f"""{zone} {{
            bind {address}
            kubernetes {DOMAIN} in-addr.arpa {{
                kubeconfig {kubeconfig} kubernetes-admin@kubernetes
                ttl {ttl_s}
            }}
            {cache}
        }}\n"""
    return server(".", ROUTER, 30) + server(f"{STALE_NAMESPACE}.svc.{DOMAIN}", ROUTER, 3600) + server(DOMAIN, "127.0.0.1", 0)
