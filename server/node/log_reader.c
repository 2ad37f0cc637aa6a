#include "server/node/log_reader.h"

#include <stdlib.h>

#include "base/assert.h"

enum reader_state {
    READER_IDLE,
    READER_READING,
    READER_TRIMMED, /* the log no longer has the next entry */
    READER_CLOSED,  /* while reading; it is freed when the job is done */
};

struct log_reader {
    struct node *node;
    uint64_t next_index;
    uint64_t taken_bytes;      /* as counted by node_log_progress */
    size_t lent_count;         /* 0: no batch is lent */
    struct node_log_read read; /* of older entries */
    enum reader_state state;
    size_t read_count; /* entries read but not yet lent, starting at next_index */
    struct raft_entry entries[LOG_READER_ENTRIES_MAX];
};

struct log_reader *log_reader_open(struct node *node, uint64_t next_index)
{
    ASSERT(next_index > 0);
    struct log_reader *reader = calloc(1, sizeof *reader);
    if (!reader)
        return NULL;
    reader->node = node;
    reader->next_index = next_index;
    reader->taken_bytes = node_log_progress(node).bytes;
    return reader;
}

static void entries_drop(struct log_reader *reader, size_t count)
{
    for (size_t i = 0; i < count; i++)
        block_unref(reader->entries[i].block);
}

void log_reader_close(struct log_reader *reader)
{
    if (!reader)
        return;
    entries_drop(reader, reader->lent_count + reader->read_count);
    reader->lent_count = reader->read_count = 0;
    if (reader->state == READER_READING)
        reader->state = READER_CLOSED;
    else
        free(reader);
}

uint64_t log_reader_next(const struct log_reader *reader)
{
    return reader->next_index;
}

struct log_reader_waiting log_reader_waiting(const struct log_reader *reader)
{
    struct node_log_progress progress = node_log_progress(reader->node);
    return (struct log_reader_waiting){ .any = progress.index >= reader->next_index,
                                        .bytes = progress.bytes - reader->taken_bytes };
}

/* ---- older entries ---- */

static void on_read(struct node_log_read *read)
{
    struct log_reader *reader = LIST_ENTRY(read, struct log_reader, read);
    if (reader->state == READER_CLOSED) {
        entries_drop(reader, read->count);
        free(reader);
        return;
    }
    reader->read_count = read->count;
    reader->state = read->count == 0 ? READER_TRIMMED : READER_IDLE;
}

static void read_begin(struct log_reader *reader, uint32_t bytes_max)
{
    reader->read = (struct node_log_read){
        .first_index = reader->next_index,
        .bytes_max = bytes_max,
        .count_max = LOG_READER_ENTRIES_MAX,
        .entries = reader->entries,
        .done = on_read,
    };
    if (node_log_read(reader->node, &reader->read))
        reader->state = READER_READING;
}

/* ---- batches ---- */

/* Collects the entries that are in memory, starting at next_index. */
static size_t recent_take(struct log_reader *reader, uint32_t bytes_max)
{
    uint64_t bytes = 0;
    size_t count = 0;
    while (count < LOG_READER_ENTRIES_MAX) {
        const struct raft_entry *entry = node_log_entry(reader->node, reader->next_index + count);
        if (!entry || (count > 0 && bytes + entry->bytes.size > bytes_max))
            break;
        bytes += entry->bytes.size;
        block_ref(entry->block);
        reader->entries[count++] = *entry;
    }
    return count;
}

enum log_reader_outcome log_reader_borrow(struct log_reader *reader, uint32_t bytes_max,
                                          struct log_reader_batch *ret_batch)
{
    ASSERT(reader->lent_count == 0);
    if (reader->state == READER_READING ||
        reader->next_index > node_machine_state(reader->node)->applied.index)
        return LOG_READER_AGAIN;
    if (reader->state == READER_TRIMMED)
        return LOG_READER_TRIMMED;
    reader->lent_count =
        reader->read_count > 0 ? reader->read_count : recent_take(reader, bytes_max);
    reader->read_count = 0;
    if (reader->lent_count == 0) {
        read_begin(reader, bytes_max);
        return LOG_READER_AGAIN;
    }
    *ret_batch =
        (struct log_reader_batch){ .entries = reader->entries, .count = reader->lent_count };
    uint64_t last = reader->next_index + reader->lent_count - 1;
    IGNORE(node_digest_at(reader->node, last, &ret_batch->digest), "the digest then stays zero");
    return LOG_READER_BATCH;
}

/* The estimate of waiting bytes becomes exact again whenever everything has been consumed. */
static void move_to(struct log_reader *reader, uint64_t next_index, uint64_t taken_bytes)
{
    struct node_log_progress progress = node_log_progress(reader->node);
    uint64_t waiting_bytes = progress.bytes - reader->taken_bytes;
    reader->next_index = next_index;
    reader->taken_bytes += taken_bytes < waiting_bytes ? taken_bytes : waiting_bytes;
    if (next_index > progress.index)
        reader->taken_bytes = progress.bytes;
}

void log_reader_return(struct log_reader *reader, uint64_t next_index)
{
    uint64_t bytes = 0;
    ASSERT(reader->lent_count > 0);
    ASSERT(next_index >= reader->next_index &&
           next_index <= reader->next_index + reader->lent_count);
    for (uint64_t i = 0; i < next_index - reader->next_index; i++)
        bytes += reader->entries[i].bytes.size;
    entries_drop(reader, reader->lent_count);
    reader->lent_count = 0;
    move_to(reader, next_index, bytes);
}
