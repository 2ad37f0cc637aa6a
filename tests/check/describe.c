#include "tests/check/describe.h"

#include <inttypes.h>

#include "base/assert.h"

enum { VALUE_BYTES_MAX = 40 };

static void add_value(struct buffer *out, const struct check_history *h, uint32_t value)
{
    struct slice bytes = check_history_bytes(h, value);
    if (bytes.size > VALUE_BYTES_MAX) /* show the end: that is the new part of a list */
        buffer_add_format(out, "...%.*s", VALUE_BYTES_MAX,
                          (const char *)bytes.data + (bytes.size - VALUE_BYTES_MAX));
    else if (bytes.size > 0)
        buffer_add_format(out, "%.*s", (int)bytes.size, (const char *)bytes.data);
}

static void add_compares(struct buffer *out, const struct check_history *h,
                         const struct check_op *op)
{
    static const char *const targets[] = { "value", "mod", "create", "version" };
    static const char *const relations[] = { "=", ">", "<", "!=" };
    for (uint32_t i = 0; i < op->compares.count; i++) {
        const struct check_compare *c = &h->compares[op->compares.first + i];
        buffer_add_format(out, " if %s(%" PRIu32 ") %s ", targets[c->target], c->key,
                          relations[c->relation]);
        if (c->target == CHECK_VALUE)
            add_value(out, h, (uint32_t)c->operand);
        else
            buffer_add_format(out, "%" PRId64, c->operand);
    }
    if (op->compares.count > 0)
        buffer_add_format(out, op->end == CHECK_OK ? op->succeeded ? " true" : " false" : " ?");
}

static void add_step(struct buffer *out, const struct check_history *h, const struct check_step *s,
                     bool has_response)
{
    static const char *const kinds[] = { "get", "put", "delete" };
    buffer_add_format(out, "; %s %" PRIu32, kinds[s->kind], s->key);
    if (s->key_end > s->key + 1)
        buffer_add_format(out, "..%" PRIu32, s->key_end - 1);
    if (s->limit > 0)
        buffer_add_format(out, " limit %" PRIu32, s->limit);
    if (s->kind == CHECK_PUT) {
        buffer_add_format(out, " = ");
        add_value(out, h, s->value);
    } else if (has_response) {
        buffer_add_format(out, " -> %" PRId64 "%s", s->count, s->more ? " more" : "");
    }
    for (uint32_t i = 0; has_response && i < s->seen_count; i++) {
        const struct check_kv *seen = &h->seen[s->seen_first + i];
        buffer_add_format(out, " [%" PRIu32 ": ", seen->key);
        add_value(out, h, seen->value);
        buffer_add_format(out, " mod %" PRId64 " create %" PRId64 " version %" PRId64 "]",
                          seen->mod_revision, seen->create_revision, seen->version);
    }
}

void check_describe(const struct check_history *h, uint32_t i, struct buffer *out)
{
    ASSERT(i < h->op_count);
    static const char *const ends[] = { "open", "ok", "fail", "info" };
    const struct check_op *op = &h->ops[i];
    buffer_add_format(out, "op %" PRIu32 " process %" PRIu32 " endpoint %" PRIu32 " %" PRIu64 "..",
                      i, op->process, op->endpoint, op->invoke_i);
    if (op->end != CHECK_OPEN)
        buffer_add_format(out, "%" PRIu64, op->end_i);
    buffer_add_format(out, " %s %s%s", op->f, ends[op->end],
                      op->serializable ? " serializable" : "");
    if (op->revision > 0)
        buffer_add_format(out, " revision %" PRId64, op->revision);
    if (op->at_revision > 0)
        buffer_add_format(out, " at %" PRId64, op->at_revision);
    if (op->compacts > 0)
        buffer_add_format(out, " compacts %" PRId64, op->compacts);
    add_compares(out, h, op);
    for (int branch = 1; branch >= 0; branch--) {
        bool is_taken = op->end == CHECK_OK && op->succeeded == (branch == 1);
        if (op->end == CHECK_OK && !is_taken)
            continue;
        struct check_span span = op->branches[branch];
        for (uint32_t n = 0; n < span.count; n++)
            add_step(out, h, &h->steps[span.first + n], is_taken);
    }
}
