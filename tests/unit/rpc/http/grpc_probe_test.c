/* grpc-go's bandwidth probe. */
#include <criterion/criterion.h>

#include "tests/support/grpc_fixture.h"
#include "tests/support/h2_client.h"

static void echo(struct h2_client *c, struct slice message)
{
    int32_t id =
        h2_client_call(c, &(struct h2_request){ .path = "/test.Echo/Unary" }, message, true);
    cr_assert_eq(h2_client_wait(c, id)->body_size, message.size);
}

Test(grpc_probe, waits_for_data_but_a_keepalive_does_not)
{
    static const uint8_t empty[5];
    struct grpc_fixture *server = grpc_fixture_open(NULL);
    struct h2_client *c = h2_client_open(grpc_fixture_addr(server), NULL);
    echo(c, slice_of(empty, sizeof empty));
    cr_assert(h2_client_probe(c));
    echo(c, slice_of(empty, sizeof empty));
    cr_assert(h2_client_ping(c) && h2_client_wait_pings(c, 1, 0));
    echo(c, slice_of(empty, sizeof empty));
    cr_assert_eq(h2_client_pongs(c), 1);
    /* A message of 32 KiB and 4 bytes, with one field. */
    static const uint8_t large[9 + (32 << 10)] = { 0, 0, 0, 0x80, 4, 0x0a, 0x80, 0x80, 2 };
    echo(c, slice_of(large, sizeof large));
    cr_assert(h2_client_wait_pings(c, 2, 0));
    h2_client_close(c);
    grpc_fixture_close(server, NULL);
}
