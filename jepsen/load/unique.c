/* Generates unique numbers from the revisions of writes to one key. */
#include <inttypes.h>

#include "jepsen/load/kv.h"

static void step(struct worker *w)
{
    struct client_error error;
    buffer_truncate(&w->value, 0);
    op_invoke(w, "generate");
    Etcdserverpb__PutResponse *r = kv_put(w, "unique", "", 0, &error);
    if (r) {
        buffer_add_format(&w->value, "%" PRId64, r->header->revision);
        op_end(w, OP_OK, r->header->revision);
    } else {
        op_end_failed(w, &error);
    }
    response_free(r);
}

const struct workload workload_unique = { .name = "unique", .step = step };
