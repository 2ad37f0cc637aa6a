#include "state/lifecycle/record.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/older_format.h"
#include "node_record.pb-c.h"
#include "proto/pb_arena.h"
#include "proto/pb_value.h"
#include "storage/disk/whole_file.h"

enum { AT_CHECKSUM = 0, AT_MAGIC = 8, AT_FORMAT = 16, AT_SIZE = 20, AT_PAYLOAD = 24 };

enum { FORMAT = 4, COPY_ALIGN_BYTES = 4096, FILE_BYTES_MAX = 4 * RECORD_MEMBERS_BYTES_MAX };

static const char magic[] = "HFIDENT";

const char *record_state_name(enum node_state state)
{
    static const char *const names[STATE_COUNT] = {
        [STATE_EMPTY] = "empty",     [STATE_FORMING] = "forming",   [STATE_ADMITTED] = "admitted",
        [STATE_JOINING] = "joining", [STATE_RESTORED] = "restored", [STATE_MEMBER] = "member",
        [STATE_STANDBY] = "standby", [STATE_PROMOTED] = "promoted", [STATE_REJOINING] = "rejoining",
    };
    return names[state];
}

const char *record_strerror(int err)
{
    switch (-err) {
    case EBADMSG:
        return "the identity file is damaged or missing; move the directory aside, and start with "
               "an empty one to have this node replaced";
    case EPROTO:
        return "the identity file was written by a newer version of this program";
    case EPROTONOSUPPORT:
        return "it " OLDER_FORMAT_TEXT;
    case E2BIG:
        return "the names and URLs of the initial members exceed 64 KiB";
    case EWOULDBLOCK:
        return "it is in use by another process; stop that process, or choose another --data-dir";
    case EXDEV:
        return "it is a mount point or a symbolic link, and cannot be replaced; mount or link its "
               "parent instead";
    default:
        return strerror(-err);
    }
}

uint64_t record_standby_id(const struct node_record *r)
{
    return checksum(slice_of(r->incarnation, INCARNATION_BYTES), 0) | 1;
}

void record_form_alone(struct node_record *r, uint64_t member_id)
{
    r->member_id = member_id;
    r->generation = 0;
    r->bootstrap_bytes = bootstrap_single(member_id, r->incarnation, r->bootstrap).size;
}

int record_set_initial_members(struct node_record *r, const struct membership *m)
{
    struct arena a;
    struct slice encoded;
    arena_init(&a, 4 * FILE_BYTES_MAX);
    bool fits = membership_encode(m, &a, &encoded) && encoded.size <= sizeof r->initial_members;
    if (fits) {
        slice_copy(r->initial_members, encoded);
        r->initial_members_bytes = encoded.size;
    }
    arena_done(&a);
    return fits ? 0 : -E2BIG;
}

void former_cluster_add(struct former_cluster *former, const char *url)
{
    if (url[0] != '\0' && former->count < RAFT_MEMBERS_MAX)
        snprintf(former->urls[former->count++], sizeof former->urls[0], "%s", url);
}

static uint64_t checksum_of(const uint8_t *copy, size_t payload_bytes)
{
    return checksum(slice_of(copy + AT_MAGIC, AT_PAYLOAD - AT_MAGIC + payload_bytes), 0);
}

/* ---- loading ---- */

static bool is_in_bounds(const Holdfastpb__NodeRecord *pb)
{
    return pb->state < STATE_COUNT && pb->origin < ORIGIN_COUNT && pb->staging < STAGING_COUNT &&
           pb->caught_up < CAUGHT_UP_COUNT && pb->incarnation.len == INCARNATION_BYTES &&
           pb->min_lineage.len == LINEAGE_BYTES && pb->bootstrap.len <= BOOTSTRAP_BYTES_MAX &&
           pb->initial_members.len <= RECORD_MEMBERS_BYTES_MAX &&
           pb->n_promotion_hashes <= PROMOTION_HASHES_MAX &&
           pb->n_dispute_members <= RAFT_MEMBERS_MAX &&
           pb->n_dispute_members == pb->n_dispute_indexes;
}

static bool record_of_pb(const Holdfastpb__NodeRecord *pb, struct node_record *r)
{
    *r = (struct node_record){
        .state = (enum node_state)pb->state,
        .origin = (enum node_origin)pb->origin,
        .staging = (enum node_staging)pb->staging,
        .cluster_id = pb->cluster_id,
        .member_id = pb->member_id,
        .generation = pb->generation,
        .keys_id = pb->keys_id,
        .location = pb->location,
        .assigned = { pb->assigned_cluster_id, pb->assigned_member_id, pb->assigned_history },
        .promotion = { .first_term = pb->promotion_first_term,
                       .bumps = pb->promotion_bumps,
                       .discards = pb->promotion_discards,
                       .point.pos = { .term = pb->promotion_term, .index = pb->promotion_index },
                       .point.hash_count = (uint32_t)pb->n_promotion_hashes },
        .sent = { pb->sent_number, pb->sent_epoch, { pb->sent_fence_term, pb->sent_fence_index } },
        .former = { .exists = pb->has_left, .removed_id = pb->removed_id },
        .min_point = { .id = lineage_decode(pb->min_lineage.data),
                       .pos = { .term = pb->min_term, .index = pb->min_index } },
        .caught_up = (enum node_caught_up)pb->caught_up,
        .disputes.count = pb->n_dispute_members,
        .requires_signatures = pb->requires_signatures,
        .has_used_force = pb->has_used_force,
        .has_seen_twin = pb->has_seen_twin,
        .has_yielded = pb->has_yielded,
        .is_archived = pb->is_archived,
        .is_sole_copy = pb->is_sole_copy,
        .is_copy = pb->is_copy,
        .restore_index = pb->restore_index,
        .restore_revision = pb->restore_revision,
        .bootstrap_bytes = pb->bootstrap.len,
        .initial_members_bytes = pb->initial_members.len,
    };
    memcpy(r->incarnation, pb->incarnation.data, INCARNATION_BYTES);
    slice_copy(r->bootstrap, slice_of(pb->bootstrap.data, pb->bootstrap.len));
    slice_copy(r->initial_members, slice_of(pb->initial_members.data, pb->initial_members.len));
    for (size_t i = 0; i < pb->n_promotion_hashes; i++)
        r->promotion.point.hashes[i] = pb->promotion_hashes[i];
    for (size_t i = 0; i < pb->n_former_peers; i++)
        former_cluster_add(&r->former, pb->former_peers[i]);
    for (size_t i = 0; i < pb->n_dispute_members; i++) {
        r->disputes.members[i] = pb->dispute_members[i];
        r->disputes.indexes[i] = pb->dispute_indexes[i];
    }
    return witness_terms_decode(slice_of_pb(pb->split_brain), &r->split_brain);
}

/* If the checksum is valid, whatever is not understood comes from another version. */
static int copy_decode(struct slice in, struct node_record *ret_record)
{
    if (in.size < AT_PAYLOAD || memcmp(in.data + AT_MAGIC, magic, sizeof magic) != 0)
        return -EBADMSG;
    size_t size = get_le32(in.data + AT_SIZE);
    if (size > in.size - AT_PAYLOAD ||
        get_le64(in.data + AT_CHECKSUM) != checksum_of(in.data, size))
        return -EBADMSG;
    uint32_t format = get_le32(in.data + AT_FORMAT);
    if (format != FORMAT)
        return format < FORMAT ? -EPROTONOSUPPORT : -EPROTO;
    struct arena a;
    arena_init(&a, 4 * FILE_BYTES_MAX);
    const Holdfastpb__NodeRecord *pb = (const Holdfastpb__NodeRecord *)pb_arena_unpack(
        &a, &holdfastpb__node_record__descriptor, slice_of(in.data + AT_PAYLOAD, size));
    bool is_valid = pb && is_in_bounds(pb) && record_of_pb(pb, ret_record);
    arena_done(&a);
    return is_valid ? 0 : -EPROTO;
}

/* Up to format 2, the file was one copy with a checksum of all its other bytes. */
static bool is_single_copy_format(struct slice file)
{
    return file.size >= AT_PAYLOAD && get_le32(file.data + AT_FORMAT) <= 2 &&
           get_le64(file.data + AT_CHECKSUM) == checksum_of(file.data, file.size - AT_PAYLOAD);
}

static int file_decode(struct slice file, struct node_record *ret_record)
{
    if (is_single_copy_format(file))
        return -EPROTONOSUPPORT;
    struct slice second = slice_of(file.data + file.size / 2, file.size / 2);
    int err = copy_decode(file, ret_record);
    if (err == -EBADMSG)
        err = copy_decode(second, ret_record);
    ret_record->needs_rewrite = !slice_has_prefix(file, second);
    return err;
}

int record_load(struct io *io, int dir_fd, struct node_record *ret_record)
{
    memset(ret_record, 0, sizeof *ret_record);
    uint8_t *bytes = malloc(FILE_BYTES_MAX);
    int64_t size =
        bytes ? whole_file_load(io, dir_fd, LAYOUT_RECORD_FILE, bytes, FILE_BYTES_MAX) : -ENOMEM;
    const struct slice file = slice_of(bytes, size < 0 ? 0 : (size_t)size);
    int err = size < 0 ? (int)size : file_decode(file, ret_record);
    /* A node of 0.9 that had left its cluster had only this file, and must not pass for new. */
    if (err == -ENOENT && whole_file_load(io, dir_fd, "former-peers", bytes, FILE_BYTES_MAX) >= 0)
        err = -EPROTONOSUPPORT;
    free(bytes);
    return err;
}

int record_load_in(struct io *io, int parent_fd, const char *name, struct node_record *ret_record)
{
    memset(ret_record, 0, sizeof *ret_record);
    int fd = io->ops->dir_open(io, parent_fd, name, 0);
    if (fd < 0)
        return fd;
    int err = record_load(io, fd, ret_record);
    io->ops->file_close(io, fd);
    return err;
}

/* ---- saving ---- */

static int file_write(struct io *io, int dir_fd, const Holdfastpb__NodeRecord *pb)
{
    size_t size = holdfastpb__node_record__get_packed_size(pb);
    size_t copy_bytes = ((AT_PAYLOAD + size) / COPY_ALIGN_BYTES + 1) * COPY_ALIGN_BYTES;
    uint8_t *file = calloc(2, copy_bytes);
    if (!file)
        return -ENOMEM;
    memcpy(file + AT_MAGIC, magic, sizeof magic);
    put_le32(file + AT_FORMAT, FORMAT);
    put_le32(file + AT_SIZE, (uint32_t)holdfastpb__node_record__pack(pb, file + AT_PAYLOAD));
    put_le64(file + AT_CHECKSUM, checksum_of(file, size));
    memcpy(file + copy_bytes, file, copy_bytes);
    int err = whole_file_replace(io, dir_fd, LAYOUT_RECORD_FILE, LAYOUT_RECORD_FILE ".new",
                                 slice_of(file, 2 * copy_bytes));
    free(file);
    return err;
}

int record_save(struct io *io, int dir_fd, const struct node_record *record)
{
    struct node_record *r = (struct node_record *)(uintptr_t)record; /* packing only reads it */
    uint8_t lineage[LINEAGE_BYTES];
    uint8_t split_brain[WITNESS_TERMS_BYTES_MAX];
    char *urls[RAFT_MEMBERS_MAX];
    lineage_encode(&r->min_point.id, lineage);
    for (uint32_t i = 0; i < r->former.count; i++)
        urls[i] = r->former.urls[i];
    const Holdfastpb__NodeRecord pb = {
        .base = PROTOBUF_C_MESSAGE_INIT(&holdfastpb__node_record__descriptor),
        .state = r->state,
        .origin = r->origin,
        .staging = r->staging,
        .cluster_id = r->cluster_id,
        .member_id = r->member_id,
        .incarnation = { INCARNATION_BYTES, r->incarnation },
        .generation = r->generation,
        .keys_id = r->keys_id,
        .bootstrap = { r->bootstrap_bytes, r->bootstrap },
        .initial_members = { r->initial_members_bytes, r->initial_members },
        .location = r->location,
        .assigned_cluster_id = r->assigned.cluster_id,
        .assigned_member_id = r->assigned.member_id,
        .assigned_history = r->assigned.history,
        .sent_number = r->sent.number,
        .sent_epoch = r->sent.epoch,
        .sent_fence_term = r->sent.fence.term,
        .sent_fence_index = r->sent.fence.index,
        .promotion_first_term = r->promotion.first_term,
        .promotion_bumps = r->promotion.bumps,
        .promotion_discards = r->promotion.discards,
        .promotion_term = r->promotion.point.pos.term,
        .promotion_index = r->promotion.point.pos.index,
        .n_promotion_hashes = r->promotion.point.hash_count,
        .promotion_hashes = r->promotion.point.hashes,
        .has_left = r->former.exists,
        .removed_id = r->former.removed_id,
        .n_former_peers = r->former.count,
        .former_peers = urls,
        .min_lineage = { sizeof lineage, lineage },
        .min_term = r->min_point.pos.term,
        .min_index = r->min_point.pos.index,
        .caught_up = r->caught_up,
        .requires_signatures = r->requires_signatures,
        .n_dispute_members = r->disputes.count,
        .dispute_members = r->disputes.members,
        .n_dispute_indexes = r->disputes.count,
        .dispute_indexes = r->disputes.indexes,
        .has_used_force = r->has_used_force,
        .has_seen_twin = r->has_seen_twin,
        .has_yielded = r->has_yielded,
        .is_archived = r->is_archived,
        .is_sole_copy = r->is_sole_copy,
        .is_copy = r->is_copy,
        .restore_index = r->restore_index,
        .restore_revision = r->restore_revision,
        .split_brain = pb_of_slice(witness_terms_encode(&r->split_brain, split_brain)),
    };
    return file_write(io, dir_fd, &pb);
}

int record_save_in(struct io *io, int parent_fd, const char *name, const struct node_record *r)
{
    int fd = io->ops->dir_open(io, parent_fd, name, 0);
    if (fd < 0)
        return fd;
    int err = record_save(io, fd, r);
    io->ops->file_close(io, fd);
    return err;
}
