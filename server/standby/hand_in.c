#include "server/standby/hand_in.h"

#include <stdlib.h>

#include "server/archive/archive.h"
#include "server/backup/stored.h"

enum { SEGMENT_BYTES_MAX = 4 << 20 };

/* If the log says that the archive was further, there is a gap. Only the leader knows where the
 * archive goes on behind it. */
static bool is_lacking(const struct node *node, const struct segment *end)
{
    const struct machine_log_slot *slot = machine_log_slot_find(node_log_slots(node), ARCHIVE_SLOT);
    uint64_t term = node_log_term(node, end->last.index);
    return term != 0 && (end->last.term == 0 || end->last.term == term) &&
           end->last.index < node_machine_state(node)->applied.index && slot &&
           slot->index <= end->last.index &&
           strcmp(slot->line, place_line_text(&end->line).text) == 0;
}

enum hand_in_step hand_in_prepare(struct hand_in *h, struct node *node, const struct segment *end)
{
    bool is_wanted = is_lacking(node, end);
    if (!is_wanted || h->end.last.index != end->last.index)
        hand_in_end(h);
    h->end = *end;
    if (is_wanted && !h->log)
        h->log = feed_log_open(node, end->last.index + 1);
    switch (h->log ? feed_log_lend(h->log, SEGMENT_BYTES_MAX, &h->batch) : FEED_LOG_GONE) {
    case FEED_LOG_BATCH:
        return HAND_IN_READY;
    case FEED_LOG_LATER:
        return HAND_IN_LATER;
    case FEED_LOG_GONE:
        break;
    }
    return HAND_IN_NOTHING;
}

void hand_in_end(struct hand_in *h)
{
    feed_log_close(h->log);
    h->log = NULL;
}

bool hand_in_put(struct repository *r, const struct segment *end,
                 const struct feed_log_batch *batch, char detail[BACKUP_DETAIL_BYTES])
{
    uint8_t *bytes;
    size_t size;
    struct segment segment = { .line = end->line,
                               .revision_before = end->revision,
                               .revision = batch->mark.revision,
                               .sum_before = end->sum,
                               .state_hash = batch->mark.state_hash };
    if (!segment_pack(repository_keys(r), &segment, batch->entries, batch->count, &bytes, &size))
        return backup_fail(detail, "out of memory");
    struct place_name name = place_segment(&segment.line, segment.first_index);
    enum repository_err err = repository_create(r, name.text, slice_of(bytes, size));
    free(bytes);
    if (err == REPOSITORY_E_EXISTS) /* the leader or another standby may have been faster */
        return stored_segment_head(r, &end->line, segment.first_index, &segment, detail) ==
               STORED_OK;
    return err == REPOSITORY_OK || backup_fail(detail, "%s", repository_detail(r));
}
