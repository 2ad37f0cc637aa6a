#include "server/standby/backfill.h"

#include <stdlib.h>

#include "backup/format/fetch.h"
#include "server/archiver/archive.h"

enum { SEGMENT_BYTES_MAX = 4 << 20 };

/* If the replication slot is ahead of the archive, there is a gap, and only the leader knows where
 * the archive resumes. */
static bool archive_lags(const struct node *node, const struct segment *end)
{
    const struct replication_slot *slot =
        replication_slot_find(node_repl_slots(node), ARCHIVE_SLOT);
    uint64_t term = node_log_term(node, end->last.index);
    return term != 0 && (end->last.term == 0 || end->last.term == term) &&
           end->last.index < node_machine_state(node)->applied.index && slot &&
           slot->index <= end->last.index &&
           strcmp(slot->timeline, timeline_id_text(&end->timeline).text) == 0;
}

enum backfill_step backfill_prepare(struct backfill *backfill, struct node *node,
                                    const struct segment *end)
{
    bool is_wanted = archive_lags(node, end);
    if (!is_wanted || backfill->end.last.index != end->last.index)
        backfill_end(backfill);
    backfill->end = *end;
    if (is_wanted && !backfill->log)
        backfill->log = log_reader_open(node, end->last.index + 1);
    switch (backfill->log ? log_reader_borrow(backfill->log, SEGMENT_BYTES_MAX, &backfill->batch)
                          : LOG_READER_TRIMMED) {
    case LOG_READER_BATCH:
        return BACKFILL_READY;
    case LOG_READER_AGAIN:
        return BACKFILL_AGAIN;
    case LOG_READER_TRIMMED:
        break;
    }
    return BACKFILL_NOTHING;
}

void backfill_end(struct backfill *backfill)
{
    log_reader_close(backfill->log);
    backfill->log = NULL;
}

bool backfill_put(struct repository *r, const struct segment *end,
                  const struct log_reader_batch *batch, struct segment *ret_stored,
                  struct error *error)
{
    uint8_t *bytes;
    size_t size;
    struct segment segment = { .timeline = end->timeline,
                               .revision_before = end->revision,
                               .revision = batch->digest.revision,
                               .prev_checksum = end->checksum,
                               .state_hash = batch->digest.state_hash };
    if (!segment_pack(repository_keys(r), &segment, batch->entries, batch->count, &bytes, &size))
        return error_set(error, "out of memory");
    struct object_path name = path_segment(&segment.timeline, segment.first_index);
    enum repository_err err = repository_create(r, name.text, slice_of(bytes, size));
    free(bytes);
    *ret_stored = segment;
    if (err == REPOSITORY_E_EXISTS) /* the leader or another standby may have won the race */
        return fetch_segment_header(r, &segment.timeline, segment.first_index, ret_stored, error) ==
               FETCH_OK;
    return err == REPOSITORY_OK || error_set(error, "%s", repository_error(r));
}
