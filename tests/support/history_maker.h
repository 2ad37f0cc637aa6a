/* history_maker.h: makes histories of a correct store with concurrent clients, for tests of
 * checkers.
 *
 * The store is a few keys in memory. An operation takes effect at one moment between its invocation
 * and its completion. Some operations fail. Some have an unknown outcome: they take effect or not,
 * perhaps long afterwards. The histories are valid; tests then break them. */
#ifndef TESTS_SUPPORT_HISTORY_MAKER_H
#define TESTS_SUPPORT_HISTORY_MAKER_H

#include "base/prng.h"
#include "tools/check/history.h"

enum { HISTORY_KEYS = 4, HISTORY_PROCESSES_MAX = 16 };

struct history_options {
    uint32_t process_count;
    uint32_t op_count;
    uint32_t info_percent; /* share of writes with an unknown outcome */
    uint32_t fail_percent;
    bool single_keys; /* no ranges and no transactions over several keys */
};

/* The caller closes it. */
struct check_history history_make(uint64_t seed, const struct history_options *options);

/* To make a history by hand: add an operation of a process, let it take effect in the store, then
 * end it. */
struct history_maker;

struct history_maker *history_maker_new(void);
void history_maker_free(struct history_maker *m); /* also frees its history */
struct check_history *history_maker_history(struct history_maker *m);

/* Adds a put of this text, a get, a delete, or a put on condition of this mod revision. Returns the
 * operation's number. */
size_t history_maker_put(struct history_maker *m, uint32_t process, uint32_t key, const char *text);
size_t history_maker_get(struct history_maker *m, uint32_t process, uint32_t key);
size_t history_maker_delete(struct history_maker *m, uint32_t process, uint32_t key);
size_t history_maker_cas(struct history_maker *m, uint32_t process, uint32_t key, int64_t mod,
                         const char *text);

/* Lets the operation take effect now. Its answer is kept until it ends. */
void history_maker_effect(struct history_maker *m, size_t op);
void history_maker_end(struct history_maker *m, size_t op, enum check_end end);
/* Lets the operation take effect and ends it with CHECK_OK. */
void history_maker_finish(struct history_maker *m, size_t op);

#endif
