/* assert.h: assertions that are enabled in every build, and annotations for the compiler.
 *
 * ASSERT is for conditions that only a bug in this program can violate. Input from a client, a peer
 * or a disk must never trigger one (I9); bad input yields an error code. Assertions stay enabled in
 * release builds, because a stopped node is safe and an incorrect one is not. */
#ifndef BASE_ASSERT_H
#define BASE_ASSERT_H

#include <stdbool.h>

/* Prints the failed assertion to stderr and aborts. Thread-safe. */
_Noreturn void assert_fail(const char *expr, const char *file, int line, const char *func);

/* Whether the process is aborting because of a failed ASSERT. Async-signal-safe. */
bool assert_is_failing(void);

#define ASSERT(e) ((e) ? (void)0 : assert_fail(#e, __FILE__, __LINE__, __func__))

/* After a prototype: the compiler rejects a call that discards the result. */
#define MUST_USE __attribute__((warn_unused_result))

/* After a prototype: the compiler checks the arguments against the format. Positions start at 1. */
#define PRINTF_FORMAT(format_at, first_at) __attribute__((format(printf, format_at, first_at)))

/* Deliberately discards a MUST_USE result, for which gcc does not accept a cast to void. The reason
 * is documentation only. */
#define IGNORE(call, reason)                                                      \
    do {                                                                          \
        _Static_assert(sizeof(reason) > 1, "say why the result does not matter"); \
        if (call) {                                                               \
        }                                                                         \
    } while (0)

#endif
