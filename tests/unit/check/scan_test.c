#include <criterion/criterion.h>
#include <stdio.h>

#include "tests/check/scan.h"

/* Each event is written as "process type f value". Extra map keys may follow a semicolon. */
struct row {
    const struct check_scan_model *model;
    const char *rule; /* NULL: the history is valid */
    const char *events[16];
};

static const struct row rows[] = {
    { &check_scan_set,
      NULL,
      { "0 invoke add [1 7]", "0 ok add [1 7]", "1 invoke read [1 nil]", "1 ok read [1 [7]]" } },
    { &check_scan_set,
      "element lost",
      { "0 invoke add [1 7]", "0 ok add [1 7]", "1 invoke read [1 nil]", "1 ok read [1 []]" } },
    { &check_scan_set,
      "element lost",
      { "0 invoke add [1 7]", "1 invoke read [1 nil]", "1 ok read [1 [7]]", "0 info add [1 7]",
        "1 invoke read [1 nil]", "1 ok read [1 []]" } },
    { &check_scan_set,
      NULL, /* a read concurrent with the add may or may not see it */
      { "1 invoke read [1 nil]", "0 invoke add [1 7]", "0 ok add [1 7]", "1 ok read [1 []]",
        "1 invoke read [1 nil]", "1 ok read [1 [7]]" } },
    { &check_scan_set,
      "elements were added after the last read",
      { "0 invoke add [1 7]", "0 ok add [1 7]", "1 invoke read [2 nil]", "1 ok read [2 []]" } },
    { &check_scan_set,
      "duplicate element",
      { "0 invoke add [1 7]", "1 invoke read [1 nil]", "1 ok read [1 [7 7]]" } },
    { &check_scan_set,
      "failed add seen",
      { "0 invoke add [1 7]", "0 fail add [1 7]", "1 invoke read [1 nil]", "1 ok read [1 [7]]" } },
    { &check_scan_set,
      "element never added",
      { "0 invoke add [2 7]", "0 ok add [2 7]", "1 invoke read [1 nil]", "1 ok read [1 [7]]" } },

    { &check_scan_queue,
      NULL,
      { "0 invoke enqueue 1", "0 ok enqueue 1", "0 invoke enqueue 2", "0 info enqueue 2",
        "1 invoke dequeue 1", "1 ok dequeue 1" } },
    { &check_scan_queue,
      "element lost",
      { "0 invoke enqueue 1", "0 ok enqueue 1", "0 invoke empty nil", "0 ok empty nil" } },
    { &check_scan_queue,
      "the queue was never drained",
      { "0 invoke enqueue 1", "0 ok enqueue 1", "0 invoke enqueue 2", "0 ok enqueue 2",
        "1 invoke dequeue 2", "1 ok dequeue 2" } },
    { &check_scan_queue,
      NULL, /* the dequeue may have succeeded */
      { "0 invoke enqueue 1", "0 ok enqueue 1", "1 invoke dequeue 1", "1 info dequeue 1",
        "0 invoke empty nil", "0 ok empty nil" } },
    { &check_scan_queue,
      "element dequeued twice",
      { "0 invoke enqueue 1", "0 ok enqueue 1", "1 invoke dequeue 1", "1 ok dequeue 1",
        "0 invoke dequeue 1", "0 ok dequeue 1" } },
    { &check_scan_queue,
      "failed enqueue seen",
      { "0 invoke enqueue 1", "0 fail enqueue 1", "1 invoke dequeue 1", "1 ok dequeue 1" } },
    { &check_scan_queue, "element never enqueued", { "1 invoke dequeue 1" } },
    { &check_scan_queue,
      "out of order",
      { "0 invoke enqueue 1", "0 ok enqueue 1;:revision 5", "0 invoke enqueue 2",
        "0 ok enqueue 2;:revision 6", "0 invoke dequeue 2", "0 ok dequeue 2;:revision 7",
        "0 invoke dequeue 1", "0 ok dequeue 1;:revision 8" } },

    { &check_scan_watch,
      NULL,
      { "0 invoke write [[1 11] [2 12]]", "0 ok write [[1 11] [2 12]];:revision 5",
        "9 invoke watch nil", "9 ok watch [[5 1 11] [5 2 12]]" } },
    { &check_scan_watch,
      "event lost",
      { "0 invoke write [[1 11]]", "0 ok write [[1 11]];:revision 5", "0 invoke write [[1 12]]",
        "0 ok write [[1 12]];:revision 6", "9 invoke watch nil", "9 ok watch [[6 1 12]]" } },
    { &check_scan_watch,
      "event lost", /* indeterminate, but another watcher saw it */
      { "0 invoke write [[1 11]]", "0 info write [[1 11]]", "8 invoke watch nil",
        "9 invoke watch nil", "9 ok watch [[5 1 11]]", "8 ok watch []" } },
    { &check_scan_watch,
      NULL,
      { "0 invoke write [[1 11]]", "0 ok write [[1 11]];:revision 5", "9 invoke skip 6",
        "9 ok skip 6" } },
    { &check_scan_watch,
      "duplicate or out-of-order event",
      { "0 invoke write [[1 11]]", "9 invoke skip 6", "9 ok skip 6", "9 invoke watch nil",
        "9 ok watch [[5 1 11]]" } },
    { &check_scan_watch,
      "duplicate or out-of-order event",
      { "0 invoke write [[1 11]]", "9 invoke watch nil", "9 ok watch [[5 1 11]]",
        "9 invoke watch nil", "9 ok watch [[5 1 11]]" } },
    { &check_scan_watch,
      "revision torn",
      { "0 invoke write [[1 11] [2 12]]", "9 invoke watch nil", "9 ok watch [[5 1 11]]" } },
    { &check_scan_watch,
      "revision torn", /* the delete is missing */
      { "0 invoke write [[1 11] [2 nil]]", "9 invoke watch nil", "9 ok watch [[5 1 11]]" } },
    { &check_scan_watch,
      NULL,
      { "0 invoke write [[1 11] [2 nil]]", "9 invoke watch nil",
        "9 ok watch [[5 2 nil] [5 1 11]]" } },
    { &check_scan_watch,
      "event never written", /* deletes the wrong key */
      { "0 invoke write [[1 11] [2 nil]]", "9 invoke watch nil",
        "9 ok watch [[5 1 11] [5 3 nil]]" } },
    { &check_scan_watch,
      "event never written", /* one event is duplicated */
      { "0 invoke write [[1 11] [2 12]]", "9 invoke watch nil",
        "9 ok watch [[5 1 11] [5 1 11]]" } },
    { &check_scan_watch,
      "event at another revision",
      { "0 invoke write [[1 11]]", "0 ok write [[1 11]];:revision 5", "9 invoke watch nil",
        "9 ok watch [[6 1 11]]" } },
    { &check_scan_watch,
      "event never written",
      { "0 invoke write [[1 11]]", "9 invoke watch nil", "9 ok watch [[6 2 11]]" } },
    { &check_scan_watch,
      "failed write seen",
      { "0 invoke write [[1 11]]", "9 invoke watch nil", "9 ok watch [[5 1 11]]",
        "0 fail write [[1 11]]" } },

    { &check_scan_lock,
      NULL,
      { "0 invoke acquire [1 nil]", "0 ok acquire [1 5];:revision 6", "0 invoke work [1 5]",
        "0 ok work [1 5];:revision 7", "1 invoke acquire [1 nil]",
        "1 ok acquire [1 8];:revision 9" } },
    { &check_scan_lock,
      "mutual exclusion violated",
      { "0 invoke acquire [1 nil]", "0 ok acquire [1 5];:revision 6", "1 invoke acquire [1 nil]",
        "1 ok acquire [1 8];:revision 9", "0 invoke work [1 5]", "0 ok work [1 5];:revision 10" } },
    { &check_scan_lock,
      NULL, /* a different lock */
      { "1 invoke acquire [2 nil]", "1 ok acquire [2 8];:revision 9", "0 invoke work [1 5]",
        "0 ok work [1 5];:revision 10" } },

    { &check_scan_permission,
      NULL,
      { "0 invoke grant 1", "1 invoke try [1 nil]", "0 ok grant 1", "1 ok try [1 0]",
        "1 invoke try [1 nil]", "0 invoke revoke 1", "0 ok revoke 1", "1 ok try [1 1]" } },
    { &check_scan_permission,
      "granted permission denied",
      { "0 invoke grant 1", "0 ok grant 1", "1 invoke try [1 nil]", "1 ok try [1 0]" } },
    { &check_scan_permission,
      "revoked permission allowed",
      { "0 invoke grant 1", "0 ok grant 1", "0 invoke revoke 1", "0 ok revoke 1",
        "1 invoke try [1 nil]", "1 ok try [1 1]" } },
    { &check_scan_permission,
      NULL, /* the revoke is indeterminate */
      { "0 invoke grant 1", "0 ok grant 1", "0 invoke revoke 1", "0 info revoke 1",
        "1 invoke try [1 nil]", "1 ok try [1 1]" } },

    { &check_scan_lease,
      NULL,
      { "0 invoke grant [1 2];:time 1", "0 ok grant [1 2];:time 9", "0 invoke look [1 0]",
        "0 ok look [1 0];:time 2000000001" } },
    { &check_scan_lease,
      "lease expired early",
      { "0 invoke grant [1 2];:time 1", "0 ok grant [1 2];:time 9", "0 invoke look [1 0]",
        "0 ok look [1 0];:time 2000000000" } },
    { &check_scan_lease,
      "lease expired early",
      { "0 invoke grant [1 2];:time 1", "0 ok grant [1 2];:time 9",
        "0 invoke renew [1 0];:time 1000000001", "0 ok renew [1 2];:time 1000000002",
        "0 invoke look [1 0]", "0 ok look [1 0];:time 2000000001" } },
    { &check_scan_lease,
      "lease never expired",
      { "0 invoke grant [1 2];:time 1", "0 ok grant [1 2];:time 9", "0 invoke look [1 0]",
        "0 ok look [1 1];:time 9000000001" } },
    { &check_scan_lease,
      "expired lease renewed",
      { "0 invoke grant [1 2];:time 1", "0 ok grant [1 2];:time 9", "0 invoke look [1 0]",
        "0 ok look [1 0];:time 9000000001", "0 invoke renew [1 0]", "0 ok renew [1 2]" } },

    { &check_scan_unique,
      NULL,
      { "0 invoke generate nil", "1 invoke generate nil", "0 ok generate 6", "1 ok generate 5" } },
    { &check_scan_unique,
      "duplicate number",
      { "0 invoke generate nil", "1 invoke generate nil", "0 ok generate 6", "1 ok generate 6" } },
    { &check_scan_unique,
      "number went backwards",
      { "0 invoke generate nil", "0 ok generate 6", "1 invoke generate nil", "1 ok generate 5" } },
};

static size_t history_make(const struct row *row, char *text, size_t capacity)
{
    size_t size = 0;
    for (const char *const *event = row->events; *event; event++) {
        char process[16], type[16], f[16], value[128], more[64] = "";
        int taken =
            sscanf(*event, "%15s %15s %15s %127[^;];%63[^\n]", process, type, f, value, more);
        cr_assert_geq(taken, 4, "%s", *event);
        size += (size_t)snprintf(text + size, capacity - size,
                                 "{:process %s, :type :%s, :f :%s, :value %s %s}\n", process, type,
                                 f, value, more);
        cr_assert_lt(size, capacity);
    }
    return size;
}

Test(single_pass, each_history_gets_the_expected_verdict)
{
    static struct check_report report;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char text[4096];
        struct error error;
        size_t count, size = history_make(&rows[i], text, sizeof text);
        cr_assert(check_scan(rows[i].model, slice_of(text, size), &report, &count, &error),
                  "row %zu: %s", i, error.message);
        const char *rule = report.verdict == CHECK_VALID ? NULL : report.rule;
        cr_expect(rule == rows[i].rule || (rule && rows[i].rule && !strcmp(rule, rows[i].rule)),
                  "row %zu: %s, not %s: %s", i, rule ? rule : "valid",
                  rows[i].rule ? rows[i].rule : "valid", report.text);
    }
}

Test(single_pass, parse_errors_include_their_location)
{
    static const struct {
        const struct check_scan_model *model;
        const char *text, *error;
    } bad[] = {
        { &check_scan_set, "{:process 0, :type :ok, :f :add, :value [1 2]}",
          "line 1: completion without an invocation" },
        { &check_scan_set, "\n{:process 0, :type :invoke, :f :add, :value [1 x]}",
          "line 2: expected an integer" },
        { &check_scan_set, "{:process 0, :type :invoke, :f :add, :value [1 4294967296]}",
          "line 1: numbers must be below 2^32" },
        { &check_scan_set, "{:process 0, :type :invoke, :f :pop}",
          "line 1: unsupported :f for this model" },
        { &check_scan_unique, "{:process 0, :type :invoke, :f :generate",
          "line 1:1: unterminated form" },
    };
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        static struct check_report report;
        struct error error;
        size_t count;
        cr_expect_not(
            check_scan(bad[i].model, slice_of_text(bad[i].text), &report, &count, &error));
        cr_expect_str_eq(error.message, bad[i].error);
    }
}
