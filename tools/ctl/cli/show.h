/* show.h: prints answers in etcdctl's output formats.
 *
 * -w json and -w protobuf are generated from a message's description, without code for each answer.
 * -w simple, fields and table have words and columns that are specific to each answer. The
 * reference is etcdctl 3.7, since scripts parse its names, order and layout.
 *
 * Thread: any. A stream's error flag stays set until the program checks it at its end. */
#ifndef TOOLS_CTL_CLI_SHOW_H
#define TOOLS_CTL_CLI_SHOW_H

#include "tools/ctl/cli/run.h"

/* `answer` is the response's message, unless the form says otherwise. */
typedef void ctl_show_fn(const struct ctl *ctl, const void *answer);

/* The functions that print one answer, by format. NULL: the answer does not support the format. */
struct ctl_form {
    ctl_show_fn *formats[CTL_FORMAT_COUNT];
};

/* Checks that the format is supported. Called before a write, so that no write is made whose answer
 * cannot be shown. */
bool ctl_form_check(const struct ctl *ctl, const struct ctl_form *form, struct ctl_error *ret_error)
    MUST_USE;

void ctl_show(const struct ctl *ctl, const struct ctl_form *form, const void *answer);

/* ---- for forms ---- */

/* Prints the message as Go's encoding/json does: names from the .proto file, without fields that
 * are zero. */
void ctl_show_json(const struct ctl *ctl, const void *message);

/* The same, but with --hex the ids of members and cluster are hexadecimal strings. */
void ctl_show_json_ids(const struct ctl *ctl, const void *message);

void ctl_show_protobuf(const struct ctl *ctl, const void *message);

/* For the fields format: prints only the response's header. */
void ctl_show_fields_header(const struct ctl *ctl, const void *message);

/* These print "name" : value */
void ctl_field_header(const struct ctl *ctl, const Etcdserverpb__ResponseHeader *header);
void ctl_field_u64(const struct ctl *ctl, const char *name, uint64_t value);
void ctl_field_i64(const struct ctl *ctl, const char *name, int64_t value);
void ctl_field_bool(const struct ctl *ctl, const char *name, bool value);
void ctl_field_quoted(const struct ctl *ctl, const char *name, struct slice bytes);

/* With --hex, the ids of members have no leading zeros, and those of leases have 16 digits. */
void ctl_field_member(const struct ctl *ctl, const char *name, uint64_t id);
void ctl_field_lease(const struct ctl *ctl, const char *name, int64_t id);

/* ---- for JSON that is no message ---- */

/* ctl_json_message prints {"cluster_id":1,...}. ctl_json_fields prints the fields without the
 * braces, for places where Go embeds a header. */
void ctl_json_message(const struct ctl *ctl, const ProtobufCMessage *message);
void ctl_json_fields(const struct ctl *ctl, const ProtobufCMessage *message);

#endif
