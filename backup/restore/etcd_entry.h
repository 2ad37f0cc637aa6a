/* etcd_entry.h: translates an entry of etcd's log to the log entry with the same effect here.
 *
 * Members translate their logs separately, and Raft takes entries with the same index and term to
 * be identical. The result therefore depends only on the entry and on values that all members
 * share.
 *
 * Changes to members, alarms, users and roles are refused, except for enabling authentication.
 * Their effect differs between etcd's versions, and it decides which later entries are rejected.
 *
 * Thread:   any.
 * Errors:   false, with the reason in `error`. */
#ifndef BACKUP_RESTORE_ETCD_ENTRY_H
#define BACKUP_RESTORE_ETCD_ENTRY_H

#include "backup/restore/etcd_log.h"

struct etcd_entry_options {
    uint64_t auth_revision;  /* of etcd's database */
    int64_t lease_ttl_min_s; /* etcd raises a shorter TTL when it applies the grant */
};

/* Appends the encoded entry (proto/entry.h) to `to`. Running out of space there is an error. */
bool etcd_entry_translate(const struct etcd_entry *entry, const struct etcd_entry_options *options,
                          struct buffer *to, struct error *error) MUST_USE;

/* Whether the entry is a put, a delete or a transaction. */
bool etcd_entry_writes_keys(const struct etcd_entry *entry);

#endif
