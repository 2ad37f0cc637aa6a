#include "tools/ctl/setup/deployment.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/escape.h"

void deployment_note(struct deployment *d, const char *line)
{
    d->notes = str_format("%s%s\n", d->notes, line);
}

void deployment_advise(struct deployment *d, const char *paragraph)
{
    if (strstr(d->advice, paragraph) == NULL)
        d->advice = str_format("%s\n%s\n", d->advice, paragraph);
}

const struct ledger_event *deployment_added(const struct deployment *d, const char *name,
                                            const char *host)
{
    const struct ledger_event *e = ledger_find(d->ledger.first, LEDGER_ADDED, name, host);
    return ledger_is_active(e) ? e : NULL;
}

bool deployment_lists(const struct deployment *d, const char *name, const char *host)
{
    const struct machine *m = description_find(&d->description, name);
    return m && str_equal(m->host, host);
}

/* ---- reading ---- */

bool deployment_open(struct deployment *d, const char *dir, struct error *error)
{
    *d = (struct deployment){ .files = { .dir = dir },
                              .shared_files = "",
                              .renewals = "",
                              .notes = "",
                              .advice = "",
                              .unmarked = "",
                              .error = error };
    if (dir[0] == '\0')
        return error_set(error, "the name of the directory is empty");
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ||
               error_set(error,
                         "cannot open %.300s as the directory that has " DESCRIPTION_FILE ": %s",
                         dir, strerror(errno));
    return flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK ||
           error_set(error, "another holdfastctl is working in %.300s; wait for it", dir);
}

const char *deployment_required_text(struct deployment *d, const char *name)
{
    const char *text = files_text(&d->files, name);
    if (error_is_set(&d->files.problem))
        *d->error = d->files.problem;
    else if (text == NULL)
        error_set(
            d->error,
            "%.300s is missing. Name the directory that `holdfastctl init` wrote or, in a new "
            "checkout or if that is lost, fetch it from a machine: holdfastctl pull %s HOST",
            files_path(&d->files, name), SHELL_WORD(d->files.dir));
    return error_is_set(&d->files.problem) ? NULL : text;
}

bool deployment_read_description(struct deployment *d)
{
    return deployment_required_text(d, DESCRIPTION_FILE) &&
           description_parse(&d->description, files_path(&d->files, DESCRIPTION_FILE),
                             files_get(&d->files, DESCRIPTION_FILE), d->error) &&
           shared_files_read(d);
}

bool deployment_read(struct deployment *d)
{
    if (!deployment_read_description(d))
        return false;
    const char *ledger = deployment_required_text(d, "operator/" LEDGER_FILE);
    if (ledger == nullptr)
        return false;
    if (!ledger_parse(&d->ledger, ledger, d->error))
        return error_wrap(d->error, "%.300s", files_path(&d->files, "operator/" LEDGER_FILE));
    const struct ledger_event *last = ledger_find(d->ledger.first, LEDGER_APPLIED, NULL);
    d->is_edited = !last || !str_equal(last->fields[1], d->description.digest);
    if (d->is_edited)
        deployment_note(d, DEPLOYMENT_EDIT_NOTE);
    repository_url_recall(d, "backup-repository");
    repository_url_recall(d, "witness");
    return d->description.has_outside_ca ||
           deployment_required_text(d, "operator/" DEPLOYMENT_CA_FILE);
}

/* ---- writing ---- */

static const char *user_name(void)
{
    char host[64] = "";
    const char *user = getenv("USER");
    IGNORE(gethostname(host, sizeof host - 1) != 0, "the name is only informative");
    return str_format("%s@%s", user && str_is_word(user) ? user : "unknown",
                      str_is_word(host) ? host : "unknown");
}

/* It lists what may be committed, so that it also covers the operator's own files. Later lines take
 * precedence, so those of an existing file still apply. */
void deployment_ignore_secrets(struct deployment *d)
{
    static const char rules[] = "# Everything else here is secret or generated.\n"
                                "/*\n!/.gitignore\n!/" DESCRIPTION_FILE "\n";
    const char *text = files_text(&d->files, ".gitignore") ?: "";
    if (!str_has_line(text, "/*") && !str_has_line(text, "/*\r"))
        files_put(&d->files, ".gitignore", slice_of_text(str_format("%s%s", rules, text)), 0644);
}

void deployment_make_private(const struct deployment *d)
{
    if (chmod(d->files.dir, 0700) != 0 && errno != ENOENT)
        fprintf(stderr, "Warning: other users may be able to read the secrets in %s: chmod: %s\n",
                TERMINAL_TEXT(d->files.dir), strerror(errno));
}

bool deployment_commit(struct deployment *d, bool is_applied)
{
    ASSERT(!d->is_dry);
    if (!deployment_generate(d))
        return false;
    if (is_applied) {
        ledger_add(&d->ledger, LEDGER_APPLIED,
                   str_format("%" PRIu64, ledger_generation(&d->ledger) + d->is_edited),
                   d->description.digest, d->shared_files, user_name());
        d->is_edited = false;
    }
    bool ok = deployment_generate_machines(d) && repositories_mark(d) &&
              files_commit(&d->files, d->error);
    d->notes = "";
    return ok;
}
