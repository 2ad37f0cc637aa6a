/* Tests what the support bundle of `doctor` contains. */
#include "tools/ctl/doctor/report.h"

#include <criterion/criterion.h>
#include <stdlib.h>

Test(doctor, the_bundle_has_no_error_messages)
{
    static struct health report;
    char error[] = "https://ann:secret@store", name[] = "\"3";
    Holdfastpb__MemberStatsResponse stats = HOLDFASTPB__MEMBER_STATS_RESPONSE__INIT;
    Holdfastpb__BackupStats backup = HOLDFASTPB__BACKUP_STATS__INIT;
    Holdfastpb__NodeView view = HOLDFASTPB__NODE_VIEW__INIT;
    Holdfastpb__ClusterStateResponse state = HOLDFASTPB__CLUSTER_STATE_RESPONSE__INIT;
    Holdfastpb__MemberState leader = HOLDFASTPB__MEMBER_STATE__INIT, absent = leader;
    stats.id = view.leader = leader.id = 1;
    leader.votes = true;
    absent.id = 3;
    absent.name = name;
    state.members = (Holdfastpb__MemberState *[]){ &leader, &absent };
    state.n_members = 2;
    view.state = &state;
    stats.view = &view;
    stats.backup = &backup;
    stats.history = 1; /* harmless, but not on the allowlist */
    backup.restorable_ms = backup.verification_age_ms = 1;
    backup.error = backup.fence_error = error;
    const struct health_source source = { .response = &stats };
    health_assess(&(struct health_input){ .sources = &source, .count = 1 }, &report);

    char *bundle = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&bundle, &size);
    doctor_print_bundle(out, &report);
    cr_assert_eq(fclose(out), 0);
    cr_assert_null(strstr(bundle, "secret"));
    cr_assert_null(strstr(bundle, "\"history\""));
    cr_assert(strstr(bundle, "the last operation on the repository failed"));
    cr_assert(strstr(bundle, "\"backup\":{\"restorable_ms\":1,\"verification_age_ms\":1}"));
    cr_assert(strstr(bundle, "\"name\":\"\\\"3\""));
    free(bundle);
}
