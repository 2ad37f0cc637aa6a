/* host.h: a machine of the world: an address, a disk, and at most one process.
 *
 * The hosts of nodes run holdfastd's daemon (server/daemon/daemon.h). The hosts of clients have no
 * disk, and a process for each life of the clients on it. */
#ifndef TESTS_SIM_HOST_H
#define TESTS_SIM_HOST_H

#include "base/error.h"
#include "server/daemon/daemon.h"
#include "server/node/inspect.h"
#include "tests/sim/proc.h"

enum { SIM_CLIENT_PORT = 2379, SIM_PEER_PORT = 2380, SIM_PEER_PORTS = 2, SIM_URL_BYTES = 32 };

enum sim_host_kind { SIM_HOST_NODE, SIM_HOST_CLIENTS, SIM_HOST_STANDBY };

/* What is wrong with the host's durable data. */
enum sim_hurt {
    HURT_NOT,
    HURT_JOURNAL, /* the next start notices it */
    HURT_STORE,   /* the next read of the row notices it */
    HURT_VOTE,    /* only another member in its place helps */
    HURT_BLANK,
};

/* How the disk misbehaves while a fault lasts. */
struct sim_disk_faults {
    uint64_t stalled_until_us;
    uint32_t slow_us;          /* added to each operation */
    uint32_t write_errors_ppm; /* EIO */
    uint32_t read_errors_ppm;
    bool is_full;    /* ENOSPC */
    bool has_failed; /* whether it ever failed: that explains some exit codes */
    bool was_full;
};

struct sim_host {
    struct sim *sim;
    uint32_t index;
    bool is_node;    /* it has a disk, and runs the daemon */
    bool is_standby; /* of the second region; it is a node, too */
    char name[16];
    struct io_addr client_addr;
    struct io_addr peer_addr;
    struct fake_disk *disk;
    struct sim_disk_faults disk_faults;
    char store_path[SIM_PATH_BYTES];
    struct prng disk_chance;
    struct prng crash_chance;
    struct prng job_chance;
    int64_t clock_offset_ms; /* of the wall clock */
    int64_t clock_drift_ppm; /* of both clocks */
    uint32_t busy_us;        /* added to each turn, as by a flood of requests */

    bool runs_next_release; /* release.h */
    bool has_power;
    uint32_t epoch; /* of the kernel: each power loss brings a new one */
    uint32_t lives; /* number of processes so far */
    struct sim_proc *proc;
    struct daemon *daemon; /* NULL: there is none, or it is closed */
    struct options flags;
    struct node_window *window;    /* as of the last look at it */
    uint64_t memtable_bytes_max;   /* set by a story; 0: chosen by the seed, as all limits are */
    struct keyspace_slices slices; /* the same */
    uint64_t snapshot_bytes_per_s; /* set by a story; 0: chosen by the seed */
    uint32_t lease_checkpoint_ms;  /* the same */
    int64_t disk_space_bytes;      /* set by a story, from the start on; 0: not watched */
    bool is_serving;
    bool is_stopping; /* SIGTERM was sent */
    enum sim_hurt hurt;
    bool was_repairing;      /* at some time since it was hurt */
    bool is_used;            /* is a member, or will be: not spare, not removed */
    uint64_t member_id;      /* 0: not known yet */
    bool had_voice;          /* as this member, it was allowed to vote */
    struct daemon_join join; /* cluster_id 0: it belongs to the initial cluster */
    char peer_urls[SIM_PEER_PORTS][SIM_URL_BYTES]; /* it listens on all of these */
    const char *peer_url_list[SIM_PEER_PORTS];
    bool starts_again;        /* start it again once it has ended */
    bool wants_power_cut;     /* the power goes with the process that is dying */
    enum exit_code exit_code; /* of the last life that ended by itself */
    struct error exit_text;
    bool changes_role;           /* it may restart as a standby, or as a member again */
    bool lacks_copy;             /* it is to begin again as a standby, on its blank disk */
    uint32_t copies;             /* how often it had to do that, although it had data */
    bool is_cut_off;             /* from the archive */
    enum exit_code excused_code; /* a story expects this exit code: then it is not restarted */
    struct event late_write;     /* a write of a process that is gone */
    struct event burial;         /* the process has died during its own turn */
    struct event restart;        /* a supervisor starts it again */
};

void sim_host_init(struct sim_host *h, struct sim *sim, uint32_t index, enum sim_host_kind kind);
void sim_host_done(struct sim_host *h);

bool sim_host_is_up(const struct sim_host *h); /* it has a live process */
struct node *sim_host_node(const struct sim_host *h);
const struct keyring_owner *sim_host_encryption(const struct sim_host *h); /* NULL: none */
/* The node's internal state as of now. NULL: the host has no node, or one that is closing. */
const struct node_window *sim_host_window(const struct sim_host *h);

/* Starts the daemon. False: it failed to start, and exit_text says why. */
bool sim_host_start(struct sim_host *h);
void sim_host_start_later(struct sim_host *h, uint64_t after_us);

void sim_host_terminate(struct sim_host *h); /* SIGTERM */
void sim_host_kill(struct sim_host *h);      /* kill -9 */
void sim_host_cut_power(struct sim_host *h);
void sim_host_give_power(struct sim_host *h);
void sim_host_pause(struct sim_host *h);
void sim_host_resume(struct sim_host *h);
void sim_host_wipe(struct sim_host *h); /* blanks the disk; no process may run */

/* For a spare host, or one whose member was removed: from its next start on it joins as this
 * member. */
void sim_host_adopt(struct sim_host *h, uint64_t cluster_id, uint64_t member_id);

/* The world no longer expects anything from the host. */
void sim_host_retire(struct sim_host *h);

/* Whether the host is rightly down for good: it waits for another member to replace it. */
bool sim_host_is_excused(const struct sim_host *h);

/* Whether the host is a member that is not excused, so that it must serve in the end. */
bool sim_host_must_serve(const struct sim_host *h);

/* Whether faults explain how its last process ended. */
bool sim_host_may_end_so(const struct sim_host *h);

/* Kills the process during its nth blocking call or LMDB commit from now. */
void sim_host_kill_within(struct sim_host *h, uint64_t nth, bool with_power);
/* Cancels sim_host_kill_within. */
void sim_host_spare(struct sim_host *h);

/* For proc.c: the process has died during its own call. */
void sim_host_on_death(struct sim_host *h);

/* For a clients' host: its process, which any number of clients share. */
struct io *sim_host_io(struct sim_host *h);

#endif
