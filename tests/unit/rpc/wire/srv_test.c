#include "rpc/wire/srv.h"

#include <criterion/criterion.h>

/* A DNS response for _etcd-server._tcp.example.com: n1.example.com:2380 and
 * n2.example.com:12380. */
static const uint8_t response[] = {
    0x12, 0x34, 0x81, 0x80, 0,   1,   0,   2,   0,   0,   0,   0, /* one question, two answers */
    12,   '_',  'e',  't',  'c', 'd', '-', 's', 'e', 'r', 'v', 'e', 'r', 4, '_', 't', 'c',  'p',
    7,    'e',  'x',  'a',  'm', 'p', 'l', 'e', 3,   'c', 'o', 'm', 0,   0, 33,  0,   1, /* SRV, IN
                                                                                          */
    0xc0, 12,   0,    33,   0,   1,   0,   0,   0,   60,  0,   11,  0,   0, 0,   0,   0x09, 0x4c,
    2,    'n',  '1',  0xc0, 30, /* */
    0xc0, 12,   0,    33,   0,   1,   0,   0,   0,   60,  0,   11,  0,   0, 0,   0,   0x30, 0x5c,
    2,    'n',  '2',  0xc0, 30,
};

Test(srv, parses_the_records_of_a_response)
{
    struct srv_record records[SRV_RECORDS_MAX];
    cr_assert_eq(srv_parse(slice_of(response, sizeof response), records), 2);
    cr_assert_str_eq(records[0].host, "n1.example.com");
    cr_assert_eq(records[0].port, 2380);
    cr_assert_str_eq(records[1].host, "n2.example.com");
    cr_assert_eq(records[1].port, 12380);
}

Test(srv, survives_truncation_and_corruption)
{
    struct srv_record records[SRV_RECORDS_MAX];
    uint8_t copy[sizeof response];
    for (size_t size = 0; size < sizeof response; size++)
        cr_assert_leq(srv_parse(slice_of(response, size), records), 2);
    for (size_t at = 0; at < sizeof response; at++) {
        memcpy(copy, response, sizeof copy);
        copy[at] ^= 0xff;
        cr_assert_leq(srv_parse(slice_of(copy, sizeof copy), records), SRV_RECORDS_MAX);
    }
}

Test(srv, formats_urls)
{
    char url[SRV_URL_BYTES_MAX];
    srv_url(&(struct srv_record){ "n1.example.com", 2380, true }, url);
    cr_assert_str_eq(url, "https://n1.example.com:2380");
    srv_url(&(struct srv_record){ "n1.example.com", 2380, false }, url);
    cr_assert_str_eq(url, "http://n1.example.com:2380");
}
