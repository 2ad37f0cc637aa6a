"""Increments a counter with a compare-and-swap, registers a key with a lease, and watches a prefix."""

from base64 import b64encode

import etcd3gw


def increment(client: etcd3gw.Etcd3Client, key: str) -> int:
    client.create(key, "0")  # unless it exists
    while True:
        [value] = client.get(key)
        count = int(value) + 1
        if client.replace(key, value, str(count)):
            return count


def main() -> None:
    # For mTLS, add protocol="https", ca_cert="ca.crt", cert_cert="client.crt", cert_key="client.key".
    client = etcd3gw.Etcd3Client("127.0.0.1", 2379, api_path="/v3/")
    print("visits:", increment(client, "visits"))

    # get_prefix() would not return the revision.
    services = client.post(client.get_url("/kv/range"), json={
        "key": b64encode(b"services/").decode(), "range_end": b64encode(b"services0").decode()})
    lease = client.lease(10)  # seconds; call lease.refresh() while the program runs
    client.put("services/web/1", "http://10.0.0.7/", lease=lease)

    events, cancel = client.watch_prefix("services/", start_revision=int(services["header"]["revision"]) + 1)
    for event in events:
        print(event["kv"]["key"].decode())
        cancel()


if __name__ == "__main__":
    main()
