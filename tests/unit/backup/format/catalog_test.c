#include "backup/format/catalog.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "backup/format/timelines.h"
#include "tests/support/archive_rig.h"

enum { STEP = 1000 };

static struct archive_rig rig;

/* Starts a timeline with this cluster ID, whose log continues after `revision`. */
static void timeline_add(uint64_t cluster_id, const char *parent, uint64_t revision)
{
    static uint32_t number = 1;
    struct error error;
    struct timeline_record timeline = { .id.cluster_id = cluster_id };
    memcpy(timeline.parent.text, parent, strlen(parent) + 1);
    timeline_name(&timeline, ++number, 0);
    cr_assert(timelines_append(rig.repository, &timeline, &error));
    rig.timeline = timeline.id;
    rig.index = revision;
    archive_rig_log(&rig, 10, 1000);
}

static uint64_t bump_of(const struct catalog *c)
{
    uint64_t bump;
    cr_assert(catalog_bump_find(c, &c->bases[0], STEP, &bump), "%s", c->error->message);
    return bump;
}

Test(catalog, a_restore_starts_at_a_revision_above_every_timeline_of_its_cluster)
{
    struct catalog first;
    archive_rig_begin(&rig);
    archive_rig_log(&rig, 10, 1000);
    archive_rig_base(&rig, 1000);
    archive_rig_log(&rig, 10, 1000);
    archive_rig_catalog(&rig, &first);
    cr_assert_eq(bump_of(&first), STEP);
    timeline_add(rig.timeline.cluster_id, timeline_id_text(&rig.timeline).text, STEP + 20);
    cr_assert_eq(bump_of(&first), 2 * STEP);
    archive_rig_log(&rig, 50, 1000); /* between the restores of two members */
    cr_assert_eq(bump_of(&first), 2 * STEP);
    timeline_add(6, "", 9 * STEP); /* another cluster */
    cr_assert_eq(bump_of(&first), 2 * STEP);
    catalog_done(&first);
    archive_rig_end(&rig);
}
