/* show.h: prints responses in etcdctl's output formats.
 *
 * -w json and -w protobuf are driven by the message descriptor and need no per-response code. -w
 * simple, fields and table are specific to each response. Names, order and layout match etcdctl
 * 3.7, because scripts parse them.
 *
 * Thread: any. Output errors are checked once, when the program exits. */
#ifndef TOOLS_CTL_CLI_SHOW_H
#define TOOLS_CTL_CLI_SHOW_H

#include "tools/ctl/cli/run.h"

/* `result` is the response message, unless the printer documents another type. */
typedef void ctl_show_fn(const struct ctl *ctl, const void *result);

/* The print functions for one kind of result, by format. NULL: the format is not supported. */
struct ctl_printer {
    ctl_show_fn *formats[CTL_FORMAT_COUNT];
};

/* Checks that the format is supported. Call it before a write, so that the command does not make a
 * change and then fail to print the result. */
bool ctl_printer_check(const struct ctl *ctl, const struct ctl_printer *printer,
                       struct ctl_error *ret_error) MUST_USE;

void ctl_show(const struct ctl *ctl, const struct ctl_printer *printer, const void *result);

/* ---- building blocks for printers ---- */

/* Prints the message as Go's encoding/json does: field names from the .proto file, zero values
 * omitted. */
void ctl_show_json(const struct ctl *ctl, const void *message);

/* The same, but with --hex, member and cluster IDs are hexadecimal strings. */
void ctl_show_json_ids(const struct ctl *ctl, const void *message);

void ctl_show_protobuf(const struct ctl *ctl, const void *message);

/* A printer for a protobuf response; -w json and -w protobuf use its descriptor. */
#define CTL_MESSAGE_PRINTER(simple, fields)                                         \
    {                                                                               \
        .formats[CTL_SIMPLE] = (simple), .formats[CTL_JSON] = ctl_show_json,        \
        .formats[CTL_FIELDS] = (fields), .formats[CTL_PROTOBUF] = ctl_show_protobuf \
    }

/* For the fields format: prints only the response's header. */
void ctl_show_fields_header(const struct ctl *ctl, const void *message);

/* These print "name" : value */
void ctl_field_header(const struct ctl *ctl, const Etcdserverpb__ResponseHeader *header);
void ctl_field_u64(const struct ctl *ctl, const char *name, uint64_t value);
void ctl_field_i64(const struct ctl *ctl, const char *name, int64_t value);
void ctl_field_bool(const struct ctl *ctl, const char *name, bool value);
void ctl_field_quoted(const struct ctl *ctl, const char *name, struct slice bytes);

/* With --hex, member IDs have no leading zeros, while lease IDs are padded to 16 digits. */
void ctl_field_member(const struct ctl *ctl, const char *name, uint64_t id);
void ctl_field_lease(const struct ctl *ctl, const char *name, int64_t id);

/* ---- for JSON that wraps messages ---- */

/* Prints only the fields, at any depth, for which the filter returns true. */
typedef bool ctl_json_filter_fn(const ProtobufCMessageDescriptor *message,
                                const ProtobufCFieldDescriptor *field);
void ctl_json_filtered(FILE *out, const ProtobufCMessage *message, ctl_json_filter_fn *filter);

/* ctl_json_message prints {"cluster_id":1,...}. ctl_json_fields prints the fields without the
 * braces, for places where Go embeds a header. */
void ctl_json_message(const struct ctl *ctl, const ProtobufCMessage *message);
void ctl_json_fields(const struct ctl *ctl, const ProtobufCMessage *message);

#endif
