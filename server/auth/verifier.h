/* verifier.h: checks login passwords and throttles guessing.
 *
 * No guess is free, because nothing depends on an attempt's password until the attempt is admitted,
 * and it is admitted only when its rate limits (login_limit.h) can pay for a wrong password and
 * bcrypt can start immediately. Until then it waits regardless of its password, so a delay, refusal
 * or cancellation reveals nothing. An admitted attempt takes one of two paths:
 *
 *   - Its password was checked before, and the cached result is free. After a failover, thousands
 *     of clients with the same password therefore cost one or two runs of bcrypt. A client that
 *     keeps sending a stale password is charged once, because repeating a guess reveals nothing.
 *   - bcrypt runs to completion, even if the client disconnects, and a wrong password is charged.
 *
 * An attempt is *known* if the user has already logged in from its source with the current
 * password. Known attempts have their own queue and bcrypt slots and are exempt from the per-user
 * limit, so a flood from elsewhere cannot lock them out. One user can make any number of sources
 * known, so that queue serves users round-robin. A user's known sources are also served
 * round-robin, as are all unknown sources; a source with no recent wrong password starts at the
 * front.
 *
 * Owner:    the caller keeps an attempt, and the bytes that it refers to, until `done` has run or
 *           the attempt is cancelled.
 * Thread:   the event loop; bcrypt runs in jobs.
 * Bounds:   each queue holds VERIFIER_WAITING_MAX attempts, shared fairly in the same way, for at
 *           most VERIFIER_WAIT_MS each. The tables take 1.25 MiB. */
#ifndef SERVER_AUTH_VERIFIER_H
#define SERVER_AUTH_VERIFIER_H

#include "base/fair_queue.h"
#include "base/io.h"
#include "server/auth/fingerprint.h"
#include "server/auth/login_limit.h"
#include "server/auth/password.h"

enum {
    VERIFIER_SLOTS = 2, /* per queue; as many as IO_POOL_PASSWORD has threads */
    VERIFIER_WAITING_MAX = 16384,
    /* More than two pair intervals: long enough to be served after another client's guess. */
    VERIFIER_WAIT_MS = 15000,
    /* Limits how fast one user can add known sources, which evict those of other users. */
    VERIFIER_NEW_SOURCES_BURST = 1024,
    VERIFIER_NEW_SOURCE_INTERVAL_MS = 6000,
    VERIFIER_TICK_MS = 100, /* how often waiting attempts are reconsidered */
};

enum verifier_result {
    VERIFIER_CORRECT,
    VERIFIER_WRONG,
    VERIFIER_THROTTLED, /* not checked: a rate limit did not allow it in time */
    VERIFIER_BUSY,      /* not checked: no free slot in time, queue full, or out of memory */
};

struct verifier_attempt {
    /* Set by the caller, in a zeroed struct. */
    struct slice source; /* identifies where the attempt comes from */
    struct slice user;
    struct slice password;
    char hash[PASSWORD_HASH_BYTES + 1]; /* as stored */
    uint64_t deadline_ms;               /* the client's; UINT64_MAX: none */
    void (*done)(struct verifier_attempt *attempt, enum verifier_result result);

    /* Private. */
    struct login_key keys[LOGIN_SCOPE_COUNT];
    struct fingerprint credential; /* of user, hash and password */
    struct fingerprint origin;     /* of user, hash and source; the key in known_sources */
    bool is_known;
    uint64_t expiry_ms;
    enum verifier_result result;
    struct fair_node item;         /* in verifier_queue.waiting */
    struct verifier_slot *runs_in; /* or NULL */
    bool is_finished;              /* `done` is about to run */
    struct list link;              /* in verifier.finished */
};

/* One run of bcrypt. It has copies of what it needs, since it may outlive its attempt. */
struct verifier_slot {
    struct io_job job;
    struct verifier *verifier;        /* NULL: the slot is free */
    struct verifier_attempt *attempt; /* NULL: cancelled */
    struct login_key keys[LOGIN_SCOPE_COUNT];
    size_t key_count;
    struct fingerprint credential;
    struct fingerprint origin;
    char hash[PASSWORD_HASH_BYTES + 1];
    char password[PASSWORD_BYTES_MAX + 1];
    bool matches;
};

struct verifier_queue {
    struct fair_queue waiting; /* by user if known, and then by source */
    struct verifier_slot slots[VERIFIER_SLOTS];
};

struct verifier_options {
    struct io *io;
};

struct verifier {
    struct verifier_options options;
    struct fingerprint user_secret;
    struct fingerprint source_secret;
    struct verifier_tables *tables;
    struct verifier_queue known;
    struct verifier_queue unknown;
    struct list finished; /* struct verifier_attempt */
    struct timer tick;
    uint64_t limit_clock_ms; /* the time at which rate limits are evaluated */
    uint32_t jobs_running;
    uint64_t guesses; /* distinct wrong passwords, all of which were charged */
};

/* Returns false if out of memory. verifier_close is safe to call even then. */
bool verifier_open(struct verifier *v, const struct verifier_options *options);
void verifier_close(struct verifier *v); /* no attempt or job may remain */

/* attempt->done runs exactly once, possibly before this returns, unless the attempt is cancelled.
 * An attempt may be submitted again once it is done. */
void verifier_submit(struct verifier *v, struct verifier_attempt *attempt);

/* Does nothing if the attempt is done or was never submitted. */
void verifier_cancel(struct verifier *v, struct verifier_attempt *attempt);

uint64_t verifier_waiting(const struct verifier *v);

#endif
