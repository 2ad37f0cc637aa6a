#include "server/standby/promotion.h"

#include <criterion/criterion.h>

#include "state/members/epoch.h"

Test(promotion, only_data_of_the_promoted_history_is_kept)
{
    static const struct promotion_point point = { .pos = { 5, 100 },
                                                  .hash_count = 3,
                                                  .hashes = { 1000, 990, 980 } };
    static const struct {
        const char *rule;
        struct raft_pos pos;
        uint64_t hash, hash_at_point;
        const char *why; /* NULL: the data is kept */
    } rows[] = {
        { "the same state", { 5, 100 }, 1000, 1000, NULL },
        { "a sibling at the same position", { 5, 100 }, 1001, 1001, "log has diverged" },
        { "a prefix, even from an earlier timeline", { 4, 98 }, 980, 0, NULL },
        { "a shorter sibling", { 5, 99 }, 991, 0, "log has diverged" },
        { "a later term with the same state", { 6, 99 }, 990, 0, "log has diverged" },
        { "no common index below", { 5, 97 }, 970, 0, "too far behind" },
        { "a continuation", { 6, 150 }, 1500, 1000, NULL },
        { "a longer sibling", { 5, 150 }, 1500, 1001, "log has diverged" },
        { "a restore from the point", { EPOCH_TERMS, 150 }, 1500, 1000, "log has diverged" },
        { "no common index above", { 5, 150 }, 1500, 0, "too far ahead" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct promotion_point own = { rows[i].pos, 1, { rows[i].hash } };
        const char *why = promotion_compare(&point, &own, rows[i].hash_at_point);
        cr_assert(rows[i].why ? why && strstr(why, rows[i].why) : !why, "%s", rows[i].rule);
    }
}
