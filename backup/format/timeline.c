#include "backup/format/timeline.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/format/private.h"
#include "base/assert.h"
#include "base/escape.h"
#include "base/log.h"

void timeline_name(struct timeline_record *timeline, uint32_t number, uint32_t random)
{
    ASSERT(number <= TIMELINE_NUMBER_MAX);
    timeline->number = number;
    snprintf(timeline->id.name, sizeof timeline->id.name, "%08" PRIu32 "-%016" PRIx64 "-%08" PRIx32,
             number, timeline->history, random);
}

uint64_t timeline_history(const struct timeline_id *timeline)
{
    const char *dash = strchr(timeline->name, '-');
    return dash ? strtoull(dash + 1, NULL, 16) : 0;
}

struct timeline_summary timeline_summarize(const struct timeline_record *timeline)
{
    struct timeline_summary summary;
    char time[LOG_TIME_BYTES];
    bool is_first = !timeline->continues && timeline->number == timeline_number(&timeline->id);
    log_time_format(timeline->began_ms, time);
    snprintf(summary.text, sizeof summary.text, "timeline %" PRIu32 " (%s by %s, %s, at %s)",
             timeline->number, is_first ? epoch_reason_name(timeline->reason) : "continued",
             timeline->writer, timeline->writer_url, time);
    return summary;
}

bool timeline_keys_check(const struct timeline_record *timeline, struct error *error)
{
    if (!timeline->needs_keys)
        return true;
    error_set(error, "the archive is encrypted, but this node has no --backup-keys, so it "
                     "writes nothing to it: restart the node with its key file");
    return error_because(error, CAUSE_NO_KEY);
}

bool timeline_pack(const struct backup_keys *keys, const struct timeline_record *timeline,
                   uint8_t **ret_bytes, size_t *ret_size)
{
    Holdfastpb__ArchiveObject head = HOLDFASTPB__ARCHIVE_OBJECT__INIT;
    Holdfastpb__ArchiveTimeline m = HOLDFASTPB__ARCHIVE_TIMELINE__INIT;
    uint8_t chain[EPOCH_SET_BYTES];
    epoch_set_encode(&timeline->chain, chain);
    m.cluster_id = timeline->id.cluster_id;
    m.name = (char *)(uintptr_t)timeline->id.name; /* packing only reads the strings */
    m.number = timeline->number;
    m.history = timeline->history;
    m.epoch = timeline->epoch;
    m.reason = timeline->reason;
    m.continues = timeline->continues;
    m.expires_timelines = timeline->expires_timelines;
    m.parent = (char *)(uintptr_t)timeline->parent.text;
    m.parent_index = timeline->parent_index;
    m.parent_term = timeline->parent_term;
    m.fork_index = timeline->fork.index;
    m.fork_term = timeline->fork.term;
    m.restore_revision = timeline->restore_revision;
    m.begin_index = timeline->begin_index;
    m.first_revision = timeline->first_revision;
    m.began_ms = timeline->began_ms;
    m.lease_ms = timeline->lease_ms;
    m.applied_index = timeline->applied_index;
    m.writer_id = timeline->writer_id;
    m.chain = (ProtobufCBinaryData){ sizeof chain, chain };
    m.writer = (char *)(uintptr_t)timeline->writer;
    m.writer_url = (char *)(uintptr_t)timeline->writer_url;
    head.object_case = HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_TIMELINE;
    head.timeline = &m;
    bool ok = private_hash_pack(keys, timeline->parent_hash, &m.private_parent_hash) &&
              object_pack(keys, &head, NULL, 0, ret_bytes, ret_size);
    free(m.private_parent_hash.data);
    return ok;
}

/* The text ends up in messages, and an unsigned repository may contain anything. */
static bool text_copy(char *to, size_t size, const char *from)
{
    if (strlen(from) >= size)
        return false;
    escape_terminal_copy(to, size, slice_of_text(from));
    return true;
}

enum container_err timeline_unpack(const struct backup_keys *keys, struct slice bytes,
                                   struct timeline_record *ret_timeline)
{
    Holdfastpb__ArchiveObject *head;
    struct timeline_record *t = ret_timeline;
    enum container_err err =
        object_header(keys, bytes, HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_TIMELINE, &head);
    if (err != CONTAINER_OK)
        return err;
    const Holdfastpb__ArchiveTimeline *m = head->timeline;
    *t = (struct timeline_record){ .number = m->number,
                                   .history = m->history,
                                   .epoch = m->epoch,
                                   .reason = (enum epoch_reason)m->reason,
                                   .continues = m->continues,
                                   .expires_timelines = m->expires_timelines,
                                   .parent_index = m->parent_index,
                                   .parent_term = m->parent_term,
                                   .fork = { .term = m->fork_term, .index = m->fork_index },
                                   .restore_revision = m->restore_revision,
                                   .begin_index = m->begin_index,
                                   .first_revision = m->first_revision,
                                   .began_ms = m->began_ms,
                                   .lease_ms = m->lease_ms,
                                   .applied_index = m->applied_index,
                                   .writer_id = m->writer_id,
                                   .chain = epoch_set_decode(m->chain.data, m->chain.len) };
    t->needs_keys = !keys_can_verify(keys) && container_is_signed(bytes);
    err = private_hash_unpack(keys, m->private_parent_hash, &t->parent_hash);
    bool ok = m->reason < EPOCH_REASON_COUNT && m->first_revision >= 0 &&
              m->first_revision <= TIMELINE_REVISION_MAX && m->epoch <= TIMELINE_EPOCH_MAX &&
              m->restore_revision >= 0 && m->restore_revision <= TIMELINE_REVISION_MAX &&
              m->lease_ms <= UINT32_MAX && timeline_id_of(m->cluster_id, m->name, &t->id) &&
              text_copy(t->parent.text, sizeof t->parent.text, m->parent) &&
              text_copy(t->writer, sizeof t->writer, m->writer) &&
              text_copy(t->writer_url, sizeof t->writer_url, m->writer_url);
    object_header_free(head);
    return ok ? err : CONTAINER_E_DAMAGED;
}
