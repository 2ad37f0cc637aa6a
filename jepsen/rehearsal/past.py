"""Creates the cluster a year ago, and lives through that year with a clock that jumps.

MinIO refuses requests from the past, so the archive begins in a directory and is then copied to the bucket. The
clock is preloaded, which a static release does not allow, so the past always runs the programs in BUILD."""

import re
import struct
import time

from harness.cluster import BUILD
from harness.deployed_minio import PROXY

DAY_S = 24 * 3600
YEAR_S = 365 * DAY_S
# The day of log is dated within this time, so that no base backup is due before the standbys have replayed it.
LOG_AGE_MAX_S = 21 * 3600
HEARTBEAT_S = 5
SCAN_S = 80  # the leader scans the repository every minute, up to its replication slot
ARCHIVE = "/srv/backup/prod"
CONTEXT = "--cacert prod/operator/ca.crt --cert prod/operator/root.crt --key prod/operator/root.key"
DATA = "data/"


def bench(world, arguments):
    return f"{BUILD}/holdfast-bench --quiet --endpoints {world.endpoints().replace('https://', '')} {CONTEXT} {arguments}"


def compact(world, revision):
    world.sh(f"holdfastctl compaction {revision}")


def revision_of(world):
    return int(re.search(r'"revision": ?"?(\d+)', world.sh("holdfastctl get greeting -w json"))[1])


def set_back(world, seconds):
    with (world.root / "srv/past/clock").open("r+b") as clock:
        clock.write(struct.pack("qq", -int(seconds * 1000), 0))


def create(world):
    world.sh(f"""mkdir /srv/past; cp {BUILD}/holdfast{{d,ctl}} {BUILD}/jepsen/clock.so /srv/past
        truncate -s 16 /srv/past/clock""")
    set_back(world, YEAR_S)
    world.environment = "export PATH=/srv/past:$PATH LD_PRELOAD=/srv/past/clock.so HOLDFAST_CLOCK=/srv/past/clock\n"
    world.follow("install.md#set-up-a-cluster", lambda text: re.sub("'s3://.*'", f"file://{ARCHIVE}", text))
    world.follow("security.md#add-an-application", lambda text: text.replace(
        "[app/]", "[app/, set/, session/, watch/, lock/, guarded/]").replace(", quota: 1GiB", ""))
    world.sh("(echo; seq -f 'put board/%g text' 100; echo; echo) | holdfastctl txn")


def live_through_a_year(world, options):
    """Only the last base backup has all the keys, which spares the store a year of copies of them."""
    log_age_s = min(options.log_s, LOG_AGE_MAX_S)
    for left in reversed(range(options.base_backups)):
        if left == 0:
            for seed in 1, 2:
                world.sh(bench(world, f"load --keys {options.keys} --key-prefix {DATA} --seed {seed}"))
            compact(world, revision_of(world))
        set_back(world, log_age_s + YEAR_S * left / options.base_backups)
        world.sh(f"holdfastctl put days-left {left}; holdfastctl backup now")
    # As the nightly job would have, this removes the old log. It keeps every base backup.
    set_back(world, log_age_s - 60)
    world.sh("holdfastctl put days-left none; holdfastctl backup mark loaded --keys prod/operator/members.keys")
    time.sleep(SCAN_S)  # or the leader would miss the segment that it last saw, and take another base backup
    world.sh("holdfastctl backup prune --force --window 1s --days 366")
    hours = -(-options.log_s // 3600)
    for left in reversed(range(hours)):
        world.sh(bench(world, f"put --total {2 * options.log_s // hours} --warm-up 0 --keys 50 --key-prefix day/"))
        set_back(world, log_age_s * left / hours)
    world.sh("holdfastctl backup mark logged --keys prod/operator/members.keys")  # waits for the archive
    world.on(world.members, "systemctl stop holdfast")
    world.environment = ""


def cut_the_log(world, options):
    """Replaces the log with a segment for each second (tests/e2e/slow_motion.c), which begins at the oldest base
    backup that it can see."""
    archive = world.root / ARCHIVE[1:]
    [timeline] = [path.parent for path in archive.glob("*/*/base")]
    view = "/srv/past/view"
    world.sh(f"""cp -al {ARCHIVE} {view}
        (cd {view}/{timeline.relative_to(archive)}/base; ls -d */*/* | tail -n +2 | xargs rm -r)
        cat prod/operator/{{members.keys,recovery.key}} >/srv/past/keys; chmod 600 /srv/past/keys; mkdir /srv/past/replay
        {BUILD}/tests/e2e/slow_motion file://{view} /srv/past/replay {options.log_s // HEARTBEAT_S} /srv/past/keys \
            2>&1 >/srv/past/objects
        rm -rf {ARCHIVE}/*/*/{{log,bundles}}""")
    with (world.root / "srv/past/objects").open("rb") as objects:
        while line := objects.readline():
            size, name = line.decode().split()
            (archive / name).parent.mkdir(parents=True, exist_ok=True)
            (archive / name).write_bytes(objects.read(int(size)))
    return len(list(timeline.glob("base/**/manifest"))), sum(path.is_file() for path in timeline.glob("log/**/*"))


def move_to_the_bucket(world):
    *prepare, hand_out = world.steps("backup.md#protect-the-backup")
    for step in prepare:
        world.take(step)
    url = f"s3://bucket/prod?endpoint={PROXY}\\&credentials=/etc/holdfast/backup.credentials"
    world.sh(f"""mc mirror --quiet {ARCHIVE} store/bucket/prod >/dev/null; rm -r {ARCHIVE} /srv/past
        mkdir -p prod/files; sed -i 's,file://{ARCHIVE},{url},' prod/cluster.yaml""")
    world.take(hand_out)


def build(world, options):
    """Leaves the cluster running, with its standbys. Returns a description of the archive."""
    create(world)
    live_through_a_year(world, options)
    base_backups, segments = cut_the_log(world, options)
    # The prune has left one base backup for each day, so their number also proves the archive's age.
    assert base_backups >= options.base_backups and segments >= options.log_s, f"{base_backups=}, {segments=}"
    move_to_the_bucket(world)
    world.follow("failover.md#set-up-standbys")
    return f"base backups of {base_backups} days, and {segments} log segments"
