#include "tools/ctl/cli/show.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "tools/ctl/cli/text.h"

const char *const ctl_format_names[CTL_FORMAT_COUNT] = { "simple", "json", "fields", "table",
                                                         "protobuf" };

bool ctl_printer_check(const struct ctl *ctl, const struct ctl_printer *printer,
                       struct ctl_error *ret_error)
{
    return printer->formats[ctl->format] != NULL ||
           ctl_fail(ret_error, CTL_EXIT_BAD_FEATURE, "%s not supported as output format",
                    ctl_format_names[ctl->format]);
}

void ctl_show(const struct ctl *ctl, const struct ctl_printer *printer, const void *result)
{
    ASSERT(printer->formats[ctl->format] != NULL);
    printer->formats[ctl->format](ctl, result);
}

void ctl_show_protobuf(const struct ctl *ctl, const void *message)
{
    size_t size = protobuf_c_message_get_packed_size(message);
    uint8_t *packed = malloc(size + 1);
    if (packed == NULL) {
        fputs("Error: out of memory\n", ctl->errors);
        exit(CTL_EXIT_ERROR);
    }
    protobuf_c_message_pack(message, packed);
    text_print(ctl->out, slice_of(packed, size));
    free(packed);
}

/* ---- fields ---- */

void ctl_field_u64(const struct ctl *ctl, const char *name, uint64_t value)
{
    fprintf(ctl->out, "\"%s\" : %" PRIu64 "\n", name, value);
}

void ctl_field_i64(const struct ctl *ctl, const char *name, int64_t value)
{
    fprintf(ctl->out, "\"%s\" : %" PRId64 "\n", name, value);
}

void ctl_field_bool(const struct ctl *ctl, const char *name, bool value)
{
    fprintf(ctl->out, "\"%s\" : %s\n", name, value ? "true" : "false");
}

void ctl_field_quoted(const struct ctl *ctl, const char *name, struct slice bytes)
{
    fprintf(ctl->out, "\"%s\" : ", name);
    text_print_quoted(ctl->out, bytes);
    fputc('\n', ctl->out);
}

void ctl_field_member(const struct ctl *ctl, const char *name, uint64_t id)
{
    fprintf(ctl->out, ctl->hex ? "\"%s\" : %" PRIx64 "\n" : "\"%s\" : %" PRIu64 "\n", name, id);
}

void ctl_field_lease(const struct ctl *ctl, const char *name, int64_t id)
{
    fprintf(ctl->out, ctl->hex ? "\"%s\" : %016" PRIx64 "\n" : "\"%s\" : %" PRId64 "\n", name, id);
}

void ctl_field_header(const struct ctl *ctl, const Etcdserverpb__ResponseHeader *header)
{
    static const Etcdserverpb__ResponseHeader none = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    header = header == NULL ? &none : header;
    ctl_field_member(ctl, "ClusterID", header->cluster_id);
    ctl_field_member(ctl, "MemberID", header->member_id);
    if (header->revision > 0)
        ctl_field_i64(ctl, "Revision", header->revision);
    ctl_field_u64(ctl, "RaftTerm", header->raft_term);
}

void ctl_show_fields_header(const struct ctl *ctl, const void *message)
{
    const ProtobufCMessage *response = message;
    const ProtobufCFieldDescriptor *first = &response->descriptor->fields[0];
    ASSERT(first->descriptor == &etcdserverpb__response_header__descriptor);
    const uint8_t *at = (const uint8_t *)message + first->offset;
    ctl_field_header(ctl, *(Etcdserverpb__ResponseHeader *const *)(const void *)at);
}
