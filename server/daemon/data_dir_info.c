#include "server/daemon/data_dir_info.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#include "command.pb-c.h"
#include "proto/entry.h"
#include "proto/pb_arena.h"
#include "state/keyspace/compressed.h"
#include "state/lifecycle/record.h"
#include "state/machine/succession.h"
#include "state/members/bootstrap.h"
#include "state/members/epoch.h"
#include "state/members/membership_change.h"
#include "storage/disk/repair_marker.h"
#include "storage/journal/journal.h"
#include "storage/store/peek.h"

enum {
    ARENA_BYTES_MAX = 256 << 20,
    SEGMENT_BYTES = 16 << 20, /* a journal's own segment size takes precedence */
    SEGMENTS_MAX = 1024,
    ENTRIES_SCANNED = 1000, /* to find the newest keys */
};

static void refuse(struct data_dir_info *s, const char *what, const char *why)
{
    error_set(&s->why, "%s%s%s", what, why[0] ? ": " : "", why);
}

/* ---- the log ---- */

static void track_key(struct data_dir_info *s, ProtobufCBinaryData key)
{
    if (s->key_count < DATA_DIR_INFO_KEYS_MAX &&
        arena_copy(&s->arena, slice_of(key.data, key.len), &s->keys[s->key_count]))
        s->key_count++;
}

static void track_command(struct data_dir_info *s, struct slice payload)
{
    ProtobufCMessage *message;
    if (pb_arena_decode(&s->arena, &holdfastpb__command__descriptor, payload, PB_LOG_DEPTH_MAX,
                        &message) != PB_OK)
        return;
    const Holdfastpb__Command *command = (const Holdfastpb__Command *)message;
    if (command_plain_case(command) == HOLDFASTPB__COMMAND__COMMAND_PUT)
        track_key(s, command->put->key);
    else if (command->command_case == HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE)
        track_key(s, command->delete_range->key);
    else if (command_plain_case(command) == HOLDFASTPB__COMMAND__COMMAND_TXN)
        for (size_t i = 0; i < command->txn->n_success; i++)
            if (command->txn->success[i]->request_case ==
                ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
                track_key(s, command->txn->success[i]->request_put->key);
}

static void track_entries(struct data_dir_info *s, const struct journal_recovery *recovery)
{
    size_t first =
        recovery->entry_count > ENTRIES_SCANNED ? recovery->entry_count - ENTRIES_SCANNED : 0;
    for (size_t i = recovery->entry_count; i-- > first && s->key_count < DATA_DIR_INFO_KEYS_MAX;) {
        struct entry_header header;
        struct slice payload;
        size_t size;
        if (entry_decode(recovery->entries[i].bytes, &header, &payload, &size) != ENTRY_OK)
            continue;
        if (s->last_ms == 0)
            s->last_ms = header.wall_ms;
        if (header.type == RAFT_ENTRY_COMMAND)
            track_command(s, payload);
    }
}

/* A configuration is in force as soon as it is in the log (Raft §6). */
static void track_log(struct data_dir_info *s, const struct journal_recovery *recovery)
{
    s->log.terms = calloc(recovery->entry_count + 1, sizeof *s->log.terms);
    if (!s->log.terms)
        refuse(s, "out of memory", "");
    for (size_t i = 0; i < recovery->entry_count && !error_is_set(&s->why); i++) {
        const struct raft_entry *entry = &recovery->entries[i];
        local_log_add(&s->log, entry);
        if (entry->type == RAFT_ENTRY_CONFIG &&
            membership_apply(&s->members, entry_payload(entry->bytes), entry->pos.index) !=
                MEMBERSHIP_OK)
            refuse(s, "its membership cannot be read", "");
    }
}

static void read_journal(struct data_dir_info *s, struct io *io, int fd,
                         const struct node_record *record, const struct cipher_keys *keys)
{
    struct journal_options options = {
        .io = io,
        .dir_fd = fd,
        .segment_bytes = SEGMENT_BYTES,
        .segment_count_max = SEGMENTS_MAX,
        .cluster_id = record->cluster_id,
        .incarnation = slice_of(record->incarnation, INCARNATION_BYTES),
        .keys = keys->count > 0 ? keys : NULL,
        .must_exist = record_is_formed(record),
    };
    struct journal_recovery recovery;
    enum journal_err err = journal_peek(&options, s->last, &recovery);
    if (err != JOURNAL_OK) {
        refuse(s, error_is_set(&recovery.error) ? recovery.error.message : journal_strerror(err),
               "");
        return;
    }
    if (recovery.entry_count > 0)
        s->last = recovery.entries[recovery.entry_count - 1].pos;
    if (recovery.hard.commit > s->log.commit)
        s->log.commit = recovery.hard.commit;
    track_log(s, &recovery);
    track_entries(s, &recovery);
    journal_recovery_done(&recovery);
}

/* ---- store, keys and identity ---- */

static void read_store(struct data_dir_info *s, struct io *io, const struct cipher_keys *keys)
{
    struct store_peek peek = { .cipher = keys->count > 0 ? cipher_new(io, keys) : NULL,
                               .row_key = succession_row_key() };
    char path[PATH_MAX];
    enum store_err err = keys->count > 0 && !peek.cipher ? STORE_E_NOMEM
                         : layout_find_store_file(s->member_dir, path)
                             ? store_peek(path, &s->arena, &peek)
                             : STORE_E_IO;
    cipher_free(peek.cipher);
    if (err == STORE_E_GONE)
        return; /* nothing was flushed yet: everything is in the journal */
    if (err != STORE_OK) {
        refuse(s, "the store cannot be read", store_strerror(err));
        return;
    }
    const struct store_state state = peek.state;
    s->last = s->log.applied = state.applied;
    s->log.start_count = state.term_start_count;
    memcpy(s->log.starts, state.term_starts, sizeof s->log.starts);
    s->log.history = succession_row_history(peek.row);
    s->log.commit = state.applied.index;
    s->revision = state.revision;
    if (state.membership.size > 0 &&
        membership_decode(&s->members, state.membership) != MEMBERSHIP_OK)
        refuse(s, "its membership cannot be read", "");
}

/* Returns false if the directory is encrypted and its keys cannot be read. */
static bool read_keys(struct data_dir_info *s, struct io *io, int fd,
                      const struct operator_keys *master, uint32_t keys_id,
                      struct cipher_keys *ret_keys)
{
    bool is_outdated;
    enum keyring_err err = keyring_load(io, fd, master, ret_keys, &is_outdated);
    err = keyring_check(err, ret_keys, keys_id);
    if (err == KEYRING_OK || err == KEYRING_E_ABSENT)
        return true;
    s->is_inaccessible = err == KEYRING_E_WRONG_KEY;
    refuse(s, s->is_inaccessible ? "it is encrypted" : keyring_strerror(err),
           s->is_inaccessible ? "specify its key with --encryption-key" : "");
    return false;
}

static void read_directory(struct data_dir_info *s, struct io *io, int fd,
                           struct node_record *record, const struct operator_keys *master)
{
    struct cipher_keys keys = { 0 };
    struct repair_marker marker;
    int err = record_load(io, fd, record);
    if (err != 0) {
        refuse(s, err == -ENOENT ? "the data directory is empty" : record_strerror(err), "");
        return;
    }
    s->cluster_id = s->log.cluster_id = record->cluster_id;
    s->member_id = record->member_id;
    s->has_split_brain = record->split_brain.count > 0;
    if (!record_has_joined(record))
        s->initial_voters = bootstrap_voter_count(
            slice_of(record->bootstrap, record->bootstrap_bytes), record->member_id);
    if (repair_marker_load(io, fd, &marker) != REPAIR_MARKER_OK || marker.state != REPAIR_NONE) {
        refuse(s, "it is damaged and awaiting repair from other members", "");
        return;
    }
    if (record_is_blank(record) || record->state == STATE_RESTORED) {
        refuse(s, "it is blank, or was restored and has not been part of a cluster since",
               "start all of its initial members, or restore again with fewer of them");
        return;
    }
    if (!read_keys(s, io, fd, master, record->keys_id, &keys))
        return;
    read_store(s, io, &keys);
    if (!error_is_set(&s->why))
        read_journal(s, io, fd, record, &keys);
}

void data_dir_inspect(struct data_dir_info *s, struct io *io, const char *dir,
                      const struct operator_keys *master)
{
    static struct node_record record;
    *s = (struct data_dir_info){ .dir = dir };
    membership_init(&s->members);
    arena_init(&s->arena, ARENA_BYTES_MAX);
    struct error ignored;
    int fd = layout_find_member_dir(dir, s->member_dir, &ignored)
                 ? io->ops->dir_open(io, AT_FDCWD, s->member_dir, 0)
                 : -ENAMETOOLONG;
    if (fd < 0) {
        refuse(s, "it cannot be opened", strerror(-fd));
        return;
    }
    s->is_inaccessible = layout_has_etcd_data(s->member_dir);
    if (s->is_inaccessible) {
        refuse(s, "it has etcd's data", "start holdfastd on it once to convert it");
        io->ops->file_close(io, fd);
        return;
    }
    int lock_fd = io->ops->file_lock(io, fd, LAYOUT_LOCK_FILE);
    if (lock_fd >= 0) {
        read_directory(s, io, fd, &record, master);
        io->ops->file_close(io, lock_fd);
    } else {
        s->is_inaccessible = lock_fd == -EWOULDBLOCK;
        refuse(s,
               s->is_inaccessible ? "the data directory is in use by another process"
                                  : "it cannot be locked",
               s->is_inaccessible ? "stop it first" : strerror(-lock_fd));
    }
    io->ops->file_close(io, fd);
}

void data_dir_info_done(struct data_dir_info *s)
{
    free(s->log.terms);
    membership_done(&s->members);
    arena_done(&s->arena);
}

static bool are_comparable(const struct data_dir_info *a, const struct data_dir_info *b,
                           struct error *error)
{
    if (a->cluster_id != b->cluster_id)
        return error_set(error, "%s and %s belong to different clusters", a->dir, b->dir);
    if (a->last.index == 0 || b->last.index == 0)
        return true;
    bool is_same_history =
        a->log.history == b->log.history || a->log.history == 0 || b->log.history == 0;
    return (is_same_history && epoch_of(a->last.term) == epoch_of(b->last.term)) ||
           error_set(error,
                     "%s and %s belong to different timelines, for example because one "
                     "was forced, promoted or restored. Each may have writes that the other lacks. "
                     "Pass only the directories of the cluster that clients used last; with "
                     "--repository, the command checks that choice",
                     a->dir, b->dir);
}

const struct data_dir_info *data_dir_info_best(const struct data_dir_info *all, size_t count,
                                               struct error *error)
{
    const struct data_dir_info *best = NULL;
    for (size_t i = 0; i < count; i++) {
        const struct data_dir_info *s = &all[i];
        if (error_is_set(&s->why))
            continue;
        if (best && !are_comparable(best, s, error))
            return NULL;
        if (!best || position_is_newer(s->last, best->last))
            best = s;
    }
    if (!best)
        error_set(error, "none of these directories can be used; restore from a backup");
    return best;
}

/* Returns the first usable directory of the member, so that a copy of one does not count twice. */
static const struct data_dir_info *find_member(const struct data_dir_info *all, size_t count,
                                               uint64_t id)
{
    for (size_t i = 0; i < count; i++)
        if (all[i].member_id == id && !error_is_set(&all[i].why))
            return &all[i];
    return NULL;
}

static bool has_majority(const struct data_dir_info *all, size_t count, const struct membership *m,
                         unsigned role)
{
    uint32_t voters = 0, found = 0;
    for (uint32_t i = 0; i < m->member_count; i++) {
        if (!(m->members[i].roles & role))
            continue;
        voters++;
        found += find_member(all, count, m->members[i].id) != NULL;
    }
    return found > voters / 2;
}

bool data_dir_info_has_quorum(const struct data_dir_info *all, size_t count,
                              const struct data_dir_info *best)
{
    const struct membership *m = &best->members;
    if (m->member_count > 0)
        return has_majority(all, count, m, RAFT_VOTER) &&
               (!membership_is_joint(m) || has_majority(all, count, m, RAFT_VOTER_OUTGOING));
    uint32_t found = 0;
    for (size_t i = 0; i < count; i++)
        found += all[i].initial_voters > 0 && find_member(all, count, all[i].member_id) == &all[i];
    return best->initial_voters > 0 && found > best->initial_voters / 2;
}
