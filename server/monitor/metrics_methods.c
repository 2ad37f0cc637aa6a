/* Per-method gRPC metrics. */
#include <inttypes.h>

#include "rpc/http/grpc_codec.h"
#include "server/monitor/metrics_internal.h"
#include "server/services/methods.h"

struct method_labels {
    char text[160];
};

static const char *type_of(const struct api_method *method)
{
    if (method->traits & API_CLIENT_STREAMS)
        return "bidi_stream";
    return method->traits & API_SERVER_STREAMS ? "server_stream" : "unary";
}

static struct method_labels labels_of(const struct api_method *method)
{
    struct method_labels labels = { "" };
    struct slice service;
    struct slice name;
    if (grpc_path_split(slice_of_text(method->grpc_path), &service, &name))
        snprintf(labels.text, sizeof labels.text,
                 "grpc_method=\"%.*s\",grpc_service=\"%.*s\",grpc_type=\"%s\",", (int)name.size,
                 (const char *)name.data, (int)service.size, (const char *)service.data,
                 type_of(method));
    return labels;
}

struct method_metric {
    const char *name;
    size_t offset; /* in struct grpc_method_counters */
    const char *help;
};

static void write_method_counter(FILE *out, const struct method_metric *m,
                                 const struct grpc_method_counters *counters)
{
    size_t count;
    const struct api_method *methods = service_methods(&count);
    metrics_write_help(out, m->name, "counter", m->help);
    for (size_t i = 0; i < count; i++) {
        uint64_t value;
        memcpy(&value, (const uint8_t *)&counters[i] + m->offset, sizeof value);
        struct method_labels labels = labels_of(&methods[i]);
        fprintf(out, "%s{%.*s} %" PRIu64 "\n", m->name, (int)strlen(labels.text) - 1, labels.text,
                value);
    }
}

void metrics_write_methods(FILE *out, const struct grpc_method_counters *counters)
{
    static const struct method_metric rows[] = {
        { "grpc_server_started_total", offsetof(struct grpc_method_counters, started),
          "RPCs started." },
        { "grpc_server_msg_received_total", offsetof(struct grpc_method_counters, received),
          "Messages received." },
        { "grpc_server_msg_sent_total", offsetof(struct grpc_method_counters, sent),
          "Messages sent." },
    };
    size_t count;
    const struct api_method *methods = service_methods(&count);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        write_method_counter(out, &rows[i], counters);

    metrics_write_help(out, "grpc_server_handled_total", "counter", "RPCs completed, by status.");
    for (size_t i = 0; i < count; i++) {
        for (size_t status = 0; status < GRPC_STATUS_COUNT; status++)
            if (status == GRPC_OK || counters[i].finished[status] > 0)
                fprintf(out, "grpc_server_handled_total{grpc_code=\"%s\",%.*s} %" PRIu64 "\n",
                        grpc_status_name((enum grpc_status)status),
                        (int)strlen(labels_of(&methods[i]).text) - 1, labels_of(&methods[i]).text,
                        counters[i].finished[status]);
    }
    metrics_write_help(out, "grpc_server_handling_seconds", "histogram",
                       "Latency of RPCs, from start to completion.");
    for (size_t i = 0; i < count; i++) {
        if (counters[i].started > 0)
            metrics_write_hist(out, "grpc_server_handling_seconds", labels_of(&methods[i]).text,
                               &counters[i].times);
    }
}
