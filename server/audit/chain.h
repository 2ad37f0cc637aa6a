/* chain.h: numbers the lines of an audit log and ties each to the one before by a hash.
 *
 * A line is {"n":NUMBER, then the event (line.h), then ,"hash":"HASH"}. HASH is the SHA-256 of the
 * hash of the line before and of this line up to ,"hash". So a line that was changed, removed,
 * added or moved no longer fits. The first line of a file has the event "begin", with the hash
 * after which it goes on: so files can be checked alone and one after the other.
 *
 * This shows changes by somebody who has not calculated all later hashes again. Against that, keep
 * a later hash elsewhere, or send the log to another machine.
 *
 * Thread: any. */
#ifndef SERVER_AUDIT_CHAIN_H
#define SERVER_AUDIT_CHAIN_H

#include "base/buffer.h"

enum {
    AUDIT_HASH_BYTES = 32,
    AUDIT_HASH_TEXT_BYTES = 2 * AUDIT_HASH_BYTES + 1, /* with its NUL */
    AUDIT_CHAIN_BYTES_MAX = 128,                      /* what is added to a line */
};

struct audit_chain {
    uint64_t next; /* the number of the next line, from 1 */
    uint8_t hash[AUDIT_HASH_BYTES];
};

void audit_chain_begin(struct audit_chain *chain);
void audit_chain_text(const struct audit_chain *chain, char to[AUDIT_HASH_TEXT_BYTES]);

/* Appends the whole line with its line feed. `out` must have space for the event and
 * AUDIT_CHAIN_BYTES_MAX more. */
void audit_chain_add(struct audit_chain *chain, struct slice event, struct buffer *out);

/* Goes on behind this line, without checking it. False: it is no line of an audit log. `line` does
 * not include the line feed. */
bool audit_chain_resume(struct audit_chain *chain, struct slice line);

/* Whether the line begins a log or a file; *ret_after is the chain after which it comes. */
bool audit_chain_is_begin(struct slice line, struct audit_chain *ret_after);

enum audit_verdict {
    AUDIT_LINE_GOOD,
    AUDIT_LINE_UNREADABLE, /* it is no line of an audit log */
    AUDIT_LINE_MISSING,    /* its number is not the next one */
    AUDIT_LINE_CHANGED,    /* this line, or the one before it */
};

/* Moves on behind the line if it is good. *ret_number: the line's number, if it is readable. */
enum audit_verdict audit_chain_check(struct audit_chain *chain, struct slice line,
                                     uint64_t *ret_number);

#endif
