/* An application of libholdfast, which test_library.py builds from the installed files. Its
 * argument names a case. It is linked with --wrap for the allocator. */
#include <holdfast.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CHECK(condition) check(condition, __LINE__)
#define IS(status, call) CHECK((call) == HOLDFAST_##status)

enum { PATIENT_MS = 60000 };

static struct holdfast *h;
static struct holdfast_result *r;

/* The library has functions of these names. */
int client_open = 1, buffer_add = 1, etcdserverpb__put_request__init = 1;

static _Thread_local long allocations_left = -1; /* before the one that fails */

#define WRAP(name, parameters, arguments)                                \
    void *__real_##name parameters;                                      \
    void *__wrap_##name parameters                                       \
    {                                                                    \
        return allocations_left-- == 0 ? NULL : __real_##name arguments; \
    }
WRAP(malloc, (size_t size), (size))
WRAP(calloc, (size_t count, size_t size), (count, size))
WRAP(realloc, (void *old, size_t size), (old, size))
WRAP(strdup, (const char *text), (text))

static void check(bool condition, int line)
{
    if (!condition) {
        fprintf(stderr, "line %d failed; last error: %s\n", line, holdfast_error(h));
        exit(1);
    }
}

/* Has the test do something, and waits until it is done. */
static void request(const char *action)
{
    puts(action);
    fflush(stdout);
    CHECK(getchar() == '\n');
}

static struct holdfast_result **fresh(void)
{
    holdfast_result_free(r);
    return &r;
}

static enum holdfast_status reopen(const char *password, uint32_t timeout_ms)
{
    const struct holdfast_options options = { .endpoints = getenv("ETCDCTL_ENDPOINTS"),
                                              .ca_file = getenv("ETCDCTL_CACERT"),
                                              .cert_file = getenv("ETCDCTL_CERT"),
                                              .key_file = getenv("ETCDCTL_KEY"),
                                              .user = password ? "app" : NULL,
                                              .password = password,
                                              .timeout_ms = timeout_ms };
    holdfast_close(h);
    return holdfast_open(&options, &h);
}

static enum holdfast_status put(const char *key, const char *value, int64_t lease)
{
    return holdfast_put(h, holdfast_text(key), holdfast_text(value), lease, fresh());
}

static enum holdfast_status get(const char *key)
{
    return holdfast_get(h, holdfast_key(key), fresh());
}

static bool has_value(const struct holdfast_result *result, const char *value)
{
    return result->kv_count == 1 && strcmp(result->kvs[0].value.data, value) == 0;
}

static enum holdfast_status put_if(struct holdfast_compare compare)
{
    const struct holdfast_op ops[] = { { HOLDFAST_PUT, holdfast_key("app/t"), { "t", 1 }, 0 },
                                       { .range = holdfast_key("app/t") } };
    return holdfast_txn(h, &(struct holdfast_transaction){ &compare, 1, ops, 2, ops + 1, 1 },
                        fresh());
}

static bool is_true(struct holdfast_compare compare)
{
    IS(OK, put_if(compare));
    CHECK(r->op_count == 1U + r->succeeded && has_value(&r->ops[r->succeeded], "t"));
    return r->succeeded;
}

static void keys(void)
{
    const struct holdfast_bytes key = { "app/k\xff\0a", 8 }, value = { "a\0b", 3 };
    IS(OK, holdfast_put(h, key, holdfast_text(""), 0, fresh()));
    int64_t created = r->revision;
    IS(OK, holdfast_put(h, key, value, 0, NULL));
    IS(OK, put("app/k\xff\xff", "", 0));
    IS(OK, put("app/l", "", 0));
    IS(OK, holdfast_get(h, holdfast_prefix("app/k\xff"), fresh()));
    CHECK(r->kv_count == 2 && r->kvs[0].key.size == 8 &&
          memcmp(r->kvs[0].value.data, "a\0b", 4) == 0);
    IS(OK, holdfast_get(h, (struct holdfast_range){ key, { "app/m", 5 }, .limit = 1 }, fresh()));
    CHECK(r->kv_count == 1 && r->total == 3);
    IS(OK, holdfast_get(h, (struct holdfast_range){ key, .revision = created }, fresh()));
    CHECK(has_value(r, ""));
    const int64_t numbers[] = { 2, created, created + 1, 0, 0 };
    for (enum holdfast_field f = 0; f <= HOLDFAST_LEASE; f++) {
        CHECK(is_true((struct holdfast_compare){ key, f, HOLDFAST_EQUAL, numbers[f], value }));
        CHECK(!is_true((struct holdfast_compare){ key, f, HOLDFAST_NOT_EQUAL, numbers[f], value }));
        CHECK(is_true(
            (struct holdfast_compare){ key, f, HOLDFAST_LESS, numbers[f] + 1, { "b", 1 } }));
    }
    IS(OK, holdfast_delete(h, holdfast_prefix("app/k"), fresh()));
    CHECK(r->total == 2);
    IS(DENIED, put("other", "", 0));
    IS(DENIED, holdfast_get(h, holdfast_prefix(""), NULL));
}

static void watches(void)
{
    struct holdfast_watch *w;
    struct holdfast_range range = holdfast_prefix("app/w");
    IS(OK, holdfast_watch_open(h, range, &w));
    IS(TIMEOUT, holdfast_watch_next(w, 0, fresh()));
    IS(OK, put("app/w1", "1", 0));
    IS(OK, holdfast_watch_next(w, PATIENT_MS, fresh()));
    CHECK(has_value(r, "1"));
    range.revision = r->revision;
    request("restart and delete");
    IS(OK, holdfast_watch_next(w, PATIENT_MS, fresh()));
    CHECK(r->kv_count == 1 && r->kvs[0].is_deleted);
    holdfast_watch_close(w);
    request("compact");
    IS(COMPACTED, holdfast_get(h, range, NULL));
    IS(OK, holdfast_watch_open(h, range, &w));
    IS(COMPACTED, holdfast_watch_next(w, PATIENT_MS, fresh()));
    IS(COMPACTED, holdfast_watch_next(w, 0, fresh()));
    holdfast_watch_close(w);
    range.key = holdfast_text("other");
    IS(OK, holdfast_watch_open(h, range, &w));
    IS(DENIED, holdfast_watch_next(w, PATIENT_MS, fresh()));
    holdfast_watch_close(w);
}

static void locks(void)
{
    const struct holdfast_lock_options options = { "app/lock", { "us", 2 }, 6 };
    struct holdfast_lock *lock;
    request("elect etcdctl");
    IS(TIMEOUT, holdfast_lock_acquire(h, &options, 0, &lock));
    IS(OK, holdfast_leader(h, options.name, fresh()));
    CHECK(has_value(r, "them") && r->total == 1);
    int64_t token = r->kvs[0].create_revision;
    request("resign when we wait");
    IS(OK, holdfast_lock_acquire(h, &options, HOLDFAST_FOREVER, &lock));
    CHECK(lock->token > token && is_true(lock->fence));
    request("revoke when etcdctl waits");
    CHECK(!is_true(lock->fence) && holdfast_lease_is_lost(lock->lease, HOLDFAST_FOREVER));
    IS(LOST, put("app/leased", "", holdfast_lease_id(lock->lease)));
    IS(OK, holdfast_lock_release(lock));
}

static void api(void)
{
    IS(DENIED, reopen("wrong", PATIENT_MS));
    IS(INVALID, get("app/k"));
    IS(OK, reopen("secret", PATIENT_MS));
    keys();
    watches();
    locks();
}

/* No server is listening. */
static void arguments(void)
{
    struct holdfast_lease *lease;
    struct holdfast_lock *lock;
    struct holdfast_watch *w;
    IS(INVALID, holdfast_open(NULL, NULL));
    IS(INVALID, put("k", "", 0));
    IS(INVALID, holdfast_open(&(struct holdfast_options){ 0 }, &h));
    IS(INVALID, holdfast_lease_grant(h, 1, &lease));
    IS(OK, reopen(NULL, 50));
    IS(UNAVAILABLE, put("k", "", 0));
    IS(INVALID, holdfast_delete(h, holdfast_prefix(NULL), NULL));
    IS(INVALID, holdfast_delete(h, (struct holdfast_range){ { "k", 1 }, .limit = 1 }, NULL));
    IS(INVALID, holdfast_get(h, (struct holdfast_range){ .key = { NULL, 1 } }, NULL));
    IS(INVALID, holdfast_get(h, (struct holdfast_range){ .key = { "k", SIZE_MAX } }, NULL));
    IS(INVALID, holdfast_txn(h, NULL, NULL));
    IS(INVALID, holdfast_txn(h, &(struct holdfast_transaction){ .else_count = 1 }, NULL));
    IS(INVALID, put_if((struct holdfast_compare){ .field = 9 }));
    IS(INVALID, holdfast_watch_open(h, holdfast_key(""), &w));
    IS(INVALID, holdfast_watch_next(w, 0, fresh()));
    IS(INVALID, holdfast_lease_grant(h, 0, &lease));
    IS(INVALID, holdfast_lock_acquire(h, NULL, 0, &lock));
    IS(INVALID, holdfast_leader(h, NULL, NULL));
}

/* These ignore errors. */
static void try_open(void)
{
    reopen("secret", PATIENT_MS);
}

static void try_watch(void)
{
    struct holdfast_watch *w;
    holdfast_watch_open(h, (struct holdfast_range){ { "app/m", 5 }, .revision = 1 }, &w);
    holdfast_watch_next(w, 50, fresh());
    holdfast_watch_close(w);
}

static void try_lock(void)
{
    struct holdfast_lock *lock;
    holdfast_lock_acquire(h, &(struct holdfast_lock_options){ .name = "app/lock" }, 0, &lock);
    holdfast_leader(h, "app/lock", fresh());
    holdfast_lock_release(lock);
}

/* Checks that the status tells the truth. */
static void try_put(void)
{
    char key[32];
    snprintf(key, sizeof key, "app/m%ld", allocations_left);
    enum holdfast_status status = put(key, "", 0);
    if (allocations_left < 0) {
        IS(OK, get(key));
        CHECK(status == HOLDFAST_IN_DOUBT || r->kv_count == (status == HOLDFAST_OK));
    }
}

static void fail_each_allocation(void (*run)(void))
{
    long n = 0;
    do {
        allocations_left = n++;
        run();
    } while (allocations_left < 0);
    allocations_left = -1;
    CHECK(n > 10);
}

static void memory(void)
{
    fail_each_allocation(try_open);
    IS(OK, put("app/m", "", 0));
    fail_each_allocation(try_put);
    fail_each_allocation(try_lock);
    fail_each_allocation(try_watch);
}

static void hostile(void)
{
    IS(OK, reopen(NULL, PATIENT_MS));
    IS(IN_DOUBT, put_if((struct holdfast_compare){ .key = { "k", 1 } }));
    try_watch();
    try_lock();
}

/* The first endpoint has no leader. */
static void leaderless(void)
{
    struct holdfast_watch *w;
    IS(OK, reopen(NULL, PATIENT_MS));
    IS(OK, put("k", "1", 0));
    IS(OK, reopen(NULL, PATIENT_MS));
    IS(OK, holdfast_watch_open(h, (struct holdfast_range){ { "k", 1 }, .revision = 1 }, &w));
    IS(OK, holdfast_watch_next(w, PATIENT_MS, fresh()));
    holdfast_watch_close(w);
}

static void rejected(void)
{
    const struct holdfast_lock_options options = { .name = "app/lock" };
    struct holdfast_lock *lock;
    IS(OK, holdfast_open(NULL, &h));
    IS(DENIED, put("k", "1", 0));
    IS(DENIED, holdfast_lock_acquire(h, &options, HOLDFAST_FOREVER, &lock));
}

/* The certificate is root's, and authentication is disabled at first. */
static void identity(void)
{
    struct holdfast_watch *w;
    IS(OK, reopen("secret", PATIENT_MS));
    IS(OK, put("other", "", 0));
    request("auth enable");
    IS(DENIED, put("other", "", 0));
    IS(OK, put("app/k", "", 0));
    request("user delete app");
    for (int i = 0; i < 2; i++)
        IS(DENIED, put("other", "", 0));
    IS(OK, holdfast_watch_open(h, (struct holdfast_range){ { "other", 5 }, .revision = 1 }, &w));
    IS(DENIED, holdfast_watch_next(w, PATIENT_MS, fresh()));
    request("make app an administrator");
    IS(OK, holdfast_watch_next(w, PATIENT_MS, fresh()));
    holdfast_watch_close(w);
}

static void renewal(void)
{
    struct holdfast_watch *w;
    IS(OK, reopen(NULL, 2000));
    IS(OK, holdfast_watch_open(h, holdfast_key("app/w"), &w));
    request("revoke the certificate");
    IS(DENIED, holdfast_watch_next(w, PATIENT_MS, fresh()));
    request("renew it and put");
    IS(OK, holdfast_watch_next(w, PATIENT_MS, fresh()));
    holdfast_watch_close(w);
}

static void frozen(void)
{
    struct holdfast_watch *w;
    struct holdfast_lease *lease;
    struct holdfast *reader;
    IS(OK, holdfast_open(NULL, &h));
    IS(OK, holdfast_open(NULL, &reader));
    IS(OK, holdfast_watch_open(h, holdfast_key("app/w"), &w));
    IS(OK, holdfast_lease_grant(h, 8, &lease));
    CHECK(!holdfast_lease_is_lost(lease, 3000)); /* until its thread has connected */
    request("freeze the leader");
    IS(IN_DOUBT, put("app/k", "", 0));
    IS(OK, holdfast_get(reader, holdfast_key("app/k"), NULL));
    IS(OK, put("app/w", "", holdfast_lease_id(lease)));
    IS(OK, holdfast_watch_next(w, PATIENT_MS, fresh()));
    CHECK(!holdfast_lease_is_lost(lease, 0));
    request("freeze all");
    CHECK(holdfast_lease_is_lost(lease, HOLDFAST_FOREVER));
    request("thaw");
    holdfast_lease_revoke(lease);
    holdfast_watch_close(w);
    holdfast_close(reader);
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*run)(void);
    } cases[] = { { "api", api },           { "arguments", arguments },   { "memory", memory },
                  { "hostile", hostile },   { "leaderless", leaderless }, { "frozen", frozen },
                  { "rejected", rejected }, { "identity", identity },     { "renewal", renewal } };
    for (size_t i = 0; argc == 2 && i < sizeof cases / sizeof cases[0]; i++) {
        if (strcmp(argv[1], cases[i].name) == 0) {
            cases[i].run();
            holdfast_result_free(r);
            holdfast_close(h);
            return 0;
        }
    }
    return 2;
}
