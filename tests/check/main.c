/* holdfast-check: checks a history for linearizability, or against another consistency model. It
 * reads Jepsen's EDN format from a file or from stdin ("-"). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/buffer.h"
#include "base/flags.h"
#include "tests/check/load.h"
#include "tests/check/scan.h"

enum exit_status { EXIT_VALID = 0, EXIT_VIOLATED = 1, EXIT_USAGE = 2, EXIT_INCONCLUSIVE = 3 };

static const char usage[] =
    "usage: holdfast-check --model MODEL [--steps N] [--memory-mib N] FILE\n"
    "\n"
    "Checks a history of operations in Jepsen's EDN format. If FILE is -, reads standard input.\n"
    "\n"
    "  cas-register  :read :write :delete :cas; independent keys, initially nil\n"
    "  register      the same, with the :revision of each completion\n"
    "  counter       :read :add; independent keys, initially 0\n"
    "  txn           :txn of [:r k v] [:w k v] [:append k v]; multi-key transactions\n"
    "  set           :add :read; an added element appears in every later read\n"
    "  queue         :enqueue :dequeue; each element is dequeued once, in :revision order,\n"
    "                before the queue is found :empty\n"
    "  watch         :write :watch; each watcher sees each write once, atomically, in order\n"
    "  lock          :acquire :work; no write uses a superseded fencing token\n"
    "  lease         :grant :renew :look; every lease expires, and none expires early\n"
    "  permission    :grant :revoke :try; grants and revocations take effect immediately\n"
    "  unique        :generate; numbers are unique and increasing\n"
    "\n"
    "Exit codes: 0 valid, 1 invalid, 2 usage error or unreadable input, 3 inconclusive (the\n"
    "search exceeded its budget, or the history lacks final reads).\n";

static const struct {
    const char *name;
    enum check_model_kind kind;
} models[] = {
    { "cas-register", CHECK_CAS_REGISTER },
    { "register", CHECK_REGISTER },
    { "counter", CHECK_COUNTER },
    { "txn", CHECK_TXN },
};

static const struct check_scan_model *const scans[] = {
    &check_scan_set,   &check_scan_queue,      &check_scan_watch,  &check_scan_lock,
    &check_scan_lease, &check_scan_permission, &check_scan_unique,
};

struct options {
    const char *file;
    const char *model;
    const struct check_scan_model *scan; /* NULL: `kind` is the model */
    enum check_model_kind kind;
    struct check_wgl_budget budget;
    uint64_t memory_mib; /* 0: the default */
};

static const struct flag *const flags[] = {
    FLAG_FIELD(struct options, model, "model", FLAG_TEXT, NULL, ""),
    FLAG_FIELD(struct options, budget.steps_max, "steps", FLAG_UINT, NULL, "", .min = 1,
               .max = UINT64_MAX),
    FLAG_FIELD(struct options, memory_mib, "memory-mib", FLAG_UINT, NULL, "", .min = 1,
               .max = SIZE_MAX >> 20),
};

static bool file_set(void *owner, const char *argument, struct error *error)
{
    struct options *o = owner;
    if (o->file)
        return error_set(error, "more than one file");
    o->file = argument;
    return true;
}

static bool options_parse(struct options *o, int argc, char **argv)
{
    const struct flag_set set = { .flags = flags, .count = sizeof flags / sizeof flags[0] };
    struct error error;
    o->budget = check_wgl_budget_default();
    if (!flags_parse(&set, argc - 1, argv + 1, o, file_set, &error))
        return false;
    if (o->memory_mib > 0)
        o->budget.memory_bytes = (size_t)o->memory_mib << 20;
    for (size_t i = 0; o->file && o->model && i < sizeof scans / sizeof scans[0]; i++) {
        if (strcmp(scans[i]->name, o->model) == 0)
            o->scan = scans[i];
    }
    for (size_t i = 0; o->file && o->model && i < sizeof models / sizeof models[0]; i++) {
        o->kind = models[i].kind;
        if (strcmp(models[i].name, o->model) == 0)
            return true;
    }
    return o->scan != NULL;
}

/* Reads the whole file. Returns NULL on failure. */
static char *file_read(const char *name, size_t *ret_size)
{
    FILE *file = strcmp(name, "-") == 0 ? stdin : fopen(name, "rb");
    struct buffer text = buffer_growable(BUFFER_UNCAPPED); /* the whole history */
    char chunk[1 << 16];
    size_t got;
    bool is_read = file && buffer_reserve(&text, 0);
    while (is_read && (got = fread(chunk, 1, sizeof chunk, file)) > 0)
        is_read = buffer_add(&text, slice_of(chunk, got));
    is_read = is_read && !ferror(file);
    if (file && file != stdin)
        IGNORE(fclose(file) != 0, "nothing was written");
    if (!is_read) {
        buffer_done(&text);
        return NULL;
    }
    *ret_size = text.size;
    return (char *)text.data;
}

/* Checks the history. Returns false if it cannot be parsed. */
static bool check_text(const struct options *o, struct slice text, struct check_report *report,
                       size_t *ret_count, struct error *error)
{
    if (o->scan)
        return check_scan(o->scan, text, report, ret_count, error);
    struct check_calls calls;
    bool is_read = check_calls_open(&calls) && check_load(&calls, o->kind, text, error);
    if (is_read)
        report->verdict = check_calls_verify(&calls, o->kind, &o->budget, report);
    *ret_count = calls.count;
    check_calls_close(&calls);
    return is_read;
}

static enum exit_status check_and_report(const struct options *o, struct slice text)
{
    static struct check_report report;
    struct error error = { .message = "out of memory" };
    size_t count = 0;
    if (!check_text(o, text, &report, &count, &error)) {
        fprintf(stderr, "holdfast-check: %s: %s\n", o->file, error.message);
        return EXIT_USAGE;
    }
    switch (report.verdict) {
    case CHECK_VALID:
        printf("%zu operations, %s as %s\n", count, o->scan ? "valid" : "linearizable", o->model);
        return EXIT_VALID;
    case CHECK_INVALID:
        printf("%s as %s\n%s\n", report.rule, o->model, report.text);
        return EXIT_VIOLATED;
    case CHECK_UNKNOWN:
        break;
    }
    printf("inconclusive: %s\n", report.rule);
    return EXIT_INCONCLUSIVE;
}

int main(int argc, char **argv)
{
    struct options o = { 0 };
    if (argc == 2 && strcmp(argv[1], "--help") == 0) {
        fputs(usage, stdout);
        return EXIT_VALID;
    }
    if (!options_parse(&o, argc, argv)) {
        fputs(usage, stderr);
        return EXIT_USAGE;
    }
    size_t size = 0;
    char *text = file_read(o.file, &size);
    if (!text) {
        fprintf(stderr, "holdfast-check: %s: cannot read file\n", o.file);
        return EXIT_USAGE;
    }
    enum exit_status status = check_and_report(&o, slice_of(text, size));
    free(text);
    return (int)status;
}
