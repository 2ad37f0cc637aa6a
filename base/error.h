/* error.h: the message that explains a failure to an operator.
 *
 * A function that can fail takes `struct error *error` as its last parameter. Its return value
 * indicates whether and how it failed. The message is only meaningful after a failure, and is never
 * parsed.
 *
 * Owner:    the caller (embedded). Nothing is allocated, and the struct may be copied by
 *           assignment. A zeroed struct holds no message. `error` is never NULL. Not thread-safe.
 * Bounds:   a message that does not fit is truncated at a UTF-8 character boundary and ends in
 *           "...". At 1 KiB, the struct is too large to embed in a connection or request.
 * Errors:   none. errno is preserved. */
#ifndef BASE_ERROR_H
#define BASE_ERROR_H

#include <stdarg.h>
#include <stdbool.h>

#include "base/assert.h"

struct error {
    char message[1024]; /* NUL-terminated */
};

/* The formatting functions return false, so that `return error_set(...)` reports a failure. Their
 * arguments may point into error->message. */

/* Replaces the message. */
bool error_set(struct error *error, const char *format, ...) PRINTF_FORMAT(2, 3);
bool error_vset(struct error *error, const char *format, va_list arguments) PRINTF_FORMAT(2, 0);

/* Adds context in front of the message: "CONTEXT: MESSAGE". */
bool error_wrap(struct error *error, const char *format, ...) PRINTF_FORMAT(2, 3);

/* Adds text at the end of the message, without a separator. */
bool error_append(struct error *error, const char *format, ...) PRINTF_FORMAT(2, 3);

/* error_set for functions that return a code: `return FAIL(error, STORE_E_IO, "...", ...)`. */
#define FAIL(error, code, ...) (error_set(error, __VA_ARGS__), (code))

/* A module lists its error codes in a macro of X(NAME, "text") rows. The header declares them with
 * `enum kv_err { KV_ERRORS(ERROR_CONSTANT) };`, and DEFINE_STRERROR maps each to its text. */
#define ERROR_CONSTANT(name, text) name,
#define ERROR_TEXT_CASE(name, text) \
    case name:                      \
        return text;
#define DEFINE_STRERROR(function, type, rows) \
    const char *function(type err)            \
    {                                         \
        switch (err) {                        \
            rows(ERROR_TEXT_CASE)             \
        }                                     \
        return "unknown error";               \
    }

static inline void error_clear(struct error *error)
{
    error->message[0] = '\0';
}

static inline bool error_is_set(const struct error *error)
{
    return error->message[0] != '\0';
}

#endif
