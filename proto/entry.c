#include "proto/entry.h"

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/varint.h"

/* Offsets that all formats share. */
enum {
    AT_HEADER_CHECKSUM = 0,
    AT_FORMAT = 8,
    AT_TYPE = 9,
    AT_HEADER_BYTES = 10,
    PREFIX_BYTES = 12,
};

enum {
    AT_PAYLOAD_CHECKSUM = 12,
    AT_REQUEST_ID = 20,
    AT_VARINTS = 28,
    TYPE_HAS_PASSWORD_EPOCH = 0x80,
    VARINTS = 5,            /* without the password epoch */
    VARINT31_BYTES_MAX = 5, /* payload_bytes */
    VARINTS_END_MAX = AT_VARINTS + VARINT31_BYTES_MAX + VARINTS * VARINT_BYTES_MAX,
};
_Static_assert(AT_VARINTS + VARINTS == ENTRY_HEADER_BYTES_MIN, "minimum header size");
_Static_assert(VARINTS_END_MAX + ENTRY_USER_BYTES_MAX == ENTRY_HEADER_BYTES_MAX,
               "maximum header size");

DEFINE_STRERROR(entry_strerror, enum entry_err, ENTRY_ERRORS)

size_t entry_payload_offset(const struct entry_header *header)
{
    return AT_VARINTS + varint_size(header->payload_bytes) + varint_size(header->pos.index) +
           varint_size(header->pos.term) + varint_size(header->wall_ms) +
           varint_size(header->auth_revision) +
           (header->password_epoch != 0 ? varint_size(header->password_epoch) : 0) +
           header->user.size;
}

size_t entry_size_bytes(const struct entry_header *header)
{
    return entry_payload_offset(header) + header->payload_bytes;
}

struct slice entry_payload(struct slice entry)
{
    size_t header_bytes = get_le16(entry.data + AT_HEADER_BYTES);
    ASSERT(header_bytes <= entry.size);
    return slice_of(entry.data + header_bytes, entry.size - header_bytes);
}

void entry_finalize(uint8_t *buffer, const struct entry_header *header)
{
    ASSERT(header->user.size <= ENTRY_USER_BYTES_MAX);
    ASSERT(header->payload_bytes <= ENTRY_PAYLOAD_BYTES_MAX);
    uint8_t *to = varint_put(buffer + AT_VARINTS, header->payload_bytes);
    to = varint_put(to, header->pos.index);
    to = varint_put(to, header->pos.term);
    to = varint_put(to, header->wall_ms);
    to = varint_put(to, header->auth_revision);
    buffer[AT_TYPE] = (uint8_t)header->type;
    if (header->password_epoch != 0) {
        buffer[AT_TYPE] |= TYPE_HAS_PASSWORD_EPOCH;
        to = varint_put(to, header->password_epoch);
    }
    slice_copy(to, header->user);
    uint8_t *payload = to + header->user.size;
    size_t header_bytes = (size_t)(payload - buffer);
    buffer[AT_FORMAT] = ENTRY_FORMAT;
    put_le16(buffer + AT_HEADER_BYTES, (uint16_t)header_bytes);
    put_le64(buffer + AT_REQUEST_ID, header->request_id);
    put_le64(buffer + AT_PAYLOAD_CHECKSUM, checksum(slice_of(payload, header->payload_bytes), 0));
    put_le64(buffer + AT_HEADER_CHECKSUM,
             checksum(slice_of(buffer + AT_FORMAT, header_bytes - AT_FORMAT), 0));
}

static uint8_t type_of(const uint8_t *in)
{
    return (uint8_t)(in[AT_TYPE] & ~TYPE_HAS_PASSWORD_EPOCH);
}

static bool type_is_known(uint8_t type)
{
    return type >= RAFT_ENTRY_NOOP && type <= RAFT_ENTRY_CONFIG;
}

/* An unknown format may have any header length. */
static bool header_bytes_fit(uint8_t format, size_t header_bytes)
{
    if (format == ENTRY_FORMAT)
        return header_bytes >= ENTRY_HEADER_BYTES_MIN && header_bytes <= ENTRY_HEADER_BYTES_MAX;
    return header_bytes >= PREFIX_BYTES;
}

/* Checks the prefix that all formats share. On success, the header is complete and its checksum is
 * valid. */
static enum entry_err prefix_check(struct slice in)
{
    if (in.size < PREFIX_BYTES)
        return ENTRY_E_TRUNCATED;
    uint8_t format = in.data[AT_FORMAT];
    size_t header_bytes = get_le16(in.data + AT_HEADER_BYTES);
    if (!header_bytes_fit(format, header_bytes))
        return ENTRY_E_BOUNDS;
    if (header_bytes > in.size)
        return ENTRY_E_TRUNCATED;
    struct slice covered = slice_of(in.data + AT_FORMAT, header_bytes - AT_FORMAT);
    if (checksum(covered, 0) != get_le64(in.data + AT_HEADER_CHECKSUM))
        return ENTRY_E_CHECKSUM;
    /* Checked after the checksum, so that an unknown value means a newer version, not
     * corruption. */
    if (format != ENTRY_FORMAT)
        return ENTRY_E_VERSION;
    return type_is_known(type_of(in.data)) ? ENTRY_OK : ENTRY_E_TYPE;
}

/* A parsed header, whose payload has not been checked yet. */
struct parsed_header {
    struct entry_header header;
    uint64_t payload_bytes;
    uint64_t payload_checksum;
};

static bool header_read(const uint8_t *in, const uint8_t *end, struct parsed_header *r)
{
    struct entry_header *h = &r->header;
    const uint8_t *at = varint_get(in + AT_VARINTS, end, &r->payload_bytes);
    if (at != NULL)
        at = varint_get(at, end, &h->pos.index);
    if (at != NULL)
        at = varint_get(at, end, &h->pos.term);
    if (at != NULL)
        at = varint_get(at, end, &h->wall_ms);
    if (at != NULL)
        at = varint_get(at, end, &h->auth_revision);
    h->password_epoch = 0;
    if (at != NULL && (in[AT_TYPE] & TYPE_HAS_PASSWORD_EPOCH)) {
        at = varint_get(at, end, &h->password_epoch);
        if (h->password_epoch == 0)
            return false;
    }
    if (at == NULL || end - at > ENTRY_USER_BYTES_MAX)
        return false;
    h->user = slice_of(at, (size_t)(end - at));
    h->request_id = get_le64(in + AT_REQUEST_ID);
    r->payload_checksum = get_le64(in + AT_PAYLOAD_CHECKSUM);
    return true;
}

enum entry_err entry_decode(struct slice in, struct entry_header *ret_header,
                            struct slice *ret_payload, size_t *ret_size)
{
    enum entry_err err = prefix_check(in);
    if (err != ENTRY_OK)
        return err;
    size_t header_bytes = get_le16(in.data + AT_HEADER_BYTES);
    const uint8_t *end = in.data + header_bytes;
    struct parsed_header r;
    if (!header_read(in.data, end, &r))
        return ENTRY_E_BOUNDS;
    if (r.payload_bytes > ENTRY_PAYLOAD_BYTES_MAX)
        return ENTRY_E_BOUNDS;
    if (r.payload_bytes > in.size - header_bytes)
        return ENTRY_E_TRUNCATED;
    struct slice payload = slice_of(end, r.payload_bytes);
    if (checksum(payload, 0) != r.payload_checksum)
        return ENTRY_E_CHECKSUM;
    r.header.type = (enum raft_entry_type)type_of(in.data);
    r.header.payload_bytes = (uint32_t)r.payload_bytes;
    *ret_header = r.header;
    *ret_payload = payload;
    *ret_size = header_bytes + r.payload_bytes;
    return ENTRY_OK;
}
