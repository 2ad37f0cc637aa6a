/* seed.h: the data directory of a node that is no member, from the archive: a standby, or a fork,
 * which shows a past moment.
 *
 * Thread:   one at a time; blocking.
 * Errors:   false, and `detail` says what is wrong and what to do. Nothing is left then. */
#ifndef SERVER_ARCHIVE_SEED_H
#define SERVER_ARCHIVE_SEED_H

#include "server/archive/moment.h"

struct seed_options {
    const char *url;
    const struct backup_keys *keys; /* NULL: the archive is not encrypted */
    const char *cluster;            /* "": the only one in the repository */
    const char *data_dir;
    const char *encryption_key; /* of the data directory, as for keyring_owner_read; "": none */
    struct raft_pos min_pos;    /* a standby refuses an older base backup */
};

/* The newest complete state, from which a standby goes on. *ret_is_early: there is none yet, or the
 * repository does not answer. */
bool seed_standby(const struct seed_options *options, bool *ret_is_early,
                  char detail[BACKUP_DETAIL_BYTES]) __attribute__((warn_unused_result));

/* A moment (moment.h), or the name of a mark. The history since the complete state before it can be
 * read, too. */
bool seed_fork(const struct seed_options *options, const char *moment, uint64_t now_ms,
               char detail[BACKUP_DETAIL_BYTES]) __attribute__((warn_unused_result));

#endif
