/* doctor: checks a running cluster, says what to fix, and writes a support bundle. */
#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "tools/ctl/cli/probe.h"
#include "tools/ctl/cli/show.h"
#include "tools/ctl/cluster/state.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/doctor/report.h"

enum { CLOCK_PROBES = 3 }; /* so that one slow response does not blur the measurement */

static const struct flag bundle_flag =
    FLAG("bundle", FLAG_TEXT, "", "also write a support bundle to this file, which must not exist");

/* Fetches a member's statistics without their history. Returns NULL on failure. */
static Holdfastpb__MemberStatsResponse *stats_fetch(struct client *client, uint64_t id,
                                                    struct client_error *ret_error)
{
    Holdfastpb__MemberStatsRequest request = HOLDFASTPB__MEMBER_STATS_REQUEST__INIT;
    ProtobufCMessage *response = NULL;
    request.id = id;
    request.after_ms = UINT64_MAX;
    if (!client_call(client, &ctl_member_stats, &request.base, &response, ret_error))
        return NULL;
    return (Holdfastpb__MemberStatsResponse *)response;
}

/* Measures a member's clock against our monotonic one, so this machine's time may be wrong. */
static struct doctor_clock clock_measure(struct client *client, uint64_t id)
{
    struct doctor_clock best = { .is_known = false };
    for (int i = 0; i < CLOCK_PROBES; i++) {
        struct client_error ignored;
        uint64_t sent_ms = clock_now_ms();
        Holdfastpb__MemberStatsResponse *r = stats_fetch(client, id, &ignored);
        uint64_t received_ms = clock_now_ms();
        if (!r)
            break;
        bool is_unreachable = r->is_unreachable;
        /* Both clocks are rounded down to a millisecond. */
        struct doctor_clock one = { true, (int64_t)(r->unix_ms - received_ms - 1),
                                    (int64_t)(r->unix_ms - sent_ms + 1) };
        protobuf_c_message_free_unpacked(&r->base, NULL);
        if (is_unreachable)
            break;
        if (!best.is_known ||
            one.offset_ms_max - one.offset_ms_min < best.offset_ms_max - best.offset_ms_min)
            best = one;
    }
    return best;
}

/* A standby lists the members but cannot query them, which would look like a lost quorum. */
static bool endpoint_check(struct client *client, struct ctl_error *ret_error)
{
    struct client_error error;
    Holdfastpb__MemberStatsResponse *r = stats_fetch(client, 0, &error);
    if (!r) {
        ctl_error_of_call(&error, ret_error);
        return false;
    }
    bool is_standby = ctl_state_statistic(r, "holdfast_standby") != 0;
    protobuf_c_message_free_unpacked(&r->base, NULL);
    return !is_standby || ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                                   "the endpoint is a standby: set --endpoints to a member, or run "
                                   "`holdfastctl standby status`");
}

/* All other requests go to whichever endpoint responds first. */
static struct doctor_endpoints endpoints_read(const struct ctl *ctl)
{
    struct doctor_endpoints found = { .count = 0 };
    if (ctl->args.endpoint_count < 2)
        return found;
    Holdfastpb__MemberStatsRequest request = HOLDFASTPB__MEMBER_STATS_REQUEST__INIT;
    request.after_ms = UINT64_MAX;
    const struct ctl_probe spec = { .method = &ctl_member_stats, .request = &request.base };
    struct ctl_probes probes =
        ctl_probes_run(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &spec);
    found.count = probes.count;
    for (size_t i = 0; i < probes.count; i++) {
        const Holdfastpb__MemberStatsResponse *r =
            (const Holdfastpb__MemberStatsResponse *)probes.items[i].response;
        if (r && r->header && ctl_state_statistic(r, "holdfast_standby") == 0)
            found.items[i] = (struct doctor_endpoint){ r->header->cluster_id, r->history };
    }
    ctl_probes_done(&probes);
    return found;
}

/* Without the root role, lag is measured against the leader's previous response. */
static bool members_read(struct top *t, struct ctl_error *ret_error)
{
    return top_read(t, ret_error) && (!t->is_restricted || top_read(t, ret_error));
}

static bool cluster_read(const struct ctl *ctl, struct top *t, struct ctl_error *ret_error)
{
    if (!members_read(t, ret_error))
        return false;
    if (!t->has_witness)
        return true;
    /* The members' last probes of the witness may be old. The second read has the new results. */
    for (size_t i = 0; i < t->count; i++)
        if (t->members[i].now)
            (void)ctl_state_reaches_witness(ctl, t->members[i].id);
    top_done(t);
    return members_read(t, ret_error);
}

static bool bundle_write(const struct ctl *ctl, const struct doctor_report *report,
                         const struct top *t, struct ctl_error *ret_error)
{
    const char *path = ctl_flag_text(&ctl->args, &bundle_flag);
    if (path[0] == '\0')
        return true;
    FILE *out = fopen(path, "wxe");
    if (!out)
        return ctl_fail(ret_error, CTL_EXIT_IO, "cannot create --bundle %s: %s", path,
                        strerror(errno));
    doctor_print_bundle(out, report, t);
    bool has_failed = ferror(out);
    if (fclose(out) != 0 || has_failed)
        return ctl_fail(ret_error, CTL_EXIT_IO, "cannot write --bundle %s: %s", path,
                        strerror(errno));
    fprintf(ctl->errors, "Support bundle written to %s\n", path);
    return true;
}

static void show_text(const struct ctl *ctl, const void *report)
{
    doctor_print_text(ctl->out, report);
}

static void show_json(const struct ctl *ctl, const void *report)
{
    doctor_print_json(ctl->out, report);
}

static const struct ctl_printer printer = {
    .formats = { [CTL_SIMPLE] = show_text, [CTL_JSON] = show_json },
};

static enum ctl_exit examine(const struct ctl *ctl, struct top *t)
{
    static struct doctor_report report; /* large */
    struct doctor_clock clocks[QUORUM_MEMBERS_MAX] = { 0 };
    struct ctl_error error;
    if (!endpoint_check(t->client, &error) || !cluster_read(ctl, t, &error))
        return ctl_report(ctl, &error);
    for (size_t i = 0; i < t->count; i++)
        if (t->members[i].now)
            clocks[i] = clock_measure(t->client, t->members[i].id);
    const struct doctor_endpoints endpoints = endpoints_read(ctl);
    doctor_check(t, clocks, &endpoints, &report);
    ctl_show(ctl, &printer, &report);
    if (!bundle_write(ctl, &report, t, &error))
        return ctl_report(ctl, &error);
    if (report.status == DOCTOR_FAILED)
        return CTL_EXIT_ERROR;
    return report.status == DOCTOR_UNKNOWN ? CTL_EXIT_BAD_CONNECTION : CTL_EXIT_SUCCESS;
}

static enum ctl_exit doctor_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct top t = { 0 };
    if (!ctl_client_open(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &t.client, &error))
        return ctl_report(ctl, &error);
    enum ctl_exit code = examine(ctl, &t);
    top_done(&t);
    client_close(t.client);
    return code;
}

const struct ctl_command ctl_doctor_command = {
    .name = "doctor",
    .summary = "Checks a running cluster, and says what to fix",
    .details =
        "Checks quorum, failure domains, alarms, versions, clock skew, disk latency and space, "
        "the\n"
        "quota, certificates and backups. It changes nothing, and works without a leader.\n"
        "Exits with status 1 if a check failed, or else 2 if a check could not be made.\n"
        "The support bundle has the findings and statistics, but no keys, values or secrets.",
    .examples = "holdfastctl doctor\n"
                "holdfastctl doctor --bundle holdfast-support.json",
    .has_json = true,
    .run = doctor_run,
    .flags = CTL_COMMAND_FLAGS(&bundle_flag),
};
