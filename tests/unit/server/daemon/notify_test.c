#include <criterion/criterion.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "server/daemon/notify.h"
#include "tests/support/fake_io.h"

static struct fake_io *io;
static struct notify n;
static char directory[] = "/tmp/holdfast-notify-XXXXXX";
static char path[64];
static int manager = -1;

/* Binds the service manager's socket to a path, or to an abstract name that the kernel chooses. */
static void listen_at(bool is_abstract)
{
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    socklen_t size = sizeof address.sun_family;
    if (!is_abstract) {
        memcpy(address.sun_path, path, sizeof path);
        size = sizeof address;
    }
    manager = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    cr_assert_eq(bind(manager, (struct sockaddr *)&address, size), 0);
    size = sizeof address;
    cr_assert_eq(getsockname(manager, (struct sockaddr *)&address, &size), 0);
    size_t name_size = size - offsetof(struct sockaddr_un, sun_path);
    char name[sizeof address.sun_path + 1] = "";
    memcpy(name, address.sun_path, name_size);
    if (is_abstract)
        name[0] = '@';
    cr_assert_eq(setenv("NOTIFY_SOCKET", name, 1), 0);
}

static void expect_notification(const char *state)
{
    char text[64] = "";
    cr_assert_eq(recv(manager, text, sizeof text - 1, 0), (ssize_t)strlen(state));
    cr_assert_str_eq(text, state);
}

static bool has_notification(void)
{
    char text[64];
    return recv(manager, text, sizeof text, 0) > 0;
}

static void setup(void)
{
    cr_assert_not_null(mkdtemp(directory));
    snprintf(path, sizeof path, "%s/socket", directory);
    io = fake_io_new(1);
    unsetenv("NOTIFY_SOCKET");
    unsetenv("WATCHDOG_USEC");
    unsetenv("WATCHDOG_PID");
}

static void done(void)
{
    notify_close(&n);
    fake_io_free(io);
    if (manager >= 0)
        close(manager);
    unlink(path);
    rmdir(directory);
}

TestSuite(notify, .init = setup, .fini = done);

Test(notify, does_nothing_without_a_manager)
{
    notify_open(&n, fake_io_io(io));
    notify_send(&n, "READY=1");
    cr_assert_lt(n.fd, 0);
}

Test(notify, notifies_a_socket_with_a_path)
{
    listen_at(false);
    notify_open(&n, fake_io_io(io));
    cr_assert_not(has_notification());
    notify_send(&n, "READY=1\nSTATUS=x");
    expect_notification("READY=1\nSTATUS=x");
}

Test(notify, notifies_an_abstract_socket)
{
    listen_at(true);
    notify_open(&n, fake_io_io(io));
    notify_send(&n, "READY=1");
    expect_notification("READY=1");
}

Test(notify, pings_the_watchdog_three_times_per_timeout)
{
    listen_at(false);
    setenv("WATCHDOG_USEC", "3000000", 1);
    notify_open(&n, fake_io_io(io));
    expect_notification("WATCHDOG_USEC=0"); /* until the loop runs */
    cr_assert_not(has_notification());
    fake_io_advance(io, 0);
    expect_notification("WATCHDOG_USEC=3000000\nWATCHDOG=1");
    for (int i = 0; i < 5; i++) {
        fake_io_advance(io, 900);
        cr_assert_not(has_notification());
        fake_io_advance(io, 101);
        expect_notification("WATCHDOG_USEC=3000000\nWATCHDOG=1");
    }
}

Test(notify, ignores_the_watchdog_of_another_process)
{
    listen_at(false);
    setenv("WATCHDOG_USEC", "3000000", 1);
    setenv("WATCHDOG_PID", "1", 1);
    notify_open(&n, fake_io_io(io));
    fake_io_advance(io, 10000);
    cr_assert_not(has_notification());
}

Test(notify, survives_the_loss_of_the_manager)
{
    listen_at(false);
    notify_open(&n, fake_io_io(io));
    close(manager);
    manager = -1;
    notify_send(&n, "READY=1");
}
