/* standby status: shows how standbys replicate. */
#include "tools/ctl/cluster/standby.h"

#include <inttypes.h>
#include <time.h>

#include "proto/readiness.h"
#include "tools/ctl/cli/probe.h"
#include "tools/ctl/cli/region.h"
#include "tools/ctl/cli/show.h"
#include "tools/ctl/cli/text.h"
#include "tools/ctl/commands.h"

const struct flag standby_instead_of_flag =
    FLAG("instead-of", FLAG_TEXT, "",
         "take over from this standby, which was promoted earlier and then lost");

static const Holdfastpb__StandbyRequest query = HOLDFASTPB__STANDBY_REQUEST__INIT;

const char standby_waiting_message[] =
    "the standby was promoted and is waiting for a majority of its group: start the other standbys "
    "in its --initial-cluster";

const char standby_no_auth_message[] =
    "the standby serves no clients while authentication is disabled: enable authentication on the "
    "cluster, or restart the standby with --standby-allow-no-auth";

static const char *member_message(const Holdfastpb__StandbyResponse *r)
{
    return r->awaits_group ? standby_waiting_message
                           : "this node is a cluster member, not a standby";
}

Holdfastpb__StandbyResponse *standby_call(const struct ctl *ctl,
                                          const Holdfastpb__StandbyRequest *request,
                                          struct arena *arena, struct ctl_error *ret_error)
{
    return ctl_call(ctl, &standby_method, &request->base, arena, ret_error);
}

Holdfastpb__StandbyResponse *standby_require(const struct ctl *ctl,
                                             const Holdfastpb__StandbyRequest *request,
                                             struct arena *arena, struct ctl_error *ret_error)
{
    Holdfastpb__StandbyResponse *r =
        standby_call(ctl, request ? request : &query, arena, ret_error);
    if (!r || r->is_standby)
        return r;
    ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", member_message(r));
    return NULL;
}

static struct ctl_probes standbys_probe(const struct ctl *ctl)
{
    const struct ctl_probe spec = { .method = &standby_method, .request = &query.base };
    return ctl_probes_run(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &spec);
}

static bool is_blocked(const Holdfastpb__StandbyResponse *r)
{
    return readiness_is_blocked(readiness_decode(r->readiness).state);
}

/* A standby whose promotion would hang still contributes its data, as one of the group. */
static bool is_better(const Holdfastpb__StandbyResponse *a, const Holdfastpb__StandbyResponse *b)
{
    if (is_blocked(a) != is_blocked(b))
        return is_blocked(b);
    return a->header->revision > b->header->revision;
}

/* If none is a standby, the first request to the first endpoint reports why. */
void standby_choose(const struct ctl *ctl, struct ctl *ret_chosen)
{
    *ret_chosen = *ctl;
    if (ctl->args.endpoint_count <= 1)
        return;
    struct ctl_probes probes = standbys_probe(ctl);
    const Holdfastpb__StandbyResponse *best = NULL;
    ret_chosen->args.endpoint_count = 1;
    for (size_t i = 0; i < probes.count && probes.items; i++) {
        const Holdfastpb__StandbyResponse *r =
            (const Holdfastpb__StandbyResponse *)probes.items[i].response;
        if (r && r->is_standby && (!best || is_better(r, best))) {
            best = r;
            ret_chosen->args.endpoints[0] = ctl->args.endpoints[i];
        }
    }
    ctl_probes_done(&probes);
}

struct standby_received standby_received_of(const Holdfastpb__StandbyResponse *r)
{
    return (struct standby_received){ r->header->revision, r->wall_ms, r->header->member_id };
}

void standby_received_print(struct standby_received received)
{
    printf("revision %" PRId64, received.revision);
    if (received.wall_ms > 0) {
        char text[32];
        time_t seconds = (time_t)(received.wall_ms / 1000);
        struct tm utc;
        strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&seconds, &utc));
        printf(", written at %s", text);
    }
    puts("");
}

static void print_readiness(const Holdfastpb__StandbyResponse *r)
{
    const struct readiness_report report = readiness_decode(r->readiness);
    printf("this standby %s", readiness_text(report.state));
    if (report.state == READINESS_READY)
        printf(" (checked %" PRIu64 " s ago)", report.passed_age_ms / 1000);
    else if (r->readiness_error[0] != '\0' && strcmp(r->readiness_error, r->archive_error) != 0)
        printf(" (%s)", r->readiness_error);
    puts("");
}

static void print_state(const Holdfastpb__StandbyResponse *r)
{
    standby_received_print(standby_received_of(r));
    if (r->member[0] != '\0')
        printf("replicating from the member at %s\n", r->member);
    else if (r->members_error[0] != '\0')
        printf("not replicating from any member: %s\n", r->members_error);
    if (r->archive_error[0] != '\0')
        printf("cannot replicate%s: %s\n", r->member[0] != '\0' ? " from the archive" : "",
               r->archive_error);
    else if (!r->has_caught_up)
        puts("still catching up");
    else if (r->lag_ms > STANDBY_LAG_MS_MAX)
        printf("last caught up %" PRIu64 " s ago\n", r->lag_ms / 1000);
    else if (r->member[0] != '\0')
        puts("caught up with this member");
    else if (r->archive_silent_ms == 0)
        puts("caught up with the archive");
    if (r->archive_silent_ms > 0 && r->archive_error[0] == '\0')
        printf("the cluster has not written to this repository for %" PRIu64
               " s: check that it is running, is not fenced, and can still write to this "
               "--backup-repository\n",
               r->archive_silent_ms / 1000);
    print_readiness(r);
    if (r->lacks_auth)
        puts(standby_no_auth_message);
    if (r->is_promoted)
        puts("a promotion is pending");
    else if (r->timeline_in_doubt != 0)
        printf("a promotion is in doubt: timeline record %" PRIu32 " completes it if it is ever "
               "stored; cancel it with `holdfastctl unfence` on the primary\n",
               r->timeline_in_doubt);
    if (r->refusal[0] != '\0')
        printf("promotion refused: %s\n", r->refusal);
}

/* ---- status ---- */

static void json_print(const struct ctl *ctl, const struct ctl_probe *probe)
{
    fputs("{\"endpoint\":", stdout);
    text_print_json(stdout, slice_of_text(probe->name));
    fputs(",\"status\":", stdout);
    ctl_json_message(ctl, probe->response);
    puts("}");
}

/* Prints one standby's status. The standbys of a group replicate independently. */
static enum ctl_exit probe_print(struct ctl *ctl, const struct ctl_probe *probe,
                                 bool is_one_of_many)
{
    const Holdfastpb__StandbyResponse *r = (const Holdfastpb__StandbyResponse *)probe->response;
    if (r == NULL)
        return ctl_report(ctl, &probe->error);
    if (is_one_of_many && ctl->format != CTL_JSON)
        printf("%s: ", probe->name);
    if (ctl->format == CTL_JSON)
        json_print(ctl, probe);
    else if (r->is_standby)
        print_state(r);
    else
        printf("%s%s%s\n", member_message(r), r->why_member[0] ? "; demotion is pending: " : "",
               r->why_member);
    return r->is_standby && r->archive_error[0] == '\0' ? CTL_EXIT_SUCCESS : CTL_EXIT_ERROR;
}

static enum ctl_exit standby_status_run(struct ctl *ctl)
{
    struct ctl_error error;
    if (!ctl_region_swap(ctl, &error))
        return ctl_report(ctl, &error);
    struct ctl_probes probes = standbys_probe(ctl);
    enum ctl_exit worst = probes.items != NULL ? CTL_EXIT_SUCCESS : CTL_EXIT_ERROR;
    for (size_t i = 0; i < probes.count && probes.items != NULL; i++) {
        enum ctl_exit exit = probe_print(ctl, &probes.items[i], probes.count > 1);
        worst = exit != CTL_EXIT_SUCCESS ? exit : worst;
    }
    ctl_probes_done(&probes);
    return worst;
}

const struct ctl_command ctl_standby_status_command = {
    .name = "standby status",
    .summary = "Shows a standby's replication status",
    .details = "A standby is a read-only replica of another cluster: holdfastd --standby-of URL.",
    .examples = "holdfastctl standby status --endpoints s1:2379",
    .has_json = true,
    .run = standby_status_run,
};
