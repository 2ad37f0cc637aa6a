#include "backup/restore/etcd_members.h"

#include <inttypes.h>
#include <stdlib.h>

#include "etcd_log.pb-c.h"
#include "proto/pb_arena.h"
#include "proto/pb_value.h"
#include "rpc/http/json_read.h"

enum { ARENA_BYTES_MAX = 1 << 20 };

enum { CHANGE_ADD_VOTER = 0, CHANGE_UPDATE = 2, CHANGE_ADD_LEARNER = 3 };

static bool urls_set(struct membership_urls *to, char **urls, size_t count)
{
    if (count > MEMBERSHIP_URLS_MAX)
        return false;
    for (to->count = 0; to->count < count; to->count++)
        to->urls[to->count] = urls[to->count];
    qsort(to->urls, count, sizeof to->urls[0], text_pointer_compare);
    return true;
}

/* The member's strings are in the arena. */
static bool member_decode(struct slice json, struct arena *arena,
                          struct membership_member *ret_member)
{
    const ProtobufCMessageDescriptor *descriptor = &etcdlogpb__member__descriptor;
    char ignored[JSON_ERROR_BYTES];
    size_t size = JSON_WIRE_BYTES_MAX(json.size);
    uint8_t *wire = arena_alloc(arena, size);
    if (!wire || !json_read(descriptor, json, wire, size, &size, ignored))
        return false;
    const Etcdlogpb__Member *pb =
        (Etcdlogpb__Member *)pb_arena_unpack(arena, descriptor, slice_of(wire, size));
    if (!pb || pb->id == 0 || pb->n_peerurls == 0)
        return false;
    *ret_member = (struct membership_member){ .id = pb->id,
                                              .name = pb->name,
                                              .is_from_etcd = true,
                                              .roles = pb->islearner ? RAFT_LEARNER : RAFT_VOTER };
    return urls_set(&ret_member->peer, pb->peerurls, pb->n_peerurls) &&
           urls_set(&ret_member->client, pb->clienturls, pb->n_clienturls);
}

/* ---- the buckets ---- */

static bool member_add(struct membership *m, struct slice key, struct slice json,
                       struct error *error)
{
    struct arena arena;
    struct membership_member member;
    arena_init(&arena, ARENA_BYTES_MAX);
    enum membership_err err =
        member_decode(json, &arena, &member) ? membership_put(m, &member) : MEMBERSHIP_E_MALFORMED;
    arena_done(&arena);
    return err == MEMBERSHIP_OK || error_set(error, "member %.*s: %s", (int)key.size,
                                             (const char *)key.data, membership_strerror(err));
}

/* The key is the ID in hexadecimal. */
static bool removed_add(struct membership *m, struct slice key, struct slice unused,
                        struct error *error)
{
    char text[2 * sizeof(uint64_t) + 1];
    (void)unused;
    if (key.size >= sizeof text)
        return error_set(error, "the ID of a removed member is invalid");
    slice_copy_text(text, key);
    uint64_t id = strtoull(text, NULL, 16);
    if (id != 0 && !membership_by_id(m, id) && m->removed_count < MEMBERSHIP_REMOVED_MAX)
        m->removed_ids[m->removed_count++] = id;
    return true;
}

static bool bucket_read(struct etcd_file *file, const char *bucket, struct membership *m,
                        bool (*add)(struct membership *, struct slice, struct slice,
                                    struct error *),
                        struct error *error)
{
    struct bolt_walk walk;
    bool found;
    bool ok = true;
    enum bolt_err err = bolt_walk_open(&walk, &file->bolt, bucket, &found);
    while (ok && err == BOLT_OK && found) {
        struct slice key;
        struct slice value;
        err = bolt_walk_next(&walk, &key, &value, &found);
        if (err == BOLT_OK && found)
            ok = add(m, key, value, error);
    }
    bolt_walk_close(&walk);
    return err == BOLT_OK ? ok : error_set(error, "bucket %s: %s", bucket, bolt_strerror(err));
}

static bool has_member(const struct membership *m, uint64_t id, unsigned roles)
{
    const struct membership_member *member = membership_by_id(m, id);
    return member && (member->roles & roles) != 0;
}

/* Up to 3.5, etcd does not rely on the bucket, and it can be out of date. */
static bool matches_config(const struct membership *m, const struct raft_config *config)
{
    for (uint32_t i = 0; i < config->member_count; i++)
        if (!has_member(m, config->members[i].id, config->members[i].roles))
            return false;
    return config->member_count == 0 || config->member_count == m->member_count;
}

bool etcd_members_read(struct etcd_file *file, const struct etcd_log *log, struct membership *m,
                       struct error *error)
{
    if (!bucket_read(file, "members", m, member_add, error) ||
        !bucket_read(file, "members_removed", m, removed_add, error))
        return false;
    if (!membership_by_id(m, log->member_id))
        return error_set(error, "etcd's database %s this member, %" PRIx64,
                         membership_is_removed(m, log->member_id) ? "has removed" : "does not list",
                         log->member_id);
    return matches_config(m, &log->config) ||
           error_set(error, "etcd's database and its log list different members");
}

/* This is safe even if the other voter has started after all, because every quorum of two voters
 * includes this one. That does not hold for more voters. */
void etcd_members_defer_unstarted(struct membership *m, uint64_t own_id)
{
    struct membership_member *unstarted = NULL;
    uint32_t voters = 0;
    for (uint32_t i = 0; i < m->member_count; i++) {
        if (m->members[i].roles != RAFT_VOTER)
            continue;
        voters++;
        if (m->members[i].name[0] == '\0')
            unstarted = &m->members[i];
    }
    if (voters != 2 || !unstarted || membership_by_id(m, own_id)->name[0] == '\0' ||
        !has_member(m, own_id, RAFT_VOTER))
        return;
    unstarted->roles = RAFT_LEARNER;
    unstarted->auto_promote = AUTO_PROMOTE_HIDDEN;
}

/* ---- configuration changes ---- */

static bool change_is_reflected(const struct membership *m, const Etcdlogpb__ConfChange *change,
                                struct arena *arena)
{
    const struct membership_member *known = membership_by_id(m, change->member_id);
    struct membership_member updated;
    bool is_removed = membership_is_removed(m, change->member_id);
    if (is_removed || !known)
        return is_removed;
    if (change->type == CHANGE_ADD_VOTER || change->type == CHANGE_ADD_LEARNER)
        return change->type == CHANGE_ADD_LEARNER || known->roles == RAFT_VOTER;
    if (change->type != CHANGE_UPDATE ||
        !member_decode(slice_of_pb(change->member), arena, &updated) ||
        updated.peer.count != known->peer.count)
        return false;
    for (uint32_t i = 0; i < known->peer.count; i++)
        if (strcmp(updated.peer.urls[i], known->peer.urls[i]) != 0)
            return false;
    return true;
}

bool etcd_members_reflect(const struct membership *m, const struct etcd_entry *entry)
{
    if (entry->type != ETCD_ENTRY_CONF_CHANGE)
        return false;
    struct arena arena;
    arena_init(&arena, ARENA_BYTES_MAX);
    const Etcdlogpb__ConfChange *change = (Etcdlogpb__ConfChange *)pb_arena_unpack(
        &arena, &etcdlogpb__conf_change__descriptor, entry->data);
    bool is_reflected = change && change_is_reflected(m, change, &arena);
    arena_done(&arena);
    return is_reflected;
}
