#include "backup/repository/identity.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/thread.h"

constexpr uint64_t RENEW_BEFORE_MS = 5 * 60 * 1000;
constexpr uint64_t LIFETIME_S_MAX = 365 * 24 * 3600;
constexpr uint64_t FAILURE_MS = 100;     /* ten attempts a second, half of Azure's limit */
constexpr uint64_t POLL_NS = 20'000'000; /* for cancellation */
constexpr size_t STACK_BYTES = 1 << 20;

/* The outcome of the last fetch. */
enum outcome : uint8_t { OUTCOME_FETCHED, OUTCOME_FAILED, OUTCOME_CANCELLED };

struct identity {
    struct identity *next;
    size_t references;
    struct identity_source source; /* constant; owns its options */

    struct credentials current;
    bool has_credentials;
    uint64_t renew_ms; /* monotonic; UINT64_MAX: never */
    uint64_t expires_ms;

    pthread_t thread;
    bool has_thread; /* that has not been joined */
    bool is_fetching;
    atomic_bool is_cancelled; /* that fetch */
    uint64_t fetch_count;     /* that have ended */
    enum outcome outcome;
    struct error failure;
    uint64_t retry_ms; /* until then, that failure stands */
};

/* Guards the list and its identities. It is never held during a fetch. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t fetch_ended = PTHREAD_COND_INITIALIZER;
static struct identity *identities;

/* ---- open and close ---- */

static bool source_equal(const struct identity_source *a, const struct identity_source *b)
{
    for (size_t i = 0; i < IDENTITY_OPTION_COUNT; i++) {
        const char *x = a->options[i], *y = b->options[i];
        if (x == nullptr || y == nullptr ? x != y : strcmp(x, y) != 0)
            return false;
    }
    return a->fetch == b->fetch;
}

/* The copies of the options follow the struct. */
static struct identity *identity_new(const struct identity_source *source)
{
    size_t size = sizeof(struct identity);
    for (size_t i = 0; i < IDENTITY_OPTION_COUNT; i++)
        size += strlen(source->options[i] ?: "") + 1;
    struct identity *identity = calloc(1, size);
    if (identity == nullptr)
        return nullptr;
    identity->source = *source;
    char *to = (char *)(identity + 1);
    for (size_t i = 0; i < IDENTITY_OPTION_COUNT; i++) {
        if (source->options[i] == nullptr)
            continue;
        identity->source.options[i] = to;
        to = mempcpy(to, source->options[i], strlen(source->options[i]) + 1);
    }
    identity->next = identities;
    return identities = identity;
}

struct identity *identity_open(const struct identity_source *source)
{
    pthread_mutex_lock(&mutex);
    struct identity *identity = identities;
    while (identity != nullptr && !source_equal(&identity->source, source))
        identity = identity->next;
    identity = identity ?: identity_new(source);
    if (identity != nullptr)
        identity->references++;
    pthread_mutex_unlock(&mutex);
    return identity;
}

void identity_close(struct identity *identity)
{
    if (identity == nullptr)
        return;
    pthread_mutex_lock(&mutex);
    bool is_last = --identity->references == 0;
    struct identity **link = &identities;
    while (*link != identity)
        link = &(*link)->next;
    if (is_last)
        *link = identity->next;
    pthread_mutex_unlock(&mutex);
    if (!is_last)
        return;
    identity->is_cancelled = true;
    if (identity->has_thread)
        pthread_join(identity->thread, nullptr);
    explicit_bzero(identity, sizeof *identity);
    free(identity);
}

/* ---- fetches ---- */

/* A metadata service hands out the same token until shortly before it expires, and a renewal may
 * fail. Either way, the next attempt comes when half of the remaining time has passed. */
static void renewal_schedule(struct identity *identity, uint64_t now_ms)
{
    uint64_t left_ms = max_u64(identity->expires_ms, now_ms) - now_ms;
    identity->renew_ms = identity->expires_ms - min_u64(left_ms / 2, RENEW_BEFORE_MS);
}

static void fetch_end(struct identity *identity, enum outcome outcome, const struct error *failure)
{
    uint64_t now_ms = identity->source.now_ms();
    identity->outcome = outcome;
    identity->failure = *failure;
    identity->retry_ms =
        outcome == OUTCOME_FAILED && failure->cause == CAUSE_TRANSIENT ? now_ms + FAILURE_MS : 0;
    renewal_schedule(identity, now_ms);
    identity->is_fetching = false;
    identity->fetch_count++;
    pthread_cond_broadcast(&fetch_ended);
}

static void *fetch_run(void *owner)
{
    struct identity *identity = owner;
    const struct token_client client = {
        .is_cancelled = &identity->is_cancelled,
        .ca_file = identity->source.options[IDENTITY_CA],
        .has_succeeded = identity->has_credentials, /* which only this thread writes */
    };
    struct credentials found = {};
    struct error error = {};
    uint64_t start_ms = identity->source.now_ms();
    bool ok = identity->source.fetch(&identity->source, &client, &found, &error);
    pthread_mutex_lock(&mutex);
    if (ok) {
        identity->current = found;
        identity->has_credentials = true;
        identity->expires_ms = found.lifetime_s > 0
                                   ? start_ms + min_u64(found.lifetime_s, LIFETIME_S_MAX) * 1000
                                   : UINT64_MAX;
    }
    enum outcome failure = identity->is_cancelled ? OUTCOME_CANCELLED : OUTCOME_FAILED;
    fetch_end(identity, ok ? OUTCOME_FETCHED : failure, &error);
    pthread_mutex_unlock(&mutex);
    explicit_bzero(&found, sizeof found);
    return nullptr;
}

/* Does nothing while a fetch is running, or its failure still stands. */
static void fetch_start(struct identity *identity)
{
    if (identity->is_fetching || identity->source.now_ms() < identity->retry_ms)
        return;
    if (identity->has_thread)
        pthread_join(identity->thread, nullptr); /* it has released the mutex for good */
    identity->is_cancelled = false;
    identity->is_fetching = true;
    int err = thread_start(&identity->thread, STACK_BYTES, fetch_run, identity);
    identity->has_thread = err == 0;
    if (err != 0) {
        struct error error;
        error_set(&error, "cannot start a thread to obtain credentials: %s", strerror(err));
        error_because(&error, CAUSE_TRANSIENT);
        fetch_end(identity, OUTCOME_FAILED, &error);
    }
}

static bool fetch_await(struct identity *identity, const atomic_bool *is_cancelled,
                        struct error *error)
{
    do {
        fetch_start(identity);
        for (uint64_t count = identity->fetch_count;
             identity->is_fetching && identity->fetch_count == count;) {
            if (*is_cancelled)
                identity->is_cancelled = true;
            uint64_t until_ns = clock_read_ns(CLOCK_REALTIME) + POLL_NS;
            const struct timespec until = { (time_t)(until_ns / 1'000'000'000),
                                            (long)(until_ns % 1'000'000'000) };
            pthread_cond_timedwait(&fetch_ended, &mutex, &until);
        }
    } while (identity->outcome == OUTCOME_CANCELLED && !*is_cancelled);
    if (identity->outcome != OUTCOME_FETCHED)
        *error = identity->failure;
    return identity->outcome == OUTCOME_FETCHED;
}

/* ---- credentials ---- */

bool identity_get(struct identity *identity, const atomic_bool *is_cancelled,
                  struct credentials *ret_credentials, struct error *error)
{
    pthread_mutex_lock(&mutex);
    uint64_t now_ms = identity->source.now_ms();
    bool is_usable = identity->has_credentials && now_ms < identity->expires_ms;
    if (is_usable && now_ms >= identity->renew_ms)
        fetch_start(identity);
    bool ok = is_usable || fetch_await(identity, is_cancelled, error);
    if (ok)
        *ret_credentials = identity->current;
    pthread_mutex_unlock(&mutex);
    return ok;
}

static bool credentials_equal(const struct credentials *a, const struct credentials *b)
{
    return strcmp(a->key_id, b->key_id) == 0 && strcmp(a->secret, b->secret) == 0 &&
           strcmp(a->token, b->token) == 0;
}

bool identity_replace(struct identity *identity, const atomic_bool *is_cancelled,
                      struct credentials *credentials, bool *ret_are_new, struct error *error)
{
    pthread_mutex_lock(&mutex);
    bool ok = !credentials_equal(credentials, &identity->current) ||
              fetch_await(identity, is_cancelled, error);
    *ret_are_new = !credentials_equal(credentials, &identity->current);
    *credentials = identity->current;
    pthread_mutex_unlock(&mutex);
    return ok;
}
