#include "server/node/log_reader.h"

#include <stdlib.h>

#include "base/assert.h"

struct log_reader {
    struct node *node;
    uint64_t next_index;
    uint64_t taken_bytes;      /* as counted by node_log_progress */
    size_t lent_count;         /* 0: no batch is lent */
    struct node_log_read read; /* of older entries */
    bool is_reading;
    bool is_gone;
    bool is_closed;    /* freed when the job is done */
    size_t read_count; /* entries read but not yet lent, starting at next_index */
    struct raft_entry entries[LOG_READER_ENTRIES_MAX];
};

struct log_reader *log_reader_open(struct node *node, uint64_t next_index)
{
    ASSERT(next_index > 0);
    struct log_reader *f = calloc(1, sizeof *f);
    if (!f)
        return NULL;
    f->node = node;
    f->next_index = next_index;
    f->taken_bytes = node_log_news(node).bytes;
    return f;
}

static void entries_drop(struct log_reader *f, size_t count)
{
    for (size_t i = 0; i < count; i++)
        block_unref(f->entries[i].block);
}

void log_reader_close(struct log_reader *f)
{
    if (!f)
        return;
    entries_drop(f, f->lent_count + f->read_count);
    f->lent_count = f->read_count = 0;
    f->is_closed = true;
    if (!f->is_reading)
        free(f);
}

uint64_t log_reader_next(const struct log_reader *f)
{
    return f->next_index;
}

struct log_reader_waiting log_reader_waiting(const struct log_reader *f)
{
    struct node_log_news progress = node_log_news(f->node);
    return (struct log_reader_waiting){ .any = progress.index >= f->next_index,
                                        .bytes = progress.bytes - f->taken_bytes };
}

/* ---- older entries ---- */

static void on_read(struct node_log_read *read)
{
    struct log_reader *f = LIST_ENTRY(read, struct log_reader, read);
    f->is_reading = false;
    if (f->is_closed)
        entries_drop(f, read->count);
    else
        f->read_count = read->count;
    f->is_gone = read->count == 0;
    if (f->is_closed)
        free(f);
}

static void read_begin(struct log_reader *f, uint32_t bytes_max)
{
    f->read = (struct node_log_read){
        .first_index = f->next_index,
        .bytes_max = bytes_max,
        .count_max = LOG_READER_ENTRIES_MAX,
        .entries = f->entries,
        .done = on_read,
    };
    f->is_reading = node_log_read(f->node, &f->read);
}

/* ---- batches ---- */

/* Collects the entries that are in memory, starting at next_index. */
static size_t recent_take(struct log_reader *f, uint32_t bytes_max)
{
    uint64_t bytes = 0;
    size_t count = 0;
    while (count < LOG_READER_ENTRIES_MAX) {
        const struct raft_entry *entry = node_log_entry(f->node, f->next_index + count);
        if (!entry || (count > 0 && bytes + entry->bytes.size > bytes_max))
            break;
        bytes += entry->bytes.size;
        block_ref(entry->block);
        f->entries[count++] = *entry;
    }
    return count;
}

enum log_reader_outcome log_reader_lend(struct log_reader *f, uint32_t bytes_max,
                                        struct log_reader_batch *ret_batch)
{
    ASSERT(f->lent_count == 0);
    if (f->is_reading || f->next_index > node_machine_state(f->node)->applied.index)
        return LOG_READER_LATER;
    if (f->is_gone)
        return LOG_READER_GONE;
    f->lent_count = f->read_count > 0 ? f->read_count : recent_take(f, bytes_max);
    f->read_count = 0;
    if (f->lent_count == 0) {
        read_begin(f, bytes_max);
        return LOG_READER_LATER;
    }
    *ret_batch = (struct log_reader_batch){ .entries = f->entries, .count = f->lent_count };
    uint64_t last = f->next_index + f->lent_count - 1;
    IGNORE(node_digest_at(f->node, last, &ret_batch->digest), "the digest then stays zero");
    return LOG_READER_BATCH;
}

/* The estimate of waiting bytes becomes exact again whenever everything has been consumed. */
static void move_to(struct log_reader *f, uint64_t next_index, uint64_t taken_bytes)
{
    struct node_log_news progress = node_log_news(f->node);
    uint64_t waiting_bytes = progress.bytes - f->taken_bytes;
    f->next_index = next_index;
    f->taken_bytes += taken_bytes < waiting_bytes ? taken_bytes : waiting_bytes;
    if (next_index > progress.index)
        f->taken_bytes = progress.bytes;
}

void log_reader_return(struct log_reader *f, uint64_t next_index)
{
    uint64_t bytes = 0;
    ASSERT(f->lent_count > 0);
    ASSERT(next_index >= f->next_index && next_index <= f->next_index + f->lent_count);
    for (uint64_t i = 0; i < next_index - f->next_index; i++)
        bytes += f->entries[i].bytes.size;
    entries_drop(f, f->lent_count);
    f->lent_count = 0;
    move_to(f, next_index, bytes);
}
