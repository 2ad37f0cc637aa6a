/* grpc_fixture.h: a gRPC server on its own thread, with a test service.
 *
 * /test.Echo/Block    like Repeat, but sends from a block
 * /test.Echo/Busy     finishes with grpc_call_finish_busy
 * /test.Echo/Collect  client stream: returns the number of bytes received, in decimal
 * /test.Echo/Fail     fails with NOT_FOUND "no \x01 100% \xc3\xa9"
 * /test.Echo/Hold     never responds; counts the calls that clients abandon
 * /test.Echo/Later    echoes from a timer
 * /test.Echo/More     echoes, and lets the server read one more held connection
 * /test.Echo/Paced    sends the requested number of messages, each after the last has drained
 * /test.Echo/Repeat   returns the requested number of bytes (a big-endian 32-bit count)
 * /test.Echo/Stream   bidirectional: echoes each message; OK after the client half-closes
 * /test.Echo/Token    returns the token; the status shows whether the client requires a leader
 * /test.Echo/Unary    echoes
 *
 * Each message of Paced has GRPC_FIXTURE_PACED_BYTES bytes. */
#ifndef TESTS_SUPPORT_GRPC_FIXTURE_H
#define TESTS_SUPPORT_GRPC_FIXTURE_H

#include "rpc/http/grpc.h"

enum { GRPC_FIXTURE_PACED_BYTES = 40000 };

struct grpc_fixture;

/* Returns generous limits, which a test can lower. The fixture fills in the other options. */
struct grpc_options grpc_fixture_options(void);

/* Uses grpc_fixture_options if `options` is NULL. Fails the test on any error. */
struct grpc_fixture *grpc_fixture_open(const struct grpc_options *options);

const struct io_addr *grpc_fixture_addr(const struct grpc_fixture *f);

/* Returns a consistent copy of the counters as of the end of the last turn. */
struct grpc_counters grpc_fixture_counters(struct grpc_fixture *f);

/* Waits until `predicate` holds for the counters. Returns false after ten seconds. */
bool grpc_fixture_await(struct grpc_fixture *f, bool (*predicate)(const struct grpc_counters *c));

/* Starts grpc_server_close. The test may still use its connections. */
void grpc_fixture_shutdown(struct grpc_fixture *f, uint32_t grace_ms);

/* Shuts the server down without a grace period, unless shutdown has already started, and waits for
 * it to exit. Returns the final counters. *ret_cancels is the number of Hold calls that were
 * notified of their cancellation. */
struct grpc_counters grpc_fixture_close(struct grpc_fixture *f, uint64_t *ret_cancels);

#endif
