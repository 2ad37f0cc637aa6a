#include "tools/ctl/undo/incidents.h"

#include <inttypes.h>

#include "backup/restore/recovery_target.h"
#include "base/number.h"
#include "base/utf8.h"
#include "tools/ctl/cli/text.h"
#include "tools/ctl/kubernetes/value.h"

enum { SAMPLE_BYTES_SHOWN = 40, ALIKE_PERMILLE = 700 };

Holdfastpb__IncidentsResponse *incidents_get(struct client *client, uint64_t resolves,
                                             struct arena *arena, struct ctl_error *ret_error)
{
    Holdfastpb__IncidentsRequest request = HOLDFASTPB__INCIDENTS_REQUEST__INIT;
    struct client_error why;
    request.resolves = resolves;
    request.with_samples = true;
    Holdfastpb__IncidentsResponse *list =
        client_ask(client, &client_incidents, &request.base, arena, &why);
    if (list)
        return list;
    ctl_error_of_call(&why, ret_error);
    if (why.code == GRPC_PERMISSION_DENIED)
        error_append(&ret_error->cause, ": incidents need the root role, but `undo --prefix P "
                                        "--since T` needs only access to all keys. ETCDCTL_CERT "
                                        "and ETCDCTL_USER take precedence over the context");
    return NULL;
}

const Holdfastpb__Incident *incidents_find(const Holdfastpb__IncidentsResponse *list, uint64_t id,
                                           struct ctl_error *ret_error)
{
    if (list == NULL)
        return NULL;
    for (size_t i = 0; i < list->n_incidents; i++)
        if (list->incidents[i]->id == id)
            return list->incidents[i];
    ctl_fail(ret_error, CTL_EXIT_ERROR,
             "there is no incident %" PRIu64 "; `holdfastctl undo` lists them", id);
    return NULL;
}

static const char *kind_of(const Holdfastpb__Incident *i)
{
    return !i->has_overwrites ? "deleted"
           : i->has_deletions ? "deleted or overwritten"
                              : "overwritten";
}

static void excerpt_print(FILE *out, ProtobufCBinaryData value)
{
    struct slice shown = slice_of(value.data, (size_t)min_u64(value.len, SAMPLE_BYTES_SHOWN));
    text_print_quoted(out, shown.size < value.len ? utf8_trim_partial(shown) : shown);
    fputs(shown.size < value.len ? "..." : "", out);
}

static void values_print(struct output *o, const Holdfastpb__IncidentSample *s)
{
    FILE *out = o->ctl->out;
    excerpt_print(out, s->before);
    fputs(s->is_deleted ? " -> deleted" : " -> ", out);
    if (!s->is_deleted)
        excerpt_print(out, s->after);
    fputc('\n', out);
    output_bytes(o, "before", slice_of_pb(s->before));
    if (s->is_deleted)
        output_null(o, "after");
    else
        output_bytes(o, "after", slice_of_pb(s->after));
}

static void sample_print(struct output *o, const Holdfastpb__Incident *i)
{
    const Holdfastpb__IncidentSample *s = i->sample;
    FILE *out = o->ctl->out;
    output_bool(o, "is_compacted", i->is_compacted);
    if (!s) {
        fputs(i->is_compacted ? "no sample: the history has been compacted\n" : "no sample\n", out);
        output_null(o, "sample");
        return;
    }
    text_print_safe(out, slice_of_pb(s->key));
    fputs(": ", out);
    output_object(o, "sample");
    output_bytes(o, "key", slice_of_pb(s->key));
    if (value_is_secret(slice_of_pb(s->key), slice_of_pb(s->before)) ||
        value_is_secret(slice_of_pb(s->key), slice_of_pb(s->after))) {
        fprintf(out, "(hidden) -> %s\n", s->is_deleted ? "deleted" : "(hidden)");
        output_bool(o, "value_hidden", true);
    } else {
        values_print(o, s);
    }
    output_close(o);
}

/* The Jaccard score is the share of the prefix's keys that remain, and the cosine compares the
 * bytes of the old and new values. */
static void scores_print(struct output *o, const Holdfastpb__Incident *i)
{
    FILE *out = o->ctl->out;
    bool has_jaccard = i->jaccard_permille <= 1000;
    fputs("     ", out);
    if (has_jaccard && i->has_deletions && i->jaccard_permille == 0 && !i->has_overwrites)
        fprintf(out, "none of the %" PRIu64 " keys remain; ", i->keys);
    else if (has_jaccard && i->has_deletions)
        fprintf(out, "%" PRIu32 "%% of the keys there remain; ", i->jaccard_permille / 10);
    if (i->has_overwrites)
        fprintf(out, "the new values %s the old ones; ",
                i->cosine_permille >= ALIKE_PERMILLE ? "resemble" : "are unlike");
    if (has_jaccard)
        output_real(o, "jaccard", i->jaccard_permille / 1000.0);
    else
        output_null(o, "jaccard");
    if (i->has_overwrites)
        output_real(o, "cosine", i->cosine_permille / 1000.0);
    else
        output_null(o, "cosine");
}

void incident_details_print(FILE *out, const Holdfastpb__Incident *i)
{
    fprintf(out, "Incident  %" PRIu64 ": %" PRIu64 " keys %s", i->id, i->keys, kind_of(i));
    if (i->jaccard_permille <= 1000)
        fprintf(out, ", Jaccard %.2f", i->jaccard_permille / 1000.0);
    if (i->has_overwrites)
        fprintf(out, ", cosine %.2f", i->cosine_permille / 1000.0);
    fputc('\n', out);
}

static void incident_print(struct output *o, const Holdfastpb__Incident *i)
{
    char time[TIME_SPEC_TEXT_BYTES];
    FILE *out = o->ctl->out;
    const char *state = i->is_resolved ? "resolved" : i->is_ongoing ? "ongoing" : "open";
    fprintf(out, "%-4" PRIu64 " %-9s %.19sZ  %" PRIu64 " keys %s under \"", i->id, state,
            time_spec_format(i->first_ms, time), i->keys, kind_of(i));
    text_print_safe(out, slice_of_pb(i->prefix));
    fputs(i->user[0] != '\0' ? "\" by " : "\"", out);
    text_print_safe(out, slice_of_text(i->user));
    fprintf(out, ", revisions %" PRId64 " to %" PRId64 "%s\n", i->first_revision, i->last_revision,
            i->is_alert && !i->is_resolved ? " (ALERT)" : "");
    output_object(o, NULL);
    output_uint(o, "id", i->id);
    output_text(o, "state", state);
    output_bool(o, "is_alert", i->is_alert);
    output_text(o, "kind", kind_of(i));
    output_bytes(o, "prefix", slice_of_pb(i->prefix));
    output_int(o, "first_revision", i->first_revision);
    output_int(o, "last_revision", i->last_revision);
    output_time(o, "first_time", i->first_ms);
    output_time(o, "last_time", i->last_ms);
    output_text(o, "user", i->user);
    output_uint(o, "keys", i->keys);
    scores_print(o, i);
    sample_print(o, i);
    output_close(o);
}

void incidents_print(struct output *o, const Holdfastpb__IncidentsResponse *list)
{
    output_line(o, "%s\n",
                list->n_incidents > 0
                    ? "ID   STATE     BEGAN                 CHANGES"
                    : "No incidents. A burst of 20 or more keys is listed within about 10 s.\n"
                      "To undo other changes, pass --prefix and --since.");
    output_list(o, "incidents");
    for (size_t i = 0; i < list->n_incidents; i++)
        incident_print(o, list->incidents[i]);
    output_close(o);
}
