/* standby promote: fails over to a standby. */
#include <inttypes.h>
#include <unistd.h>

#include "proto/readiness.h"
#include "state/lifecycle/notice.h"
#include "state/machine/succession.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cli/region.h"
#include "tools/ctl/cluster/old_cluster.h"
#include "tools/ctl/cluster/promotion.h"
#include "tools/ctl/commands.h"

static const struct flag keep_revisions_flag =
    FLAG("keep-revisions", FLAG_BOOL, "false",
         "do not bump the revision; safe only if no writes were lost");
static const struct flag force_flag =
    FLAG("force", FLAG_BOOL, "false",
         "promote even if the old cluster is alive: fence it, and lose its latest writes");
static const struct flag stopped_flag =
    FLAG("old-members-stopped", FLAG_BOOL, "false",
         "confirm that the old members serve no clients, instead of at the prompt");
static const struct flag without_archive_flag = FLAG(
    "without-archive", FLAG_BOOL, "false",
    "promote even if the archive is unreachable or has a gap; changes that only it has are lost");

static void silence_warn(const struct ctl *ctl, const Holdfastpb__StandbyResponse *r)
{
    if (r->archive_silent_ms > 0)
        fprintf(ctl->errors,
                "Warning: the standby has seen no write to its repository for %" PRIu64
                " s. That is expected if the old cluster has been down for as long. If it kept "
                "running, for example after a move to another repository, the writes that it "
                "acknowledged in that time are not included unless the standby received them from "
                "a member, and this repository cannot fence it.\n",
                r->archive_silent_ms / 1000);
}

static bool operator_confirms(const struct ctl *ctl, const Holdfastpb__StandbyResponse *r,
                              struct ctl_error *ret_error)
{
    char line[16];
    printf("Nothing shows that the old cluster has stopped: it may only be cut off. If it still\n"
           "serves clients, all that it acknowledges is lost, for as long as it stays cut off.\n"
           "The standby has everything up to ");
    standby_received_print(standby_received_of(r));
    fflush(stdout);
    if (!isatty(fileno(ctl->in)) || !isatty(fileno(ctl->errors)))
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "nothing was changed; stop the old members or cut them off from their "
                        "clients, and confirm that with --old-members-stopped");
    fputs("Are the old members stopped, or cut off from all clients? [y/N] ", ctl->errors);
    fflush(ctl->errors);
    return (fgets(line, sizeof line, ctl->in) && (line[0] == 'y' || line[0] == 'Y')) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR, "nothing was changed");
}

/* Decides whether the promotion may begin, and sets the conditions that the standby checks again.
 */
static bool preconditions_check(struct promotion *p, const Etcdserverpb__MemberListResponse *old,
                                Holdfastpb__StandbyRequest *request,
                                enum old_cluster_state *ret_state)
{
    CTL_ARENA(arena);
    const struct ctl *ctl = p->group;
    bool is_forced = ctl_flag_bool(&ctl->args, &force_flag);
    bool is_confirmed = is_forced || ctl_flag_bool(&ctl->args, &stopped_flag);
    *ret_state = OLD_CLUSTER_UNKNOWN;
    if (!is_forced && !(old && old_cluster_check(p->chosen, ctl, old, request->without_archive,
                                                 ret_state, &p->why)))
        return false;
    const Holdfastpb__StandbyResponse *r = standby_require(p->chosen, nullptr, &arena, &p->why);
    if (!r)
        return false;
    if (*ret_state != OLD_CLUSTER_FENCED)
        silence_warn(ctl, r);
    enum readiness_state readiness = readiness_decode(r->readiness).state;
    if (readiness >= READINESS_QUOTA)
        fprintf(ctl->errors, "Warning: this standby %s.\n", readiness_text(readiness));
    request->requires_silence = !is_forced && !request->without_archive;
    request->requires_lease = !is_confirmed && *ret_state != OLD_CLUSTER_UNKNOWN;
    return is_confirmed || request->requires_lease || operator_confirms(ctl, r, &p->why);
}

static bool request_send(const struct ctl *ctl, struct promotion *p,
                         Holdfastpb__StandbyRequest request)
{
    CTL_ARENA(arena);
    Holdfastpb__StandbyResponse *r = promotion_begin(p, &request, &arena);
    if (!r)
        return false;
    if (r->archive_error[0] != '\0')
        printf("The standby cannot replicate: %s\n", r->archive_error);
    if (r->is_below_min_point && request.without_archive)
        fputs("Warning: this standby lacks changes that it knows of, so the new cluster may "
              "accept revoked credentials. Review its users and roles before clients connect.\n",
              ctl->errors);
    puts("Applying the rest of the archive and contacting the other standbys in the group.");
    fflush(stdout);
    return true;
}

/* The revision can be too low only if another standby of the group was also promoted, and won. That
 * one may have bumped it more often. */
static bool outcome_report(const struct ctl *ctl, struct promotion *p)
{
    bool keeps = ctl_flag_bool(&ctl->args, &keep_revisions_flag);
    const int64_t bump = (int64_t)SUCCESSION_REVISION_BUMP;
    int64_t min_revision = p->last.revision + (keeps ? 0 : bump);
    int64_t excess = p->first_revision - min_revision;
    if (p->requires_auth && !p->has_auth)
        fputs("Warning: authentication is disabled in the new cluster, which will serve anonymous "
              "clients. If it was enabled in the old cluster, the backup was rolled back.\n",
              ctl->errors);
    if (excess < 0 || excess % bump > bump / 2)
        return ctl_fail(&p->why, CTL_EXIT_ERROR,
                        "the new cluster began at revision %" PRId64
                        ", but this standby's data implies %" PRId64
                        ": check the data before you send clients to it",
                        p->first_revision, min_revision);
    /* This standby, or another in its group, may have received more since the last poll. */
    printf("The standby received everything up to %s", excess == 0 ? "" : "at least ");
    standby_received_print(p->last);
    output_int(ctl->result, "revision", p->last.revision);
    output_time(ctl->result, "time", p->last.wall_ms);
    puts("Promotion complete. Point clients at the new endpoints.");
    if (!keeps || excess >= bump)
        printf("Then %s.\n", notice_restart_clients);
    fflush(stdout);
    return true;
}

/* Old members that do not respond to this machine may still serve their own region. */
static void old_region_report(const struct ctl *ctl, const struct promotion *p, bool is_fenced)
{
    output_bool(ctl->result, "is_old_cluster_stopped",
                is_fenced || (p->has_record && p->lease_ms > 0));
    if (!p->has_record && !is_fenced)
        fputs("Warning: nothing could be fenced, because the new cluster has no timeline record in "
              "the repository. The old region may still be taking writes, and will not learn of "
              "this promotion until that is stored: stop its members, and promote no other "
              "standby.\n",
              ctl->errors);
    else if (!p->has_record)
        fputs("Warning: the new cluster has no timeline record in the repository, so nothing "
              "prevents a second primary: promote no other standby, and do not run `unfence` on "
              "the old cluster.\n",
              ctl->errors);
    else if (!is_fenced && p->lease_ms > 0)
        puts(
            "The lease of the old cluster has expired, so it serves no clients, unless its members "
            "are restarted without --backup-lease or with another repository.");
    else if (!is_fenced)
        fputs("Warning: the old region may still be taking writes. It is fenced only once it reads "
              "this repository, which must be its first --backup-repository. Stop its members, and "
              "list what was lost with `standby lost`.\n",
              ctl->errors);
}

static enum ctl_exit standby_promote_run(struct ctl *ctl)
{
    CTL_ARENA(arena);
    static struct ctl chosen; /* large */
    struct promotion p = { .group = ctl, .chosen = &chosen };
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.keeps_revisions = ctl_flag_bool(&ctl->args, &keep_revisions_flag);
    request.without_archive = ctl_flag_bool(&ctl->args, &without_archive_flag);
    enum old_cluster_state state;
    if (!ctl_region_swap(ctl, &p.why))
        return ctl_report(ctl, &p.why);
    standby_choose(ctl, &chosen);
    Holdfastpb__StandbyResponse *standby = standby_require(&chosen, NULL, &arena, &p.why);
    if (!standby) /* a member's own cluster would pass for the old one */
        return ctl_report(ctl, &p.why);
    Etcdserverpb__MemberListResponse *old = old_cluster_members(&chosen, &arena, &p.why);
    if (!preconditions_check(&p, old, &request, &state) || !request_send(ctl, &p, request) ||
        !promotion_wait(&p) || !outcome_report(ctl, &p))
        return ctl_report(ctl, &p.why);
    bool is_fenced = state == OLD_CLUSTER_FENCED;
    if (is_fenced)
        puts("The old cluster is fenced, and rejects writes.");
    else if (ctl_flag_bool(&ctl->args, &force_flag))
        is_fenced = old_cluster_fence(&chosen, old);
    old_region_report(ctl, &p, is_fenced);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_standby_promote_command = {
    .name = "standby promote",
    .summary = "Fails over to a standby after the primary cluster is lost",
    .details =
        "Refuses if an old member responds, or the old cluster still writes to its repository;\n"
        "ruling that out takes up to a heartbeat timeout. Unless that cluster is fenced or has\n"
        "--backup-lease, you must then confirm that its members serve no clients.\n"
        "The standby applies the rest of the archive and forms a cluster with the other\n"
        "standbys in its --initial-cluster, a majority of which must be reachable. The revision\n"
        "is bumped by 1,000,000,000, because clients may have seen revisions that were lost.\n"
        "If standbys in several regions are promoted, only the first promotion succeeds. A\n"
        "promotion that has not stored its timeline record lapses 15 s after this command ends.",
    .examples = "holdfastctl standby promote --endpoints s1:2379",
    .is_action = true,
    .run = standby_promote_run,
    .flags = CTL_COMMAND_FLAGS(&keep_revisions_flag, &stopped_flag, &force_flag,
                               &without_archive_flag, &standby_instead_of_flag),
};
