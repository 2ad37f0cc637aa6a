#include "tests/support/archive_rig.h"

#include <criterion/criterion.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/time.h>

#include "backup/format/timelines.h"
#include "proto/entry.h"
#include "storage/snapshot/format.h"
#include "tests/support/loop_fixture.h"
#include "tests/support/object_name.h"

enum { ENTRIES_MAX = 64, ENTRY_BYTES = 64 };

static void put(struct archive_rig *rig, struct object_path name, uint8_t *bytes, size_t size,
                uint64_t wall_ms)
{
    char path[1024];
    uint64_t ms = rig->stored_ms > 0 ? rig->stored_ms : wall_ms;
    const struct timeval time = { (time_t)(ms / 1000), (suseconds_t)(ms % 1000 * 1000) };
    cr_assert_eq(
        repository_put(rig->repository, name.text, REPOSITORY_IF_ABSENT, slice_of(bytes, size)),
        REPOSITORY_OK, "%s", repository_error(rig->repository));
    free(bytes);
    snprintf(path, sizeof path, "%s/%s", rig->root, name.text);
    cr_assert_eq(utimes(path, (struct timeval[]){ time, time }), 0);
}

void archive_rig_begin(struct archive_rig *rig)
{
    char url[128];
    struct error error;
    *rig = (struct archive_rig){ .root = "/tmp/holdfast-archive-XXXXXX" };
    cr_assert_not_null(mkdtemp(rig->root));
    snprintf(url, sizeof url, "file://%s", rig->root);
    cr_assert_eq(repository_open(&rig->repository, url, &error), REPOSITORY_OK);
    cr_assert_eq(repository_open(&rig->handles[1], url, &error), REPOSITORY_OK);
    rig->handles[0] = rig->repository;
    rig->worker_pool = (struct worker_pool){ loop_fixture_open(NULL), rig->handles, 2 };
    archive_rig_fork(rig, (struct timeline_record){ .began_ms = 1000 });
}

void archive_rig_fork(struct archive_rig *rig, struct timeline_record timeline)
{
    struct timeline_head head;
    struct error error;
    timeline.id.cluster_id = ARCHIVE_RIG_CLUSTER;
    timeline.history = ARCHIVE_RIG_HISTORY;
    if (rig->timeline.name[0] != '\0')
        timeline.parent = timeline_id_text(&rig->timeline);
    timeline.begin_index = timeline.parent_index;
    cr_assert(timelines_head(rig->repository, ARCHIVE_RIG_CLUSTER, &head, &error));
    timeline_name(&timeline, timelines_next(&head, 0), 7);
    cr_assert(timelines_append(rig->repository, &timeline, &error), "%s", error.message);
    rig->timeline = timeline.id;
    rig->index = timeline.parent_index;
    rig->checksum = 0;
}

static int entry_remove(const char *path, const struct stat *st, int kind, struct FTW *where)
{
    (void)st, (void)kind, (void)where;
    return remove(path);
}

void archive_rig_end(struct archive_rig *rig)
{
    loop_close(rig->worker_pool.loop);
    repository_close(rig->handles[0]);
    repository_close(rig->handles[1]);
    nftw(rig->root, entry_remove, 8, FTW_DEPTH | FTW_PHYS);
}

void archive_rig_log(struct archive_rig *rig, size_t count, uint64_t wall_ms)
{
    static uint8_t bytes[ENTRIES_MAX][ENTRY_BYTES];
    struct raft_entry entries[ENTRIES_MAX];
    uint8_t *object;
    size_t size;
    cr_assert_leq(count, ENTRIES_MAX);
    struct segment segment = { .timeline = rig->timeline,
                               .revision_before = (int64_t)rig->index,
                               .revision = rig->omits_revisions ? 0 : (int64_t)(rig->index + count),
                               .prev_checksum = rig->checksum };
    for (size_t i = 0; i < count; i++) {
        struct entry_header header = { .type = RAFT_ENTRY_COMMAND,
                                       .pos = { .term = rig->term ? rig->term : 1,
                                                .index = ++rig->index },
                                       .wall_ms = wall_ms };
        entry_finalize(bytes[i], &header);
        entries[i] = (struct raft_entry){ .pos = header.pos,
                                          .type = header.type,
                                          .bytes = slice_of(bytes[i], entry_size_bytes(&header)) };
    }
    cr_assert(segment_pack(NULL, &segment, entries, count, &object, &size));
    rig->checksum = segment.checksum;
    put(rig, path_segment(&rig->timeline, segment.first_index), object, size, wall_ms);
}

struct base archive_rig_base(struct archive_rig *rig, uint64_t wall_ms)
{
    uint8_t chunk[SNAPSHOT_HEADER_BYTES + 1] = { 0 }; /* the first chunk carries metadata */
    uint8_t *bytes;
    size_t size;
    struct base base = { .timeline = rig->timeline,
                         .snapshot_id = rig->index + 1000,
                         .file_count = 1,
                         .pos = { .term = rig->base_term ? rig->base_term : 1,
                                  .index = rig->index },
                         .revision = (int64_t)rig->index,
                         .wall_ms = wall_ms };
    struct snapshot_chunk_header header = { .id = base.snapshot_id,
                                            .flags = SNAPSHOT_FIRST | SNAPSHOT_LAST,
                                            .meta_bytes = 1 };
    snapshot_chunk_finish(chunk, &header, snapshot_chain_start(base.snapshot_id));
    cr_assert(base_rows_pack(NULL, &base, 0, slice_of(chunk, sizeof chunk), &bytes, &size));
    base.file_bytes = size;
    put(rig, base_file_name(&base, 0), bytes, size, wall_ms);
    cr_assert(base_manifest_pack(NULL, &base, &bytes, &size));
    put(rig, path_base_manifest(&base.timeline, base.pos.index), bytes, size, wall_ms);
    return base;
}

enum { NAMES_MAX = 256 };

struct names {
    struct object_path items[NAMES_MAX];
    size_t count;
};

static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct names *names = owner;
    cr_assert_lt(names->count, NAMES_MAX);
    names->items[names->count++] = path_without_key(entry->name);
    return true;
}

static int name_compare(const void *a, const void *b)
{
    return strcmp(a, b);
}

const char *archive_rig_names(const struct archive_rig *rig, const char *dir)
{
    static struct names names;
    static char text[4096];
    struct buffer all = buffer_text(text, sizeof text);
    struct object_path prefix = path_dir(&rig->timeline, dir);
    names.count = 0;
    cr_assert_eq(repository_list(rig->repository, prefix.text, "", on_name, &names), REPOSITORY_OK);
    qsort(names.items, names.count, sizeof *names.items, name_compare);
    for (size_t i = 0; i < names.count; i++) {
        const char *name = names.items[i].text + strlen(prefix.text);
        buffer_add_format(&all, "%s ", name + strspn(name, "0"));
    }
    return text;
}

void archive_rig_catalog(struct archive_rig *rig, struct catalog *ret_catalog)
{
    static struct error error;
    cr_assert(catalog_open(ret_catalog, rig->repository, "", "", &error) &&
                  catalog_extend(ret_catalog, CATALOG_ALL),
              "%s", error.message);
}
