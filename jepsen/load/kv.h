/* kv.h: key-value requests for the workloads. Keys and values are C strings.
 *
 * Owner:    the caller frees responses with response_free. A transaction borrows its keys and
 *           values until txn_run returns.
 * Errors:   functions return NULL and set *ret_error. */
#ifndef JEPSEN_LOAD_KV_H
#define JEPSEN_LOAD_KV_H

#include "jepsen/load/load.h"
#include "rpc.pb-c.h"

enum { KEY_BYTES_MAX = 64, TXN_STEPS_MAX = 16 };

struct txn {
    Etcdserverpb__TxnRequest request;
    Etcdserverpb__Compare compares[TXN_STEPS_MAX], *compare_list[TXN_STEPS_MAX];
    Etcdserverpb__RequestOp ops[TXN_STEPS_MAX], *op_list[TXN_STEPS_MAX];
    Etcdserverpb__RangeRequest gets[TXN_STEPS_MAX];
    Etcdserverpb__PutRequest puts[TXN_STEPS_MAX];
    Etcdserverpb__DeleteRangeRequest deletes[TXN_STEPS_MAX];
};

void txn_begin(struct txn *t);
void txn_if_value(struct txn *t, const char *key, const char *value);
void txn_if_mod(struct txn *t, const char *key, int64_t mod_revision);       /* 0: absent */
void txn_if_create(struct txn *t, const char *key, int64_t create_revision); /* 0: absent */
void txn_get(struct txn *t, const char *key);
void txn_put(struct txn *t, const char *key, const char *value);
void txn_delete(struct txn *t, const char *key);
Etcdserverpb__TxnResponse *txn_run(struct worker *w, struct txn *t, struct client_error *ret_error);

/* Returns the key-value pair read by step i, which must be a get, or NULL if there is none. */
const Mvccpb__KeyValue *txn_found(const Etcdserverpb__TxnResponse *response, size_t i);

Etcdserverpb__PutResponse *kv_put(struct worker *w, const char *key, const char *value,
                                  int64_t lease, struct client_error *ret_error);

/* Reads a range, or a single key if `end` is NULL. */
Etcdserverpb__RangeResponse *kv_range(struct worker *w, const char *key, const char *end,
                                      struct client_error *ret_error);
/* Reads the key with the lowest create revision in the range. */
Etcdserverpb__RangeResponse *kv_oldest(struct worker *w, const char *key, const char *end,
                                       struct client_error *ret_error);

void response_free(void *response); /* accepts NULL */

/* ---- complete operations, recorded in the history ---- */

/* These record w->value as the :value. They return false on an error or a failed compare. */
bool op_txn(struct worker *w, const char *f, struct txn *t);
bool op_put(struct worker *w, const char *f, const char *key, const char *value);

#endif
