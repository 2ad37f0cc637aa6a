"""The guides to protecting a backup and recovering from ransomware work as written, on MinIO with Object Lock."""

import pytest

from harness.deployed_minio import ENDPOINT, PROXY, start_minio, start_proxy
from harness.fixtures import machines  # noqa: F401
from harness.pages import steps_of

MEMBERS = [f"10.0.0.{i}" for i in (1, 2, 3)]

# Tries everything that destroys a file, and then hides what is left. `mc` goes on after a refusal.
ATTACK = """
set +e
secret=$(sed -n 's/aws_secret_access_key = //p' $user.credentials)
mc alias set --api S3v4 intruder $endpoint $user $secret
mc --json ls -r --versions intruder/bucket | sed -n 's/.*"key":"\\([^"]*\\)".*"versionId":"\\([^"]*\\)".*/\\1 \\2/p' >versions
request() {
    curl -so /dev/null --aws-sigv4 aws:amz:us-east-1:s3 --user $user:$secret -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@"
}
directories=$(awk '{ while (sub("/[^/]*$", "", $1)) print $1 }' versions | sort -u)
for directory in $directories; do
    for key in $directory $directory/ ${directory}__XLDIR__; do
        request -X DELETE "$endpoint/bucket/$key"
        request -X PUT -d ransom "$endpoint/bucket/$key"
    done
done
tabs=$(printf '%%09%.0s' $(seq 200))
log=$(grep -m 1 '/log$' <<<"$directories")
request -X PUT -d ransom $(for i in $(seq 210); do echo "$endpoint/bucket/$log/$tabs/$tabs/$tabs/$i"; done) >/dev/null
while read -r key id; do
    # What only the proxy can stop.
    python3 -c 'import sys, tarfile
with tarfile.open("attack.tar", "w") as tar:
    entry = tarfile.TarInfo(sys.argv[1])
    entry.pax_headers = {"minio.versionId": sys.argv[2]}
    tar.addfile(entry)' $key $id
    request -T attack.tar -H 'x-amz-meta-snowball-auto-extract: true' "$proxy/bucket/prod/attack.tar"
    request -X PUT -d ransom "$proxy/bucket/$key?Versionid=&versionId=$id"
    request -X PUT -d ransom -H 'x-minio-source-mtime: '$backdated "$proxy/bucket/$key"

    request -X PUT -d ransom "$endpoint/bucket/$key?versionId=$id"
    request -X DELETE "$endpoint/bucket/$key?versionId=$id"
    request -X DELETE -H 'x-minio-force-delete: true' "$endpoint/bucket/$key"
    request -X PUT -d ransom "$endpoint/bucket/$key"
done <versions
record=$(grep -m 1 -o '^.*/timelines/[^ ]*' versions)
request -X PUT -d ransom $(for i in $(seq 210); do echo "$endpoint/bucket/$record"; done) >/dev/null
request -X PUT -d ransom "$endpoint/bucket/prod/0000000000000001/00000001-0000000000000001-00000001/planted"
echo '{"Rules": [{"ID": "x", "Status": "Enabled", "Expiration": {"Days": 1}}]}' | mc ilm import intruder/bucket && exit 1
mc retention clear --default intruder/bucket && exit 1
mc rm -r --force --versions --bypass intruder/bucket
mc rm -r --force intruder/bucket
test -n "$record"
"""


def fill_in(text):
    text = text.replace("https://minio:9443", PROXY).replace("holdfastctl apply prod", "holdfastctl apply --yes prod")
    return text.replace("credentials=aws.credentials", f"endpoint={PROXY}&credentials=bucket-members.credentials")


@pytest.mark.parametrize("stolen, is_locked", [("members", True), ("pruner", True), ("members pruner", False)],
                         ids=["members", "pruner", "both-after-the-locks-have-run-out"])
def test_recovery(machines, stolen, is_locked):  # noqa: F811
    start_minio(machines)
    start_proxy(machines)
    *prepare, hand_out = steps_of("backup.md#protect-the-backup", fill_in)
    for step in prepare:
        machines.take(step)
    if not is_locked:
        machines.sh("mc retention clear --default store/bucket")
    for step in *steps_of("install.md#set-up-a-cluster", fill_in), hand_out:
        assert "may delete" not in machines.take(step)
    machines.sh("! grep -r bucket-pruner /srv/machines/*/etc/holdfast")
    machines.sh("holdfastctl backup now; holdfastctl backup mark named --keys prod/operator/members.keys")
    for command in ("ssh 10.0.0.1 sudo systemctl start holdfast-backup@{verify,prune}.service", "holdfastctl backup drill",
                    "holdfastctl backup prune --force --window 1s --days 0 --weeks 0 --months 0"):
        assert "Warning" not in machines.sh(command)
    time = machines.sh("date -u +%FT%T.%3NZ").strip()

    machines.sh("holdfastctl put greeting ransom")
    machines.sh("holdfastctl history greeting --values", "…\nransom")
    machines.on(MEMBERS, "systemctl kill --signal=KILL holdfast")
    for role in stolen.split():
        machines.sh(f"user=bucket-{role} endpoint={ENDPOINT} proxy={PROXY} backdated={time}\n{ATTACK}")
    assert machines.call("holdfastctl backup drill")[0] != 0

    steps = steps_of("recovery.md#recover-from-ransomware",
                     lambda text: fill_in(text).replace("2027-03-01T04:00:00Z", time))
    for step in steps:
        if "bucket2" in step.command:
            again = steps_of("backup.md#protect-the-backup", lambda text: fill_in(text).replace("bucket", "bucket2"))
            for new in again[:-1]:
                machines.take(new)
        machines.take(step)
    machines.sh("holdfastctl apply --yes prod")
    machines.sh("! grep -r bucket-members /srv/machines/*/etc/holdfast")
    machines.sh("! holdfastctl backup drill --keys old/recovery.key")
