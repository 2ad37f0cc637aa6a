#include "server/monitor/probes.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/escape.h"
#include "base/log.h"
#include "server/archiver/archives.h"
#include "server/cluster/waiting.h"
#include "server/node/suspend.h"
#include "server/node/witness.h"

enum { REPORT_BYTES_MAX = 4096 };

static const char text_type[] = "text/plain; charset=utf-8";
static const char no_sniffing[] = "X-Content-Type-Options: nosniff\r\n";

static const char *const check_names[] = {
    [PROBE_SERIALIZABLE_READ] = "serializable_read",
    [PROBE_DATA_CORRUPTION] = "data_corruption",
    [PROBE_LINEARIZABLE_READ] = "linearizable_read",
    [PROBE_NON_LEARNER] = "non_learner",
};
static const char *const endpoint_names[] = {
    [PROBE_LIVEZ] = "livez",
    [PROBE_READYZ] = "readyz",
    [PROBE_HEALTH] = "health",
};
static const unsigned endpoint_checks[] = {
    [PROBE_LIVEZ] = 1 << PROBE_SERIALIZABLE_READ,
    [PROBE_READYZ] = (1 << PROBE_CHECK_COUNT) - 1,
};

const char *probe_check_name(enum probe_check check)
{
    return check_names[check];
}

const char *probe_endpoint_name(enum probe_endpoint endpoint)
{
    return endpoint_names[endpoint];
}

/* A request in progress. */
struct probe {
    struct read read;
    struct probes *probes;
    struct http_request *http;
    enum probe_endpoint endpoint;
    unsigned checks;
    bool is_reading;
    bool is_verbose;
};

/* ---- checks ---- */

/* Too many readers are not a failure of the store. */
static const char *check_serializable_read(struct api *api)
{
    struct kv_view *view;
    enum kv_err err = kv_view_open(node_kv(api->options.node), &view);
    if (err == KV_OK)
        kv_view_close(view);
    return err == KV_OK || err == KV_E_BUSY ? NULL : kv_strerror(err);
}

/* A restart does not help, so this does not affect liveness. */
static bool lacks_auth(const struct api *api)
{
    return node_auth_refusal(api->options.node) == ETCD_E_NO_AUTH;
}

static bool is_learner(const struct api *api)
{
    const struct node *node = api->options.node;
    const struct membership_member *self =
        membership_by_id(node_membership(node), node_status(node).member_id);
    return self && (self->roles & RAFT_LEARNER);
}

/* Returns NULL if the check passes, or else the reason. `read_error` is why the linearizable
 * read failed, or NULL. */
static const char *check_run(const struct probe *p, enum probe_check check, const char *read_error)
{
    struct api *api = p->probes->api;
    switch (check) {
    case PROBE_SERIALIZABLE_READ:
        return p->endpoint == PROBE_READYZ && lacks_auth(api) ? etcd_error_text(ETCD_E_NO_AUTH)
                                                              : check_serializable_read(api);
    case PROBE_DATA_CORRUPTION:
        return node_has_corrupt_alarm(api->options.node) ? "alarm activated: CORRUPT" : NULL;
    case PROBE_LINEARIZABLE_READ:
        return read_error;
    case PROBE_NON_LEARNER:
        if (is_learner(api))
            return "not supported for learner";
        /* Otherwise a rolling restart could stop the only site that can win the witness. */
        return node_witness_status(api->options.node).is_excluded
                   ? "the witness does not count this member yet"
                   : NULL;
    case PROBE_CHECK_COUNT:
        break;
    }
    return NULL;
}

/* ---- responses ---- */

static void respond_unavailable(struct http_request *h, struct slice text)
{
    http_respond_text(h, 503, text_type, no_sniffing, text);
}

/* Responds to /health, with at most one reason. */
static void respond_health(struct probe *p, const char *reason, const char *detail)
{
    char joined[REPORT_BYTES_MAX / 8]; /* fits even if every byte is escaped */
    char storage[REPORT_BYTES_MAX];
    struct buffer text = buffer_text(storage, sizeof storage);
    snprintf(joined, sizeof joined, "%s%s", reason ? reason : "", detail ? detail : "");
    buffer_add_format(&text, "{\"health\":\"%s\",\"reason\":", reason ? "false" : "true");
    escape_json(&text, slice_of_text(joined));
    buffer_add_text(&text, reason ? "}\n" : "}");
    *(reason ? &p->probes->health_failed : &p->probes->health_passed) += 1;
    if (reason)
        respond_unavailable(p->http, buffer_slice(&text));
    else
        http_respond_text(p->http, 200, text_type, NULL, buffer_slice(&text));
}

/* Probes need no credentials, so they must not tell an attacker which protection is missing, nor
 * quote a repository's errors, which may contain a URL with a password. */
static void write_warnings(const struct api *api, struct buffer *out)
{
    const struct fence *fence = &node_succession(api->options.node)->fence;
    struct error waiting;
    if (node_waiting_describe(api->options.node, &waiting))
        buffer_add_format(out, "[!]waiting: %s\n", waiting.message);
    if (fence->index != 0)
        buffer_add_format(out, "[!]fenced: %s\n", fence->reason);
    if (api->options.warnings && api->options.warnings[0])
        buffer_add_text(out, "[!]unsafe settings: this member listed them in its log at startup\n");
}

/* Reports what could be restored if all members were lost now. */
static void write_backup(const struct archives *archive, struct buffer *out)
{
    char time[LOG_TIME_BYTES];
    struct archive_status status = archives_status(archive);
    log_time_format(status.restorable_ms, time);
    if (status.restorable_ms > 0)
        buffer_add_format(out, "[+]backup restorable until %s\n", time);
    else
        buffer_add_text(out, "[!]backup has no base backup yet\n");
    log_time_format(status.seen_ms, time);
    if (status.seen_ms > 0)
        buffer_add_format(out, "[+]backup seen in the repository until %s\n", time);
    if (status.fence_error[0] != '\0')
        buffer_add_text(out, "[!]fence check is failing: this member's log says why\n");
}

/* Responds to /livez or /readyz, with a line per check if one failed or ?verbose is set. */
static void respond_checks(struct probe *p, const char *read_error)
{
    char storage[REPORT_BYTES_MAX];
    struct buffer text = buffer_text(storage, sizeof storage);
    bool passed = true;
    for (enum probe_check check = 0; check < PROBE_CHECK_COUNT; check++) {
        struct probe_counts *counts = &p->probes->counts[p->endpoint][check];
        if (!(p->checks >> check & 1))
            continue;
        const char *why = check_run(p, check, read_error);
        if (why)
            buffer_add_format(&text, "[-]%s failed: %s\n", check_names[check], why);
        else
            buffer_add_format(&text, "[+]%s ok\n", check_names[check]);
        *(why ? &counts->failed : &counts->passed) += 1;
        counts->last_passed = !why;
        passed &= !why;
    }
    if (passed && !p->is_verbose)
        buffer_truncate(&text, 0);
    else if (p->endpoint == PROBE_READYZ)
        write_warnings(p->probes->api, &text);
    if (text.size > 0 && p->endpoint == PROBE_READYZ && p->probes->archive)
        write_backup(p->probes->archive, &text);
    buffer_add_text(&text, passed ? "ok\n" : "\n");
    if (passed)
        http_respond_text(p->http, 200, text_type, no_sniffing, buffer_slice(&text));
    else
        respond_unavailable(p->http, buffer_slice(&text));
}

/* A probe is not charged to BUDGET_READS: its connection or stream bounds it, and it must neither
 * be refused nor displace a read. */
static void reading_set(struct probe *p, bool is_reading)
{
    p->probes->api->probes_waiting += is_reading - p->is_reading;
    p->is_reading = is_reading;
}

static void respond_read(struct probe *p, const char *read_error)
{
    if (p->endpoint != PROBE_HEALTH)
        respond_checks(p, read_error);
    else
        respond_health(p, read_error ? "RANGE ERROR:" : NULL, read_error);
}

/* Returns why this member cannot serve a linearizable read, whatever the quorum says, or NULL. */
static const char *read_refusal(const struct probe *p)
{
    const struct node *node = p->probes->api->options.node;
    struct error waiting;
    if (node_waiting_describe(node, &waiting))
        return etcd_error_text(ETCD_E_NO_LEADER);
    if (node_auth_awaits_enabling(node))
        return "authentication is not enabled yet";
    return node_is_fenced(node) ? etcd_error_text(ETCD_E_MOVED) : node_suspension(node);
}

static void on_read(struct read *read, enum etcd_error error)
{
    struct probe *p = LIST_ENTRY(read, struct probe, read);
    reading_set(p, false);
    respond_read(p, error == ETCD_OK ? read_refusal(p) : etcd_error_text(error));
}

static void read_begin(struct probe *p)
{
    const char *refusal = read_refusal(p);
    if (refusal) {
        respond_read(p, refusal);
        return;
    }
    p->read.done = on_read;
    p->read.may_overtake = read_needs_no_keys;
    reading_set(p, true);
    node_read(p->probes->api->options.node, &p->read);
}

static void on_closed(struct http_request *h)
{
    struct probe *p = h->data;
    if (p->is_reading)
        node_cancel_read(p->probes->api->options.node, &p->read);
    reading_set(p, false);
    free(p);
}

static const struct http_handler handler = { .closed = on_closed };

/* ---- requests ---- */

/* Handles /health, which accepts ?exclude=CORRUPT, ?exclude=NOSPACE and ?serializable=true. */
static void handle_health(struct probe *p, struct slice query)
{
    struct node_status status = node_status(p->probes->api->options.node);
    bool is_corrupt =
        node_has_corrupt_alarm(p->probes->api->options.node); /* ignores other members' alarms */
    bool lacks_space = machine_alarm_is_full(node_alarms(p->probes->api->options.node), 0);
    bool serializable = false;
    struct slice name;
    struct slice value;
    while (http_parameter(&query, &name, &value)) {
        if (slice_is_text(name, "exclude") && slice_is_text(value, "CORRUPT"))
            is_corrupt = false;
        if (slice_is_text(name, "exclude") && slice_is_text(value, "NOSPACE"))
            lacks_space = false;
        serializable |= slice_is_text(name, "serializable") && slice_is_text(value, "true");
    }
    if (lacks_space)
        respond_health(p, "ALARM NOSPACE", NULL);
    else if (is_corrupt)
        respond_health(p, "ALARM CORRUPT", NULL);
    else if (!serializable && lacks_auth(p->probes->api))
        respond_health(p, "RANGE ERROR:", etcd_error_text(ETCD_E_NO_AUTH));
    else if (!serializable && status.raft.leader == 0)
        respond_health(p, "RAFT NO LEADER", NULL);
    else if (!serializable)
        read_begin(p);
    else
        respond_health(p, check_serializable_read(p->probes->api), NULL);
}

static void exclude(struct probe *p, struct slice name)
{
    for (enum probe_check check = 0; check < PROBE_CHECK_COUNT; check++) {
        if (slice_is_text(name, check_names[check]))
            p->checks &= ~(1u << check);
    }
}

static void handle_checks(struct probe *p, struct slice query)
{
    struct slice name;
    struct slice value;
    while (http_parameter(&query, &name, &value)) {
        p->is_verbose |= slice_is_text(name, "verbose");
        if (slice_is_text(name, "exclude"))
            exclude(p, value);
    }
    if (p->checks >> PROBE_LINEARIZABLE_READ & 1)
        read_begin(p);
    else
        respond_checks(p, NULL);
}

/* Returns the checks that the path selects: all for "/readyz", one for "/readyz/non_learner", or 0
 * if it does not match the endpoint. */
static unsigned checks_of(struct slice path, enum probe_endpoint endpoint)
{
    size_t size = strlen(endpoint_names[endpoint]);
    if (path.size <= size || memcmp(path.data + 1, endpoint_names[endpoint], size) != 0)
        return 0;
    struct slice rest = slice_of(path.data + 1 + size, path.size - 1 - size);
    if (rest.size == 0)
        return endpoint == PROBE_HEALTH ? 1 : endpoint_checks[endpoint];
    for (enum probe_check check = 0; check < PROBE_CHECK_COUNT && endpoint != PROBE_HEALTH;
         check++) {
        if ((endpoint_checks[endpoint] >> check & 1) && rest.data[0] == '/' &&
            slice_is_text(slice_of(rest.data + 1, rest.size - 1), check_names[check]))
            return 1u << check;
    }
    return 0;
}

bool probes_on_request(struct probes *probes, struct http_request *h)
{
    enum probe_endpoint endpoint = 0;
    unsigned checks = 0;
    while (endpoint < PROBE_ENDPOINT_COUNT && !(checks = checks_of(http_path(h), endpoint)))
        endpoint++;
    if (checks == 0)
        return false;
    if (http_method(h) != METHOD_GET) {
        http_respond_text(h, 405, text_type, "Allow: GET\r\nX-Content-Type-Options: nosniff\r\n",
                          slice_of_text("Method Not Allowed\n"));
        return true;
    }
    struct probe *p = calloc(1, sizeof *p);
    if (!p) {
        respond_unavailable(h, slice_of_text("out of memory\n"));
        return true;
    }
    *p = (struct probe){ .probes = probes, .http = h, .endpoint = endpoint, .checks = checks };
    http_handle(h, &handler, p);
    if (endpoint == PROBE_HEALTH)
        handle_health(p, http_query(h));
    else
        handle_checks(p, http_query(h));
    return true;
}
