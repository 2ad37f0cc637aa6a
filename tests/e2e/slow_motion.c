/* slow_motion URL DIRECTORY HEARTBEATS [KEYS]: shows what a cluster would have archived if its
 * writes had arrived one per second.
 *
 * It cuts the log of the current timeline into small segments, bundles them as a leader does, and
 * adds heartbeats. The entries and the chain of checksums stay the same, so the cluster can
 * continue the result. The state hashes come from a replay in DIRECTORY.
 *
 * The repository is only read. Each new object is printed as a line "SIZE NAME" and its content. */
#include <stdio.h>
#include <stdlib.h>

#include "backup/format/catalog.h"
#include "backup/format/heartbeat.h"
#include "backup/repository/kind.h"
#include "backup/restore/merge.h"
#include "backup/restore/replay.h"
#include "base/buffer.h"
#include "base/number.h"
#include "rpc/loop/loop.h"

enum {
    SEGMENT_ENTRIES = 2, /* as many as a write and the update of the replication slot */
    OBJECTS_MAX = 1 << 17,
};

static struct error failure;

static void check(bool ok)
{
    if (ok)
        return;
    fprintf(stderr, "slow_motion: %s\n", error_is_set(&failure) ? failure.message : "failed");
    exit(1);
}

/* ---- a repository in memory, which spares the disk 100,000 files ---- */

struct stored {
    struct repository_put put;
    struct buffer content;
};

static struct stored *objects[OBJECTS_MAX]; /* in descending order, so most are appended */
static size_t object_count;

/* Returns how many objects do not sort before the name. */
static size_t rank_of(const char *name)
{
    size_t low = 0;
    for (size_t high = object_count; low < high;) {
        size_t middle = (low + high) / 2;
        if (strcmp(objects[middle]->put.name, name) >= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static enum repository_err put_begin(struct repository *r, const char *name,
                                     enum repository_mode mode, struct repository_put **ret_put)
{
    (void)r, (void)name, (void)mode;
    struct stored *object = calloc(1, sizeof *object);
    check(object != NULL);
    object->content = buffer_growable(INT32_MAX);
    *ret_put = &object->put;
    return REPOSITORY_OK;
}

static enum repository_err put_write(struct repository_put *put, struct slice bytes)
{
    check(buffer_add(&((struct stored *)put)->content, bytes));
    return REPOSITORY_OK;
}

static enum repository_err put_commit(struct repository_put *put)
{
    struct stored *object = (struct stored *)put;
    size_t at = rank_of(put->name);
    ASSERT(object_count < OBJECTS_MAX);
    memmove(objects + at + 1, objects + at, (object_count++ - at) * sizeof(struct stored *));
    objects[at] = object;
    printf("%zu %s\n", object->content.size, put->name);
    check(fwrite(object->content.data, object->content.size, 1, stdout) == 1);
    return REPOSITORY_OK;
}

static void put_keep(struct repository_put *put)
{
    (void)put;
}

static enum repository_err get(struct repository *r, const char *name, uint64_t offset, uint8_t *to,
                               size_t size, struct repository_got *ret_got)
{
    size_t rank = rank_of(name);
    if (rank == 0 || strcmp(objects[rank - 1]->put.name, name) != 0)
        return repository_fail(r, REPOSITORY_E_ABSENT, "%s is missing", name);
    const struct buffer *content = &objects[rank - 1]->content;
    ASSERT(offset <= content->size);
    *ret_got = (struct repository_got){ .size = min_u64(size, content->size - offset),
                                        .total = content->size };
    memcpy(to, content->data + offset, ret_got->size);
    return REPOSITORY_OK;
}

static enum repository_err list(struct repository *r, const char *prefix, const char *after,
                                repository_visit_fn *visit, void *owner)
{
    (void)r, (void)after;
    for (size_t i = rank_of(prefix); i-- > 0;) {
        const struct repository_entry entry = { .name = objects[i]->put.name,
                                                .bytes = objects[i]->content.size };
        if (strncmp(entry.name, prefix, strlen(prefix)) != 0 || !visit(owner, &entry))
            break;
    }
    return REPOSITORY_OK;
}

static const struct repository_kind memory_kind = { .put_begin = put_begin,
                                                    .put_write = put_write,
                                                    .put_commit = put_commit,
                                                    .put_free = put_keep,
                                                    .get = get,
                                                    .list = list };
static struct repository output = { .kind = &memory_kind, .has_refused_removal = true };

/* ---- the log ---- */

struct cutter {
    struct replay *replay;
    struct segment previous;
    struct merge merge;
    size_t segment_count;
};

static struct raft_entry entry_take(struct replay *replay, struct slice *rest)
{
    struct entry_header header;
    struct slice payload;
    size_t size;
    check(entry_decode(*rest, &header, &payload, &size) == ENTRY_OK);
    if (header.pos.index > replay_state(replay)->applied.index)
        check(replay_apply(replay, &header, payload));
    const struct slice bytes = slice_of(rest->data, size);
    *rest = slice_of(rest->data + size, rest->size - size);
    return (struct raft_entry){ .pos = header.pos, .type = header.type, .bytes = bytes };
}

static void segment_cut(struct cutter *c, struct slice *rest)
{
    struct raft_entry entries[SEGMENT_ENTRIES];
    size_t count = 0, size;
    uint8_t *bytes;
    do
        entries[count++] = entry_take(c->replay, rest);
    while (count < SEGMENT_ENTRIES && rest->size > 0);
    const struct machine_state *state = replay_state(c->replay);
    struct segment segment = { .timeline = c->merge.timeline,
                               .revision_before = c->previous.revision,
                               .prev_checksum = c->previous.checksum };
    if (state->applied.index == entries[count - 1].pos.index) { /* not before the base backup */
        segment.revision = state->revision;
        segment.state_hash = machine_state_hash(state);
    }
    check(segment_pack(output.keys, &segment, entries, count, &bytes, &size));
    check(repository_create(&output, path_segment(&segment.timeline, segment.first_index).text,
                            slice_of(bytes, size)) == REPOSITORY_OK);
    free(bytes);
    c->previous = segment;
    if (++c->segment_count % MERGE_FANOUT == 0)
        check(merge_run(&c->merge, &output, segment.last.index, segment.first_index, &failure));
}

static void log_cut(const struct catalog *catalog, const char *dir)
{
    const struct timeline_id *timeline = &catalog->timeline.id;
    const struct loop_options loop_options = loop_options_offline(1);
    struct replay_options options = { .repository = catalog->repository,
                                      .dir = dir,
                                      .base = &catalog->bases[0] };
    struct cutter c = { .previous.last.index = catalog->segments[0].file.first_index - 1,
                        .merge = merge_begin(timeline, options.base->pos.index + 1, MERGE_FANOUT) };
    check(loop_open(&options.loop, &loop_options, &failure) == LOOP_OK);
    check(replay_open(&c.replay, &options, &failure));
    while (c.previous.last.index < catalog->last.last.index) {
        struct segment original;
        uint8_t *bytes;
        size_t size;
        check(fetch_segment(catalog->repository, timeline, c.previous.last.index + 1, &original,
                            &bytes, &size, &failure) == FETCH_OK);
        c.previous.checksum = original.prev_checksum;
        c.previous.revision = original.revision_before;
        for (struct slice rest = slice_of(bytes, size); rest.size > 0;)
            segment_cut(&c, &rest);
        ASSERT(c.previous.checksum == original.checksum);
        free(bytes);
    }
    replay_close(c.replay);
    loop_close(options.loop);
}

int main(int argc, char **argv)
{
    static struct backup_keys keys;
    struct repository *source;
    struct catalog catalog;
    struct heartbeat heartbeat;
    check(argc >= 4 || error_set(&failure, "usage: slow_motion URL DIRECTORY HEARTBEATS [KEYS]"));
    check(repository_open(&source, argv[1], &failure) == REPOSITORY_OK);
    if (argc > 4) {
        check(keys_read(&keys, argv[4], &failure));
        repository_keys_set(source, &keys);
        repository_keys_set(&output, &keys);
    }
    check(catalog_open(&catalog, source, "", "", &failure));
    log_cut(&catalog, argv[2]);
    check(heartbeat_find(source, &catalog.timeline.id, &heartbeat, &failure));
    while (heartbeat.number < strtoull(argv[3], NULL, 10))
        check(heartbeat_put(&output, &catalog.timeline.id, &heartbeat, &failure));
    catalog_done(&catalog);
    repository_close(source);
    return fflush(stdout) != 0;
}
