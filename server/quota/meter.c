#include "server/quota/meter.h"

constexpr size_t ARENA_BYTES_MAX = 256 << 20;

static struct slice prefix_of(const struct meter *m)
{
    return slice_of(m->prefix, m->prefix_bytes);
}

/* Returns NULL if the quota has been removed meanwhile, or a snapshot has replaced it. */
static struct quota *current_of(const struct meter *m, struct quotas *quotas)
{
    struct quota *q = quota_find(quotas, prefix_of(m), QUOTA_LIMIT);
    return q && q->meter.state == QUOTA_MEASURING ? q : nullptr;
}

static size_t first_unfinished(const struct quotas *quotas)
{
    size_t i = 0;
    while (i < quotas->count &&
           (quotas->items[i].kind != QUOTA_LIMIT || quotas->items[i].meter.state == QUOTA_MEASURED))
        i++;
    return i;
}

bool meter_has_work(const struct quotas *quotas)
{
    return first_unfinished(quotas) < quotas->count;
}

void meter_begin(struct meter *m, struct quotas *quotas, uint64_t step_keys)
{
    m->step_keys = step_keys;
    m->found = (struct quota_usage){};
    if (current_of(m, quotas)) {
        buffer_done(&m->from);
        m->from = m->to;
        m->to = m->next;
    } else { /* the first step only looks ahead */
        struct quota *q = &quotas->items[first_unfinished(quotas)];
        meter_done(m);
        m->prefix_bytes = q->prefix_bytes;
        m->from = buffer_fixed(m->prefix, sizeof m->prefix);
        buffer_add(&m->from, quota_prefix(q));
        m->to = m->from;
        q->meter = (struct quota_meter){ .state = QUOTA_MEASURING };
    }
    m->next = buffer_growable(BUFFER_UNCAPPED); /* holds one key */
    quotas->measured_to = buffer_slice(&m->to);
}

static enum kv_err step_scan(struct meter *m, struct kv_cursor *cursor)
{
    for (uint64_t ahead = 0;;) {
        struct kv_record record;
        bool found;
        enum kv_err err = kv_cursor_next(cursor, &record, &found);
        if (err != KV_OK || !found || !slice_has_prefix(record.key, prefix_of(m)))
            return err;
        uint64_t steps = 1 + kv_cursor_take_steps(cursor);
        if (m->to.size == 0 || slice_compare(record.key, buffer_slice(&m->to)) < 0) {
            m->found.keys += !record.tombstone;
            m->found.bytes +=
                record.tombstone ? 0 : (int64_t)(record.key.size + record.value_bytes);
        } else if (ahead < m->step_keys) {
            ahead += steps;
        } else {
            return buffer_add(&m->next, record.key) ? KV_OK : KV_E_NOMEM;
        }
    }
}

enum kv_err meter_run(struct meter *m, const struct keyspace_read *read)
{
    struct kv_range range = { .start = buffer_slice(&m->from),
                              .end_is_open = true,
                              .revision = read->revision,
                              .shows_deleted = true };
    struct arena arena = { .bytes_max = ARENA_BYTES_MAX };
    struct kv_cursor *cursor;
    enum kv_err err = kv_cursor_open(read->view, &range, &arena, &cursor);
    if (err == KV_OK) {
        err = step_scan(m, cursor);
        kv_cursor_close(cursor);
    }
    arena_done(&arena);
    return err;
}

void meter_end(struct meter *m, struct quotas *quotas, bool has_failed)
{
    struct quota *q = current_of(m, quotas);
    quotas->has_news = true;
    if (!q)
        return;
    q->meter.usage.keys += m->found.keys;
    q->meter.usage.bytes += m->found.bytes;
    if (has_failed)
        q->meter = (struct quota_meter){};
    else if (m->to.size == 0)
        q->meter.state = QUOTA_MEASURED;
}

void meter_done(struct meter *m)
{
    buffer_done(&m->from);
    buffer_done(&m->to);
    buffer_done(&m->next);
}
