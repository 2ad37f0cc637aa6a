/* fake_repository.h: the repository of a simulated cluster's archive, in memory, and the check of
 * what it is good for.
 *
 * While there are faults, it is sometimes away, refuses a call, or loses the answer to a call that
 * it has carried out. A put is atomic, as a repository promises.
 *
 * Owner:  the caller.
 * Thread: the world's. */
#ifndef TESTS_SIM_FAKE_REPOSITORY_H
#define TESTS_SIM_FAKE_REPOSITORY_H

#include "base/error.h"
#include "server/backup/format/base.h"
#include "server/backup/repository/repository.h"
#include "tests/sim/sim.h"

struct fake_repository;

/* NULL: the members of this seed have no archive. */
struct fake_repository *fake_repository_new(struct sim *sim);
void fake_repository_free(struct fake_repository *fake_repository);

/* For daemon_options: opens the vault of the present process' world. */
enum repository_err fake_repository_open(struct repository **ret_repository, const char *url,
                                         struct error *error);

/* From now on every call succeeds, or may fail again. */
void fake_repository_heal(struct fake_repository *fake_repository);
void fake_repository_strike(struct fake_repository *fake_repository);

/* In some runs the vault is restored from a backup of its own: it loses its newest objects, and has
 * again what was removed since then. */
void fake_repository_set_back(struct fake_repository *fake_repository);
/* It has the first objects only, as many as it had when fake_repository_puts said so. */
void fake_repository_lose(struct fake_repository *fake_repository, uint64_t puts);
uint64_t fake_repository_puts(const struct fake_repository *fake_repository);

enum fake_repository_harm {
    FAKE_REPOSITORY_WELL,
    FAKE_REPOSITORY_KILL_BEFORE, /* the process dies, and its object is not stored */
    FAKE_REPOSITORY_KILL_AFTER,  /* it is stored, and the process dies */
    FAKE_REPOSITORY_AWAY,        /* this call of a member fails, and so do all later ones */
    FAKE_REPOSITORY_SLOW,        /* this put and all later ones are answered after seconds */
    FAKE_REPOSITORY_FULL,        /* this put and all later ones are refused */
    FAKE_REPOSITORY_TAKEN,       /* this put and all later ones find their names occupied */
};

/* The harm begins when a member puts an object whose name contains `part`, which is borrowed. It
 * lasts until the next trap is set. */
void fake_repository_trap(struct fake_repository *fake_repository, enum fake_repository_harm harm,
                          const char *part);
uint64_t fake_repository_trapped(
    const struct fake_repository *fake_repository); /* puts that have met the trap */
uint64_t fake_repository_races(
    const struct fake_repository *fake_repository); /* puts of a name that another host had put */
/* For proc.c: how long the job that has just run waits for the vault, which may be NULL. */
uint64_t fake_repository_delay_take(struct fake_repository *fake_repository);

/* The last name that contains `part`, after so many of them are skipped; "": there is none. */
struct object_path fake_repository_name(const struct fake_repository *fake_repository,
                                        const char *part, size_t skipped);
size_t fake_repository_objects(const struct fake_repository *fake_repository);
/* The object has to exist. The offset of the bit's byte wraps around. */
void fake_repository_remove(struct fake_repository *fake_repository, const char *name);
void fake_repository_flip(struct fake_repository *fake_repository, const char *name,
                          uint64_t offset);

/* What a tool outside the cluster has. No trap is in its way. The caller closes both. */
struct repository *fake_repository_reader_open(struct fake_repository *fake_repository);
struct loop *fake_repository_loop_open(void);

/* Where a line forks off another one, it names another state than there was. */
void fake_repository_forge_forks(struct fake_repository *fake_repository);

/* Plants junk at the next segment names of the timeline that the first cluster writes. */
void fake_repository_plant_segments(const struct sim *sim);

/* Now and then, puts segments of the log together. Faults interrupt that. */
void fake_repository_merge(struct fake_repository *fake_repository);

/* How many lines there are, and how many complete states. */
size_t fake_repository_timelines(const struct fake_repository *fake_repository);
size_t fake_repository_states(const struct fake_repository *fake_repository);

/* Makes a store in the directory from the newest complete state. False: there is none yet, or the
 * vault does not answer. */
struct cipher_keys;
bool fake_repository_store_make(struct fake_repository *fake_repository, const char *dir,
                                const struct cipher_keys *keys, struct base *ret_base) MUST_USE;

/* Everything that the members have applied is in the vault, behind a complete state. */
bool fake_repository_is_level(const struct sim *sim);

/* The newest cluster can be restored. */
bool fake_repository_has_state(const struct sim *sim);

/* How far the leader knows the vault to be; 0: nobody leads. */
uint64_t fake_repository_index(const struct sim *sim);

/* The last entry that whoever follows the log can read; 0: none. Nothing is in the way of this
 * look. */
uint64_t fake_repository_end(const struct sim *sim);
/* The same of the line that the first cluster writes, including the tails of demoted members. */
uint64_t fake_repository_first_end(const struct sim *sim);

/* ---- fake_repository_restore.c ---- */

struct fake_repository_restored {
    bool is_ok;
    bool has_promise; /* it failed, and named a revision that can be restored */
    uint64_t index;
    int64_t revision;
    char said[3 * sizeof(struct error)]; /* warnings, and why it failed */
};

/* Restores the newest moment. The run fails if the state differs from the members' at that index,
 * if a failure does not say what can still be restored, or if that is not true. */
struct fake_repository_restored fake_repository_restore(struct sim *sim);

/* Restores the newest moment, and compares the state with the members' at that index. Then damages
 * the vault, and restores again. */
void fake_repository_check(struct sim *sim);

#endif
