#include "storage/disk/repair_marker.h"

#include <errno.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/disk/whole_file.h"

enum {
    AT_CHECKSUM = 0,
    AT_MAGIC = 8,
    AT_FORMAT = 16,
    AT_STATE = 20,
    AT_CAUSE = 24,
    AT_ZERO = 28,
    AT_TERM = 32,
    AT_INDEX = 40,
};

enum { REPAIR_MARKER_FORMAT = 1, MAGIC_BYTES = 8 };

static const char magic[MAGIC_BYTES + 1] = "HFREPAIR";

DEFINE_STRERROR(repair_marker_strerror, enum repair_marker_err, REPAIR_MARKER_ERRORS)

const char *repair_cause_text(enum repair_cause cause)
{
#define REPAIR_CAUSE_TEXT(name, number, text) \
    case name:                                \
        return text;
    switch (cause) {
        REPAIR_CAUSES(REPAIR_CAUSE_TEXT)
    }
#undef REPAIR_CAUSE_TEXT
    return "unknown";
}

/* A node that does not know where its log ended must not take its journal's end for that. */
struct repair_marker repair_marker_on_damage(struct repair_marker m, enum repair_cause cause)
{
    if (m.state == REPAIR_DAMAGED)
        return (struct repair_marker){ REPAIR_DAMAGED, REPAIR_CAUSE_OPEN, m.discarded };
    bool abstains = m.state != REPAIR_NONE && m.discarded.index == 0;
    return (struct repair_marker){ abstains ? REPAIR_QUARANTINE : REPAIR_DAMAGED, cause,
                                   m.discarded };
}

bool repair_marker_may_halt(const struct repair_marker *m)
{
    return m->state == REPAIR_DAMAGED && m->cause != REPAIR_CAUSE_OPEN && m->discarded.index == 0;
}

static enum repair_marker_err err_of(int64_t negative_errno)
{
    return negative_errno == -ENOSPC || negative_errno == -EDQUOT ? REPAIR_MARKER_E_NOSPACE
                                                                  : REPAIR_MARKER_E_IO;
}

static uint64_t checksum_of(const uint8_t *bytes, size_t size)
{
    return checksum(slice_of(bytes + AT_MAGIC, size - AT_MAGIC), 0);
}

size_t repair_marker_encode(uint8_t *to, const struct repair_marker *marker)
{
    size_t size = marker->discarded.index > 0 ? REPAIR_MARKER_BYTES_MAX : REPAIR_MARKER_BYTES;
    ASSERT(marker->state != REPAIR_NONE);
    memcpy(to + AT_MAGIC, magic, MAGIC_BYTES);
    put_le32(to + AT_FORMAT, REPAIR_MARKER_FORMAT);
    put_le32(to + AT_STATE, marker->state);
    put_le32(to + AT_CAUSE, marker->cause);
    put_le32(to + AT_ZERO, 0);
    if (size > AT_TERM) {
        put_le64(to + AT_TERM, marker->discarded.term);
        put_le64(to + AT_INDEX, marker->discarded.index);
    }
    put_le64(to + AT_CHECKSUM, checksum_of(to, size));
    return size;
}

/* An unknown cause, written by a newer version, is accepted and treated as damage. */
enum repair_marker_err repair_marker_decode(struct slice in, struct repair_marker *ret)
{
    *ret = (struct repair_marker){ .state = REPAIR_QUARANTINE, .cause = REPAIR_CAUSE_UNKNOWN };
    if ((in.size != REPAIR_MARKER_BYTES && in.size != REPAIR_MARKER_BYTES_MAX) ||
        memcmp(in.data + AT_MAGIC, magic, MAGIC_BYTES) != 0 ||
        get_le64(in.data + AT_CHECKSUM) != checksum_of(in.data, in.size))
        return REPAIR_MARKER_OK;
    uint32_t state = get_le32(in.data + AT_STATE);
    uint32_t cause = get_le32(in.data + AT_CAUSE);
    if (get_le32(in.data + AT_FORMAT) != REPAIR_MARKER_FORMAT || state == REPAIR_NONE ||
        state > REPAIR_DAMAGED)
        return REPAIR_MARKER_E_VERSION;
    ret->state = (enum repair_state)state;
    if (cause <= REPAIR_CAUSE_OUTVOTED)
        ret->cause = (enum repair_cause)cause;
    if (in.size == REPAIR_MARKER_BYTES_MAX)
        ret->discarded = (struct raft_pos){ .term = get_le64(in.data + AT_TERM),
                                            .index = get_le64(in.data + AT_INDEX) };
    return REPAIR_MARKER_OK;
}

enum repair_marker_err repair_marker_load(struct io *io, int dir_fd, struct repair_marker *ret)
{
    *ret = (struct repair_marker){ .state = REPAIR_NONE };
    uint8_t bytes[REPAIR_MARKER_BYTES_MAX + 1]; /* one extra byte, to reject an oversized file */
    int64_t got = whole_file_load(io, dir_fd, REPAIR_MARKER_NAME, bytes, sizeof bytes);
    if (got == -ENOENT)
        return REPAIR_MARKER_OK;
    return got < 0 ? REPAIR_MARKER_E_IO : repair_marker_decode(slice_of(bytes, (size_t)got), ret);
}

enum repair_marker_err repair_marker_save(struct io *io, int dir_fd, const struct repair_marker *m)
{
    uint8_t bytes[REPAIR_MARKER_BYTES_MAX];
    int err = whole_file_replace(io, dir_fd, REPAIR_MARKER_NAME, REPAIR_MARKER_TEMP,
                                 slice_of(bytes, repair_marker_encode(bytes, m)));
    return err == 0 ? REPAIR_MARKER_OK : err_of(err);
}

enum repair_marker_err repair_marker_clear(struct io *io, int dir_fd)
{
    int err = io->ops->file_remove(io, dir_fd, REPAIR_MARKER_NAME);
    if (err == 0 || err == -ENOENT)
        err = io->ops->dir_sync(io, dir_fd);
    return err == 0 ? REPAIR_MARKER_OK : err_of(err);
}
