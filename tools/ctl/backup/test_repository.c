/* backup test-repository: runs the repository's contract against the user's own store. */
#include "backup/format/bundle.h"
#include "backup/repository/contract.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/commands.h"

static void on_result(void *owner, const struct contract_result *result)
{
    static const char *const verdicts[] = { [CONTRACT_PASSED] = "passed",
                                            [CONTRACT_DIFFERS] = "differs",
                                            [CONTRACT_DENIED] = "denied",
                                            [CONTRACT_FAILED] = "failed" };
    struct output *o = owner;
    output_line(o, "%-8s %-12s %-42s %6.2f s\n", verdicts[result->verdict], result->name,
                result->promise, (double)result->took_ms / 1000);
    if (result->verdict != CONTRACT_PASSED)
        output_line(o, "         %s%s\n", result->verdict == CONTRACT_DIFFERS ? "harmless: " : "",
                    result->detail);
    output_object(o, nullptr);
    output_text(o, "name", result->name);
    output_text(o, "result", verdicts[result->verdict]);
    output_text(o, "detail", result->detail);
    output_uint(o, "duration_ms", result->took_ms);
    output_close(o);
    fflush(o->ctl->out);
}

/* The report is meant to be passed on, so it has only the URL's scheme: an exec: command may
 * include a secret. */
static void store_print(struct output *o, const char *url, const struct repository *r)
{
    char scheme[16];
    snprintf(scheme, sizeof scheme, "%.*s", (int)strcspn(url, ":"), url);
    output_line(o, "\nStore     %s%s%s\nHoldfast  %s\n", scheme,
                repository_host(r)[0] != '\0' ? " at " : "", repository_host(r), HOLDFAST_VERSION);
    output_text(o, "scheme", scheme);
    output_text(o, "host", repository_host(r));
    output_text(o, "version", HOLDFAST_VERSION);
}

static bool test(struct output *o, const char *url, struct ctl_error *ret_error)
{
    struct repository *r;
    struct error error;
    if (url[0] == '\0')
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--repository is required: a URL such as s3://bucket/prefix");
    if (repository_open(&r, url, &error) != REPOSITORY_OK)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message);
    const struct contract_options options = { probe_id_new(), BUNDLE_FILE_BYTES_MAX, on_result, o };
    output_list(o, "checks");
    const struct contract_summary summary = contract_run(r, &options);
    output_close(o);
    store_print(o, url, r);
    repository_close(r);
    output_text(o, "leftovers", summary.has_leftovers ? summary.prefix.text : "");
    if (summary.has_leftovers)
        output_line(o, "Cleanup   objects may remain in %s/, until a later `backup prune`\n",
                    summary.prefix.text);
    if (summary.failures > 0)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "checks that failed: %zu", summary.failures);
    output_line(o, "Result    Holdfast can use this store\n");
    return true;
}

static enum ctl_exit test_repository_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct output o = output_begin(ctl);
    bool ok = test(&o, ctl_flag_text(&ctl->args, &source_repository_flag), &error);
    return output_end(&o, ok ? nullptr : &error);
}

const struct ctl_command ctl_backup_test_repository_command = {
    .name = "backup test-repository",
    .arguments = "--repository <URL>",
    .summary = "Tests whether a store behaves as Holdfast needs, and prints a report",
    .details = "Writes about 50 MB below a scratch prefix, and removes it again if it may. It is\n"
               "safe to run beside a cluster's backup. A check is \"denied\" if the credentials\n"
               "may not replace or delete objects, which only a witness and `backup prune` need.\n"
               "Exits with status 1 if a check fails. The report contains no credentials.",
    .examples = "holdfastctl backup test-repository --repository s3://bucket/prefix",
    .has_json = true,
    .run = test_repository_run,
    .flags = CTL_COMMAND_FLAGS(&source_repository_flag),
};
