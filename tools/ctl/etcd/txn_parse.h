/* txn_parse.h: parses the lines of `txn` as etcdctl does.
 *
 * Owner:    the transaction owns everything that its requests point to, until ctl_txn_done.
 * Bounds:   CTL_TXN_BYTES_MAX for everything that is parsed.
 * Errors:   CTL_EXIT_INVALID_INPUT and a text that quotes the line. */
#ifndef TOOLS_CTL_ETCD_TXN_PARSE_H
#define TOOLS_CTL_ETCD_TXN_PARSE_H

#include "base/arena.h"
#include "tools/ctl/cli/args.h"

#include "rpc.pb-c.h"

enum { CTL_TXN_BYTES_MAX = 256 << 20, CTL_TXN_WORD_COUNT_MAX = 32 };

struct ctl_txn_ops {
    Etcdserverpb__RequestOp **items;
    size_t count;
    size_t capacity;
};

struct ctl_txn {
    struct arena arena;
    Etcdserverpb__Compare **compares;
    size_t compare_count;
    size_t compare_capacity;
    struct ctl_txn_ops success;
    struct ctl_txn_ops failure;
};

void ctl_txn_init(struct ctl_txn *txn);
void ctl_txn_done(struct ctl_txn *txn);

/* Adds one line without surrounding white space, such as: mod("key") > "0" */
bool ctl_txn_add_compare(struct ctl_txn *txn, struct slice line, struct ctl_error *ret_error)
    MUST_USE;

/* Adds one line, such as: put key "a value" --lease=1f */
bool ctl_txn_add_op(struct ctl_txn *txn, struct ctl_txn_ops *ops, struct slice line,
                    struct ctl_error *ret_error) MUST_USE;

/* Splits a line into words. A word is plain, 'quoted without escapes' or "quoted with Go's
 * escapes". */
bool ctl_txn_split(struct arena *arena, struct slice line, struct slice *ret_words,
                   size_t *ret_count, struct ctl_error *ret_error) MUST_USE;

#endif
