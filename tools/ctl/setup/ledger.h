/* ledger.h: the append-only record of what `init` and `apply` have done to a cluster, including
 * every certificate that they have issued or revoked.
 *
 * Each line is a time, a kind of event and its fields, separated by spaces. It holds no secrets.
 * Every machine gets a copy before anything else changes there. An operator's directory is
 * therefore up to date exactly if its ledger has all lines of every machine's, and one that lacks
 * a revocation can never be applied. This needs no quorum, and no restore rolls it back.
 *
 * Owner:    the caller (embedded). Strings last as in str.h.
 * Thread:   main.
 * Bounds:   FILES_BYTES_MAX, which is tens of thousands of events.
 * Errors:   false, with a message. */
#ifndef TOOLS_CTL_SETUP_LEDGER_H
#define TOOLS_CTL_SETUP_LEDGER_H

#include "base/error.h"
#include "tools/ctl/setup/str.h"

#define LEDGER_FILE "ledger"

enum ledger_kind {
    LEDGER_CREATED,    /* the cluster's token; only in the first line */
    LEDGER_APPLIED,    /* the generation, the digest of cluster.yaml, the shared files, the user */
    LEDGER_ADDED,      /* a machine's name, host and list */
    LEDGER_JOINED,     /* name and host: it has been seen as a member or standby */
    LEDGER_RETIRED,    /* name and host */
    LEDGER_ISSUED,     /* name, hosts, serial number, the CA's key ID, date of expiry */
    LEDGER_REVOKED,    /* the first four of those */
    LEDGER_TRUSTED,    /* the key IDs of the CAs from now on, the current one first */
    LEDGER_REPOSITORY, /* the digest of a location, a means of access or a use that was tested */
    LEDGER_ROTATING,   /* the new public keys for the backup: the operator's, the standbys' */
    LEDGER_ROTATED,
    LEDGER_FILE_VERSION, /* a name in files/, and the keyed digest of its new contents */
    LEDGER_COMPLETED,    /* the digest of a URL, and in hexadecimal the URL as it was tested */
    LEDGER_OWNED,    /* "client", "user" or "quota", and its name or its prefix in hexadecimal */
    LEDGER_DISOWNED, /* likewise */
    LEDGER_KIND_COUNT,
};

enum { LEDGER_FIELDS_MAX = 5 };

struct ledger_event {
    enum ledger_kind kind;
    const char *fields[LEDGER_FIELDS_MAX]; /* "" is written as "-"; none needs quoting in a shell */
    const char *line;
    struct ledger_event *next;
};

struct ledger {
    const char *text;
    struct ledger_event *first, *last;
};

bool ledger_parse(struct ledger *l, const char *text, struct error *error) MUST_USE;

#define ledger_add(l, kind, ...) \
    ledger_add_fields(l, kind, (const char *const[LEDGER_FIELDS_MAX]){ __VA_ARGS__ })
void ledger_add_fields(struct ledger *l, enum ledger_kind kind,
                       const char *const fields[LEDGER_FIELDS_MAX]);

/* Returns the last event of that kind from `from` on, whose fields equal those that are not NULL.
 */
#define ledger_find(from, kind, ...) \
    ledger_find_fields(from, kind, (const char *const[LEDGER_FIELDS_MAX]){ __VA_ARGS__ })
const struct ledger_event *ledger_find_fields(const struct ledger_event *from,
                                              enum ledger_kind kind,
                                              const char *const fields[LEDGER_FIELDS_MAX]);

/* Whether the event added a machine that has not been retired since. */
bool ledger_is_active(const struct ledger_event *e);

/* Whether `apply` is responsible for something of that sort (LEDGER_OWNED). */
bool ledger_owns(const struct ledger *l, const char *sort, const char *name);
void ledger_own(struct ledger *l, const char *sort, const char *name, bool owns); /* idempotent */
const char *ledger_owned(const struct ledger *l, const char *sort); /* comma-separated */

/* Counts the versions of cluster.yaml and files/ that have been applied. */
uint64_t ledger_generation(const struct ledger *l);

/* How the text of a machine's ledger, which may be NULL, relates to this one. */
enum ledger_order {
    LEDGER_IS_ABSENT,
    LEDGER_IS_FOREIGN,  /* it is another cluster's */
    LEDGER_IS_INCLUDED, /* this one has all of its lines */
    LEDGER_HAS_MORE,
};
enum ledger_order ledger_compare(const struct ledger *l, const char *text);

/* Adds the events that only `other`, a ledger of the same cluster, has. Where the two have
 * diverged, those come first. */
void ledger_merge(struct ledger *l, const struct ledger *other);

const char *ledger_time(int64_t unix_s); /* RFC 3339 */
int64_t ledger_now_s(void);

#endif
