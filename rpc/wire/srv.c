#include "rpc/wire/srv.h"

#include <arpa/nameser.h>
#include <netdb.h>
#include <resolv.h>
#include <stdio.h>

enum {
    RESPONSE_BYTES_MAX = 64 << 10,
    SRV_HEAD_BYTES = 6, /* priority, weight, port */
    NAME_BYTES_MAX = 512,
};

size_t srv_parse(struct slice response, struct srv_record records[SRV_RECORDS_MAX])
{
    ns_msg message;
    size_t count = 0;
    if (response.size > INT32_MAX || ns_initparse(response.data, (int)response.size, &message) != 0)
        return 0;
    for (int i = 0; i < ns_msg_count(message, ns_s_an) && count < SRV_RECORDS_MAX; i++) {
        ns_rr row;
        struct srv_record *record = &records[count];
        if (ns_parserr(&message, ns_s_an, i, &row) != 0 || ns_rr_type(row) != ns_t_srv ||
            ns_rr_rdlen(row) <= SRV_HEAD_BYTES)
            continue;
        const uint8_t *data = ns_rr_rdata(row);
        record->port = (uint16_t)(data[4] << 8 | data[5]);
        record->is_tls = false;
        if (dn_expand(response.data, response.data + response.size, data + SRV_HEAD_BYTES,
                      record->host, sizeof record->host) > 0)
            count++;
    }
    return count;
}

/* Appends the records for one name. */
static size_t lookup_add(const struct srv_query *query, bool is_tls,
                         struct srv_record records[SRV_RECORDS_MAX], size_t count,
                         const char **ret_why)
{
    static uint8_t response[RESPONSE_BYTES_MAX];
    static struct srv_record found[SRV_RECORDS_MAX];
    char name[NAME_BYTES_MAX];
    int n = snprintf(name, sizeof name, "_%s%s%s%s._tcp.%s", query->service, is_tls ? "-ssl" : "",
                     query->name[0] != '\0' ? "-" : "", query->name, query->domain);
    if (n < 0 || (size_t)n >= sizeof name) {
        *ret_why = "the name is too long";
        return count;
    }
    int size = res_query(name, ns_c_in, ns_t_srv, response, sizeof response);
    if (size < 0) {
        *ret_why = hstrerror(h_errno);
        return count;
    }
    size_t more = srv_parse(slice_of(response, (size_t)size), found);
    for (size_t i = 0; i < more && count < SRV_RECORDS_MAX; i++) {
        records[count] = found[i];
        records[count++].is_tls = is_tls;
    }
    return count;
}

size_t srv_lookup(const struct srv_query *query, struct srv_record records[SRV_RECORDS_MAX],
                  const char **ret_why)
{
    *ret_why = "no such records";
    size_t count = lookup_add(query, true, records, 0, ret_why);
    return lookup_add(query, false, records, count, ret_why);
}

void srv_url(const struct srv_record *record, char url[SRV_URL_BYTES_MAX])
{
    snprintf(url, SRV_URL_BYTES_MAX, "%s://%s:%u", record->is_tls ? "https" : "http", record->host,
             (unsigned)record->port);
}
