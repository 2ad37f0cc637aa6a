#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/buffer.h"
#include "base/histogram.h"
#include "base/number.h"
#include "tools/ctl/cli/rows.h"
#include "tools/ctl/cli/text.h"
#include "tools/ctl/cluster/top.h"

enum { METHODS_MAX = 64, METHODS_SHOWN = 8, SLOWEST_SHOWN = 8, SPARKLINE_WIDTH = 40 };
enum { SPARKLINE_BYTES = SPARKLINE_WIDTH * 3 + 1 };

/* ---- per-member statistics ---- */

static void add_buckets(struct histogram *to, const Holdfastpb__Histogram *from)
{
    for (size_t i = 0; from && i < from->n_counts && i <= HISTOGRAM_BOUNDS; i++)
        to->counts[i] += from->counts[i];
}

static struct histogram buckets_of(const Holdfastpb__MemberStatsResponse *r, const char *name)
{
    struct histogram h = { 0 };
    for (size_t i = 0; i < r->n_times; i++) {
        if (strcmp(r->times[i]->name, name) == 0)
            add_buckets(&h, r->times[i]);
    }
    return h;
}

/* Returns true if there are two responses from the same process to compare. */
static bool has_interval(const struct top_member *m)
{
    return m->now && m->before && m->now->unix_ms > m->before->unix_ms &&
           health_statistic(m->now, "process_cpu_seconds_total") >=
               health_statistic(m->before, "process_cpu_seconds_total");
}

static double seconds_of(const struct top_member *m)
{
    return (double)(m->now->unix_ms - m->before->unix_ms) / 1000;
}

/* ---- requests by method, summed over all members ---- */

struct method {
    const char *path;
    double rate;
    double failed;
    struct histogram now;
    struct histogram before;
};

/* Returns true for the requests that this command sends. */
static bool is_internal(const char *path)
{
    return text_has_prefix(path, "/holdfastpb.");
}

static const Holdfastpb__MethodStats *method_of(const Holdfastpb__MemberStatsResponse *r,
                                                const char *path)
{
    for (size_t i = 0; i < r->n_methods; i++) {
        if (strcmp(r->methods[i]->path, path) == 0)
            return r->methods[i];
    }
    return NULL;
}

static void add_method(struct method *to, const struct top_member *m,
                       const Holdfastpb__MethodStats *now)
{
    const Holdfastpb__MethodStats *before = method_of(m->before, now->path);
    to->rate += (double)(now->started - (before ? before->started : 0)) / seconds_of(m);
    to->failed += (double)(now->failed - (before ? before->failed : 0)) / seconds_of(m);
    add_buckets(&to->now, now->times);
    add_buckets(&to->before, before ? before->times : NULL);
}

static size_t sum_methods(const struct top *t, struct method *ret_methods)
{
    size_t count = 0;
    for (size_t i = 0; i < t->count; i++) {
        const struct top_member *m = &t->members[i];
        for (size_t k = 0; has_interval(m) && k < m->now->n_methods; k++) {
            const Holdfastpb__MethodStats *one = m->now->methods[k];
            size_t at = 0;
            while (at < count && strcmp(ret_methods[at].path, one->path) != 0)
                at++;
            if (is_internal(one->path) || at == METHODS_MAX)
                continue;
            if (at == count)
                ret_methods[count++] = (struct method){ .path = one->path };
            add_method(&ret_methods[at], m, one);
        }
    }
    return count;
}

/* ---- cells ---- */

struct cell {
    char text[32];
};

static struct cell rate_cell(double rate)
{
    struct cell c;
    snprintf(c.text, sizeof c.text, rate > 0 && rate < 100 ? "%.1f" : "%.0f", rate);
    return c;
}

static struct cell time_cell(uint64_t us)
{
    struct cell c = { "-" };
    if (us >= 1000000)
        snprintf(c.text, sizeof c.text, "%.2f s", (double)us / 1e6);
    else if (us >= 1000)
        snprintf(c.text, sizeof c.text, us < 100000 ? "%.1f ms" : "%.0f ms", (double)us / 1e3);
    else if (us > 0)
        snprintf(c.text, sizeof c.text, "%" PRIu64 " µs", us);
    return c;
}

static struct cell bytes_cell(uint64_t bytes)
{
    struct cell c;
    number_format_size(c.text, bytes);
    return c;
}

static struct cell clock_cell(uint64_t unix_ms, const char *format)
{
    struct cell c;
    time_t seconds = (time_t)(unix_ms / 1000);
    struct tm local;
    localtime_r(&seconds, &local);
    strftime(c.text, sizeof c.text, format, &local);
    return c;
}

/* Formats a time as `restore --time` accepts it. */
static struct cell timestamp_cell(uint64_t unix_ms)
{
    return clock_cell(unix_ms, "%Y-%m-%d %H:%M:%S");
}

static const char *method_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash ? slash + 1 : path;
}

/* ---- the assessment ---- */

static void show_health(FILE *out, const struct health *h, bool is_colored)
{
    enum { GREEN = 32, YELLOW = 33, RED = 31 };
    static const int colors[HEALTH_STATUSES] = { GREEN, YELLOW, YELLOW, RED };
    if (is_colored)
        fprintf(out, "\x1b[1;%dm%s\x1b[0m", colors[h->headline_status], h->headline);
    else
        fputs(h->headline, out);
    fprintf(out, ". %s\nRevision %" PRId64 ", term %" PRIu64 "\n", h->summary, h->view->revision,
            h->view->term);
    for (const struct health_finding *f = h->findings; f < h->findings + h->finding_count; f++) {
        if (f->alert[0] != '\0')
            fprintf(out, "%s (runbook: %s)\n", f->message, f->alert);
        else if (f->status == HEALTH_FAILED)
            fprintf(out, "%s\n", f->message);
        if (f->detail && f->status != HEALTH_OK)
            fprintf(out, "  %s\n", f->detail);
    }
    if (h->has_witness)
        fprintf(out, "The witness %s\n", h->witness_text);
    for (const struct health_standby *s = h->standbys; s < h->standbys + h->standby_count; s++)
        if (s->status == HEALTH_OK)
            fprintf(out, "Standby %s %s\n", s->address, s->text);
}

static void show_backup(FILE *out, const struct health *h)
{
    const Holdfastpb__BackupStats *backup = h->backup;
    if (h->lacks_archive)
        fputs("No archive is configured: point-in-time recovery is unavailable\n", out);
    if (!backup)
        return;
    if (backup->restorable_ms == 0)
        fputs("No restore point yet\n", out);
    else
        fprintf(out, "Latest restore point: %s\n", timestamp_cell(backup->restorable_ms).text);
    if (backup->error[0] != '\0') {
        fputs("Repository error: ", out);
        text_print_quoted(out, slice_of_text(backup->error)); /* escapes control codes */
        fputs(" (runbook: HoldfastArchiveBehind)\n", out);
    }
}

/* ---- tables ---- */

enum { MEMBER, ZONE, ROLE, STATE, RATE, P50, P99, JOURNAL, PEERS, STORE, MEMORY, CPU, COLUMNS };

struct rates {
    double requests; /* per second, to the KV service */
    uint64_t p50_us;
    uint64_t p99_us;
    uint64_t journal_us; /* p99, like the next */
    uint64_t peers_us;
    double cpu_percent;
};

/* Requires has_interval. */
static struct rates rates_of(const struct top_member *m)
{
    static const char journal[] = "etcd_disk_wal_fsync_duration_seconds";
    static const char peers[] = "etcd_network_peer_round_trip_time_seconds";
    struct method keys = { 0 };
    for (size_t k = 0; k < m->now->n_methods; k++) {
        if (text_has_prefix(m->now->methods[k]->path, "/etcdserverpb.KV/"))
            add_method(&keys, m, m->now->methods[k]);
    }
    struct histogram now = buckets_of(m->now, journal);
    struct histogram before = buckets_of(m->before, journal);
    uint64_t journal_us = histogram_quantile_us(&now, &before, 0.99);
    now = buckets_of(m->now, peers);
    before = buckets_of(m->before, peers);
    uint64_t peers_us = histogram_quantile_us(&now, &before, 0.99);
    double cpu_us = (double)(health_statistic(m->now, "process_cpu_seconds_total") -
                             health_statistic(m->before, "process_cpu_seconds_total"));
    return (struct rates){
        .requests = keys.rate,
        .p50_us = histogram_quantile_us(&keys.now, &keys.before, 0.5),
        .p99_us = histogram_quantile_us(&keys.now, &keys.before, 0.99),
        .journal_us = journal_us,
        .peers_us = peers_us,
        .cpu_percent = cpu_us / 1e4 / seconds_of(m),
    };
}

static void set_rates(struct ctl_rows *rows, size_t row, const struct top_member *m)
{
    struct rates rates = rates_of(m);
    ctl_rows_set(rows, row, RATE, "%s", rate_cell(rates.requests).text);
    ctl_rows_set(rows, row, P50, "%s", time_cell(rates.p50_us).text);
    ctl_rows_set(rows, row, P99, "%s", time_cell(rates.p99_us).text);
    ctl_rows_set(rows, row, JOURNAL, "%s", time_cell(rates.journal_us).text);
    ctl_rows_set(rows, row, PEERS, "%s", time_cell(rates.peers_us).text);
    ctl_rows_set(rows, row, CPU, "%.0f %%", rates.cpu_percent);
}

static void show_members(FILE *out, const struct top *t)
{
    static const char *const headings[] = {
        [MEMBER] = "MEMBER", [ZONE] = "ZONE",   [ROLE] = "ROLE",     [STATE] = "STATE",
        [RATE] = "REQ/S",    [P50] = "P50",     [P99] = "P99",       [JOURNAL] = "FSYNC P99",
        [PEERS] = "RTT P99", [STORE] = "STORE", [MEMORY] = "MEMORY", [CPU] = "CPU",
    };
    struct ctl_rows rows = ctl_rows_make(headings, COLUMNS, t->count);
    for (size_t i = 0; i < t->count; i++) {
        const struct top_member *m = &t->members[i];
        ctl_rows_set(&rows, i, MEMBER, "%s", m->health->name);
        ctl_rows_set(&rows, i, ZONE, "%s", m->health->zone[0] ? m->health->zone : "-");
        const char *voter = m->health->is_caught_up ? "follower" : "voter";
        ctl_rows_set(&rows, i, ROLE, "%s",
                     m->health == t->health->leader ? "leader"
                                                    : (m->health->votes ? voter : "learner"));
        ctl_rows_set(&rows, i, STATE, "%s", m->health->label);
        if (has_interval(m)) {
            set_rates(&rows, i, m);
        } else {
            for (size_t column = RATE; column < COLUMNS; column++)
                if (column != STORE && column != MEMORY)
                    ctl_rows_set(&rows, i, column, "-");
        }
        uint64_t store =
            m->now ? health_statistic(m->now, "etcd_mvcc_db_total_size_in_use_in_bytes") : 0;
        uint64_t memory = m->now ? health_statistic(m->now, "process_resident_memory_bytes") : 0;
        ctl_rows_set(&rows, i, STORE, "%s", m->now ? bytes_cell(store).text : "-");
        ctl_rows_set(&rows, i, MEMORY, "%s", m->now ? bytes_cell(memory).text : "-");
    }
    ctl_rows_print_columns(out, rows, RATE);
}

static int compare_rates(const void *a, const void *b)
{
    const struct method *one = a;
    const struct method *other = b;
    return (one->rate < other->rate) - (one->rate > other->rate);
}

static void show_methods(FILE *out, const struct top *t)
{
    static const char *const headings[] = { "METHOD", "REQ/S", "P50", "P99", "FAILED/S" };
    struct method methods[METHODS_MAX];
    size_t count = sum_methods(t, methods);
    size_t shown = 0;
    qsort(methods, count, sizeof *methods, compare_rates);
    while (shown < count && shown < METHODS_SHOWN && methods[shown].rate > 0)
        shown++;
    struct ctl_rows rows = ctl_rows_make(headings, 5, shown);
    for (size_t i = 0; i < shown; i++) {
        const struct method *m = &methods[i];
        ctl_rows_set(&rows, i, 0, "%s", method_name(m->path));
        ctl_rows_set(&rows, i, 1, "%s", rate_cell(m->rate).text);
        ctl_rows_set(&rows, i, 2, "%s",
                     time_cell(histogram_quantile_us(&m->now, &m->before, 0.5)).text);
        ctl_rows_set(&rows, i, 3, "%s",
                     time_cell(histogram_quantile_us(&m->now, &m->before, 0.99)).text);
        ctl_rows_set(&rows, i, 4, "%s", rate_cell(m->failed).text);
    }
    ctl_rows_print_columns(out, rows, 1);
}

/* ---- slowest requests ---- */

struct slow {
    const struct top_member *member;
    const Holdfastpb__SlowRequest *call;
};

static int compare_slow(const void *a, const void *b)
{
    uint64_t one = ((const struct slow *)a)->call->took_us;
    uint64_t other = ((const struct slow *)b)->call->took_us;
    return (one < other) - (one > other);
}

/* Returns how many to show, slowest first. */
static size_t find_slowest(const struct top *t,
                           struct slow calls[HEALTH_MEMBERS_MAX * SLOWEST_SHOWN])
{
    size_t count = 0;
    for (size_t i = 0; i < t->count; i++) {
        const struct top_member *m = &t->members[i];
        size_t taken = 0;
        for (size_t k = 0; m->now && k < m->now->n_slowest && taken < SLOWEST_SHOWN; k++) {
            if (is_internal(m->now->slowest[k]->method))
                continue;
            calls[count++] = (struct slow){ m, m->now->slowest[k] };
            taken++;
        }
    }
    qsort(calls, count, sizeof *calls, compare_slow);
    return count < SLOWEST_SHOWN ? count : SLOWEST_SHOWN;
}

static void show_slowest(FILE *out, const struct top *t)
{
    static const char *const headings[] = { "SLOWEST (5 MIN)", "MEMBER", "TIME", "DURATION",
                                            "RAFT WAIT" };
    struct slow calls[HEALTH_MEMBERS_MAX * SLOWEST_SHOWN];
    size_t count = find_slowest(t, calls);
    struct ctl_rows rows = ctl_rows_make(headings, 5, count);
    for (size_t i = 0; i < count; i++) {
        const Holdfastpb__SlowRequest *call = calls[i].call;
        ctl_rows_set(&rows, i, 0, "%s", method_name(call->method));
        ctl_rows_set(&rows, i, 1, "%s", calls[i].member->health->name);
        ctl_rows_set(&rows, i, 2, "%s", clock_cell(call->unix_ms, "%H:%M:%S").text);
        ctl_rows_set(&rows, i, 3, "%s", time_cell(call->took_us).text);
        ctl_rows_set(&rows, i, 4, "%s", time_cell(call->waited_ms * 1000).text);
    }
    ctl_rows_print_columns(out, rows, 3);
}

/* ---- recent history ---- */

static uint32_t calls_at(const Holdfastpb__Sample *s)
{
    return s->reads + s->writes;
}

static uint32_t p99_at(const Holdfastpb__Sample *s)
{
    return s->call_p99_us;
}

/* Draws the most recent samples as a sparkline, scaled to their maximum. */
static void draw_sparkline(char to[SPARKLINE_BYTES], const Holdfastpb__MemberStatsResponse *r,
                           uint32_t (*value)(const Holdfastpb__Sample *s))
{
    static const char bars[][4] = { "▁", "▂", "▃", "▄", "▅", "▆", "▇", "█" };
    size_t first = r->n_samples > SPARKLINE_WIDTH ? r->n_samples - SPARKLINE_WIDTH : 0;
    struct buffer sparkline = buffer_text(to, SPARKLINE_BYTES);
    uint64_t top = 1;
    for (size_t i = first; i < r->n_samples; i++)
        top = value(r->samples[i]) > top ? value(r->samples[i]) : top;
    for (size_t i = first; i < r->n_samples; i++)
        buffer_add_text(&sparkline, bars[value(r->samples[i]) * 7ull / top]);
}

static void show_sparklines(FILE *out, const struct top *t)
{
    static const char *const headings[] = { "HISTORY", "REQUESTS", "P99" };
    char sparkline[SPARKLINE_BYTES];
    struct ctl_rows rows = ctl_rows_make(headings, 3, t->count);
    for (size_t i = 0; i < t->count; i++) {
        const struct top_member *m = &t->members[i];
        ctl_rows_set(&rows, i, 0, "%s", m->health->name);
        sparkline[0] = '\0';
        if (m->now)
            draw_sparkline(sparkline, m->now, calls_at);
        ctl_rows_set(&rows, i, 1, "%s", sparkline);
        if (m->now)
            draw_sparkline(sparkline, m->now, p99_at);
        ctl_rows_set(&rows, i, 2, "%s", sparkline);
    }
    ctl_rows_print_columns(out, rows, 3);
}

void top_show(FILE *out, const struct top *t, bool is_colored)
{
    show_health(out, t->health, is_colored);
    if (t->shows_only_traffic) {
        top_show_traffic(out, t->health);
        return;
    }
    show_backup(out, t->health);
    fputc('\n', out);
    show_members(out, t);
    fputc('\n', out);
    show_sparklines(out, t);
    fputc('\n', out);
    show_methods(out, t);
    fputc('\n', out);
    show_slowest(out, t);
    top_show_traffic(out, t->health);
}

/* ---- JSON ---- */

static void json_statistics(struct output *o, const struct top_member *m)
{
    output_uint(o, "store_bytes",
                health_statistic(m->now, "etcd_mvcc_db_total_size_in_use_in_bytes"));
    output_uint(o, "memory_bytes", health_statistic(m->now, "process_resident_memory_bytes"));
    if (!has_interval(m))
        return;
    struct rates rates = rates_of(m);
    output_real(o, "requests_per_second", rates.requests);
    output_uint(o, "p50_us", rates.p50_us);
    output_uint(o, "p99_us", rates.p99_us);
    output_uint(o, "fsync_p99_us", rates.journal_us);
    output_uint(o, "rtt_p99_us", rates.peers_us);
    output_real(o, "cpu_percent", rates.cpu_percent);
}

static void json_members(struct output *o, const struct top *t)
{
    output_list(o, "members");
    for (size_t i = 0; i < t->count; i++) {
        const struct top_member *m = &t->members[i];
        output_object(o, NULL);
        output_text(o, "name", m->health->name);
        output_id(o, "id", m->health->id);
        output_bool(o, "votes", m->health->votes);
        output_bool(o, "is_up", m->health->is_up);
        output_text(o, "state", m->health->label);
        output_text(o, "host", m->health->host);
        if (t->health->leader) {
            output_bool(o, "is_caught_up", m->health->is_caught_up);
            output_uint(o, "entries_behind", m->health->entries_behind);
        }
        if (!t->health->is_restricted) {
            output_text(o, "zone", m->health->zone);
            output_bool(o, "is_started", m->health->listed->is_started);
            output_bool(o, "is_in_maintenance", m->health->listed->is_in_maintenance);
        }
        if (m->now)
            json_statistics(o, m);
        output_close(o);
    }
    output_close(o);
}

static void json_requests(struct output *o, const struct top *t)
{
    struct method methods[METHODS_MAX];
    struct slow calls[HEALTH_MEMBERS_MAX * SLOWEST_SHOWN];
    output_list(o, "methods");
    for (size_t i = 0, count = sum_methods(t, methods); i < count; i++) {
        const struct method *m = &methods[i];
        output_object(o, NULL);
        output_text(o, "method", m->path);
        output_real(o, "requests_per_second", m->rate);
        output_real(o, "failures_per_second", m->failed);
        output_uint(o, "p50_us", histogram_quantile_us(&m->now, &m->before, 0.5));
        output_uint(o, "p99_us", histogram_quantile_us(&m->now, &m->before, 0.99));
        output_close(o);
    }
    output_close(o);
    output_list(o, "slowest");
    for (size_t i = 0, count = find_slowest(t, calls); i < count; i++) {
        output_object(o, NULL);
        output_text(o, "method", calls[i].call->method);
        output_text(o, "member", calls[i].member->health->name);
        output_time(o, "time", calls[i].call->unix_ms);
        output_uint(o, "duration_us", calls[i].call->took_us);
        output_uint(o, "raft_wait_ms", calls[i].call->waited_ms);
        output_close(o);
    }
    output_close(o);
}

void top_show_json(struct output *o, const struct top *t)
{
    const struct health *h = t->health;
    const Holdfastpb__BackupStats *backup = h->backup;
    output_text(o, "status", health_status_names[h->headline_status]);
    output_text(o, "headline", h->headline);
    output_list(o, "alerts");
    for (const struct health_finding *f = h->findings; f < h->findings + h->finding_count; f++) {
        if (f->alert[0] == '\0')
            continue;
        output_object(o, NULL);
        output_text(o, "alert", f->alert);
        output_text(o, "message", f->message);
        if (f->detail)
            output_text(o, "detail", f->detail);
        output_close(o);
    }
    output_close(o);
    output_uint(o, "voters", h->voters);
    output_uint(o, "healthy_voters", h->healthy_voters);
    output_uint(o, "quorum", h->quorum_size);
    output_id(o, "leader", h->leader ? h->leader->id : 0);
    output_int(o, "revision", h->view->revision);
    output_uint(o, "term", h->view->term);
    if (backup || h->lacks_archive)
        output_bool(o, "has_archive", backup != NULL);
    else
        output_null(o, "has_archive");
    output_time(o, "latest_restore_point", backup ? backup->restorable_ms : 0);
    output_text(o, "repository_error", backup ? backup->error : NULL);
    json_members(o, t);
    json_requests(o, t);
    top_show_traffic_json(o, h);
}
