#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "tools/ctl/commands.h"
#include "tools/ctl/etcd/kv_printer.h"
#include "tools/ctl/etcd/txn_parse.h"

static const struct flag interactive_flag =
    FLAG("interactive", FLAG_BOOL, "false", "prompt for each section", .letter = 'i');

/* Reads the next line, without surrounding white space. An empty line ends a section. */
static bool line_read(FILE *in, char **buffer, size_t *capacity, struct slice *ret_line,
                      struct ctl_error *ret_error)
{
    ssize_t got = getline(buffer, capacity, in);
    if (got <= 0 || (*buffer)[got - 1] != '\n')
        return ctl_fail(ret_error, CTL_EXIT_INVALID_INPUT,
                        "EOF\n\nEach of the three sections must end with an empty line.");
    struct slice line = slice_of(*buffer, (size_t)got);
    while (line.size > 0 && isspace(line.data[line.size - 1]))
        line.size--;
    while (line.size > 0 && isspace(line.data[0]))
        line = slice_of(line.data + 1, line.size - 1);
    *ret_line = line;
    return true;
}

static void prompt(const struct ctl *ctl, const char *text)
{
    if (!ctl_flag_bool(&ctl->args, &interactive_flag))
        return;
    fprintf(ctl->out, "%s\n", text);
    fflush(ctl->out);
}

/* Reads one section: requests into `ops`, or the compares if `ops` is NULL. */
static bool section_read(const struct ctl *ctl, struct ctl_txn *txn, struct ctl_txn_ops *ops,
                         char **buffer, size_t *capacity, struct ctl_error *ret_error)
{
    for (;;) {
        struct slice line;
        if (!line_read(ctl->in, buffer, capacity, &line, ret_error))
            return false;
        if (line.size == 0)
            return true;
        if (ops == NULL ? !ctl_txn_add_compare(txn, line, ret_error)
                        : !ctl_txn_add_op(txn, ops, line, ret_error))
            return false;
    }
}

static bool txn_read(const struct ctl *ctl, struct ctl_txn *txn, struct ctl_error *ret_error)
{
    char *buffer = NULL;
    size_t capacity = 0;
    prompt(ctl, "compares:");
    bool ok = section_read(ctl, txn, NULL, &buffer, &capacity, ret_error);
    if (ok) {
        prompt(ctl, "success requests (get, put, del):");
        ok = section_read(ctl, txn, &txn->success, &buffer, &capacity, ret_error);
    }
    if (ok) {
        prompt(ctl, "failure requests (get, put, del):");
        ok = section_read(ctl, txn, &txn->failure, &buffer, &capacity, ret_error);
    }
    free(buffer);
    return ok;
}

static enum ctl_exit run_txn(struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    struct ctl_txn txn;
    Etcdserverpb__TxnRequest request = ETCDSERVERPB__TXN_REQUEST__INIT;
    if (ctl->args.argument_count != 0)
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS, "txn command does not accept argument");
    ctl_txn_init(&txn);
    bool ok = ctl_printer_check(ctl, &ctl_printer_txn, &error) && txn_read(ctl, &txn, &error);
    request.compare = txn.compares;
    request.n_compare = txn.compare_count;
    request.success = txn.success.items;
    request.n_success = txn.success.count;
    request.failure = txn.failure.items;
    request.n_failure = txn.failure.count;
    const void *response = ok ? ctl_call(ctl, &client_kv_txn, &request.base, &arena, &error) : NULL;
    ctl_txn_done(&txn);
    if (!response)
        return ctl_report(ctl, &error);
    ctl_show(ctl, &ctl_printer_txn, response);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_txn_command = {
    .name = "txn",
    .summary = "Processes all the requests in one transaction",
    .details =
        "Reads three sections from standard input, each terminated by an empty line: the\n"
        "compares, the requests to run if all of them hold, and the requests to run otherwise:\n"
        "    mod(\"key1\") > \"0\"\n\n"
        "    put key1 \"changed\"\n\n"
        "    put key1 \"created\"\n"
        "    get key2\n\n"
        "A compare tests mod, create, version, value or lease with =, !=, > or <.\n"
        "A request is a get, put or del with that command's flags.",
    .is_etcd = true,
    .run = run_txn,
    .flags = CTL_COMMAND_FLAGS(&interactive_flag),
};
