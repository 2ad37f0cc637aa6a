/* response.h: reads the few fields of an answer that the load needs, without unpacking the message.
 *
 * Pure; any bytes are valid input. A message may be cut off after the field that is read. */
#ifndef TOOLS_BENCH_RESPONSE_H
#define TOOLS_BENCH_RESPONSE_H

#include "base/slice.h"

/* Whether a RangeResponse holds a key. */
bool bench_answer_has_key(struct slice message);

/* Whether a LeaseKeepAliveResponse is about a lease that there is. */
bool bench_answer_is_alive(struct slice message);

struct bench_answer_txn {
    bool succeeded;
    uint64_t revision;     /* from the header; the put's revision when the txn succeeded */
    uint64_t mod_revision; /* of the first key that the failure branch read; 0: no key */
};

/* Reads the TxnResponse to a request of bench_request_txn. False: the message is not one. */
bool bench_answer_txn(struct slice message, struct bench_answer_txn *ret_txn);

#endif
