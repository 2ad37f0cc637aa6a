#include "server/backup/standby/promotion.h"

#include <criterion/criterion.h>

#include "server/members/epoch.h"

Test(promotion, only_data_of_the_promoted_history_is_kept)
{
    static const struct promotion_point point = {
        .pos = { 5, 100 }, .timeline = 7, .hash_count = 3, .hashes = { 1000, 990, 980 }
    };
    static const struct {
        const char *rule;
        struct raft_pos pos;
        uint64_t timeline, hash, hash_at_point;
        const char *why; /* NULL: the data is kept */
    } rows[] = {
        { "the same state", { 5, 100 }, 7, 1000, 1000, NULL },
        { "a sibling at the same position", { 5, 100 }, 7, 1001, 1001, "history differs" },
        { "a prefix, even from an earlier timeline", { 4, 98 }, 6, 980, 0, NULL },
        { "a shorter sibling", { 5, 99 }, 7, 991, 0, "history differs" },
        { "a later term with the same state", { 6, 99 }, 7, 990, 0, "history differs" },
        { "no common index below", { 5, 97 }, 7, 970, 0, "too far behind" },
        { "a continuation", { 6, 150 }, 7, 1500, 1000, NULL },
        { "a longer sibling", { 5, 150 }, 7, 1500, 1001, "history differs" },
        { "a sibling with an equal hash", { 5, 150 }, 8, 1500, 1000, "history differs" },
        { "a restore from the point", { EPOCH_TERMS, 150 }, 7, 1500, 1000, "history differs" },
        { "no common index above", { 5, 150 }, 7, 1500, 0, "too far ahead" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct promotion_point own = { rows[i].pos, rows[i].timeline, 1, { rows[i].hash } };
        const char *why = promotion_compare(&point, &own, rows[i].hash_at_point);
        cr_assert(rows[i].why ? why && strstr(why, rows[i].why) : !why, "%s", rows[i].rule);
    }
}

Test(promotion, a_term_without_a_claim_depends_on_the_position_but_not_the_hash)
{
    const struct membership initial_members = { 0 };
    const struct promotion_point point = { { 5, 100 }, 7, 1, { 1000 } };
    const struct promotion_point other_hash = { { 5, 100 }, 7, 1, { 1001 } };
    const struct promotion_point others[] = {
        { { 5, 101 }, 7, 1, { 1000 } },
        { { 6, 100 }, 7, 1, { 1000 } },
        { { 5, 100 }, 8, 1, { 1000 } },
    };
    uint64_t term = promotion_term_without_claim(&initial_members, &point);
    cr_assert_eq(promotion_term_without_claim(&initial_members, &other_hash), term);
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        cr_assert_neq(promotion_term_without_claim(&initial_members, &others[i]), term);
}
