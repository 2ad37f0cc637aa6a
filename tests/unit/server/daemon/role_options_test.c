#include "server/daemon/role_options.h"

#include <criterion/criterion.h>

static const struct membership group;

Test(role_options, the_role_and_the_flags_select_the_start_mode)
{
    static const struct {
        enum node_state state;
        const char *standby_of, *fork_of;
        bool force;
        enum start_kind kind;
        bool forces, has_group;
    } rows[] = {
        { STATE_MEMBER, "", "", false, START_MEMBER, false, false },
        { STATE_MEMBER, "", "", true, START_MEMBER, true, false },
        { STATE_ADMITTED, "", "", false, START_JOIN, false, false },
        { STATE_MEMBER, "file:///a", "", false, START_MEMBER, false, false },
        { STATE_STANDBY, "file:///a", "", false, START_STANDBY, false, false },
        { STATE_STANDBY, "", "file:///a", false, START_FORK, false, false },
        { STATE_STANDBY, "", "", true, START_MEMBER, true, false },
        { STATE_PROMOTED, "file:///a", "", false, START_PROMOTED, true, true },
        { STATE_PROMOTED, "", "", true, START_PROMOTED, true, false },
        { STATE_REJOINING, "file:///a", "", false, START_LATE_JOIN, false, false },
        { STATE_REJOINING, "", "", true, START_LATE_JOIN, true, false },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct node_record record = { .state = rows[i].state,
                                            .origin = rows[i].state == STATE_REJOINING
                                                          ? ORIGIN_LATE_STANDBY
                                                          : ORIGIN_JOIN };
        const struct options flags = { .standby_of = rows[i].standby_of,
                                       .fork_of = rows[i].fork_of,
                                       .backup_keys = "",
                                       .force_new_cluster = rows[i].force };
        struct start_mode start = role_options_start_mode(&record, &flags, &group);
        cr_assert_eq(start.kind, rows[i].kind, "row %zu", i);
        cr_assert_eq(start_forces_new_cluster(&start), rows[i].forces, "row %zu", i);
        cr_assert_eq(start_promoted_group(&start), rows[i].has_group ? &group : NULL, "row %zu", i);
    }
}

Test(role_options, a_standby_with_backup_keys_requires_authentication)
{
    const struct node_record record = { .state = STATE_STANDBY };
    struct options flags = { .standby_of = "file:///a", .fork_of = "", .backup_keys = "keys" };
    cr_assert(role_options_start_mode(&record, &flags, &group).read_only.requires_auth);
    flags.standby_allow_no_auth = true;
    cr_assert_not(role_options_start_mode(&record, &flags, &group).read_only.requires_auth);
}

Test(role_options, a_forced_member_does_not_replay_the_archive_after_a_split_brain)
{
    struct node_record record = { .state = STATE_MEMBER };
    const struct options flags = { .standby_of = "",
                                   .fork_of = "",
                                   .backup_keys = "",
                                   .force_new_cluster = true,
                                   .backup_repositories.count = 1 };
    cr_assert(role_options_start_mode(&record, &flags, &group).rolls_forward);
    record.split_brain.count = 2;
    cr_assert_not(role_options_start_mode(&record, &flags, &group).rolls_forward);
}

Test(role_options, a_standby_honours_require_auth)
{
    const struct node_record record = { .state = STATE_STANDBY };
    struct options flags = { .standby_of = "file:///a", .fork_of = "", .backup_keys = "" };
    cr_assert_not(role_options_start_mode(&record, &flags, &group).read_only.requires_auth);
    flags.require_auth = true;
    cr_assert(role_options_start_mode(&record, &flags, &group).read_only.requires_auth);
}
