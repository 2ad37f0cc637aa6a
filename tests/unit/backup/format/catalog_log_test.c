/* Lists the log through a view of a bucket in which years of segments had been removed (A1). */
#include <criterion/criterion.h>

#include "backup/format/catalog.h"
#include "backup/repository/kind.h"

enum { KEPT_INDEX = 1000000, REMOVED_LATER = 100 };

static const struct timeline_id timeline = { 1, "00000001-0000000000000001-00000001" };
static size_t visited;

static enum repository_err view_list(struct repository *r, const char *prefix, const char *after,
                                     repository_visit_fn *visit, void *owner)
{
    (void)r, (void)after;
    for (uint64_t index = KEPT_INDEX + REMOVED_LATER; index > 0 && strstr(prefix, "/log/");
         index--) {
        const struct object_path name = path_segment(&timeline, index);
        visited++;
        if (!visit(owner,
                   &(struct repository_entry){ name.text, .hidden_ms = index != KEPT_INDEX }))
            break;
    }
    return REPOSITORY_OK;
}

Test(catalog_log, removed_files_end_a_listing_but_only_after_one_that_exists)
{
    struct repository r = { .kind = &(struct repository_kind){ .list = view_list } };
    struct error error;
    struct catalog c = { .repository = &r,
                         .error = &error,
                         .timeline.id = timeline,
                         .window = catalog_window_from(KEPT_INDEX + REMOVED_LATER),
                         .until_index = KEPT_INDEX + REMOVED_LATER };
    cr_assert(catalog_log_list(&c), "%s", error.message);
    cr_assert(c.segment_count == 1 && c.segments[0].file.first_index == KEPT_INDEX);
    cr_assert_lt(visited, 1000);
    catalog_done(&c);
}
