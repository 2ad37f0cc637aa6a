/* host.h: a simulated machine, with an address, a disk and at most one process.
 *
 * A node's host runs holdfastd's daemon (server/daemon/daemon.h). A client host has no disk, and
 * all of its clients share one process. */
#ifndef TESTS_SIM_HOST_H
#define TESTS_SIM_HOST_H

#include "base/error.h"
#include "server/daemon/daemon.h"
#include "server/node/inspect.h"
#include "tests/sim/proc.h"

enum { SIM_CLIENT_PORT = 2379, SIM_PEER_PORT = 2380, SIM_PEER_PORTS = 2, SIM_URL_BYTES = 32 };

enum sim_host_kind { SIM_HOST_NODE, SIM_HOST_CLIENTS, SIM_HOST_STANDBY };

/* The kind of damage to the host's durable data. */
enum sim_damage {
    DAMAGE_NONE,
    DAMAGE_JOURNAL, /* detected at the next start */
    DAMAGE_STORE,   /* detected when the row is next read */
    DAMAGE_VOTE,    /* the member must be replaced */
    DAMAGE_BLANK,   /* until it may vote under a new ID */
};

/* The disk faults in effect. */
struct sim_disk_faults {
    uint64_t stalled_until_us;
    uint32_t slow_us;          /* added to each operation */
    uint32_t journal_slow_us;  /* added to asynchronous operations only, which flushes overtake */
    uint32_t write_errors_ppm; /* EIO */
    uint32_t read_errors_ppm;
    bool is_full;      /* ENOSPC */
    bool is_half_full; /* a snapshot gets ENOSPC if there is another store with data */
    bool has_failed;   /* it has failed at least once, which justifies some exit codes */
    bool was_full;
    bool has_refused_snapshot;
};

struct sim_host {
    struct sim *sim;
    uint32_t index;
    bool is_node;    /* has a disk and runs the daemon */
    bool is_standby; /* a node in the second region */
    char name[16];
    struct io_addr client_addr;
    struct io_addr peer_addr;
    struct fake_disk *disk;
    struct sim_disk_faults disk_faults;
    char store_path[SIM_PATH_BYTES];
    struct prng disk_rng;
    struct prng crash_rng;
    struct prng job_rng;
    int64_t clock_offset_ms; /* of the wall clock */
    int64_t clock_drift_ppm; /* of both clocks */
    uint32_t fsync_us;       /* added to each durable write, sync and LMDB commit (timing.h) */
    uint64_t job_sync_us;    /* what the running job has spent on those */
    uint32_t busy_us;        /* added to each turn, to simulate a request flood */

    bool runs_next_release; /* release.h */
    bool has_power;
    uint32_t epoch;       /* of the kernel; incremented at each power loss */
    uint32_t start_count; /* processes started so far */
    struct sim_proc *proc;
    struct daemon *daemon; /* NULL: not running */
    struct options flags;
    struct node_debug_state *window; /* as of the last sim_host_inspect */
    uint64_t memtable_bytes_max;     /* scenario override; 0: chosen by the seed */
    uint64_t memtable_growth_bytes;  /* only with that override */
    uint32_t window_entries_max;     /* scenario override; 0: 8192 */
    uint64_t responses_bytes_max;    /* scenario override; 0: the default */
    struct keyspace_slices slices;   /* likewise */
    uint64_t snapshot_bytes_per_s;   /* likewise */
    uint32_t snapshot_chunk_bytes;   /* likewise */
    uint64_t dirty_bytes_max;        /* likewise */
    uint64_t log_archive_bytes_max;  /* likewise */
    uint32_t compact_rows_max;       /* likewise */
    uint32_t lease_checkpoint_ms;    /* likewise */
    int64_t disk_space_bytes;        /* set by a scenario before the start; 0: not monitored */
    bool is_serving;
    bool is_stopping; /* SIGTERM was sent */
    enum sim_damage damage;
    bool is_reverted;                  /* it has an old copy of its disk, and may break promises */
    bool has_diverged;                 /* a scenario has changed its state hash; until its repair */
    bool was_repairing;                /* at some point since it was damaged */
    bool is_used;                      /* a current or future member: not spare or removed */
    uint64_t member_id;                /* 0: not known yet */
    bool could_vote;                   /* it has been allowed to vote as this member */
    struct raft_config_at last_config; /* in force at the end of its last turn */
    struct assignment join;     /* the ID for a blank disk; cluster_id 0: it has only its flags */
    struct node_record *record; /* at its last start */
    uint8_t incarnation[INCARNATION_BYTES]; /* of the directory that it last opened; 0: wiped */
    uint8_t next_incarnation[INCARNATION_BYTES];   /* of the last one built for it */
    char peer_urls[SIM_PEER_PORTS][SIM_URL_BYTES]; /* it listens on all of these */
    bool starts_again;                             /* restart it once it has exited */
    bool wants_power_cut;                          /* cut the power when the process dies */
    uint64_t start_crash_after; /* as in sim_host_kill_within, from the start; 0: never */
    enum exit_code exit_code;   /* of the last process that exited on its own */
    struct error exit_text;
    enum lifecycle_event_kind exit_event; /* with EXIT_CODE_RESTART */
    bool was_stranded;          /* blank and leaderless at its exit (server/standby/rejoin.h) */
    bool has_damaged_copy;      /* that process was a standby's, and could not open its data */
    staged_restore_fn *restore; /* for --if-empty=restore */
    uint32_t
        compress_bytes_max; /* 0 by default, since scenarios fill logs and links with padding */
    void (*on_replaced)(void *owner); /* a transition has replaced its directory; may be NULL */
    void *owner;
    bool changes_role;           /* it may restart as a standby, or as a member again */
    bool lacks_copy;             /* it must be bootstrapped as a standby, from a blank disk */
    uint32_t copies;             /* how often it had to discard its data for that */
    bool has_other_history;      /* a scenario lets it begin one, which the checkers ignore */
    bool is_cut_off;             /* from the archive */
    bool is_cut_off_from_second; /* from the second repository, which only scenarios add */
    bool is_cut_off_from_witness;
    bool is_repository_hung; /* its repository jobs wait, even if they are cancelled */
    bool drops_join_queries; /* those that are sent to it */
    const char *stale_url;   /* join queries for this URL reach it, as through stale DNS; or NULL */
    uint32_t repository_call_us;       /* the latency of each call to it */
    uint32_t lookup_ms;                /* each repository or witness job first waits for DNS */
    bool cannot_list_log;              /* the rest of the repository works for it */
    uint32_t promotion_sent;           /* like the next, as a standby */
    uint32_t record_sent;              /* the number of the last timeline record that it has put */
    bool is_throttled;                 /* the repository delays or rejects many of its calls */
    bool is_read_only;                 /* the repository denies its puts */
    bool has_late_puts;                /* its puts time out, and may take effect later */
    enum exit_code expected_exit_code; /* expected by a scenario; suppresses the restart */
    struct event late_write;           /* lands the writes of a dead process */
    struct event reap_event;           /* cleans up after a process that died in its own turn */
    struct event restart;              /* simulates a supervisor */
};

void sim_host_init(struct sim_host *h, struct sim *sim, uint32_t index, enum sim_host_kind kind);
void sim_host_done(struct sim_host *h);

bool sim_host_is_up(const struct sim_host *h); /* true if its process is alive */
struct node *sim_host_node(const struct sim_host *h);
const struct operator_keys *sim_host_encryption(const struct sim_host *h); /* NULL: none */
/* Returns the node's current internal state, or NULL if there is no node or it is closing. */
const struct node_debug_state *sim_host_inspect(const struct sim_host *h);

/* Returns the member that leads the highest term, or NULL. */
struct sim_host *sim_leader(const struct sim *sim);

/* For host.c: sets the usual flags, followed by this NULL-terminated list, which may be NULL. */
void sim_host_flags_parse(struct sim_host *h, const char *const *more);

/* Replaces the flags by the usual ones, followed by this NULL-terminated list. The host must have
 * no process. */
void sim_host_flags_override(struct sim_host *h, const char *const *flags);

/* Gives the host the production limits for deletes, flushes and snapshots. With the usual tiny
 * ones, deletes pause and every few writes wait for a flush. The host must have no process. */
void sim_host_use_real_limits(struct sim_host *h);

/* Starts the daemon. Returns false on failure, with the reason in exit_text. */
bool sim_host_start(struct sim_host *h);
void sim_host_start_later(struct sim_host *h, uint64_t after_us);

void sim_host_terminate(struct sim_host *h); /* SIGTERM */
void sim_host_kill(struct sim_host *h);      /* kill -9 */
void sim_host_cut_power(struct sim_host *h);
void sim_host_power_on(struct sim_host *h);
void sim_host_pause(struct sim_host *h);
void sim_host_resume(struct sim_host *h);
void sim_host_wipe(struct sim_host *h); /* blanks the disk; the host must have no process */

/* Makes a spare or retired host join as this member at its next start. */
void sim_host_assign_member(struct sim_host *h, uint64_t cluster_id, uint64_t member_id);

/* Returns what the host's node is waiting for (server/cluster/waiting.h), or "". Valid until the
 * next call. */
const char *sim_host_waits_for(const struct sim_host *h);

/* Marks the host as unused, so that the checkers expect nothing from it. */
void sim_host_retire(struct sim_host *h);

/* Returns true if the host may stay down: it is unused, or its member awaits replacement. */
bool sim_host_may_stay_down(const struct sim_host *h);

/* Returns true if the host is a member that must eventually serve clients. */
bool sim_host_must_serve(const struct sim_host *h);

/* Returns true if the injected faults justify the last exit code. */
bool sim_host_exit_is_justified(const struct sim_host *h);

/* Kills the process during its nth blocking call or LMDB commit from now. */
void sim_host_kill_within(struct sim_host *h, uint64_t nth, bool with_power);
/* Cancels sim_host_kill_within. */
void sim_host_cancel_kill(struct sim_host *h);

/* For proc.c: reports that the process died in the middle of one of its own calls. */
void sim_host_on_death(struct sim_host *h);

/* Returns the io of a client host's process, which any number of clients share. */
struct io *sim_host_io(struct sim_host *h);

/* Sets promotion_sent or record_sent, if the name is that of a timeline record. */
void sim_host_note_put(struct sim_host *h, const char *name);

#endif
