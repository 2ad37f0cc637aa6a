"""MinIO and its proxy, on the network of a deployment (deployment.py). The operator's `mc` knows it as `store`."""

from harness import stores
from harness.cluster import wait_until

ENDPOINT = "http://10.9.9.9:9000"
PROXY = "http://10.9.9.9:9443"


def start_minio(world, directory="/srv/minio"):
    """It ends with the machines' namespace."""
    program = stores.minio_program()
    world.sh(f"""ln -s {program.with_name("mc")} /srv/bin
        MINIO_BROWSER=off MINIO_UPDATE=off {program} server --address {ENDPOINT[7:]} {directory} >minio.log 2>&1 &""")
    wait_until(lambda: world.call(f"mc alias set store {ENDPOINT} minioadmin minioadmin; mc admin user list store")[0] == 0,
               "MinIO is not ready", stores.START_S)


def start_proxy(world, access_log="off"):
    configuration = stores.proxy_configuration(ENDPOINT, 9443, "/srv").replace("access_log off", f"access_log {access_log}")
    world.sh(f"cat >/srv/nginx.conf <<'END'\n{configuration}\nEND\n"
             f"{stores.nginx_program()} -e /srv/nginx.log -c /srv/nginx.conf >/srv/nginx.out 2>&1 &")
    wait_until(lambda: world.call(f"curl -s {PROXY}")[0] == 0, "nginx is not ready", stores.START_S)
