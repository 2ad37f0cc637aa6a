/* sim.h: a world of complete members and clients in one process, in virtual time, from one seed.
 *
 * Only the seed decides what happens: no clock, no address, no order of a hash table. One event
 * runs at a time. A process (proc.h) has turns like those of rpc/loop/loop.c, its host (host.h) has
 * a disk and an address, streams between hosts (net.h) have latencies, and time jumps from one
 * event to the next.
 *
 * Owner:  main, or a test. Thread: one. The simulated LMDB files are real, in `scratch`. */
#ifndef TESTS_SIM_SIM_H
#define TESTS_SIM_SIM_H

#include "base/prng.h"
#include "tests/sim/event.h"
#include "tests/sim/net.h"
#include "tests/sim/trace.h"

enum {
    SIM_NODES_MAX = 9,    /* including spare ones */
    SIM_HOSTS_MAX = 64,   /* nodes, then the hosts of clients, then standbys */
    SIM_DAEMONS_MAX = 16, /* the last standby is below it */
    SIM_PATH_BYTES = 256,
    SIM_START_US = 1000000,
};

/* Independent random streams: the numbers that one purpose draws do not change those of another. */
enum sim_chance {
    SIM_CHANCE_DISK,            /* of a host: latencies */
    SIM_CHANCE_CRASH,           /* of a host: what survives a crash */
    SIM_CHANCE_JOBS,            /* of a host */
    SIM_CHANCE_RANDOM,          /* of a host: the numbers that struct io returns */
    SIM_CHANCE_CLOCK,           /* of a host */
    SIM_CHANCE_LINK,            /* of a pair of hosts */
    SIM_CHANCE_PLAN,            /* the faults */
    SIM_CHANCE_FAULT,           /* the choices that a fault makes when it begins */
    SIM_CHANCE_SIZES,           /* a process's limits */
    SIM_CHANCE_PAGES,           /* of a host: which pages are not in memory */
    SIM_CHANCE_LOAD,            /* what the clients do */
    SIM_CHANCE_BACKUP,          /* whether and when snapshots are saved */
    SIM_CHANCE_FAKE_REPOSITORY, /* whether there is an archive, and its faults */
    SIM_CHANCE_USERS,           /* whether there are users */
    SIM_CHANCE_REGION,          /* the second region's faults, and what becomes of it */
};

struct sim_options {
    uint64_t seed;
    uint32_t node_count;  /* hosts of members, including spare ones */
    uint32_t spare_count; /* the blank ones among them, for members that are added later */
    uint32_t client_host_count;
    uint32_t standby_count; /* a second region, which follows the first through its archive */
    bool follows_members;   /* and from its members */
    bool is_wide;           /* WAN rather than LAN */
    bool is_traced;
    bool is_logged;           /* the nodes' own log, to stderr */
    const char *scratch;      /* an existing directory for LMDB's files */
    uint64_t heartbeat_ms;    /* 0: 100 */
    uint64_t election_ms;     /* 0: 1000 */
    uint32_t log_entries;     /* kept for members that are away; 0: 500 */
    bool is_snapshot_slow;    /* small chunks, and only a few per second */
    uint32_t clock_drift_ppm; /* at most, in either direction */
    bool may_archive;         /* half of the seeds have an archive */
    bool must_archive;        /* all have one, and each member may become a standby */
    bool is_plain;            /* members have the product's sizes, and nobody encrypts a disk */
};

struct sim_check;
struct sim_host;
enum { SIM_TOKEN_BYTES = 1024 };

struct sim_lessees;
struct fake_repository;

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
    struct sim_lessees *lessees;             /* NULL: none */
    struct fake_repository *fake_repository; /* the archive's repository; NULL: none */
    char token[SIM_TOKEN_BYTES];             /* of the user root; "": nobody has to log in */
    bool is_ending;                          /* members are not started again */
    bool may_differ;                         /* a story makes members report a wrong state */
    bool has_failed;                         /* a checker has reported a failure: the run ends */
};

struct sim *sim_new(const struct sim_options *options);
void sim_free(struct sim *sim);

/* For the calls of clients that may do everything; NULL: they need none. */
const char *sim_token(const struct sim *sim);

/* Returns a separate random stream for this purpose; a and b say for which host or hosts. */
struct prng sim_chance(const struct sim *sim, enum sim_chance purpose, uint64_t a, uint64_t b);

/* Runs the events up to that time; stops earlier when a checker reports a failure. */
void sim_run_until(struct sim *sim, uint64_t until_us);

/* For a checker that found a violation: prints one line on stderr, and the run ends. */
void sim_fail(struct sim *sim, const char *format, ...) PRINTF_FORMAT(2, 3);

#endif
