#include "server/archiver/appender.h"

#include <stdlib.h>

#include "backup/format/fetch.h"
#include "base/number.h"

_Static_assert((int)LOG_READER_ENTRIES_MAX <= (int)SEGMENT_ENTRIES_MAX, "a batch is one segment");

bool appender_open(struct appender *a, struct node *node, struct segment end)
{
    struct node_digest digest;
    appender_close(a);
    /* The first segment of a restored cluster tells a replay how far the revision was bumped. */
    if (end.first_index == 0 && node_digest_at(node, end.last.index, &digest))
        end.revision = digest.revision;
    *a = (struct appender){ .end = end,
                            .log = log_reader_open(node, end.last.index + 1),
                            .node = node };
    a->state = a->log ? APPENDER_IDLE : APPENDER_CLOSED;
    return a->log != NULL;
}

void appender_close(struct appender *a)
{
    log_reader_close(a->log);
    a->log = NULL;
    a->state = APPENDER_CLOSED;
}

static enum append_step close_with(struct appender *a, enum append_step step)
{
    appender_close(a);
    return step;
}

/* ---- this node's segment ---- */

static enum append_step confirm_turn(struct appender *a)
{
    struct node_digest digest = a->batch.digest;
    uint64_t last = a->end.last.index + a->batch.count;
    if (node_leads(a->node) && node_confirm(a->node, last, a->borrowed_ms) != NODE_CONFIRMED)
        return APPEND_WAIT;
    if (node_trust(a->node) != NODE_TRUSTED)
        digest = (struct node_digest){ 0 };
    a->segment = (struct segment){ .timeline = a->end.timeline,
                                   .first_index = a->end.last.index + 1,
                                   .revision_before = a->end.revision,
                                   .revision = digest.revision,
                                   .prev_checksum = a->end.checksum,
                                   .state_hash = digest.state_hash };
    a->state = APPENDER_PUTTING;
    return APPEND_PUT;
}

static void batch_cut(struct appender *a, uint64_t cut_index)
{
    if (cut_index <= a->end.last.index || a->batch.count <= cut_index - a->end.last.index)
        return;
    a->batch.count = (size_t)(cut_index - a->end.last.index);
    a->batch.digest = (struct node_digest){ 0 }; /* unknown at that index */
}

static bool segment_create(struct appender *a, struct repository *r, struct error *error)
{
    uint8_t *bytes;
    size_t size;
    if (!segment_pack(repository_keys(r), &a->segment, a->batch.entries, a->batch.count, &bytes,
                      &size))
        return error_set(error, "out of memory");
    struct object_path name = path_segment(&a->segment.timeline, a->segment.first_index);
    enum repository_err err = repository_create(r, name.text, slice_of(bytes, size));
    free(bytes);
    a->stored_bytes = size;
    a->outcome = err == REPOSITORY_OK ? APPEND_STORED : APPEND_OBSTRUCTED;
    if (err != REPOSITORY_E_EXISTS)
        return err == REPOSITORY_OK || err == REPOSITORY_E_OBSTRUCTED ||
               repository_explain(r, error);
    enum fetch_err read =
        fetch_segment_header(r, &a->segment.timeline, a->segment.first_index, &a->theirs, error);
    if (read == FETCH_OK)
        a->outcome = APPEND_AGAIN;
    return read == FETCH_OK || read == FETCH_DAMAGED;
}

bool appender_put(struct appender *a, struct repository *r, struct error *error)
{
    struct segment found;
    enum fetch_err err =
        a->end.first_index == 0
            ? FETCH_OK
            : fetch_segment_header(r, &a->end.timeline, a->end.first_index, &found, error);
    a->outcome = APPEND_LOST;
    return err == FETCH_ABSENT || (err != FETCH_FAILED && segment_create(a, r, error));
}

enum append_step appender_put_done(struct appender *a, bool ok)
{
    ASSERT(a->state == APPENDER_PUTTING);
    enum append_step step = ok ? a->outcome : APPEND_WAIT;
    if (step == APPEND_LOST || step == APPEND_OBSTRUCTED)
        return close_with(a, step);
    if (step == APPEND_STORED)
        a->end = a->segment;
    log_reader_return(a->log, a->end.last.index + 1);
    a->own_checksum = a->theirs.prev_checksum;
    a->state = step == APPEND_AGAIN ? APPENDER_COMPARING : APPENDER_IDLE;
    return step;
}

/* ---- another writer's segment ---- */

/* A segment with the right entries may still not connect to the previous one, if that has been
 * written again after a loss. */
static enum append_step theirs_adopt(struct appender *a)
{
    if (a->theirs.prev_checksum != a->end.checksum && a->theirs.prev_checksum != 0)
        return close_with(a, APPEND_UNCHAINED);
    a->end = a->theirs;
    a->state = APPENDER_IDLE;
    if (log_reader_next(a->log) <= a->end.last.index)
        appender_close(a); /* the archive is ahead of this node */
    return APPEND_ADOPTED;
}

static enum append_step batch_compare(struct appender *a)
{
    uint64_t next = log_reader_next(a->log), left = a->theirs.last.index + 1 - next;
    size_t count = (size_t)min_u64(a->batch.count, left);
    a->own_checksum = segment_checksum(a->own_checksum, a->batch.entries, count);
    log_reader_return(a->log, next + count);
    if (count < left)
        return APPEND_AGAIN;
    return a->own_checksum == a->theirs.checksum ? theirs_adopt(a) : close_with(a, APPEND_DIVERGED);
}

/* ---- turns ---- */

enum append_step appender_turn(struct appender *a, uint64_t cut_index, uint64_t now_ms)
{
    ASSERT(a->state != APPENDER_CLOSED && a->state != APPENDER_PUTTING);
    if (a->state == APPENDER_CONFIRMING)
        return confirm_turn(a);
    /* Only committed entries are archived, so a leader's log has them all. Any other node may lag.
     */
    if (a->state == APPENDER_COMPARING) {
        const struct node_status status = node_status(a->node);
        if (node_leads(a->node) && a->theirs.last.index > status.last_index)
            return close_with(a, APPEND_DIVERGED);
        if (!node_leads(a->node) && a->theirs.last.index > status.applied_index)
            return theirs_adopt(a);
    }
    enum log_reader_outcome outcome =
        log_reader_borrow(a->log, APPENDER_SEGMENT_BYTES_MAX, &a->batch);
    if (outcome != LOG_READER_BATCH)
        return outcome == LOG_READER_TRIMMED ? close_with(a, APPEND_TRIMMED) : APPEND_WAIT;
    if (a->state == APPENDER_COMPARING)
        return batch_compare(a);
    batch_cut(a, cut_index);
    a->borrowed_ms = now_ms;
    a->state = APPENDER_CONFIRMING;
    return confirm_turn(a);
}

bool append_explain(const struct appender *a, enum append_step step, struct error *error)
{
    switch (step) {
    case APPEND_WAIT:
    case APPEND_AGAIN:
    case APPEND_PUT:
    case APPEND_STORED:
    case APPEND_ADOPTED:
        break;
    case APPEND_TRIMMED:
        return error_set(error, "this member's log no longer has the entries");
    case APPEND_LOST:
        return error_set(error, "the repository has lost %s",
                         path_segment(&a->end.timeline, a->end.first_index).text);
    case APPEND_DIVERGED:
        return error_set(error, "the archived log has diverged from this cluster's");
    case APPEND_UNCHAINED:
    case APPEND_OBSTRUCTED:
        return error_set(error,
                         "%s is occupied by a file that does not continue the log; remove it if "
                         "the cluster did not write it",
                         path_segment(&a->end.timeline, a->end.last.index + 1).text);
    }
    return true;
}
