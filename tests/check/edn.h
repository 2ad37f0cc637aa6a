/* edn.h: a reader for the EDN in Jepsen histories, one top-level form at a time.
 *
 * It reads nil, booleans, numbers (also with suffix N or M), strings, characters, keywords,
 * symbols, lists, vectors, sets and maps. Comments, #_ forms and tags are skipped; a tagged value
 * reads as the value itself. A history may be a sequence of forms, or a single list or vector of
 * them; the two are equivalent.
 *
 * Owner:  the caller's text must outlive the reader; a form is valid until the next read.
 * Bounds: depth EDN_DEPTH_MAX, EDN_NODES_MAX nodes per form.
 * Errors: line, column and a message. Nothing can be read after an error. */
#ifndef TESTS_CHECK_EDN_H
#define TESTS_CHECK_EDN_H

#include "base/error.h"
#include "base/slice.h"

enum { EDN_DEPTH_MAX = 64, EDN_NODES_MAX = 1 << 20 };

enum edn_kind {
    EDN_NIL,
    EDN_BOOL,
    EDN_INTEGER,
    EDN_OTHER_NUMBER, /* a fraction, a float, or more than 64 bits: only `text` is set */
    EDN_STRING,
    EDN_CHARACTER,
    EDN_KEYWORD,
    EDN_SYMBOL,
    EDN_LIST,
    EDN_VECTOR,
    EDN_SET,
    EDN_MAP, /* key, value, key, value */
};

struct edn {
    enum edn_kind kind;
    int64_t integer;   /* the value of an integer or a boolean */
    struct slice text; /* the source text of the whole form */
    const struct edn *first;
    const struct edn *next;
    uint32_t count; /* number of children */
};

struct edn_reader {
    struct slice source;
    size_t at;
    uint32_t depth;
    bool is_enclosed; /* all forms are inside one list or vector */
    bool began;
    struct edn_chunk *chunks; /* newest first */
    size_t node_count;
    size_t line_at, line_count; /* cached result of edn_line */
    struct error error;         /* unset: no error */
};

void edn_open(struct edn_reader *r, struct slice source);
void edn_close(struct edn_reader *r);

/* Returns the next form, or NULL at the end of the input or on an error. */
const struct edn *edn_next(struct edn_reader *r);

/* Returns the value of a keyword in a map, or NULL. */
const struct edn *edn_get(const struct edn *map, const char *keyword);

bool edn_is_keyword(const struct edn *e, const char *text);   /* NULL is not a keyword */
const struct edn *edn_child(const struct edn *e, uint32_t i); /* NULL: there is no such child */

/* Returns whether the form is a list, a vector or a set. */
bool edn_is_collection(const struct edn *e);

/* Returns the 1-based line on which the form begins. This is cheap if forms are passed in source
 * order. */
size_t edn_line(struct edn_reader *r, const struct edn *e);

#endif
