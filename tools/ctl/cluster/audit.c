/* audit verify: checks that no line of an audit log was modified, removed, inserted or
 * reordered. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/sort.h"
#include "server/audit/chain.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/commands.h"

enum { TIME_BYTES = 24 }; /* "2026-12-21T03:55:13.123Z" */

struct log_file {
    const char *name;
    FILE *in;
    uint64_t line; /* line number, from 1 */
    char *text;    /* the current line, from getline */
    size_t text_bytes;
    struct slice event; /* `text` without any syslog prefix */
    bool is_complete;
};

struct verification {
    struct output out;
    struct log_file files[CTL_ARGUMENT_COUNT_MAX];
    size_t file_count;
    struct audit_chain chain;
    bool has_begun;
    uint64_t lines;
};

static bool next_line(struct log_file *f)
{
    static const char begin[] = "{\"n\":";
    ssize_t size = getline(&f->text, &f->text_bytes, f->in);
    if (size <= 0)
        return false;
    f->line++;
    f->is_complete = f->text[size - 1] == '\n';
    const char *at = memmem(f->text, (size_t)size, begin, sizeof begin - 1);
    at = at ? at : f->text;
    f->event = slice_of(at, (size_t)(f->text + size - at) - f->is_complete);
    return true;
}

/* Orders files by the timestamp of their first line, oldest first. */
static int compare_files(const void *a, const void *b, void *owner)
{
    (void)owner;
    static const char key[] = "\"ts\":\"";
    const struct log_file *files[] = { a, b };
    struct slice times[2] = { 0 };
    for (size_t i = 0; i < 2; i++) {
        struct slice event = files[i]->event;
        const uint8_t *at =
            event.size > 0 ? memmem(event.data, event.size, key, sizeof key - 1) : NULL;
        if (at && (size_t)(event.data + event.size - at) > sizeof key - 1 + TIME_BYTES)
            times[i] = slice_of(at + sizeof key - 1, TIME_BYTES);
    }
    return slice_compare(times[0], times[1]);
}

static bool bad_line(const struct log_file *f, struct ctl_error *ret_error, const char *why)
{
    return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s:%" PRIu64 ": %s", f->name, f->line, why);
}

static void warning_print(struct output *o, const struct log_file *f, const char *text)
{
    output_line(o, "%s:%" PRIu64 ": %s\n", f->name, f->line, text);
    output_object(o, NULL);
    output_text(o, "file", f->name);
    output_uint(o, "line", f->line);
    output_text(o, "text", text);
    output_close(o);
}

/* Starts a new hash chain if this line begins one. A restarted member does that when it cannot read
 * its previous line, as with syslog and journald. */
static void chain_start_if_new(struct verification *v, const struct log_file *f)
{
    static const uint8_t none[AUDIT_HASH_BYTES];
    struct audit_chain after;
    if (!audit_chain_is_begin(f->event, &after))
        return;
    bool is_new = after.next == 1 && memcmp(after.hash, none, sizeof none) == 0;
    if (v->has_begun && is_new && v->chain.next != 1)
        warning_print(&v->out, f,
                      "a new log starts here; lines missing just before it cannot be detected");
    if (!v->has_begun || is_new)
        v->chain = after;
    v->has_begun = true;
}

static bool check_line(struct verification *v, const struct log_file *f,
                       struct ctl_error *ret_error)
{
    uint64_t number = 0;
    char why[160];
    chain_start_if_new(v, f);
    if (!v->has_begun)
        return bad_line(f, ret_error, "the first line is missing, or this is not an audit log");
    switch (audit_chain_check(&v->chain, f->event, &number)) {
    case AUDIT_LINE_GOOD:
        v->lines++;
        return true;
    case AUDIT_LINE_UNREADABLE:
        return bad_line(f, ret_error, "not an audit log line");
    case AUDIT_LINE_CHANGED:
        return bad_line(f, ret_error, "this line or the previous one was modified");
    case AUDIT_LINE_MISSING:
        break;
    }
    if (number > v->chain.next)
        snprintf(why, sizeof why, "%" PRIu64 " lines are missing here, starting at number %" PRIu64,
                 number - v->chain.next, v->chain.next);
    else
        snprintf(why, sizeof why,
                 "found number %" PRIu64 ", expected %" PRIu64 ": a line was moved or inserted",
                 number, v->chain.next);
    return bad_line(f, ret_error, why);
}

/* Checks a file whose first line has already been read. */
static bool check_file(struct verification *v, struct log_file *f, struct ctl_error *ret_error)
{
    for (bool has_line = f->line > 0; has_line; has_line = next_line(f)) {
        if (!f->is_complete) {
            warning_print(&v->out, f,
                          "the last line is incomplete: the machine stopped while it was written");
            return true;
        }
        if (!check_line(v, f, ret_error))
            return false;
    }
    return !ferror(f->in) || ctl_fail(ret_error, CTL_EXIT_IO, "%s: read error", f->name);
}

static bool open_files(struct ctl *ctl, struct verification *v, struct ctl_error *ret_error)
{
    if (ctl->args.argument_count == 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "audit verify takes one or more log files, or - for standard input");
    for (; v->file_count < ctl->args.argument_count; v->file_count++) {
        struct log_file *f = &v->files[v->file_count];
        f->name = ctl_argument(ctl, v->file_count);
        f->in = strcmp(f->name, "-") == 0 ? ctl->in : fopen(f->name, "re");
        if (!f->in)
            return ctl_fail(ret_error, CTL_EXIT_IO, "%s: %s", f->name, strerror(errno));
        next_line(f);
    }
    sort_stable(v->files, v->file_count, sizeof v->files[0], compare_files, NULL);
    return true;
}

static enum ctl_exit audit_verify_run(struct ctl *ctl)
{
    struct verification v = { .out = output_begin(ctl) };
    struct ctl_error error;
    char hash[AUDIT_HASH_TEXT_BYTES];
    output_list(&v.out, "warnings");
    bool is_good = open_files(ctl, &v, &error);
    for (size_t i = 0; i < v.file_count && is_good; i++)
        is_good = check_file(&v, &v.files[i], &error);
    for (size_t i = 0; i < v.file_count; i++) {
        free(v.files[i].text);
        if (v.files[i].in && v.files[i].in != ctl->in)
            fclose(v.files[i].in);
    }
    if (is_good && v.lines == 0)
        is_good = ctl_fail(&error, CTL_EXIT_ERROR, "there are no lines to check");
    output_close(&v.out);
    output_uint(&v.out, "lines", v.lines);
    if (!is_good)
        return output_end(&v.out, &error);
    audit_chain_text(&v.chain, hash);
    output_line(&v.out, "%" PRIu64 " lines verified; the last has number %" PRIu64 " and hash %s\n",
                v.lines, v.chain.next - 1, hash);
    output_uint(&v.out, "last_number", v.chain.next - 1);
    output_text(&v.out, "last_hash", hash);
    return output_end(&v.out, NULL);
}

const struct ctl_command ctl_audit_verify_command = {
    .name = "audit verify",
    .arguments = "<file>...",
    .summary = "Verifies the hash chain of an audit log to detect tampering",
    .details = "Takes one member's log files in any order, and reports the first bad line.",
    .examples = "holdfastctl audit verify /var/log/holdfast/audit.log*\n"
                "journalctl -t holdfast-audit -o cat | holdfastctl audit verify -",
    .has_json = true,
    .run = audit_verify_run,
};
