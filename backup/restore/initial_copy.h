/* initial_copy.h: builds member.next for a standby or a fork, from the archive.
 *
 * Thread:   one at a time; blocking.
 * Errors:   false, with a message and a hint in `error`. Nothing is left on disk. */
#ifndef BACKUP_RESTORE_INITIAL_COPY_H
#define BACKUP_RESTORE_INITIAL_COPY_H

#include "backup/restore/recovery_target.h"
#include "base/error.h"

struct membership_urls;
struct operator_keys;

struct initial_copy_options {
    const char *url;
    const struct backup_keys *keys; /* NULL: the archive is not encrypted */
    const char *cluster;            /* "": the only one in the repository */
    const char *member_dir;
    const char *encryption_key; /* of the data directory, as for operator_keys_read; "": none */
    const struct operator_keys *operator_keys; /* as in directory.h */
    struct lineage_pos replaces; /* the copy must be later than this; zero: an initial copy */
    const struct membership_urls *own_peer; /* of a blank node; NULL: it is not a new standby */
};

/* Returns the base backup that initial_copy_standby would copy. Without a readable timeline record,
 * its lineage is zero, so it replaces nothing. */
struct lineage_pos initial_copy_newest_base(const struct catalog *c);

/* Copies the newest base backup. Sets *ret_can_retry if there is none yet, if the repository is
 * unreachable, or if it is faulty (probe.h) and this would be a new standby. */
bool initial_copy_standby(const struct initial_copy_options *options, struct lineage_pos *ret_made,
                          bool *ret_can_retry, struct error *error) MUST_USE;

/* `target` is a recovery target (recovery_target.h) or the name of a restore point. The fork also
 * has the epoch since the preceding base backup. Sets *ret_can_retry if the repository is
 * unreachable. */
bool initial_copy_fork(const struct initial_copy_options *options, const char *target,
                       uint64_t now_ms, bool *ret_can_retry, struct error *error) MUST_USE;

/* Whether the repository responds, and has no cluster at all. */
bool initial_copy_has_no_source(const struct initial_copy_options *options);

#endif
