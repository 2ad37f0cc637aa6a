/* fault.h: a fault plan, derived from the seed and the profile. It can be printed, and individual
 * faults can be left out.
 *
 * Faults stay within what the design promises to tolerate. A member counts as damaged if its
 * durable data is corrupt or lost, or if it may not vote yet. At most a minority of the voters is
 * damaged at a time, in every configuration that a leader may be using or that a pending change may
 * produce (fault_budget.c). All other faults are temporary: processes restart, partitions heal and
 * disks regain free space. All nodes may lose power simultaneously. Each fault has its own random
 * stream, so leaving one out does not change the others. */
#ifndef TESTS_SIM_FAULT_H
#define TESTS_SIM_FAULT_H

#include <stdio.h>

#include "tests/sim/host.h"

enum sim_fault_kind {
    FAULT_KILL,
    FAULT_KILL_WITHIN, /* during a blocking call or an LMDB commit */
    FAULT_KILL_ALL,
    FAULT_TERMINATE,
    FAULT_POWER,
    FAULT_POWER_WITHIN,
    FAULT_POWER_LATE, /* kill -9, restart, acknowledgements, then a power loss */
    FAULT_POWER_ALL,
    FAULT_PAUSE,
    FAULT_PAUSE_LEADER,
    FAULT_KILL_LEADER,
    FAULT_ISOLATE,
    FAULT_ISOLATE_LEADER,
    FAULT_HALVES,
    FAULT_ONE_WAY,
    FAULT_RING,
    FAULT_BRIDGE,
    FAULT_CLIENTS_CUT,
    FAULT_SLOW_LINKS,
    FAULT_OLD_ECHOES, /* a leader that can no longer send still receives late responses */
    FAULT_LOSS,
    FAULT_CLOG,
    FAULT_RESET,
    FAULT_DISK_STALL,
    FAULT_DISK_SLOW,
    FAULT_DISK_ERRORS,
    FAULT_DISK_FULL,
    FAULT_CLOCK_JUMP,
    FAULT_ROT,        /* flips bits in the durable part of the journal */
    FAULT_LOST_WRITE, /* a lost or misdirected write in the same part */
    FAULT_ROW,        /* flips a bit in a key or value of the store */
    FAULT_LOSE_VOTE,  /* damages both slots of term and vote */
    FAULT_WIPE,       /* a blank disk under the old name */
    FAULT_ZONE_POWER, /* a minority loses power simultaneously */
    FAULT_ZONE_CUT,
    FAULT_MID_SNAPSHOT, /* a fault while a lagging member receives a snapshot */
    /* Operations, retried until they succeed or the fault expires. `size` selects the variant. */
    FAULT_MEMBER_ADD,
    FAULT_MEMBER_PROMOTE,
    FAULT_MEMBER_DEMOTE,
    FAULT_MEMBER_REMOVE,
    FAULT_MEMBER_JOINT,   /* several changes at once */
    FAULT_MEMBER_REPLACE, /* replaces a member that lost its disk; retried until it succeeds */
    FAULT_MEMBER_URLS,
    FAULT_TRANSFER,
    FAULT_HALF_FULL, /* no space for a snapshot next to the store */
    FAULT_KINDS
};

enum { SIM_FAULTS_MAX = 256 };

struct sim_fault {
    uint64_t at_us;
    uint64_t for_us;
    enum sim_fault_kind kind;
    uint32_t nodes; /* one bit per node */
    uint64_t size;  /* a delay or a count, depending on the kind */
    bool is_left_out;
};

struct sim_plan {
    struct sim_fault faults[SIM_FAULTS_MAX]; /* in chronological order */
    uint32_t count;
};

const char *sim_fault_name(enum sim_fault_kind kind);

struct sim_profile {
    const char *name;
    const char *about;
    bool has_operator; /* operator/random.h runs it, and the other fields are unused */
    bool is_wan;
    bool has_lease_keys; /* in every run */
    bool has_witness;    /* a zone is then a site: the nodes with odd or with even numbers */
    uint32_t faults_per_minute;
    uint32_t drift_ppm;
    uint32_t spare_count; /* hosts for members that are added later */
    uint32_t log_entries; /* retained for absent members; 0: the default */
    bool is_snapshot_slow;
    uint8_t weights[FAULT_KINDS];
};

/* Returns NULL if no profile has this name. */
const struct sim_profile *sim_profile_find(const char *name);
void sim_profiles_print(FILE *to);

/* `percent` scales the profile's fault rate. */
void sim_plan_make(struct sim_plan *plan, const struct sim_profile *profile, uint32_t percent,
                   uint64_t seed, uint32_t node_count, uint64_t from_us, uint64_t to_us);
void sim_plan_print(const struct sim_plan *plan, FILE *to);

struct sim_nemesis;

/* Schedules the plan's faults. `plan` is copied. */
struct sim_nemesis *sim_nemesis_new(struct sim *sim, const struct sim_plan *plan);
void sim_nemesis_free(struct sim_nemesis *n);

/* Clears all faults: heals partitions, restarts stopped nodes and cancels the rest of the plan. */
void sim_nemesis_heal(struct sim_nemesis *n);

/* Does the same only for these nodes (one bit each), and for their links to each other and to the
 * clients. The other faults that are in effect then last until sim_nemesis_heal. */
void sim_nemesis_heal_only(struct sim_nemesis *n, uint32_t nodes);

/* Returns the nodes (one bit each) whose fault has begun and not ended. */
uint32_t sim_nemesis_targets(const struct sim_nemesis *n);

/* Flips a bit in one of the store's trees, if that has a row. The host must have no process. */
void fault_damage_row(struct sim_host *h, uint64_t tree_number, struct prng *rng);

#endif
