/* contract.h: tests every promise of repository.h against a real store.
 *
 * The daily probe (probe.h) covers only what a fence depends on. This covers everything, so that a
 * user can qualify a store that we have never met. It writes below a new prefix among the probe's
 * objects, and touches nothing else. What it may not remove goes with probe_prune.
 *
 * Thread:   that of the repository handle; blocking.
 * Bounds:   about 200 requests, 55 small objects and one large one, which it holds in memory twice.
 * Errors:   each check has a result. If the first one fails, no other runs. */
#ifndef BACKUP_REPOSITORY_CONTRACT_H
#define BACKUP_REPOSITORY_CONTRACT_H

#include "backup/repository/probe.h"

enum contract_verdict : uint8_t {
    CONTRACT_PASSED,
    CONTRACT_DIFFERS, /* in a way on which no archive depends */
    CONTRACT_DENIED,  /* the credentials or a lock forbid it, as they should for a member */
    CONTRACT_FAILED,
};

struct contract_result {
    const char *name; /* one word; stable */
    const char *promise;
    enum contract_verdict verdict;
    const char *detail; /* "" if it has passed; valid during the call */
    uint64_t took_ms;
};

struct contract_options {
    struct probe_id id;
    size_t large_bytes; /* the largest object that the store must accept; > 0 */
    void (*on_result)(void *owner, const struct contract_result *result);
    void *owner;
};

struct contract_summary {
    size_t failures;
    struct probe_name prefix;
    bool has_leftovers; /* below that */
};

struct contract_summary contract_run(struct repository *r, const struct contract_options *options);

#endif
