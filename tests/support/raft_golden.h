/* raft_golden.h: helpers for tests that compare a raft_cluster's trace with a golden one. Review a
 * changed trace like code; RAFT_TRACE=1 prints the traces. */
#ifndef TESTS_SUPPORT_RAFT_GOLDEN_H
#define TESTS_SUPPORT_RAFT_GOLDEN_H

#include "tests/support/raft_cluster.h"

/* Stops tracing, and fails the test if the trace differs from `expected`. */
void golden_expect(struct cluster *c, const char *expected);

void golden_run_until_leader(struct cluster *c);

/* Starts all nodes and waits until a leader is elected and its NOOP is applied everywhere. */
struct cluster *golden_started(struct cluster_options options);

#endif
