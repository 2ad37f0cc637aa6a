/* rules.h: rules that block, delay or fail filesystem calls.
 *
 * Commands, one per line (passthrough.h adds `cut`):
 *   hold CALL PATTERN [COUNT]          block the next COUNT (default 1) calls until `release`
 *   fail CALL PATTERN ERROR [COUNT]    fail the next COUNT calls (default: all until `clear`)
 *   fail CALL PATTERN ERROR SECONDSs   fail all calls for that long
 *   fail CALL PATTERN ERROR 1 after N  let N calls succeed first
 *   slow CALL PATTERN MS [COUNT]       delay each call by MS; COUNT as for `fail`
 *   await                              wait until a call has matched the newest rule
 *   release                            resume held calls and remove the `hold` rules
 *   clear                              resume held calls and remove all rules
 * PATTERN is an fnmatch pattern for the path relative to the mount; "*" also matches "/". ERROR is
 * an errno name such as "EIO".
 *
 * Thread: any. Bounds: RULES_MAX rules; `await` times out after AWAIT_S. Errors: -errno. */
#ifndef TESTS_FAULTFS_RULES_H
#define TESTS_FAULTFS_RULES_H

#include <stddef.h>

enum { RULES_MAX = 64, AWAIT_S = 120 };

/* A write that extends the file is matched as `grow` first, then as `write`. */
#define CALLS(X)      \
    X(OPEN, open)     \
    X(MAKE, make)     \
    X(READ, read)     \
    X(WRITE, write)   \
    X(GROW, grow)     \
    X(SYNC, sync)     \
    X(RENAME, rename) \
    X(REMOVE, remove)

#define CALL_ENUM_ENTRY(name, word) CALL_##name,
enum call { CALLS(CALL_ENUM_ENTRY) CALL_COUNT };
#undef CALL_ENUM_ENTRY

/* Applies the rules to a call that is about to run. Returns 0, or the -errno with which the call
 * must fail. If the call is held, blocks until it is released. */
int rules_apply(enum call call, const char *path);

/* Runs one of the commands above. `words` is NULL-terminated. */
int rules_command(char *const *words);

/* Prints the rules and their match counts, and returns the length of the text. */
size_t rules_print(char *to, size_t size);

#endif
