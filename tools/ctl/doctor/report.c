#include "tools/ctl/doctor/report.h"

#include <inttypes.h>
#include <string.h>

#include "tools/ctl/cli/show.h"
#include "tools/ctl/cli/text.h"

static void print_recoveries(FILE *out, const struct health *report)
{
#define ROW "%-12s %-9s %-13s %-13s %-12s "
    fprintf(out, "\n" ROW "DETAILS\n", "IF YOU LOSE", "RECOVERS", "DATA LOSS", "TIME",
            "LAST SHOWN");
    for (enum health_disaster i = 0; i < HEALTH_DISASTERS; i++) {
        const struct health_recovery_cells c = health_recovery_cells(report, i);
        fprintf(out, ROW, c.title, c.answer, c.loss, c.time, c.shown);
        text_print_safe(out, slice_of_text(report->recoveries[i].text));
        fputc('\n', out);
    }
#undef ROW
}

void doctor_print_text(FILE *out, const struct health *report)
{
    size_t counts[HEALTH_STATUSES] = { 0 };
    fprintf(out, "%-8s %-16s %s\n", "STATUS", "CHECK", "FINDING");
    for (size_t i = 0; i < report->finding_count; i++) {
        const struct health_finding *f = &report->findings[i];
        counts[f->status]++;
        fprintf(out, "%-8s %-16s ", health_status_names[f->status], f->check);
        text_print_safe(out, slice_of_text(f->message));
        fputc('\n', out);
        if (f->detail)
            fprintf(out, "%-25s %s\n", "", f->detail);
        /* Consecutive findings with the same fix share it. */
        bool is_last = i + 1 == report->finding_count || strcmp(f[1].fix, f->fix) != 0;
        if (f->status != HEALTH_OK && is_last)
            fprintf(out, "%-25s Fix: %s\n", "", f->fix);
    }
    print_recoveries(out, report);
    fprintf(out, "\n%zu failed, %zu unknown, %zu warning%s, %zu ok\n", counts[HEALTH_FAILED],
            counts[HEALTH_UNKNOWN], counts[HEALTH_WARNING], counts[HEALTH_WARNING] == 1 ? "" : "s",
            counts[HEALTH_OK]);
}

/* Prints "name":"text" after the separator. */
static void print_text_field(FILE *out, const char *separator, const char *name, const char *text)
{
    fprintf(out, "%s\"%s\":", separator, name);
    text_print_json(out, slice_of_text(text));
}

static void print_ms_field(FILE *out, const char *name, uint64_t ms)
{
    if (ms == HEALTH_UNKNOWN_MS)
        fprintf(out, ",\"%s\":null", name);
    else
        fprintf(out, ",\"%s\":%" PRIu64, name, ms);
}

static void print_recovery_fields(FILE *out, const struct health *report)
{
    fputs(",\"recovery\":[", out);
    for (enum health_disaster i = 0; i < HEALTH_DISASTERS; i++) {
        const struct health_recovery *r = &report->recoveries[i];
        const struct health_recovery_cells cells = health_recovery_cells(report, i);
        print_text_field(out, i == 0 ? "{" : ",{", "disaster", cells.name);
        print_text_field(out, ",", "recovers", cells.answer);
        print_ms_field(out, "loss_ms", r->loss_ms);
        print_ms_field(out, "time_ms", r->time_ms);
        print_ms_field(out, "shown_ms_ago", r->shown_ms);
        print_text_field(out, ",", "message", r->text);
        fputc('}', out);
    }
    fputc(']', out);
}

static void print_report_fields(FILE *out, const struct health *report, bool has_details)
{
    fprintf(out, "\"status\":\"%s\",\"findings\":[", health_status_names[report->status]);
    for (size_t i = 0; i < report->finding_count; i++) {
        const struct health_finding *f = &report->findings[i];
        print_text_field(out, i == 0 ? "{" : ",{", "check", f->check);
        print_text_field(out, ",", "status", health_status_names[f->status]);
        print_text_field(out, ",", "message", f->message);
        if (has_details && f->detail)
            print_text_field(out, ",", "detail", f->detail);
        print_text_field(out, ",", "fix", f->fix);
        fputc('}', out);
    }
    fputc(']', out);
    print_recovery_fields(out, report);
}

void doctor_print_json(FILE *out, const struct health *report)
{
    fputc('{', out);
    print_report_fields(out, report, true);
    fputs("}\n", out);
}

/* ---- the support bundle ---- */

enum { ALLOWED_FIELDS_MAX = 12 };

/* Every string here is a constant of the server: a version, or the name of a metric or an RPC.
 * Never add one that a client or a configuration can influence, such as an error message. */
static const struct {
    const ProtobufCMessageDescriptor *message;
    const char *fields[ALLOWED_FIELDS_MAX];
} allowlist[] = {
    { &holdfastpb__member_stats_response__descriptor,
      { "unix_ms", "version", "stats", "times", "methods", "slowest", "leader_changes", "samples",
        "backup", "tls" } },
    { &holdfastpb__statistic__descriptor, { "name", "value" } },
    { &holdfastpb__histogram__descriptor, { "name", "counts", "sum_us" } },
    { &holdfastpb__method_stats__descriptor, { "path", "started", "failed", "times" } },
    { &holdfastpb__slow_request__descriptor,
      { "unix_ms", "method", "took_us", "waited_ms", "status" } },
    { &holdfastpb__leader_change__descriptor, { "unix_ms", "term", "leader" } },
    { &holdfastpb__sample__descriptor,
      { "unix_ms", "span_ms", "reads", "writes", "watch_events", "call_p50_us", "call_p99_us",
        "sync_p99_us", "rtt_p99_us", "cpu_us", "store_bytes", "pause_us" } },
    { &holdfastpb__backup_stats__descriptor,
      { "restorable_ms", "behind_ms", "base_age_ms", "verification_age_ms",
        "failed_verification_age_ms", "restore_ms", "drill_age_ms" } },
    { &holdfastpb__tls_stats__descriptor,
      { "clients", "peers", "clients_ca", "peers_ca", "clients_crl", "peers_crl" } },
    { &holdfastpb__certificate_stats__descriptor, { "days_left", "is_due", "is_critical" } },
};

static bool is_allowed(const ProtobufCMessageDescriptor *message,
                       const ProtobufCFieldDescriptor *field)
{
    for (size_t i = 0; i < sizeof allowlist / sizeof allowlist[0]; i++)
        for (size_t k = 0; k < ALLOWED_FIELDS_MAX && allowlist[i].fields[k]; k++)
            if (allowlist[i].message == message && strcmp(allowlist[i].fields[k], field->name) == 0)
                return true;
    return false;
}

static void print_member(FILE *out, const struct health_member *m)
{
    fprintf(out, "{\"id\":%" PRIu64, m->id);
    print_text_field(out, ",", "name", m->name);
    print_text_field(out, ",", "zone", m->zone);
    fprintf(out, ",\"votes\":%s,\"is_up\":%s,\"entries_behind\":%" PRIu64 ",\"statistics\":",
            m->votes ? "true" : "false", m->is_up ? "true" : "false", m->entries_behind);
    if (m->report)
        ctl_json_filtered(out, &m->report->base, is_allowed);
    else
        fputs("null", out);
    fputc('}', out);
}

void doctor_print_bundle(FILE *out, const struct health *report)
{
    print_text_field(out, "{", "holdfastctl", HOLDFAST_VERSION);
    fputc(',', out);
    print_report_fields(out, report, false); /* they name prefixes and users */
    fprintf(out,
            ",\"leader\":%" PRIu64 ",\"term\":%" PRIu64 ",\"revision\":%" PRIu64 ",\"members\":[",
            report->leader ? report->leader->id : 0, report->view->term,
            (uint64_t)report->view->revision);
    for (size_t i = 0; i < report->count; i++) {
        fputs(i == 0 ? "\n" : ",\n", out);
        print_member(out, &report->members[i]);
    }
    fputs("]}\n", out);
}
