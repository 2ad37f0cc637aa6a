#include "tests/fuzz/member/cluster.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/utf8.h"
#include "rpc/http/json_scan.h"
#include "server/node/inspect.h"
#include "state/keyspace/users.h"
#include "tests/fuzz/member/harness.h"

/* Base64, as in JSON requests. */
#define SECRET_KEY    "dmF1bHQtUXg3WnAy"
#define SECRET_VALUE  "dmFsdWUtSGszV205"
#define LIMITED_VALUE "aW5uZXItVGI1SnI4"

#define SECRET_ROLE "role-Nd4Gs6Yc"

enum { KEYS_OUTSIDE = 4 };

static uint64_t membership_changes(void)
{
    struct node_debug_state window;
    bool is_open = node_debug_state(harness_node(), &window);
    ASSERT(is_open);
    return window.membership_changes;
}

static const struct secret {
    const char *forms[2];
    enum principal reader; /* the least privileged principal that may read it */
    bool is_value;
} secrets[] = {
    { { "vault-Qx7Zp2", SECRET_KEY }, PRINCIPAL_ROOT, false },
    { { "value-Hk3Wm9", SECRET_VALUE }, PRINCIPAL_ROOT, true },
    { { "inner-Tb5Jr8", LIMITED_VALUE }, PRINCIPAL_LIMITED, true },
    { { SECRET_ROLE, SECRET_ROLE }, PRINCIPAL_ROOT, false },
};
enum { SECRETS = sizeof secrets / sizeof secrets[0] };

/* All keys are written at revision 2: a, app0, secret/1, the secret key, app/a and app/l/2. */
static const struct {
    const char *path;
    const char *json;
} setup[] = {
    { "/v3/lease/grant", "{'ID':1,'TTL':3600}" },
    { "/v3/lease/grant", "{'ID':2,'TTL':3600}" },
    { "/v3/kv/txn",
      "{'success':[{'request_put':{'key':'YQ==','value':'" SECRET_VALUE "'}},"
      "{'request_put':{'key':'YXBwMA==','value':'" SECRET_VALUE "'}},"
      "{'request_put':{'key':'c2VjcmV0LzE=','value':'" SECRET_VALUE "','lease':1}},"
      "{'request_put':{'key':'" SECRET_KEY "','lease':1}},"
      "{'request_put':{'key':'YXBwL2E=','value':'" LIMITED_VALUE "'}},"
      "{'request_put':{'key':'YXBwL2wvMg==','value':'" LIMITED_VALUE "','lease':2}}]}" },
    { "/v3/auth/role/add", "{'name':'" SECRET_ROLE "'}" },
    { "/v3/auth/role/add", "{'name':'app'}" },
    { "/v3/auth/role/grant",
      "{'name':'app','perm':{'permType':'READWRITE','key':'YXBwLw==','range_end':'YXBwMA=='}}" },
    { "/v3/auth/user/add", "{'name':'app','password':'" CLUSTER_PASSWORD "'}" },
    { "/v3/auth/user/grant", "{'user':'app','role':'app'}" },
    { "/v3/auth/user/add", "{'name':'root','password':'" CLUSTER_PASSWORD "'}" },
    { "/v3/auth/user/grant", "{'user':'root','role':'root'}" },
    { "/v3/auth/enable", "{}" },
};

/* Watches for every change to a key outside the limited user's prefix. */
static const char history_outside[] =
    "{'create_request':{'key':'AA==','range_end':'YXBwLw==','start_revision':2}}"
    "{'create_request':{'key':'YXBwMA==','range_end':'AA==','start_revision':2}}";

static struct cluster {
    enum principal highest; /* the most privileged principal that has acted */
    struct machine_state state;
    uint64_t membership_changes;
    uint64_t auth_epoch;
    uint64_t token_key_id;
    bool is_set_up;
    bool is_guessed[SECRETS];
} cluster;

static void expect(bool holds, const char *claim, struct slice evidence)
{
    if (holds)
        return;
    fprintf(stderr, "oracle failed: %s\n", claim);
    IGNORE(fwrite(evidence.data, 1, evidence.size, stderr) == 0, "about to abort");
    fputc('\n', stderr);
    abort();
}

/* Counts matches without memmem or memcmp, whose arguments libFuzzer copies into its inputs. */
static size_t occurrences(struct slice bytes, struct slice text)
{
    size_t count = 0;
    for (size_t at = 0; at + text.size <= bytes.size; at++) {
        const uint8_t *first =
            memchr(bytes.data + at, text.data[0], bytes.size - text.size + 1 - at);
        if (!first)
            break;
        size_t equal = 1;
        while (equal < text.size && first[equal] == text.data[equal])
            equal++;
        count += equal == text.size;
        at = (size_t)(first - bytes.data);
    }
    return count;
}

/* ---- secrets ---- */

/* Searches for the first 1/divisor of the secret, in either encoding. */
static bool has_secret(struct slice bytes, const struct secret *secret, size_t divisor)
{
    for (size_t i = 0; i < 2; i++) {
        if (occurrences(bytes, slice_of(secret->forms[i], strlen(secret->forms[i]) / divisor)) > 0)
            return true;
    }
    return false;
}

static const struct auth_status *auth_now(void)
{
    return users_auth(keyspace_users(node_keyspace(harness_node())));
}

static void on_output(enum principal principal, struct slice output)
{
    if (!cluster.is_set_up || auth_epoch(auth_now()) != cluster.auth_epoch)
        return;
    for (size_t i = 0; i < SECRETS; i++)
        expect(principal >= secrets[i].reader || cluster.is_guessed[i] ||
                   !has_secret(output, &secrets[i], 1),
               "a caller sees only what it may read", output);
}

/* ---- the audit log ---- */

static bool is_json_object(struct slice line)
{
    struct json_scan scan;
    for (size_t at = 0, size; at < line.size; at += size) {
        size = utf8_size(slice_of(line.data + at, line.size - at));
        if (size == 0)
            return false;
    }
    json_scan_begin(&scan);
    return line.size > 0 && line.data[0] == '{' && json_scan(&scan, &line) == JSON_SCAN_END &&
           line.size == 0;
}

static void audit_log_check(struct slice log)
{
    struct fuzz_reader r = { log };
    while (r.left.size > 0) {
        const uint8_t *end = memchr(r.left.data, '\n', r.left.size);
        expect(end, "the audit log ends with a newline", r.left);
        struct slice line = fuzz_take(&r, (size_t)(end - r.left.data));
        expect(is_json_object(line), "each audit line is valid JSON", line);
        fuzz_u8(&r);
    }
    for (size_t i = 0; i < SECRETS; i++)
        expect(!secrets[i].is_value || cluster.is_guessed[i] || !has_secret(log, &secrets[i], 1),
               "the audit log contains no values", log);
}

/* ---- changes ---- */

static struct slice root_request(const char *path, const char *json)
{
    static const char ok[] = "HTTP/1.1 200";
    const char *response = clients_request(PRINCIPAL_ROOT, path, json);
    expect(strncmp(response, ok, strlen(ok)) == 0, "root's requests succeed",
           slice_of_text(response));
    return slice_of_text(response);
}

static void anonymous_check(void)
{
    const struct machine_state *now = node_machine_state(harness_node());
    /* A login with the right password may rotate the token key, which the hash covers. */
    bool has_new_key = auth_now()->token_keys[0].id != cluster.token_key_id;
    expect(now->revision == cluster.state.revision &&
               (now->state_hash == cluster.state.state_hash || has_new_key),
           "anonymous callers change nothing", slice_of_text(""));
}

static void limited_check(void)
{
    const struct machine_state *now = node_machine_state(harness_node());
    expect(auth_epoch(auth_now()) == cluster.auth_epoch, "only root changes users and roles",
           slice_of_text(""));
    expect(membership_changes() == cluster.membership_changes &&
               node_alarms(harness_node())->count == 0 &&
               now->compact_revision == cluster.state.compact_revision,
           "only root changes members and alarms, or compacts", slice_of_text(""));
    expect(clients_log_in(PRINCIPAL_ROOT), "root can log in", slice_of_text(""));
    root_request("/v3/kv/put", "{'key':'YXBwL3Byb2Jl'}");
    struct slice history = root_request("/v3/watch", history_outside);
    expect(occurrences(history, slice_of_text("\"kv\":")) == KEYS_OUTSIDE,
           "the limited user changes no key outside its prefix", history);
}

void cluster_before(enum principal principal)
{
    if (principal <= cluster.highest)
        return;
    harness_settle();
    if (cluster.highest == PRINCIPAL_ANONYMOUS)
        anonymous_check();
    if (principal == PRINCIPAL_ROOT)
        limited_check();
    cluster.highest = principal;
}

/* ---- lifecycle ---- */

void cluster_open(struct slice input)
{
    cluster = (struct cluster){ 0 };
    /* libFuzzer also observes the member's own comparisons, so an input can learn a secret. The
     * member is allowed to echo such a secret. */
    for (size_t i = 0; i < SECRETS; i++)
        cluster.is_guessed[i] = has_secret(input, &secrets[i], 2);
    harness_open();
    clients_open(on_output);
    for (size_t i = 0; i < sizeof setup / sizeof setup[0]; i++)
        root_request(setup[i].path, setup[i].json);
    ASSERT(clients_log_in(PRINCIPAL_ROOT) && clients_log_in(PRINCIPAL_LIMITED));
    cluster.state = *node_machine_state(harness_node());
    cluster.membership_changes = membership_changes();
    cluster.auth_epoch = auth_epoch(auth_now());
    cluster.token_key_id = auth_now()->token_keys[0].id;
    cluster.is_set_up = true;
}

void cluster_close(void)
{
    harness_stall_clients(false);
    if (cluster.highest < PRINCIPAL_ROOT)
        cluster_before(PRINCIPAL_ROOT);
    else if (!harness_has_stopped()) /* root may have locked itself out, so any response will do */
        clients_request(PRINCIPAL_ROOT, "/v3/kv/range", "{'key':'YQ==','serializable':true}");
    clients_observe();
    harness_close(audit_log_check);
}
