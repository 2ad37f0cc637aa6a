/* doctor: checks a running cluster, says what to fix, and writes a support bundle. */
#include "tools/ctl/doctor/doctor.h"

#include <errno.h>
#include <string.h>

#include "tools/ctl/backup/source.h"
#include "tools/ctl/cli/show.h"
#include "tools/ctl/cluster/survey.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/doctor/report.h"

static const struct flag bundle_flag =
    FLAG("bundle", FLAG_TEXT, "", "also write a support bundle to this file, which must not exist");

static bool bundle_write(const struct ctl *ctl, const struct health *h, struct ctl_error *ret_error)
{
    const char *path = ctl_flag_text(&ctl->args, &bundle_flag);
    if (path[0] == '\0')
        return true;
    FILE *out = fopen(path, "wxe");
    if (!out)
        return ctl_fail(ret_error, CTL_EXIT_IO, "cannot create --bundle %s: %s", path,
                        strerror(errno));
    doctor_print_bundle(out, h);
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

/* The checks of speed cover the last minutes, and neither waiting nor repeating a change helps. */
static bool has_failed_change(const struct health *h)
{
    for (const struct health_finding *f = h->findings; f < h->findings + h->finding_count; f++)
        if (f->status == HEALTH_FAILED && strcmp(f->check, "disk-latency") != 0 &&
            strcmp(f->check, "performance") != 0)
            return true;
    return false;
}

static enum ctl_exit examine_change(const struct ctl *ctl, struct survey *survey)
{
    enum { POLL_MS = 500, SETTLE_MS = 20000 };
    struct ctl_error error;
    uint64_t end_ms = clock_now_ms() + SETTLE_MS;
    const struct health *h;
    while ((!(h = survey_read(survey, &error)) || has_failed_change(h)) && clock_now_ms() < end_ms)
        clock_sleep_ms(POLL_MS);
    if (!h)
        return ctl_report(ctl, &error);
    doctor_print_text(ctl->out, h);
    return has_failed_change(h) ? CTL_EXIT_ERROR : CTL_EXIT_SUCCESS;
}

static enum ctl_exit examine(const struct ctl *ctl, struct survey *survey)
{
    struct ctl_error error;
    const struct health *h = survey_read(survey, &error);
    if (!h)
        return ctl_report(ctl, &error);
    ctl_show(ctl, &printer, h);
    if (!bundle_write(ctl, h, &error))
        return ctl_report(ctl, &error);
    if (h->status == HEALTH_FAILED)
        return CTL_EXIT_ERROR;
    return h->status == HEALTH_UNKNOWN ? CTL_EXIT_BAD_CONNECTION : CTL_EXIT_SUCCESS;
}

static enum ctl_exit survey_run(const struct ctl *ctl,
                                enum ctl_exit (*assess)(const struct ctl *, struct survey *))
{
    struct backup_keys keys = { 0 };
    struct error ignored; /* the recovery key may be kept offline */
    bool has_keys = keys_read(&keys, ctl_flag_text(&ctl->args, &source_keys_flag), &ignored);
    struct survey *survey = survey_open(
        ctl, &(struct survey_options){
                 .probes_witness = true, .lists_traffic = true, .keys = has_keys ? &keys : NULL });
    enum ctl_exit code = assess(ctl, survey);
    survey_close(survey);
    explicit_bzero(&keys, sizeof keys);
    return code;
}

bool doctor_check_change(const struct ctl *ctl)
{
    return survey_run(ctl, examine_change) == CTL_EXIT_SUCCESS;
}

static enum ctl_exit doctor_run(struct ctl *ctl)
{
    return survey_run(ctl, examine);
}

const struct ctl_command ctl_doctor_command = {
    .name = "doctor",
    .summary = "Checks a running cluster, and says what to fix",
    .details =
        "Checks quorum, failure domains, alarms, versions, clocks, disks, the quota, load,\n"
        "certificates, backups and standbys. It changes nothing, and works without a leader.\n"
        "Also says whether you would recover from losing a member, a zone, the region or all "
        "disks.\n"
        "Exits with status 1 if a check failed, or else 2 if a check could not be made.\n"
        "The support bundle has the findings and statistics, but no keys, values or secrets.",
    .examples = "holdfastctl doctor\n"
                "holdfastctl doctor --bundle holdfast-support.json",
    .has_json = true,
    .run = doctor_run,
    .flags = CTL_COMMAND_FLAGS(&bundle_flag, &source_keys_flag),
};
