/* bootstrap.h: the data directory of a node that is no member, from the archive: a standby, or a
 * fork, which shows a past moment.
 *
 * Thread:   one at a time; blocking.
 * Errors:   false, and `error` says what is wrong and what to do. Nothing is left then. */
#ifndef SERVER_BACKUP_RESTORE_BOOTSTRAP_H
#define SERVER_BACKUP_RESTORE_BOOTSTRAP_H

#include "base/error.h"
#include "server/backup/restore/recovery_target.h"

struct bootstrap_options {
    const char *url;
    const struct backup_keys *keys; /* NULL: the archive is not encrypted */
    const char *cluster;            /* "": the only one in the repository */
    const char *data_dir;
    const char *encryption_key;  /* of the data directory, as for keyring_owner_read; "": none */
    struct history_pos replaces; /* a standby's copy must be later than this; zero: a first copy */
};

/* The base backup that bootstrap_standby would copy. Without a readable timeline record its history
 * is zero, which replaces nothing. */
struct history_pos seed_newest_base(const struct catalog *c);

/* The newest complete state, from which a standby goes on. *ret_is_early: there is none yet, or the
 * repository does not answer. */
bool bootstrap_standby(const struct bootstrap_options *options, struct history_pos *ret_made,
                       bool *ret_is_early, struct error *error) MUST_USE;

/* A moment (recovery_target.h), or the name of a mark. The history since the complete state before
 * it can be read, too. */
bool bootstrap_fork(const struct bootstrap_options *options, const char *target, uint64_t now_ms,
                    struct error *error) MUST_USE;

#endif
