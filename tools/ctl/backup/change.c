#include "tools/ctl/backup/change.h"

#include <inttypes.h>

#include "backup/restore/recovery_target.h"
#include "tools/ctl/cli/text.h"
#include "tools/ctl/kubernetes/value.h"

const struct flag change_values_flag = FLAG("values", FLAG_BOOL, "false", "also print the values");
const struct flag change_secrets_flag =
    FLAG("show-secrets", FLAG_BOOL, "false",
         "with --values, also print the contents of Kubernetes Secrets");

static void json_print(FILE *out, const struct change *c, bool shows_value, bool shows_secrets)
{
    char time[TIME_SPEC_TEXT_BYTES];
    fprintf(out, "{\"revision\":%" PRId64 ",\"time\":\"%s\",\"type\":\"%s\",\"key\":\"",
            c->record.mod.main, c->wall_ms > 0 ? time_spec_format(c->wall_ms, time) : "",
            c->record.tombstone ? "DELETE" : "PUT");
    text_print_base64(out, c->record.key);
    fprintf(out, "\",\"version\":%" PRId64 ",\"bytes\":%zu,\"lease\":%" PRId64 ",\"user\":",
            c->record.version, c->record.value.size, c->record.lease);
    text_print_json(out, c->user);
    fprintf(out, ",\"request\":\"%016" PRIx64 "\"", c->request_id);
    if (c->is_repair)
        fputs(",\"repair\":true", out);
    if (c->timeline) {
        fputs(",\"timeline\":", out);
        text_print_json(out, slice_of_text(c->timeline));
        fprintf(out, ",\"cause\":\"%s\",\"in_doubt\":%s", c->cause,
                c->is_in_doubt ? "true" : "false");
    }
    if (shows_value && !shows_secrets && value_is_secret(c->record.key, c->record.value)) {
        fputs(",\"value_hidden\":true", out);
    } else if (shows_value) {
        fputs(",\"value\":\"", out);
        text_print_base64(out, c->record.value);
        fputc('"', out);
    }
    fputc('}', out);
}

/* "4711  2026-12-21T04:01:02.345Z  put     version 3, 12 bytes  request 00c4e1f07a2b0019  by alice"
 */
static void line_print(FILE *out, const struct change *c, bool shows_key, bool shows_value,
                       bool shows_secrets)
{
    char time[TIME_SPEC_TEXT_BYTES];
    fprintf(out, "%-10" PRId64 " %-24s  ", c->record.mod.main,
            c->wall_ms > 0 ? time_spec_format(c->wall_ms, time) : "time unknown");
    if (c->record.tombstone)
        fputs("delete", out);
    else
        fprintf(out, "put     version %" PRId64 ", %zu bytes", c->record.version,
                c->record.value.size);
    if (c->record.lease != 0)
        fprintf(out, ", lease %016" PRIx64, (uint64_t)c->record.lease);
    if (c->is_repair)
        fputs("  (repair)", out);
    if (c->is_in_doubt)
        fputs("  (in doubt)", out);
    if (c->request_id != 0)
        fprintf(out, "  request %016" PRIx64, c->request_id);
    if (c->user.size > 0) {
        fputs("  by ", out);
        text_print_safe(out, c->user);
    }
    if (shows_key) {
        fputs("  ", out);
        text_print_safe(out, c->record.key);
    }
    fputc('\n', out);
    if (shows_value &&
        !value_print_object(out, c->record.key, c->previous, c->record.value, shows_secrets)) {
        text_print_safe(out, c->record.value);
        fputc('\n', out);
    }
}

void change_print(struct change_printer *printer, const struct change *change)
{
    struct ctl *ctl = printer->ctl;
    bool shows_value = ctl_flag_bool(&ctl->args, &change_values_flag);
    bool shows_secrets = ctl_flag_bool(&ctl->args, &change_secrets_flag);
    if (ctl->format == CTL_JSON) {
        fputc(printer->count == 0 ? '[' : ',', ctl->out);
        json_print(ctl->out, change, shows_value, shows_secrets);
    } else {
        line_print(ctl->out, change, printer->shows_keys, shows_value, shows_secrets);
    }
    printer->count++;
}

void change_print_end(const struct change_printer *printer)
{
    if (printer->ctl->format == CTL_JSON)
        fputs(printer->count == 0 ? "[]\n" : "]\n", printer->ctl->out);
}
