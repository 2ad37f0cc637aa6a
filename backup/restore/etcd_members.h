/* etcd_members.h: reads the membership from an etcd database, and checks it against etcd's log.
 *
 * Thread:   one at a time; blocking.
 * Bounds:   those of struct membership.
 * Errors:   false, with a message in `error`. */
#ifndef BACKUP_RESTORE_ETCD_MEMBERS_H
#define BACKUP_RESTORE_ETCD_MEMBERS_H

#include "backup/restore/etcd_log.h"
#include "state/members/membership.h"
#include "storage/snapshot/etcd_file.h"

/* `m` must be initialised and empty. Fails unless it then includes the log's own member, and
 * matches the log's configuration if that is known. */
bool etcd_members_read(struct etcd_file *file, const struct etcd_log *log, struct membership *m,
                       struct error *error) MUST_USE;

/* If this member is one of two voters and the other has not published its name, makes that one a
 * learner until it has caught up, as `member add` would. Its blank disk may not vote, so there
 * could otherwise be no leader to admit it. */
void etcd_members_defer_unstarted(struct membership *m, uint64_t own_id);

/* Whether the entry is a configuration change whose result `m` already shows. */
bool etcd_members_reflect(const struct membership *m, const struct etcd_entry *entry);

#endif
