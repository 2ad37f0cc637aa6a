/* chain.h: numbers the lines of an audit log and links them in a hash chain.
 *
 * A line is {"n":NUMBER, then the event (line.h), then ,"hash":"HASH"}. HASH is the SHA-256 of the
 * previous line's hash and of this line up to ,"hash". Modifying, removing, inserting or reordering
 * a line breaks the chain. A file starts with a "begin" event that records the preceding hash, so
 * files can be verified individually or in sequence.
 *
 * The chain does not detect an attacker who recomputes all later hashes. To guard against that,
 * store a later hash elsewhere or ship the log to another machine.
 *
 * Thread: any. */
#ifndef SERVER_AUDIT_CHAIN_H
#define SERVER_AUDIT_CHAIN_H

#include "base/buffer.h"

enum {
    AUDIT_HASH_BYTES = 32,
    AUDIT_HASH_TEXT_BYTES = 2 * AUDIT_HASH_BYTES + 1, /* including the NUL */
    AUDIT_CHAIN_BYTES_MAX = 128,                      /* overhead per line */
};

struct audit_chain {
    uint64_t next; /* the number of the next line, from 1 */
    uint8_t hash[AUDIT_HASH_BYTES];
};

void audit_chain_begin(struct audit_chain *chain);
void audit_chain_text(const struct audit_chain *chain, char to[AUDIT_HASH_TEXT_BYTES]);

/* Appends the complete line, including its newline. `out` must have space for the event plus
 * AUDIT_CHAIN_BYTES_MAX. */
void audit_chain_add(struct audit_chain *chain, struct slice event, struct buffer *out);

/* Resumes the chain after `line` (given without its newline), without verifying it. Returns false
 * if it is not an audit log line. */
bool audit_chain_resume(struct audit_chain *chain, struct slice line);

/* Returns whether the line is a "begin" event, and sets *ret_after to the preceding chain state. */
bool audit_chain_is_begin(struct slice line, struct audit_chain *ret_after);

enum audit_verdict {
    AUDIT_LINE_GOOD,
    AUDIT_LINE_UNREADABLE, /* not an audit log line */
    AUDIT_LINE_MISSING,    /* its number is out of sequence */
    AUDIT_LINE_CHANGED,    /* this line or the previous one was modified */
};

/* Verifies a line and, if it is valid, advances the chain. Sets *ret_number if the line parses. */
enum audit_verdict audit_chain_check(struct audit_chain *chain, struct slice line,
                                     uint64_t *ret_number);

#endif
