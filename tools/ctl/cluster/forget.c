/* standby forget: makes the members forget a retired standby. */
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cluster/survey.h"
#include "tools/ctl/commands.h"

static bool has_listed(const struct health_member *m, const char *address)
{
    for (size_t i = 0; i < m->report->n_standbys; i++)
        if (slice_equal(health_address(slice_of_text(m->report->standbys[i]->peer_url)),
                        health_address(slice_of_text(address))))
            return true;
    return false;
}

/* Counts the members that list the standby. `absent` is set to one that did not report, if any. */
static bool members_ask(const struct ctl *ctl, const struct survey_options *options,
                        size_t *ret_count, char absent[HEALTH_NAME_BYTES],
                        struct ctl_error *ret_error)
{
    struct survey *survey = survey_open(ctl, options);
    const struct health *h = survey_read(survey, ret_error);
    bool ok = h && (!h->is_restricted ||
                    ctl_fail(ret_error, CTL_EXIT_ERROR, "standby forget requires the root role"));
    *ret_count = 0;
    for (size_t i = 0; ok && i < h->count; i++) {
        if (h->members[i].report)
            *ret_count += has_listed(&h->members[i], ctl_argument(ctl, 0));
        else
            memcpy(absent, h->members[i].name, HEALTH_NAME_BYTES);
    }
    survey_close(survey);
    return ok;
}

static bool forget(const struct ctl *ctl, struct ctl_error *ret_error)
{
    const char *address = ctl_argument(ctl, 0);
    char absent[HEALTH_NAME_BYTES] = "";
    size_t count;
    if (!members_ask(ctl, &(struct survey_options){ 0 }, &count, absent, ret_error))
        return false;
    if (count == 0 && absent[0] == '\0')
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "no member knows a standby at %s; `holdfastctl top` lists them", address);
    if (!members_ask(ctl, &(struct survey_options){ .forgets_standby = address }, &count, absent,
                     ret_error))
        return false;
    if (absent[0] != '\0')
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "%s did not respond, and may still know the standby", absent);
    return count == 0 || ctl_fail(ret_error, CTL_EXIT_ERROR,
                                  "the standby is still listed: stop it, and upgrade all members");
}

static enum ctl_exit forget_run(struct ctl *ctl)
{
    struct ctl_error error;
    if (ctl->args.argument_count != 1)
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS,
                                 "standby forget takes the standby's peer address");
    struct output o = output_begin(ctl);
    if (!forget(ctl, &error))
        return output_end(&o, &error);
    output_line(&o, "The members have forgotten the standby at %s\n", ctl_argument(ctl, 0));
    output_text(&o, "address", ctl_argument(ctl, 0));
    return output_end(&o, NULL);
}

const struct ctl_command ctl_standby_forget_command = {
    .name = "standby forget",
    .arguments = "<address>",
    .summary = "Ends the warnings about a retired standby",
    .details = "Takes the peer address that doctor shows. A standby that is still running\n"
               "reappears. Also remove it from --standby-endpoints.",
    .examples = "holdfastctl standby forget 10.1.0.1:2380",
    .has_json = true,
    .run = forget_run,
};
