/* Transfers between accounts, interleaved with reads of all balances. A transfer is a transaction
 * with two reads and two writes. Each balance is stored with a suffix that makes the value
 * unique. */
#include <inttypes.h>
#include <stdlib.h>

#include "jepsen/load/kv.h"

enum { ACCOUNTS = 8, BALANCE = 100, AMOUNT_MAX = 10, VALUE_BYTES_MAX = 64 };

struct account {
    uint32_t number;
    char name[KEY_BYTES_MAX];
    int64_t mod; /* 0: never written, so it holds BALANCE */
    int64_t balance;
    char value[VALUE_BYTES_MAX]; /* as stored, or "nil" */
    char after[VALUE_BYTES_MAX];
};

static void account_name(struct account *a, uint32_t number)
{
    a->number = number;
    snprintf(a->name, sizeof a->name, "bank/%" PRIu32, number);
}

static void account_read(struct account *a, const Mvccpb__KeyValue *kv)
{
    a->mod = kv ? kv->mod_revision : 0;
    snprintf(a->value, sizeof a->value, "%.*s", kv ? (int)kv->value.len : 3,
             kv ? (const char *)kv->value.data : "nil");
    a->balance = kv ? strtoll(a->value + 1, NULL, 10) : BALANCE; /* skips the quote */
}

/* Reads the accounts in one transaction. Returns its revision, or 0 on failure. */
static int64_t accounts_read(struct worker *w, struct account *accounts, uint32_t count)
{
    struct txn txn;
    struct client_error error;
    txn_begin(&txn);
    for (uint32_t i = 0; i < count; i++)
        txn_get(&txn, accounts[i].name);
    Etcdserverpb__TxnResponse *r = txn_run(w, &txn, &error);
    int64_t revision = r ? r->header->revision : 0;
    for (uint32_t i = 0; r && i < count; i++)
        account_read(&accounts[i], txn_found(r, i));
    response_free(r);
    return revision;
}

static void count_all(struct worker *w)
{
    struct account accounts[ACCOUNTS];
    buffer_truncate(&w->value, 0);
    for (uint32_t i = 0; i < ACCOUNTS; i++) {
        account_name(&accounts[i], i);
        buffer_add_format(&w->value, "%s[:r %" PRIu32 " nil]", i == 0 ? "[" : " ", i);
    }
    buffer_add_text(&w->value, "]");
    op_invoke(w, "txn");
    int64_t revision = accounts_read(w, accounts, ACCOUNTS);
    if (revision == 0) {
        op_end(w, OP_FAIL, 0);
        return;
    }
    buffer_truncate(&w->value, 0);
    for (uint32_t i = 0; i < ACCOUNTS; i++)
        buffer_add_format(&w->value, "%s[:r %" PRIu32 " %s]", i == 0 ? "[" : " ", i,
                          accounts[i].value);
    buffer_add_text(&w->value, "]");
    op_end(w, OP_OK, revision);
}

static void transfer(struct worker *w)
{
    struct account accounts[2];
    uint32_t from = below(w, ACCOUNTS);
    account_name(&accounts[0], from);
    account_name(&accounts[1], (from + 1 + below(w, ACCOUNTS - 1)) % ACCOUNTS);
    int64_t amount = 1 + below(w, AMOUNT_MAX);
    if (accounts_read(w, accounts, 2) == 0 || accounts[0].balance < amount)
        return;
    struct txn txn;
    txn_begin(&txn);
    buffer_truncate(&w->value, 0);
    for (uint32_t i = 0; i < 2; i++) {
        struct account *a = &accounts[i];
        snprintf(a->after, sizeof a->after, "\"%" PRId64 "@%" PRIu64 "\"",
                 a->balance + (i == 0 ? -amount : amount), load_number(w->load));
        txn_if_mod(&txn, a->name, a->mod);
        txn_put(&txn, a->name, a->after);
        buffer_add_format(&w->value, "%s[:r %" PRIu32 " %s] [:w %" PRIu32 " %s]",
                          i == 0 ? "[" : " ", a->number, a->value, a->number, a->after);
    }
    buffer_add_text(&w->value, "]");
    op_txn(w, "txn", &txn);
}

static void step(struct worker *w)
{
    if (below(w, 3) == 0)
        count_all(w);
    else
        transfer(w);
}

const struct workload workload_bank = { .name = "bank", .step = step };
