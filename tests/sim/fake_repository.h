/* fake_repository.h: an in-memory repository for a simulated cluster's archive, and checks that the
 * archive can be restored.
 *
 * While faults are enabled, it is sometimes unreachable, rejects a call, or loses the response to a
 * call that it has executed. A put is atomic, as the repository interface guarantees.
 * Listings are paged, must go through the names that they were asked to skip, and pay for the
 * delete markers that they pass (aged_listing.h). It throttles the hosts that are marked so.
 *
 * Owner:  the caller.
 * Thread: the simulator's. */
#ifndef TESTS_SIM_FAKE_REPOSITORY_H
#define TESTS_SIM_FAKE_REPOSITORY_H

#include "backup/format/base.h"
#include "backup/repository/repository.h"
#include "base/error.h"
#include "tests/sim/sim.h"

/* The most by which sim_host.repository_call_us or throttling delays a job. */
enum { FAKE_REPOSITORY_DELAY_US_MAX = 5000000 };

struct fake_repository;

/* A separate repository without faults of its own, which the checks do not read. */
#define FAKE_REPOSITORY_SECOND_URL "inmem:second"

/* Returns NULL if this seed has no archive. */
struct fake_repository *fake_repository_new(struct sim *sim);
void fake_repository_free(struct fake_repository *fake_repository);

/* All are initially zero. */
struct fake_repository_traits {
    uint64_t age_s;       /* of its oldest objects (aged_listing.h) */
    bool has_markers;     /* those have been removed, and the bucket is versioned */
    uint32_t request_us;  /* the latency for hosts; a page of a listing takes five times as long */
    size_t bundle_fanout; /* as in daemon_options */
    bool members_may_remove;
    bool is_racy;          /* a put evaluates its condition when it begins */
    uint64_t requests_max; /* more in one job or restore fail the run; 0: not checked */
};

void fake_repository_traits_set(struct fake_repository *fake_repository,
                                struct fake_repository_traits traits);
/* Lets the seed choose them. Here and in the next function, the repository may be NULL. */
void fake_repository_traits_draw(struct fake_repository *fake_repository);
size_t fake_repository_bundle_fanout(const struct fake_repository *fake_repository);

/* Whether anyone has asked it to remove a log segment, even in vain. */
bool fake_repository_has_segment_removal(const struct fake_repository *fake_repository);

/* Holds a tool's handle to A1, like those of all hosts. `reader` (borrowed) is for messages. */
void fake_repository_meter(struct repository *repository, const char *reader);

/* Fails half of the calls of a tool's handle, some after they have taken effect, until it has
 * paused for that long (patience.h). The pauses take no virtual time. */
void fake_repository_throttle(struct repository *repository, uint64_t for_ms);

/* For daemon_options: opens the repository on behalf of the current process. */
enum repository_err fake_repository_open(struct repository **ret_repository, const char *url,
                                         struct error *error);

/* Disable and enable random faults. */
void fake_repository_heal(struct fake_repository *fake_repository);
void fake_repository_enable_faults(struct fake_repository *fake_repository);

/* In some runs, rolls the repository back as if it were itself restored from a backup: the newest
 * objects disappear, and objects removed since then return. */
void fake_repository_roll_back(struct fake_repository *fake_repository);
/* Rolls the repository back to the point at which fake_repository_puts returned `puts`. */
void fake_repository_lose(struct fake_repository *fake_repository, uint64_t puts);
uint64_t fake_repository_puts(const struct fake_repository *fake_repository);
/* Removes the marker and the timeline records, which an expiry rule reaches first. */
void fake_repository_expire(struct fake_repository *fake_repository);
/* Removes every object, as an intruder would in a bucket that keeps old versions. */
void fake_repository_hide(struct fake_repository *fake_repository);
/* Returns true if any rollback has erased a timeline record. */
bool fake_repository_has_lost_record(const struct fake_repository *fake_repository);

/* Stores the puts that timed out (sim_host.has_late_puts), if that fault has ended. */
void fake_repository_land_late_puts(struct fake_repository *fake_repository);

enum fake_repository_fault {
    FAKE_REPOSITORY_HEALTHY,
    FAKE_REPOSITORY_KILL_BEFORE, /* the process dies before its object is stored */
    FAKE_REPOSITORY_KILL_AFTER,  /* the process dies after its object is stored */
    FAKE_REPOSITORY_NO_RESPONSE, /* this put succeeds, but its response is lost */
    FAKE_REPOSITORY_DOWN,        /* this and all later calls by members fail */
    FAKE_REPOSITORY_SLOW,        /* this and all later puts take seconds */
    FAKE_REPOSITORY_FULL,        /* this and all later puts are rejected */
    FAKE_REPOSITORY_FILTERED,    /* this and all later puts with a matching name fail */
    FAKE_REPOSITORY_TAKEN,       /* this and all later puts find that the name exists */
};

/* Arms a fault that triggers when a member puts an object whose name contains `part` (borrowed). It
 * lasts until the next trap is set. */
void fake_repository_trap(struct fake_repository *fake_repository, enum fake_repository_fault fault,
                          const char *part);
uint64_t fake_repository_trapped(
    const struct fake_repository *fake_repository); /* puts that hit the trap */
uint64_t fake_repository_races(
    /* puts of a name that another host had already put */
    const struct fake_repository *fake_repository);
/* For proc.c: returns and resets the delay of the job that just ran. The repository may be NULL. */
uint64_t fake_repository_delay_take(struct fake_repository *fake_repository);

/* Returns the last name that contains `part`, after skipping `skipped` matches, or "" if there is
 * none. Here and in traps, names are matched and ordered without their sort keys. */
struct object_path fake_repository_name(const struct fake_repository *fake_repository,
                                        const char *part, size_t skipped);
bool fake_repository_has_prefix(const struct fake_repository *fake_repository, const char *prefix);
/* Returns the host that has stored an object, or NULL if there is no such object. */
const struct sim_host *fake_repository_writer(const struct fake_repository *fake_repository,
                                              const char *name);
size_t fake_repository_objects(const struct fake_repository *fake_repository);
/* Remove an existing object, or flip one of its bits. The offset wraps around. */
void fake_repository_remove(struct fake_repository *fake_repository, const char *name);
void fake_repository_flip(struct fake_repository *fake_repository, const char *name,
                          uint64_t offset);

/* Open a repository and an event loop for a tool outside the cluster, which traps do not affect.
 * The caller closes both. */
struct repository *fake_repository_reader_open(struct fake_repository *fake_repository);
struct loop *fake_repository_loop_open(void);
/* Like fake_repository_reader_open, with the permission to remove objects. */
struct repository *fake_repository_operator_open(struct fake_repository *fake_repository);

/* Corrupts the parent's state hash in every timeline record that has one. */
void fake_repository_forge_forks(struct fake_repository *fake_repository);

/* Plants junk at the next segment names of the timeline that the first cluster writes. */
void fake_repository_plant_segments(const struct sim *sim);

/* Periodically packs log segments into bundles. Faults may interrupt it. */
void fake_repository_merge(struct fake_repository *fake_repository);

/* Count the timelines and the base backups. */
size_t fake_repository_timelines(const struct fake_repository *fake_repository);
size_t fake_repository_bases(const struct fake_repository *fake_repository);

/* Returns true if the archive has a base backup and every entry that the members have applied. */
bool fake_repository_is_caught_up(const struct sim *sim);

/* Returns true if the newest cluster has a base backup. */
bool fake_repository_has_base(const struct sim *sim);

/* Returns the archived index according to the leader, or 0 if there is no leader. */
uint64_t fake_repository_index(const struct sim *sim);

/* Returns the index of the last entry that a reader of the archive can get, or 0. Bypasses
 * faults. */
uint64_t fake_repository_end(const struct sim *sim);
/* Does the same for the first cluster's timeline, including the tails of demoted members. */
uint64_t fake_repository_first_end(const struct sim *sim);
/* Returns the end of that cluster's log according to a quorum of demotion records, or 0. */
uint64_t fake_repository_first_proven_end(const struct sim *sim);

/* ---- fake_repository_restore.c ---- */

/* Like catalog_open, but if no timeline has a base backup, lists the log of the last one that it
 * tried. Nothing can be restored from such an archive, but standbys still read it. */
struct catalog;
bool fake_repository_catalog_open(struct catalog *c, struct repository *repository,
                                  const char *timeline, struct error *error) MUST_USE;

/* Returns true if a standby with the log up to `index`, which has seen timeline number `known`, can
 * be promoted only with --without-archive. That takes two things: the archive has no segment or
 * base backup that it could use, and it has a gap there or has lost a record that the standby
 * needs. The repository must be healthy. */
bool fake_repository_blocks(struct fake_repository *fake_repository, uint64_t cluster_id,
                            uint32_t known, uint64_t index);

struct fake_repository_restored {
    bool is_ok;
    bool has_hint; /* it failed, but named a revision that can be restored */
    uint64_t index;
    int64_t revision;
    char messages[3 * sizeof(struct error)]; /* warnings and the error */
};

/* Restores the latest state. Fails the run if it differs from the members' state at that index, or
 * if an error does not correctly report what can still be restored. */
struct fake_repository_restored fake_repository_restore(struct sim *sim);

/* Restores to a time. Fails the run if the result differs from the members' state at its index. */
struct fake_repository_restored fake_repository_restore_time(struct sim *sim, uint64_t wall_ms,
                                                             uint64_t now_ms);

/* Restores the latest state and compares it with the members' state at that index. Then damages the
 * repository and restores again. */
void fake_repository_check(struct sim *sim);

#endif
