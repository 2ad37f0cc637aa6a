#include "state/lifecycle/record_upgrade.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/disk/whole_file.h"

/* Format 2 of `identity`, which begins with a checksum of the rest. */
enum {
    CHECKSUM_BYTES = 8,
    AT_FORMAT = 16,
    AT_CLUSTER = 24,
    AT_MEMBER = 32,
    AT_INCARNATION = 40,
    AT_FORMED = 56,
    AT_JOINED = 57,
    AT_CREATED_EMPTY = 58,
    AT_SOURCE = 59,
    AT_KEYS_ID = 60,
    AT_BOOTSTRAP = 64,
};

enum { FORMAT = 2, FILE_BYTES_MAX = RECORD_MEMBERS_BYTES_MAX };

static bool has_checksum(struct slice in)
{
    return in.size >= CHECKSUM_BYTES &&
           get_le64(in.data) ==
               checksum(slice_of(in.data + CHECKSUM_BYTES, in.size - CHECKSUM_BYTES), 0);
}

static int identity_read(struct slice in, struct node_record *r)
{
    static const enum node_origin sources[] = { ORIGIN_RESTORE, ORIGIN_RESTORE_LATEST, ORIGIN_ETCD,
                                                ORIGIN_RESTORE_AUTOMATIC };
    if (in.size < AT_BOOTSTRAP || !has_checksum(in))
        return -EBADMSG;
    if (get_le32(in.data + AT_FORMAT) != FORMAT || in.size - AT_BOOTSTRAP > sizeof r->bootstrap ||
        in.data[AT_SOURCE] >= sizeof sources / sizeof sources[0])
        return -EPROTO;
    r->cluster_id = get_le64(in.data + AT_CLUSTER);
    r->member_id = get_le64(in.data + AT_MEMBER);
    r->keys_id = get_le32(in.data + AT_KEYS_ID);
    r->bootstrap_bytes = in.size - AT_BOOTSTRAP;
    memcpy(r->incarnation, in.data + AT_INCARNATION, INCARNATION_BYTES);
    memcpy(r->bootstrap, in.data + AT_BOOTSTRAP, r->bootstrap_bytes);
    if (!in.data[AT_CREATED_EMPTY]) {
        r->state = STATE_RESTORED;
        r->origin = sources[in.data[AT_SOURCE]];
        if (in.data[AT_JOINED] && r->origin != ORIGIN_ETCD)
            r->origin = ORIGIN_STANDBY;
    } else if (in.data[AT_JOINED]) {
        r->state = STATE_JOINING;
        r->origin = ORIGIN_JOIN;
    } else if (r->bootstrap_bytes > 0) {
        r->state = STATE_FORMING;
    }
    if (in.data[AT_FORMED])
        r->state = STATE_MEMBER;
    return 0;
}

static bool promotion_read(const char *text, struct promotion_plan *plan)
{
    struct promotion_point *p = &plan->point;
    char sign, data;
    int size;
    if (sscanf(text, "founds %c%" SCNu64 " %c %" SCNx64 " %" SCNx64 "%n", &sign, &plan->first_term,
               &data, &p->pos.term, &p->pos.index, &size) != 5)
        return false;
    plan->bumps = sign == '+';
    plan->discards = data != 'k';
    for (text += size; p->hash_count < PROMOTION_HASHES_MAX &&
                       sscanf(text, " %" SCNx64 "%n", &p->hashes[p->hash_count], &size) == 1;
         text += size)
        p->hash_count++;
    return true;
}

static bool role_read(const char *text, struct node_record *r)
{
    if (sscanf(text, "joins %" SCNx64, &r->assigned.member_id) == 1) {
        r->origin = ORIGIN_LATE_STANDBY;
        if (r->state != STATE_MEMBER || r->member_id != r->assigned.member_id)
            r->state = STATE_REJOINING;
        return true;
    }
    r->origin = ORIGIN_STANDBY;
    r->state = strcmp(text, "follows\n") == 0 ? STATE_STANDBY : STATE_PROMOTED;
    return r->state == STATE_STANDBY || promotion_read(text, &r->promotion);
}

static void former_read(char *text, struct former_cluster *former)
{
    *former = (struct former_cluster){ .exists = true };
    for (const char *line; (line = strsep(&text, "\n"));)
        if (sscanf(line, "removed=%" SCNx64, &former->removed_id) != 1)
            former_cluster_add(former, line);
}

static bool min_point_read(struct slice in, struct lineage_pos *point)
{
    enum { AT_INDEX = 8, AT_LINEAGE = 16, AT_CHECK = AT_LINEAGE + LINEAGE_BYTES };
    if (in.size != AT_CHECK + CHECKSUM_BYTES)
        return false;
    point->id = lineage_decode(in.data + AT_LINEAGE);
    point->pos =
        (struct raft_pos){ .term = get_le64(in.data), .index = get_le64(in.data + AT_INDEX) };
    return get_le64(in.data + AT_CHECK) == checksum(slice_of(in.data, AT_CHECK), 0);
}

static enum node_caught_up caught_up_read(struct slice in, const struct node_record *r)
{
    if (in.size != INCARNATION_BYTES + sizeof(uint64_t) ||
        memcmp(in.data, r->incarnation, INCARNATION_BYTES) != 0)
        return slice_is_text(in, "inherited\n") ? CAUGHT_UP_INHERITED : CAUGHT_UP_NEVER;
    uint64_t id = get_le64(in.data + INCARNATION_BYTES);
    return id == 0              ? CAUGHT_UP_AS_STANDBY
           : id == r->member_id ? CAUGHT_UP_AS_MEMBER
                                : CAUGHT_UP_NEVER;
}

static void disputes_read(struct slice in, struct disputes *d)
{
    enum { PAIR_BYTES = 2 * sizeof(uint64_t) };
    for (; d->count < in.size / PAIR_BYTES && d->count < RAFT_MEMBERS_MAX; d->count++) {
        d->members[d->count] = get_le64(in.data + d->count * PAIR_BYTES);
        d->indexes[d->count] = get_le64(in.data + d->count * PAIR_BYTES + sizeof(uint64_t));
    }
}

struct reader {
    struct io *io;
    int dir_fd;
    int err;
    struct slice file;
    char text[FILE_BYTES_MAX + 1]; /* the same, with a terminator */
};

/* Returns whether the file exists. */
static bool file_read(struct reader *in, const char *name)
{
    int64_t size = whole_file_load(in->io, in->dir_fd, name, in->text, FILE_BYTES_MAX);
    if (size < 0 && size != -ENOENT)
        in->err = (int)size;
    in->file = slice_of(in->text, size < 0 ? 0 : (size_t)size);
    in->text[in->file.size] = '\0';
    return size >= 0;
}

static void others_read(struct reader *in, struct node_record *r)
{
    if (file_read(in, "initial-members") && has_checksum(in->file)) {
        r->initial_members_bytes = in->file.size - CHECKSUM_BYTES;
        memcpy(r->initial_members, in->text + CHECKSUM_BYTES, r->initial_members_bytes);
    }
    if (r->state == STATE_RESTORED && file_read(in, "restored")) {
        r->staging = STAGING_BUILT;
        return; /* any other file is from the directory that it was copied over */
    }
    if ((file_read(in, "role") && in->file.size > 0 && !role_read(in->text, r)) ||
        (file_read(in, "min-recovery-point") && !min_point_read(in->file, &r->min_point)))
        in->err = -EBADMSG;
    if (file_read(in, "location"))
        r->location = checksum(in->file, 0);
    if (file_read(in, "caught-up"))
        r->caught_up = caught_up_read(in->file, r);
    if (file_read(in, "disputes"))
        disputes_read(in->file, &r->disputes);
    r->has_used_force = file_read(in, "forced") && in->text[0] != 'p';
    r->requires_signatures = file_read(in, "signed-sources");
    r->has_yielded = file_read(in, "yielded");
    if (r->has_yielded)
        former_read(in->text, &r->former);
}

int record_upgrade_load(struct io *io, int dir_fd, const struct slice *identity,
                        struct node_record *r)
{
    struct reader *in = calloc(1, sizeof *in);
    if (!in)
        return -ENOMEM;
    in->io = io;
    in->dir_fd = dir_fd;
    in->err = identity ? identity_read(*identity, r) : 0;
    if (file_read(in, "former-peers"))
        former_read(in->text, &r->former);
    if (identity && in->err == 0)
        others_read(in, r);
    r->needs_rewrite = identity || r->former.exists;
    int err = in->err == 0 && !r->needs_rewrite ? -ENOENT : in->err;
    free(in);
    return err;
}

void record_upgrade_finish(struct io *io, int dir_fd)
{
    static const char *const names[] = {
        "archived", "caught-up",          "disputes", "forced", "former-peers",   "initial-members",
        "location", "min-recovery-point", "restored", "role",   "signed-sources", "spare",
        "yielded",
    };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        IGNORE(io->ops->file_remove(io, dir_fd, names[i]), "nothing reads it any more");
}
