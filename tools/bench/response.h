/* response.h: extracts the few response fields that workloads need, without unpacking the message.
 *
 * Pure functions that accept arbitrary bytes. A message may be truncated after the field read. */
#ifndef TOOLS_BENCH_RESPONSE_H
#define TOOLS_BENCH_RESPONSE_H

#include "base/slice.h"

/* Returns whether a RangeResponse contains a key. */
bool bench_response_has_key(struct slice message);

/* Returns whether a LeaseKeepAliveResponse refers to a live lease. */
bool bench_response_is_alive(struct slice message);

struct bench_response_txn {
    bool succeeded;
    uint64_t revision;     /* from the header; the put's revision when the txn succeeded */
    uint64_t mod_revision; /* of the first key that the failure branch read; 0: no key */
};

/* Parses the TxnResponse to a bench_request_txn request. Returns false if it is malformed. */
bool bench_response_txn(struct slice message, struct bench_response_txn *ret_txn);

#endif
