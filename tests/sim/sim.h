/* sim.h: a deterministic simulation of whole members and clients, in one process and virtual time.
 *
 * Only the seed determines what happens; real clocks, memory addresses and hash table order do not.
 * One event runs at a time, and time jumps from each event to the next. A process (proc.h) has
 * turns like those of rpc/loop/loop.c, its host (host.h) has a disk and an address, and connections
 * between hosts (net.h) have latency.
 *
 * Owner: main, or a test. Thread: one. The LMDB files are real, and live in `scratch`. */
#ifndef TESTS_SIM_SIM_H
#define TESTS_SIM_SIM_H

#include "base/prng.h"
#include "tests/sim/event.h"
#include "tests/sim/net.h"
#include "tests/sim/trace.h"

enum {
    SIM_NODES_MAX = 9,    /* including spares */
    SIM_HOSTS_MAX = 64,   /* nodes, then client hosts, then standbys */
    SIM_DAEMONS_MAX = 16, /* bounds the host index of the last standby */
    SIM_PATH_BYTES = 256,
    SIM_START_US = 1000000,
};

#define SIM_WALL_START_MS UINT64_C(1780000000000) /* time zero is a day in 2026 */

/* Independent random streams, so that draws for one purpose do not affect another. */
enum sim_rng {
    SIM_RNG_DISK,            /* per host: latencies */
    SIM_RNG_CRASH,           /* per host: what survives a crash */
    SIM_RNG_JOBS,            /* per host */
    SIM_RNG_RANDOM,          /* per host: the numbers that struct io returns */
    SIM_RNG_CLOCK,           /* per host */
    SIM_RNG_LINK,            /* per pair of hosts */
    SIM_RNG_PLAN,            /* the fault plan */
    SIM_RNG_FAULT,           /* the choices within one fault */
    SIM_RNG_SIZES,           /* a process's limits */
    SIM_RNG_PAGES,           /* per host: page cache misses */
    SIM_RNG_LOAD,            /* client workloads */
    SIM_RNG_BACKUP,          /* whether and when snapshots are saved */
    SIM_RNG_FAKE_REPOSITORY, /* whether there is an archive, and its faults */
    SIM_RNG_USERS,           /* whether authentication is enabled */
    SIM_RNG_REGION,          /* the second region's faults and failover */
    SIM_RNG_FAKE_WITNESS,    /* its faults */
    SIM_RNG_KERNEL,          /* what getrandom returns */
    SIM_RNG_TIMING,          /* round-trip and fsync times */
    SIM_RNG_MAJORITY,        /* the healthy majority, and the faults outside it */
    SIM_RNG_MIX,             /* the options that the command line leaves open */
    SIM_RNG_CLUSTER,         /* the release, and what the standbys follow */
};

struct sim_options {
    uint64_t seed;
    uint32_t node_count;  /* member hosts, including spares */
    uint32_t spare_count; /* blank hosts for members that are added later */
    uint32_t client_host_count;
    uint32_t standby_count; /* a second region, which replicates from the archive */
    bool follows_members;   /* and also from the members */
    bool is_wan;            /* WAN rather than LAN */
    bool is_traced;
    bool is_logged;           /* write the nodes' logs to stderr */
    const char *scratch;      /* an existing directory for LMDB's files */
    uint64_t heartbeat_ms;    /* 0: 100 */
    uint64_t election_ms;     /* 0: 1000 */
    uint32_t log_entries;     /* retained for absent members; 0: 500 */
    bool is_snapshot_slow;    /* small chunks at a low rate */
    uint32_t clock_drift_ppm; /* at most, in either direction */
    bool may_archive;         /* half of the seeds have an archive */
    bool must_archive;        /* all seeds have one, and members may become standbys */
    bool has_witness;         /* all nodes have --witness */
    bool scrubs;              /* every few seconds */
    bool uses_defaults;       /* use the default sizes, and no disk encryption */
    uint32_t segment_bytes;   /* of the journal; 0: the default */
};

struct sim_check;
struct sim_host;
enum { SIM_TOKEN_BYTES = 1024 };

struct lease_clients;
struct fake_repository;
struct fake_witness;

struct sim {
    struct sim_options options;
    uint64_t now_us;
    struct events events;
    uint64_t event_count;
    struct sim_trace trace;
    struct sim_net net;
    struct sim_host *hosts; /* nodes, then clients, then standbys */
    uint32_t host_count;
    struct sim_check *check;
    struct lease_clients *lease_clients;     /* NULL: none */
    struct fake_repository *fake_repository; /* the archive's repository; NULL: none */
    struct fake_witness *fake_witness;       /* the witness's repository; NULL: none */
    char token[SIM_TOKEN_BYTES];             /* root's token; "": authentication is disabled */
    bool is_ending;                          /* members are no longer restarted */
    bool expects_hash_mismatch;              /* a scenario makes members report a wrong hash */
    bool has_operator;                       /* operator/world.h supervises and checks the hosts */
    bool is_measured;                        /* so no invariants are checked after a turn */
    bool has_failed;                         /* a checker has failed, which ends the run */
};

struct sim *sim_new(const struct sim_options *options);
void sim_free(struct sim *sim);

/* Returns root's token, or NULL if authentication is disabled. */
const char *sim_token(const struct sim *sim);

/* Returns a separate random stream for this purpose. `a` and `b` identify the host or hosts. */
struct prng sim_rng(const struct sim *sim, enum sim_rng purpose, uint64_t a, uint64_t b);

/* Runs all events up to until_us, or until a checker reports a failure. */
void sim_run_until(struct sim *sim, uint64_t until_us);

/* Reports a violation on stderr, and ends the run. */
void sim_fail(struct sim *sim, const char *format, ...) PRINTF_FORMAT(2, 3);

#endif
