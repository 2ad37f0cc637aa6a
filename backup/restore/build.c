#include "backup/restore/build.h"

#include "backup/restore/wait.h"
#include "rpc/loop/loop.h"
#include "storage/snapshot/sink.h"
#include "storage/snapshot/switch.h"

enum {
    STORE_DIRTY_BYTES = 64 << 20, /* no other work is waiting for the disk */
    BATCH_BYTES = 32 << 20,
};
#define MAP_BYTES ((uint64_t)4 << 40)

static void on_added(struct snapshot_add *add)
{
    wait_end(add->owner);
}

static bool chunks_add(const struct build_options *o, struct snapshot_sink *sink,
                       struct error *error)
{
    bool last = false;
    bool is_merging = false;
    while (!last || is_merging) {
        struct wait wait = { .loop = o->loop };
        struct snapshot_add add = { .done = on_added, .owner = &wait };
        if (o->has_space != NULL && !o->has_space(o->owner))
            return false;
        if (!last && !o->next(o->owner, &add.chunk, &last))
            return false;
        snapshot_sink_add(sink, &add);
        if (!wait_for(&wait))
            return error_set(error, "the event loop failed");
        if (add.err != SNAPSHOT_OK)
            return error_set(error, "cannot write %.200s: %s", o->data_dir,
                             snapshot_strerror(add.err));
        is_merging = add.is_merging;
        if (last != (is_merging || add.complete))
            return error_set(error, "cannot write %.200s: %s", o->data_dir,
                             snapshot_strerror(SNAPSHOT_E_SEQ));
    }
    return true;
}

bool build_store(const struct build_options *o, struct error *error)
{
    const struct snapshot_sink_options options = {
        .io = loop_io(o->loop),
        .data_dir = o->data_dir,
        .id = o->snapshot_id,
        .cluster_id = o->cluster_id,
        .map_bytes = MAP_BYTES,
        .dirty_bytes_max = STORE_DIRTY_BYTES,
        .batch_bytes = BATCH_BYTES,
        .keys = o->keys,
    };
    struct snapshot_sink *sink;
    if (snapshot_sink_open(&sink, &options) != SNAPSHOT_OK)
        return error_set(error, "out of memory");
    struct wait wait = { .loop = o->loop };
    bool ok = chunks_add(o, sink, error);
    snapshot_sink_end(sink, ok, wait_end, &wait);
    if (!wait_for(&wait))
        return error_set(error, "the event loop failed");
    if (ok && store_switch(o->data_dir) != STORE_OK)
        return error_set(error, "cannot write %.200s: the new store cannot be moved into place",
                         o->data_dir);
    return ok;
}
