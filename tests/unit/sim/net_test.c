/* Connections between two diskless hosts: TCP's guarantees and failure modes. */
#include <criterion/criterion.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "tests/sim/host.h"

enum { SERVER = 1, CLIENT = 2, MS = 1000, BYTES = 300000 };

struct end {
    struct io *io;
    int fd;
    int32_t connected; /* the connect result; 1: pending */
    int32_t sent;      /* 1: pending */
    uint8_t *got;
    size_t got_bytes;
    bool is_over;
    int32_t over;
};

static struct sim *sim;
static struct end server, client;
static char scratch[] = "/tmp/holdfast-net-XXXXXX";

static void on_recv(void *owner, struct slice bytes, int32_t result)
{
    struct end *e = owner;
    if (bytes.size == 0) {
        e->is_over = true;
        e->over = result;
        return;
    }
    cr_assert_leq(e->got_bytes + bytes.size, BYTES);
    memcpy(e->got + e->got_bytes, bytes.data, bytes.size);
    e->got_bytes += bytes.size;
}

static void on_sent(void *owner, int32_t result)
{
    ((struct end *)owner)->sent = result;
}

static void begin_recv(struct end *e)
{
    cr_assert_eq(e->io->ops->recv(e->io, e->fd, on_recv, e, NULL), 0);
}

static void on_accept(void *owner, int fd)
{
    struct end *e = owner;
    if (fd < 0)
        return;
    e->fd = fd;
    begin_recv(e);
}

static void on_connected(void *owner, int32_t result)
{
    struct end *e = owner;
    e->connected = result;
    if (result < 0)
        return;
    e->fd = result;
    begin_recv(e);
}

static void end_init(struct end *e, uint32_t host)
{
    *e = (struct end){ .io = sim_host_io(&sim->hosts[host]), .fd = -1, .connected = 1, .sent = 1 };
    e->got = malloc(BYTES);
}

static void setup(void)
{
    cr_assert_not_null(mkdtemp(scratch));
    sim = sim_new(&(struct sim_options){
        .seed = 1, .node_count = 1, .client_host_count = 2, .scratch = scratch });
    end_init(&server, SERVER);
    end_init(&client, CLIENT);
}

static void teardown(void)
{
    sim_free(sim);
    free(server.got);
    free(client.got);
    rmdir(scratch);
}

TestSuite(net, .init = setup, .fini = teardown);

static void advance(uint64_t ms)
{
    sim_run_until(sim, sim->now_us + ms * MS);
}

static void begin_connect(void)
{
    const struct io_addr *addr = &sim->hosts[SERVER].client_addr;
    cr_assert_eq(client.io->ops->connect(client.io, addr, on_connected, &client, NULL), 0);
}

static void listen_and_connect(void)
{
    const struct io_addr *addr = &sim->hosts[SERVER].client_addr;
    int fd = server.io->ops->listen(server.io, addr, NULL);
    cr_assert_geq(fd, 0);
    cr_assert_eq(server.io->ops->accept(server.io, fd, on_accept, &server, NULL), 0);
    begin_connect();
    advance(10);
    cr_assert_geq(client.connected, 0);
    cr_assert_geq(server.fd, 0);
}

static void begin_send(struct end *e, struct slice bytes)
{
    cr_assert_eq(e->io->ops->send(e->io, e->fd, bytes, on_sent, e, NULL), 0);
}

Test(net, bytes_arrive_intact_and_in_order)
{
    listen_and_connect();
    static uint8_t bytes[BYTES];
    for (size_t i = 0; i < BYTES; i++)
        bytes[i] = (uint8_t)(i * 31 + i / 251);
    begin_send(&client, slice_of(bytes, BYTES));
    advance(100);
    cr_assert_eq(client.sent, BYTES);
    cr_assert_eq(server.got_bytes, BYTES);
    cr_assert_arr_eq(server.got, bytes, BYTES);
}

Test(net, a_host_without_a_listener_refuses)
{
    begin_connect();
    advance(10);
    cr_assert_eq(client.connected, -ECONNREFUSED);
}

Test(net, connect_to_a_powered_off_host_times_out)
{
    sim->hosts[SERVER].has_power = false;
    begin_connect();
    advance(10000);
    cr_assert_eq(client.connected, 1, "the connect is still pending");
    advance(200000);
    cr_assert_eq(client.connected, -ETIMEDOUT);
}

Test(net, eof_arrives_after_all_bytes)
{
    listen_and_connect();
    begin_send(&client, slice_of_text("bye"));
    client.io->ops->shutdown(client.io, client.fd);
    advance(20);
    cr_assert_eq(server.got_bytes, 3);
    cr_assert(server.is_over && server.over == 0);
}

Test(net, a_partition_holds_bytes_back_until_it_ends)
{
    listen_and_connect();
    sim_net_link(&sim->net, CLIENT, SERVER)->blocked = 1;
    begin_send(&client, slice_of_text("later"));
    advance(3000);
    cr_assert_eq(server.got_bytes, 0);
    sim_net_link(&sim->net, CLIENT, SERVER)->blocked = 0;
    advance(7000);
    cr_assert_eq(server.got_bytes, 5);
}

Test(net, one_way_partition)
{
    listen_and_connect();
    sim_net_link(&sim->net, SERVER, CLIENT)->blocked = 1;
    begin_send(&client, slice_of_text("there"));
    begin_send(&server, slice_of_text("back"));
    advance(1000);
    cr_assert_eq(server.got_bytes, 5);
    cr_assert_eq(client.got_bytes, 0);
}

Test(net, a_reset_is_seen_by_both)
{
    listen_and_connect();
    sim_net_reset(&sim->net, CLIENT, SERVER);
    advance(10);
    cr_assert(client.is_over && client.over == -ECONNRESET);
    cr_assert(server.is_over && server.over == -ECONNRESET);
}

Test(net, power_loss_is_noticed_only_on_the_next_send)
{
    listen_and_connect();
    sim_net_proc_gone(sim->hosts[SERVER].proc, false);
    advance(1000);
    cr_assert_not(client.is_over);
    begin_send(&client, slice_of_text("anybody?"));
    advance(1000);
    cr_assert(client.is_over && client.over == -ECONNRESET,
              "the rebooted host resets the connection");
}

Test(net, kernel_closes_the_sockets_of_a_dead_process)
{
    listen_and_connect();
    sim_net_proc_gone(sim->hosts[SERVER].proc, true);
    advance(1000);
    cr_assert(client.is_over && client.over == 0);
    begin_connect();
    advance(10);
    cr_assert_eq(client.connected, -ECONNREFUSED);
}
