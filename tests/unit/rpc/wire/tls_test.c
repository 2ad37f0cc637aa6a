/* TLS between two streams on one loop, with self-signed certificates. */
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/log.h"
#include "rpc/wire/stream.h"
#include "rpc/wire/tls_auto.h"
#include "tests/support/loop_fixture.h"

struct end {
    struct wire_stream stream;
    uint64_t received;
    uint64_t sum;  /* position-weighted sum of the bytes */
    int32_t ended; /* > 0: still open */
    struct loop_fixture_done sent;
};

struct rig {
    struct loop *loop;
    char dir[64];
    struct tls_auto self;
    struct tls *tls[2]; /* dialling side, accepting side */
    struct end ends[2];
};

static void on_recv(void *owner, struct slice bytes, int32_t result)
{
    struct end *e = owner;
    if (bytes.size == 0)
        e->ended = result;
    for (size_t i = 0; i < bytes.size; i++)
        e->sum += bytes.data[i] * ++e->received;
}

static struct tls *tls_new(struct rig *r, const struct tls_settings *settings)
{
    struct tls *t = NULL;
    struct error error = { 0 };
    cr_assert(tls_open(&t, loop_io(r->loop), settings, &error), "%s", error.message);
    return t;
}

/* Initializes the rig and returns the default settings for both sides. */
static struct tls_settings rig_init(struct rig *r)
{
    *r = (struct rig){ .loop = loop_fixture_open(NULL), .dir = "/tmp/holdfast-tls-XXXXXX" };
    cr_assert(mkdtemp(r->dir));
    struct error error = { 0 };
    char dir[80];
    snprintf(dir, sizeof dir, "%s/made", r->dir);
    cr_assert(tls_auto_make(&r->self, dir, "127.0.0.1,node.example", 1, &error), "%s",
              error.message);
    return (struct tls_settings){
        .name = "tests",
        .cert_file = r->self.cert_file,
        .key_file = r->self.key_file,
        .ca_file = r->self.cert_file,
    };
}

static void rig_connect(struct rig *r, const struct tls_settings *dialling,
                        const struct tls_settings *accepting, const char *host)
{
    int fds[2];
    loop_fixture_pair(r->loop, fds);
    const struct tls_settings *settings[] = { dialling, accepting };
    for (int i = 0; i < 2; i++) {
        struct end *e = &r->ends[i];
        *e = (struct end){ .ended = 1 };
        r->tls[i] = tls_new(r, settings[i]);
        cr_assert(wire_open(&e->stream, loop_io(r->loop), fds[i], tls_filter(r->tls[i]),
                            i == 0 ? WIRE_DIALLED : WIRE_ACCEPTED, i == 0 ? host : NULL));
        cr_assert_eq(wire_recv(&e->stream, on_recv, e), 0);
    }
}

/* Waits until both streams have ended. Handshakes run as jobs, so this can take a while. */
static void wait_for_ends(struct rig *r)
{
    while (r->ends[0].ended > 0 || r->ends[1].ended > 0)
        loop_fixture_settle(r->loop);
}

static void rig_close(struct rig *r)
{
    loop_close(r->loop);
    unlink(r->self.cert_file);
    unlink(r->self.key_file);
    *strrchr(r->self.cert_file, '/') = '\0';
    cr_expect_eq(rmdir(r->self.cert_file), 0);
    cr_expect_eq(rmdir(r->dir), 0);
}

static void rig_done(struct rig *r)
{
    for (int i = 0; i < 2; i++) {
        wire_recv_cancel(&r->ends[i].stream);
        wire_send_cancel(&r->ends[i].stream);
    }
    wait_for_ends(r);
    for (int i = 0; i < 2; i++) {
        wire_close(&r->ends[i].stream);
        tls_close(r->tls[i]);
    }
    rig_close(r);
}

static void begin_send(struct rig *r, int from, const uint8_t *bytes, size_t size)
{
    struct end *e = &r->ends[from];
    e->sent = (struct loop_fixture_done){ 0 };
    cr_assert_eq(wire_send(&e->stream, slice_of(bytes, size), loop_fixture_on_done, &e->sent), 0);
}

static void send_whole(struct rig *r, int from, const uint8_t *bytes, size_t size)
{
    begin_send(r, from, bytes, size);
    while (r->ends[from].sent.count == 0 || r->ends[1 - from].received < size)
        loop_fixture_settle(r->loop);
}

Test(tls, megabytes_cross_in_both_directions, .timeout = 600)
{
    struct rig r;
    struct tls_settings settings = rig_init(&r);
    rig_connect(&r, &settings, &settings, "127.0.0.1");
    enum { SIZE = (1 << 20) + 17 };
    uint8_t *bytes = malloc(SIZE);
    uint64_t sum = 0;
    for (size_t i = 0; i < SIZE; i++) {
        bytes[i] = (uint8_t)(i * 13 + i / 1000);
        sum += bytes[i] * (i + 1);
    }
    for (int i = 0; i < 2; i++) {
        send_whole(&r, i, bytes, SIZE);
        cr_expect_eq(r.ends[i].sent.result, SIZE);
        cr_expect_eq(r.ends[1 - i].received, SIZE);
        cr_expect_eq(r.ends[1 - i].sum, sum);
    }
    cr_expect_eq(tls_counters(r.tls[1])->handshakes, 1);
    int64_t days = tls_file_status(r.tls[1], TLS_FILE_CERT).days_left;
    cr_expect(days >= 364 && days <= 365);
    cr_expect_not(tls_file_status(r.tls[1], TLS_FILE_CRL).is_loaded);
    cr_expect(wire_proves_host(&r.ends[1].stream, "node.example"));
    cr_expect(wire_proves_host(&r.ends[1].stream, "127.0.0.1"));
    cr_expect_not(wire_proves_host(&r.ends[1].stream, "other.example"));
    cr_expect(wire_certifies(&r.ends[1].stream, "node.example"));
    cr_expect_not(wire_certifies(&r.ends[1].stream, "other.example"));
    rig_done(&r);
    free(bytes);
}

/* Asserts that both sides see the handshake fail and that no data gets through. */
static void expect_refused(struct rig *r, const char *why)
{
    begin_send(r, 0, (const uint8_t *)"secret", 6);
    wait_for_ends(r);
    cr_expect_eq(r->ends[1].received, 0, "%s", why);
    cr_expect_eq(tls_counters(r->tls[1])->handshakes_failed, 1, "%s", why);
    rig_done(r);
}

Test(tls, a_host_that_the_certificate_does_not_name_is_refused, .timeout = 600)
{
    struct rig r;
    struct tls_settings settings = rig_init(&r);
    rig_connect(&r, &settings, &settings, "other.example");
    expect_refused(&r, "host");
}

Test(tls, a_client_without_a_certificate_is_refused, .timeout = 600)
{
    struct rig r;
    struct tls_settings settings = rig_init(&r);
    struct tls_settings nobody = { .name = "nobody", .skip_verify = true };
    rig_connect(&r, &nobody, &settings, "127.0.0.1");
    expect_refused(&r, "no certificate");
}

Test(tls, names_are_checked_against_an_allowlist, .timeout = 600)
{
    struct rig r;
    struct tls_settings settings = rig_init(&r);
    struct tls_settings strict = settings;
    strict.allowed_hostnames = "a.example,other.example";
    rig_connect(&r, &settings, &strict, "127.0.0.1");
    expect_refused(&r, "hostname");
    settings = rig_init(&r);
    strict = settings;
    strict.allowed_cns = "root";
    rig_connect(&r, &settings, &strict, "127.0.0.1");
    expect_refused(&r, "common name");
    settings = rig_init(&r);
    strict = settings;
    strict.allowed_hostnames = "a.example,node.example";
    rig_connect(&r, &settings, &strict, "127.0.0.1");
    send_whole(&r, 0, (const uint8_t *)"secret", 6);
    cr_expect_eq(r.ends[1].received, 6);
    rig_done(&r);
}

Test(tls, non_tls_bytes_end_the_stream, .timeout = 600)
{
    struct rig r;
    struct tls_settings settings = rig_init(&r);
    rig_connect(&r, &settings, &settings, "127.0.0.1");
    loop_fixture_settle(r.loop);
    cr_assert_eq(write(r.ends[0].stream.fd, "no record", 9), 9);
    cr_assert_eq(write(r.ends[1].stream.fd, "no record", 9), 9);
    wait_for_ends(&r);
    for (int i = 0; i < 2; i++)
        cr_expect_eq(r.ends[i].ended, -EPROTO);
    rig_done(&r);
}

Test(tls, errors_name_the_unusable_file_or_cipher)
{
    struct rig r;
    struct tls_settings good = rig_init(&r);
    struct {
        const char *part;
        struct tls_settings settings;
    } cases[] = {
        { "/none.crt: No such file", good },
        { "/none.key: No such file", good },
        { "/none.ca: No such file", good },
        { "/none.crl", good },
        { "\"ROT13\"", good },
        { "made/cert.pem", good },
    };
    cases[0].settings.cert_file = "/none.crt";
    cases[1].settings.key_file = "/none.key";
    cases[2].settings.ca_file = "/none.ca";
    cases[3].settings.crl_file = "/none.crl";
    cases[4].settings.cipher_suites = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,ROT13";
    cases[5].settings.key_file = good.cert_file;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct tls *t = NULL;
        struct error error = { 0 };
        cr_expect_not(tls_open(&t, loop_io(r.loop), &cases[i].settings, &error));
        cr_expect(strstr(error.message, cases[i].part), "%s: %s", cases[i].part, error.message);
    }
    good.cipher_suites = "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305,TLS_AES_128_GCM_SHA256,"
                         "TLS_RSA_WITH_3DES_EDE_CBC_SHA,TLS_ECDHE_RSA_WITH_RC4_128_SHA";
    rig_connect(&r, &good, &good, "127.0.0.1");
    send_whole(&r, 0, (const uint8_t *)"secret", 6);
    rig_done(&r);
}

/* ---- a raw OpenSSL client ---- */

/* Forwards the client's output to the server's filter. */
static bool forward(const struct wire_filter_ops *ops, void *state, BIO *from_client)
{
    uint8_t bytes[4096];
    int size = BIO_read(from_client, bytes, sizeof bytes);
    return size <= 0 || ops->take(state, slice_of(bytes, (size_t)size));
}

static void run_handshake(const struct wire_filter_ops *ops, void *state, SSL *client)
{
    struct buffer out = buffer_growable(BUFFER_UNCAPPED);
    enum wire_handshake progress = WIRE_HANDSHAKE_PENDING;
    while (SSL_do_handshake(client) != 1 || progress == WIRE_HANDSHAKE_PENDING) {
        cr_assert(forward(ops, state, SSL_get_wbio(client)));
        progress = ops->handshake(state);
        cr_assert_neq(progress, WIRE_HANDSHAKE_FAILED, "%s", ops->why(state));
        cr_assert(ops->drain(state, &out));
        BIO_write(SSL_get_rbio(client), out.data, (int)out.size);
        buffer_done(&out);
    }
}

/* The caller bounds the CPU time spent on key updates. Their replies must not pile up either. */
Test(tls, key_updates_of_a_client_that_does_not_read_take_no_memory, .timeout = 600)
{
    struct rig r;
    struct tls_settings settings = rig_init(&r);
    settings.ca_file = NULL;
    struct tls *t = tls_new(&r, &settings);
    const struct wire_filter_ops *ops = tls_filter(t)->ops;
    void *state = ops->open(tls_filter(t), WIRE_ACCEPTED, NULL);
    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
    SSL *client = SSL_new(ctx);
    SSL_set_bio(client, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    SSL_set_connect_state(client);
    run_handshake(ops, state, client);
    int changes = 0;
    int64_t got = 0;
    for (; got == 0 && changes < 1000; changes++) {
        uint8_t plain[16];
        cr_assert_eq(SSL_key_update(client, SSL_KEY_UPDATE_REQUESTED), 1);
        cr_assert_eq(SSL_do_handshake(client), 1);
        cr_assert(forward(ops, state, SSL_get_wbio(client)));
        got = ops->read(state, &(struct slice){ 0 }, plain, sizeof plain);
    }
    struct buffer out = buffer_growable(BUFFER_UNCAPPED);
    cr_assert(ops->drain(state, &out));
    cr_expect_leq(out.size, 2048, "after %d", changes);
    buffer_done(&out);
    SSL_free(client);
    SSL_CTX_free(ctx);
    ops->close(state);
    tls_close(t);
    loop_close(r.loop);
}

Test(tls, a_hello_with_a_huge_list_is_refused, .timeout = 600)
{
    static uint8_t protocols[60000];
    memset(protocols, 1, sizeof protocols); /* one-byte protocol names */
    struct rig r;
    struct tls_settings settings = rig_init(&r);
    struct tls *t = tls_new(&r, &settings);
    const struct wire_filter_ops *ops = tls_filter(t)->ops;
    void *state = ops->open(tls_filter(t), WIRE_ACCEPTED, NULL);
    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
    SSL *client = SSL_new(ctx);
    SSL_set_bio(client, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    cr_assert_eq(SSL_set_alpn_protos(client, protocols, sizeof protocols), 0);
    cr_assert_eq(SSL_get_error(client, SSL_connect(client)), SSL_ERROR_WANT_READ);
    while (BIO_ctrl_pending(SSL_get_wbio(client)) > 0)
        cr_assert(forward(ops, state, SSL_get_wbio(client)));
    cr_expect_eq(ops->handshake(state), WIRE_HANDSHAKE_FAILED);
    SSL_free(client);
    SSL_CTX_free(ctx);
    ops->close(state);
    tls_close(t);
    loop_close(r.loop);
}

struct dialler {
    struct wire_filter *filter;
    atomic_bool is_stopped;
    bool has_failed;
};

static void *dial_until_stopped(void *owner)
{
    struct dialler *d = owner;
    while (!d->is_stopped) {
        void *state = d->filter->ops->open(d->filter, WIRE_DIALLED, "127.0.0.1");
        d->has_failed |= !state;
        if (state)
            d->filter->ops->close(state);
    }
    return NULL;
}

/* A promoted standby dials its group from a job. ThreadSanitizer reliably reports a race here. */
Test(tls, a_job_may_dial_while_the_certificates_are_reloaded, .timeout = 600)
{
    enum { RELOADS = 10 };
    struct rig r;
    pthread_t thread;
    const struct tls_settings settings = rig_init(&r);
    struct tls *tls = tls_new(&r, &settings);
    struct dialler dialler = { .filter = tls_filter(tls) };
    cr_assert_eq(pthread_create(&thread, NULL, dial_until_stopped, &dialler), 0);
    for (int i = 1; i <= RELOADS; i++) {
        FILE *file = fopen(settings.cert_file, "a");
        cr_assert(file && fputc('\n', file) != EOF && fclose(file) == 0);
        tls_refresh(tls);
    }
    dialler.is_stopped = true;
    cr_assert_eq(pthread_join(thread, NULL), 0);
    cr_assert_not(dialler.has_failed);
    cr_assert_eq(tls_counters(tls)->reloads, RELOADS);
    tls_close(tls);
    rig_close(&r);
}

/* Leaves the same modification time, size and inode each time. */
static void first_byte_set(const char *path, char byte)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    cr_assert_eq(write(fd, &byte, 1), 1);
    cr_assert_eq(futimes(fd, (const struct timeval[2]){ 0 }), 0);
    close(fd);
}

Test(tls, only_the_contents_decide_whether_files_are_reloaded)
{
    struct rig r;
    const struct tls_settings settings = rig_init(&r);
    FILE *file = fopen(settings.cert_file, "a");
    cr_assert(file && fputs("a comment\n", file) >= 0 && fclose(file) == 0);
    struct tls *tls = tls_new(&r, &settings);
    int fd = open(settings.cert_file, O_WRONLY | O_CLOEXEC);
    for (uint64_t reloads = 0; reloads < 2; reloads++) {
        cr_assert_eq(futimes(fd, (const struct timeval[2]){ 0 }), 0);
        tls_refresh(tls);
        cr_assert_eq(tls_counters(tls)->reloads, reloads);
        cr_assert_eq(pwrite(fd, "x", 1, lseek(fd, -2, SEEK_END)), 1);
    }
    close(fd);
    tls_close(tls);
    rig_close(&r);
}

Test(tls, a_failed_reload_is_retried_and_logged_once)
{
    struct rig r;
    const struct tls_settings settings = rig_init(&r);
    struct tls *tls = tls_new(&r, &settings);
    int log = memfd_create("log", MFD_CLOEXEC);
    log_setup(&(struct log_options){ .fds = { log }, .fd_count = 1 });
    first_byte_set(settings.key_file, 'x');
    tls_refresh(tls);
    off_t logged = lseek(log, 0, SEEK_CUR);
    cr_assert_gt(logged, 0);
    tls_refresh(tls);
    cr_assert_eq(lseek(log, 0, SEEK_CUR), logged);
    cr_assert_eq(tls_counters(tls)->reloads, 0);
    first_byte_set(settings.key_file, '-');
    for (int i = 0; i < 2; i++) {
        tls_refresh(tls);
        cr_assert_eq(tls_counters(tls)->reloads, 1);
    }
    tls_close(tls);
    rig_close(&r);
}
