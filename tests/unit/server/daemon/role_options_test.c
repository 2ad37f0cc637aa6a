#include "server/daemon/role_options.h"

#include <criterion/criterion.h>

static const struct membership group;

Test(role_options, the_role_and_the_flags_select_the_start_mode)
{
    static const struct {
        enum role_kind role;
        const char *standby_of, *fork_of;
        bool force, joins;
        enum start_kind kind;
        bool forces, has_group;
    } rows[] = {
        { ROLE_MEMBER, "", "", false, false, START_MEMBER, false, false },
        { ROLE_MEMBER, "", "", true, false, START_MEMBER, true, false },
        { ROLE_MEMBER, "", "", false, true, START_JOIN, false, false },
        { ROLE_MEMBER, "file:///a", "", false, false, START_MEMBER, false, false },
        { ROLE_STANDBY, "file:///a", "", false, false, START_STANDBY, false, false },
        { ROLE_STANDBY, "", "file:///a", false, false, START_FORK, false, false },
        { ROLE_STANDBY, "", "", true, false, START_MEMBER, true, false },
        { ROLE_INITIAL_MEMBER, "file:///a", "", false, false, START_PROMOTED, true, true },
        { ROLE_INITIAL_MEMBER, "", "", true, false, START_PROMOTED, true, false },
        { ROLE_JOINER, "file:///a", "", false, false, START_LATE_JOIN, false, false },
        { ROLE_JOINER, "", "", true, false, START_LATE_JOIN, true, false },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct role role = { .kind = rows[i].role };
        const struct options flags = { .standby_of = rows[i].standby_of,
                                       .fork_of = rows[i].fork_of,
                                       .backup_keys = "",
                                       .force_new_cluster = rows[i].force };
        struct start_mode start = role_options_start_mode(&role, &flags, &group, rows[i].joins);
        cr_assert_eq(start.kind, rows[i].kind, "row %zu", i);
        cr_assert_eq(start_forces_new_cluster(&start), rows[i].forces, "row %zu", i);
        cr_assert_eq(start_promoted_group(&start), rows[i].has_group ? &group : NULL, "row %zu", i);
    }
}

Test(role_options, a_standby_with_backup_keys_requires_authentication)
{
    const struct role role = { .kind = ROLE_STANDBY };
    struct options flags = { .standby_of = "file:///a", .fork_of = "", .backup_keys = "keys" };
    cr_assert(role_options_start_mode(&role, &flags, &group, false).read_only.requires_auth);
    flags.standby_allow_no_auth = true;
    cr_assert_not(role_options_start_mode(&role, &flags, &group, false).read_only.requires_auth);
}
