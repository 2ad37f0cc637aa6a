/* history_maker.h: generates histories of a correct store with concurrent clients, for testing
 * checkers.
 *
 * The store is a few keys in memory. An operation takes effect atomically between its invocation
 * and its completion. Some operations fail. Others have an unknown outcome: they may or may not
 * take effect, possibly much later. The generated histories are valid; tests then corrupt them. */
#ifndef TESTS_SUPPORT_HISTORY_MAKER_H
#define TESTS_SUPPORT_HISTORY_MAKER_H

#include "base/prng.h"
#include "tests/check/history.h"

enum { HISTORY_KEYS = 4, HISTORY_PROCESSES_MAX = 16 };

struct history_options {
    uint32_t process_count;
    uint32_t op_count;
    uint32_t info_percent; /* percentage of writes with an unknown outcome */
    uint32_t fail_percent;
    bool single_keys; /* no ranges and no multi-key transactions */
};

/* Generates a random history, which the caller must close. */
struct check_history history_make(uint64_t seed, const struct history_options *options);

/* To build a history by hand, invoke an operation for a process, let it take effect in the store,
 * then complete it. */
struct history_maker;

struct history_maker *history_maker_new(void);
void history_maker_free(struct history_maker *m); /* also frees its history */
struct check_history *history_maker_history(struct history_maker *m);

/* Invoke a put of `text`, a get, a delete, or a put conditional on the mod revision. Each returns
 * the operation's index. */
size_t history_maker_put(struct history_maker *m, uint32_t process, uint32_t key, const char *text);
size_t history_maker_get(struct history_maker *m, uint32_t process, uint32_t key);
size_t history_maker_delete(struct history_maker *m, uint32_t process, uint32_t key);
size_t history_maker_cas(struct history_maker *m, uint32_t process, uint32_t key, int64_t mod,
                         const char *text);

/* Applies the operation now. Its result is kept until it completes. */
void history_maker_apply(struct history_maker *m, size_t op);
void history_maker_end(struct history_maker *m, size_t op, enum check_end end);
/* Applies the operation and completes it with CHECK_OK. */
void history_maker_finish(struct history_maker *m, size_t op);

#endif
