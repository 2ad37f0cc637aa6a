#include <stdio.h>

#include "base/assert.h"
#include "storage/snapshot/key_sort.h"
#include "storage/snapshot/switch.h"
#include "storage/store/access.h"
#include "tests/crash/subjects.h"
#include "tests/support/snapshot_rig.h"

enum { CHUNK_BYTES = 4096, BATCH_BYTES = 12 << 10 };

/* Returns a rig for the store `name` in the data directory. */
static struct store_rig *receiver_at(const struct store_script *script, const char *dir,
                                     const char *name)
{
    static struct store_rig rig;
    rig = (struct store_rig){ .options = script->options };
    inline_io_init(&rig.io);
    ASSERT(snprintf(rig.path, sizeof rig.path, "%s/%s", dir, name) < (int)sizeof rig.path);
    return &rig;
}

static bool snapshot_work(struct explorer *x, const char *path, const struct promise *before,
                          bool whole)
{
    struct store_script *script = ((struct subject *)x->subject)->script;
    struct store_rig sender;
    ASSERT(whole && before->step_low == 0);
    store_rig_init(&sender);
    bool ok = store_script_open(script, snapshot_rig_dir(&sender), &sender.store, &x->why);
    for (uint32_t i = 1; i <= script->flush_count && ok; i++)
        ok = store_script_flush(script, sender.store, i, &x->why);
    if (ok) {
        struct snapshot_sink *sink =
            snapshot_rig_sink(receiver_at(script, path, STORE_DIR), BATCH_BYTES);
        snapshot_rig_copy(snapshot_rig_source(&sender, CHUNK_BYTES), sink);
        explore_promise(x, &(struct promise){ .step_low = script->flush_count });
    }
    store_rig_done(&sender);
    return ok;
}

static bool snapshot_check(struct explorer *x, const char *path, const struct promise *promise)
{
    struct store_script *script = ((struct subject *)x->subject)->script;
    bool has_file =
        snapshot_rig_has(receiver_at(script, path, STORE_DIR), STORE_DIR_NEW "/" KEY_SORT_FILE);
    struct store_rig *rig = receiver_at(script, path, STORE_DIR_NEW);
    bool is_complete = store_rig_open(rig) == STORE_OK && rig->state.applied.index > 0;
    bool ok =
        !is_complete || store_script_holds_rows(script, rig->store, script->flush_count, &x->why);
    store_rig_close(rig);
    if (is_complete)
        return ok && (!has_file || error_set(&x->why, "the temporary file has reappeared"));
    if (promise->step_low > 0)
        return error_set(&x->why, "a complete snapshot was lost");
    return store_dir_remove(path, STORE_DIR_NEW) == STORE_OK ||
           error_set(&x->why, "an incomplete snapshot cannot be removed");
}

void subject_snapshot(struct explorer *x, struct subject *subject)
{
    x->subject = subject;
    x->work = snapshot_work;
    x->check = snapshot_check;
}
