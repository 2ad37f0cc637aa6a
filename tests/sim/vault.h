/* vault.h: the repository of a simulated cluster's archive, in memory, and the check of what it is
 * good for.
 *
 * While there are faults, it is sometimes away, refuses a call, or loses the answer to a call that
 * it has carried out. A put is atomic, as a repository promises.
 *
 * Owner:  the caller.
 * Thread: the world's. */
#ifndef TESTS_SIM_VAULT_H
#define TESTS_SIM_VAULT_H

#include "server/backup/base.h"
#include "server/backup/fail.h"
#include "server/repository/repository.h"
#include "tests/sim/sim.h"

struct vault;

/* NULL: the members of this seed have no archive. */
struct vault *vault_new(struct sim *sim);
void vault_free(struct vault *vault);

/* For daemon_options: opens the vault of the present process' world. */
enum repository_err vault_open(struct repository **ret_repository, const char *url,
                               char detail[REPOSITORY_DETAIL_BYTES]);

/* From now on every call succeeds, or may fail again. */
void vault_heal(struct vault *vault);
void vault_strike(struct vault *vault);

/* In some runs the vault is restored from a backup of its own: it loses its newest objects, and has
 * again what was removed since then. */
void vault_set_back(struct vault *vault);
/* It has the first objects only, as many as it had when vault_puts said so. */
void vault_lose(struct vault *vault, uint64_t puts);
uint64_t vault_puts(const struct vault *vault);

enum vault_harm {
    VAULT_WELL,
    VAULT_KILL_BEFORE, /* the process dies, and its object is not stored */
    VAULT_KILL_AFTER,  /* it is stored, and the process dies */
    VAULT_AWAY,        /* this call of a member fails, and so do all later ones */
    VAULT_SLOW,        /* this put and all later ones are answered after seconds */
    VAULT_FULL,        /* this put and all later ones are refused */
    VAULT_TAKEN,       /* this put and all later ones find their names occupied */
};

/* The harm begins when a member puts an object whose name contains `part`, which is borrowed. It
 * lasts until the next trap is set. */
void vault_trap(struct vault *vault, enum vault_harm harm, const char *part);
uint64_t vault_trapped(const struct vault *vault); /* puts that have met the trap */
uint64_t vault_races(const struct vault *vault);   /* puts of a name that another host had put */
/* For proc.c: how long the job that has just run waits for the vault, which may be NULL. */
uint64_t vault_delay_take(struct vault *vault);

/* The last name that contains `part`, after so many of them are skipped; "": there is none. */
struct place_name vault_name(const struct vault *vault, const char *part, size_t skipped);
size_t vault_objects(const struct vault *vault);
/* The object has to exist. The offset of the bit's byte wraps around. */
void vault_remove(struct vault *vault, const char *name);
void vault_flip(struct vault *vault, const char *name, uint64_t offset);

/* What a tool outside the cluster has. No trap is in its way. The caller closes both. */
struct repository *vault_reader_open(struct vault *vault);
struct loop *vault_loop_open(void);

/* Where a line forks off another one, it names another state than there was. */
void vault_forge_forks(struct vault *vault);

/* Plants junk at the next segment names of the timeline that the first cluster writes. */
void vault_plant_segments(const struct sim *sim);

/* Now and then, puts segments of the log together. Faults interrupt that. */
void vault_merge(struct vault *vault);

/* How many lines there are, and how many complete states. */
size_t vault_lines(const struct vault *vault);
size_t vault_states(const struct vault *vault);

/* Makes a store in the directory from the newest complete state. False: there is none yet, or the
 * vault does not answer. */
struct cipher_keys;
bool vault_store_make(struct vault *vault, const char *dir, const struct cipher_keys *keys,
                      struct base *ret_base) __attribute__((warn_unused_result));

/* Everything that the members have applied is in the vault, behind a complete state. */
bool vault_is_level(const struct sim *sim);

/* The newest cluster can be restored. */
bool vault_has_state(const struct sim *sim);

/* How far the leader knows the vault to be; 0: nobody leads. */
uint64_t vault_index(const struct sim *sim);

/* The last entry that whoever follows the log can read; 0: none. Nothing is in the way of this
 * look. */
uint64_t vault_end(const struct sim *sim);
/* The same of the line that the first cluster writes, including the tails of demoted members. */
uint64_t vault_first_end(const struct sim *sim);

/* ---- vault_restore.c ---- */

struct vault_restored {
    bool is_ok;
    bool has_promise; /* it failed, and named a revision that can be restored */
    uint64_t index;
    int64_t revision;
    char said[3 * BACKUP_DETAIL_BYTES]; /* warnings, and why it failed */
};

/* Restores the newest moment. The run fails if the state differs from the members' at that index,
 * if a failure does not say what can still be restored, or if that is not true. */
struct vault_restored vault_restore(struct sim *sim);

/* Restores the newest moment, and compares the state with the members' at that index. Then damages
 * the vault, and restores again. */
void vault_check(struct sim *sim);

#endif
