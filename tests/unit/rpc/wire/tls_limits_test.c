/* Limits on the memory and CPU that a remote peer can make the TLS filter use. The peer is plain
 * OpenSSL on memory BIOs. Every allocation that OpenSSL makes inside the filter is counted. */
#include <criterion/criterion.h>
#include <errno.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <unistd.h>

#include "rpc/wire/tls.h"
#include "rpc/wire/tls_limits.h"

/* The values documented in docs/internals/limits.md. */
enum { OPEN_BYTES = 56 << 10, UNFINISHED_BYTES = 256 << 10, STEP_BYTES = 2 << 20 };

/* ---- a counting allocator ---- */

struct block {
    size_t size;
    size_t counted_bytes; /* with malloc's overhead; 0 if it was allocated outside the filter */
};

static bool is_counting;
static size_t live_bytes, peak_bytes;

static void *counting_malloc(size_t size, const char *file, int line)
{
    (void)file, (void)line;
    struct block *b = malloc(sizeof *b + size);
    if (!b)
        return NULL;
    *b = (struct block){ size, is_counting ? size + 16 : 0 };
    if (is_counting) {
        live_bytes += b->counted_bytes;
        peak_bytes = live_bytes > peak_bytes ? live_bytes : peak_bytes;
    }
    return b + 1;
}

static void counting_free(void *data, const char *file, int line)
{
    (void)file, (void)line;
    if (!data)
        return;
    struct block *b = (struct block *)data - 1;
    if (b->counted_bytes > 0)
        live_bytes -= b->counted_bytes;
    free(b);
}

static void *counting_realloc(void *data, size_t size, const char *file, int line)
{
    void *moved = counting_malloc(size, file, line);
    if (!moved)
        return NULL;
    size_t old_size = data ? ((struct block *)data - 1)->size : 0;
    if (data)
        memcpy(moved, data, old_size < size ? old_size : size);
    counting_free(data, file, line);
    return moved;
}

static bool is_installed;

static void install(void)
{
    is_installed = CRYPTO_set_mem_functions(counting_malloc, counting_realloc, counting_free) == 1;
}

/* The allocator must be installed before OpenSSL's first allocation, which Criterion's libraries
 * trigger. It counts nothing in the other suites of this program. */
__attribute__((used, section(".preinit_array"))) static void (*const install_early)(void) = install;

/* ---- the two sides ---- */

static EVP_PKEY *key; /* shared by all certificates */
static X509 *ca;
static char ca_file[] = "/tmp/holdfast-ca-XXXXXX";
static struct tls *tls;
static const struct wire_filter_ops *ops;
static void *state;
static SSL_CTX *ctx; /* for the other side's next connection */
static SSL *other;
static size_t base_bytes;

static X509_NAME *name_new(int attribute_count)
{
    X509_NAME *name = X509_NAME_new();
    for (int i = 0; i < attribute_count; i++)
        cr_assert(X509_NAME_add_entry_by_NID(name, NID_commonName, V_ASN1_UTF8STRING,
                                             (const uint8_t *)"a", 1, -1, 0));
    return name;
}

static X509 *cert_new(int attribute_count, int nid, const char *value)
{
    X509 *cert = X509_new();
    X509_NAME *name = name_new(attribute_count);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, nid, value);
    cr_assert(X509_set_version(cert, X509_VERSION_3) && X509_add_ext(cert, extension, -1) &&
              X509_gmtime_adj(X509_getm_notBefore(cert), -3600) &&
              X509_gmtime_adj(X509_getm_notAfter(cert), 3600) && X509_set_pubkey(cert, key) &&
              X509_set_subject_name(cert, name) && X509_set_issuer_name(cert, name) &&
              X509_sign(cert, key, EVP_sha256()));
    X509_EXTENSION_free(extension);
    X509_NAME_free(name);
    return cert;
}

static void add_certs(int count, int attribute_count)
{
    for (int i = 0; i < count; i++)
        cr_assert(SSL_CTX_add0_chain_cert(
            ctx, cert_new(attribute_count, NID_basic_constraints, "CA:TRUE")));
}

static void add_ca_names(int count, int attribute_count)
{
    STACK_OF(X509_NAME) *names = sk_X509_NAME_new_null();
    for (int i = 0; i < count; i++)
        sk_X509_NAME_push(names, name_new(attribute_count));
    SSL_CTX_set0_CA_list(ctx, names);
}

static void reset(int version)
{
    if (state)
        ops->close(state);
    SSL_free(other);
    SSL_CTX_free(ctx);
    state = other = NULL;
    ctx = SSL_CTX_new(TLS_method());
    cr_assert(SSL_CTX_use_certificate(ctx, ca) && SSL_CTX_use_PrivateKey(ctx, key) &&
              SSL_CTX_set_max_proto_version(ctx, version));
}

static void connect_as(enum wire_side side)
{
    other = SSL_new(ctx);
    SSL_set_bio(other, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    (side == WIRE_DIALLED ? SSL_set_accept_state : SSL_set_connect_state)(other);
    base_bytes = peak_bytes = live_bytes;
    is_counting = true;
    state = ops->open(tls_filter(tls), side, "a.example");
    is_counting = false;
}

/* Forwards the other side's output to the filter, except for the last `withheld` bytes. */
static void forward(size_t withheld)
{
    char *bytes;
    size_t size = (size_t)BIO_get_mem_data(SSL_get_wbio(other), &bytes);
    cr_assert(size == 0 || ops->take(state, slice_of(bytes, size - withheld)));
    cr_assert_eq(BIO_reset(SSL_get_wbio(other)), 1);
}

static enum wire_handshake step(size_t withheld)
{
    struct buffer out = buffer_growable(BUFFER_UNCAPPED);
    SSL_do_handshake(other);
    forward(withheld);
    is_counting = true;
    enum wire_handshake progress = ops->handshake(state);
    is_counting = false;
    cr_assert(ops->drain(state, &out));
    BIO_write(SSL_get_rbio(other), out.data, (int)out.size);
    buffer_done(&out);
    return progress;
}

/* Returns why the handshake failed, or "". */
static const char *handshake(enum wire_side side)
{
    connect_as(side);
    for (int i = 0; i < 4 && step(0) == WIRE_HANDSHAKE_PENDING; i++)
        cr_assert_lt(i, 3);
    SSL_do_handshake(other);
    return ops->why(state);
}

static int64_t receive(size_t withheld)
{
    uint8_t plain[16];
    forward(withheld);
    is_counting = true;
    int64_t got = ops->read(state, &(struct slice){ 0 }, plain, sizeof plain);
    is_counting = false;
    return got;
}

static void expect_memory(const char *what, size_t kept_max, size_t peak_max)
{
    cr_log_info("%s: keeps %zu bytes, peak %zu", what, live_bytes - base_bytes,
                peak_bytes - base_bytes);
    cr_expect_leq(live_bytes, base_bytes + kept_max, "%s", what);
    cr_expect_leq(peak_bytes, base_bytes + peak_max, "%s", what);
}

static const int versions[] = { TLS1_2_VERSION, TLS1_3_VERSION };

static void begin(void)
{
    struct error error;
    cr_assert(is_installed);
    key = EVP_EC_gen("P-256");
    ca = cert_new(1, NID_subject_alt_name, "DNS:a.example");
    FILE *out = fdopen(mkstemp(ca_file), "w");
    cr_assert(out && PEM_write_X509(out, ca));
    cr_assert(PEM_write_PrivateKey(out, key, NULL, NULL, 0, NULL, NULL));
    cr_assert_eq(fclose(out), 0);
    struct tls_settings settings = {
        .name = "test", .cert_file = ca_file, .key_file = ca_file, .ca_file = ca_file
    };
    cr_assert(tls_open(&tls, NULL, &settings, &error), "%s", error.message);
    ops = tls_filter(tls)->ops;
    for (size_t i = 0; i < 2; i++) { /* warms OpenSSL's caches */
        reset(versions[i]);
        cr_assert_str_eq(handshake(WIRE_ACCEPTED), "");
    }
    reset(TLS1_3_VERSION);
}

static void end(void)
{
    reset(0);
    SSL_CTX_free(ctx);
    tls_close(tls);
    unlink(ca_file);
    X509_free(ca);
    EVP_PKEY_free(key);
}

TestSuite(tls_limits, .init = begin, .fini = end, .timeout = 600);

/* ---- the handshake ---- */

Test(tls_limits, an_oversized_client_hello_is_not_decoded)
{
    add_ca_names(16000, 0);
    cr_expect_str_eq(handshake(WIRE_ACCEPTED), "the ClientHello is too large");
    expect_memory("large hello", UNFINISHED_BYTES, UNFINISHED_BYTES);
    reset(TLS1_3_VERSION);
    uint8_t protocols[TLS_HELLO_LIST_BYTES_MAX];
    memset(protocols, 1, sizeof protocols);
    cr_assert_eq(SSL_CTX_set_alpn_protos(ctx, protocols, sizeof protocols), 0);
    cr_expect_str_eq(handshake(WIRE_ACCEPTED), "an extension of the ClientHello is too large");
}

Test(tls_limits, an_excessive_chain_is_not_decoded)
{
    for (size_t i = 0; i < 4; i++) {
        enum wire_side side = i < 2 ? WIRE_ACCEPTED : WIRE_DIALLED;
        reset(versions[i % 2]);
        add_certs(TLS_CHAIN_CERTS_MAX, 1);
        cr_expect_str_eq(handshake(side), "the certificate chain is too long");
        reset(versions[i % 2]);
        add_certs(3, 600);
        cr_expect_str_neq(handshake(side), "");
        expect_memory("large chain", UNFINISHED_BYTES, UNFINISHED_BYTES);
    }
}

Test(tls_limits, expensive_certificate_features_are_refused)
{
    cr_assert(SSL_CTX_add0_chain_cert(
        ctx, cert_new(1, NID_crl_distribution_points, "DER:30:06:30:04:a0:02:a1:00")));
    cr_expect(strstr(handshake(WIRE_ACCEPTED), "relative name"));
    reset(TLS1_3_VERSION);
    cr_assert(EVP_PKEY_set_utf8_string_param(key, "encoding", "explicit"));
    add_certs(1, 1);
    cr_expect(strstr(handshake(WIRE_ACCEPTED), "explicit elliptic curve"));
}

Test(tls_limits, finite_field_groups_are_refused)
{
    cr_assert(SSL_CTX_set1_groups_list(ctx, "ffdhe2048"));
    cr_expect_str_neq(handshake(WIRE_ACCEPTED), "");
}

/* Fills every list that OpenSSL keeps, and the chain, up to their limits. */
static void fill_to_limits(int version)
{
    uint8_t protocols[TLS_HELLO_LIST_BYTES_MAX - 2];
    memset(protocols, 1, sizeof protocols);
    reset(version);
    cr_assert_eq(SSL_CTX_set_alpn_protos(ctx, protocols, sizeof protocols), 0);
    cr_assert(SSL_CTX_set_cipher_list(ctx, "ALL"));
    add_ca_names((TLS_HELLO_BYTES_MAX - 2048) / 4, 0);
    add_certs(TLS_CHAIN_CERTS_MAX - 1, 130);
}

Test(tls_limits, an_open_connection_stays_within_its_documented_memory)
{
    static const uint8_t record[16 << 10];
    for (size_t i = 0; i < 2; i++) {
        reset(versions[i]);
        cr_assert_str_eq(handshake(WIRE_ACCEPTED), "");
        cr_assert_eq(receive(0), 0);
        expect_memory("ordinary", OPEN_BYTES, STEP_BYTES);
        fill_to_limits(versions[i]);
        cr_assert_str_eq(handshake(WIRE_ACCEPTED), "");
        cr_assert_gt(SSL_write(other, record, sizeof record), 0);
        cr_assert_eq(receive(1), 0);
        expect_memory("greedy", OPEN_BYTES, STEP_BYTES);
    }
}

Test(tls_limits, an_unfinished_handshake_stays_within_its_documented_memory)
{
    for (size_t i = 0; i < 2; i++) {
        fill_to_limits(versions[i]);
        connect_as(WIRE_ACCEPTED);
        cr_assert_eq(step(0), WIRE_HANDSHAKE_PENDING);
        cr_assert_eq(step(1), WIRE_HANDSHAKE_PENDING);
        expect_memory("stalled", UNFINISHED_BYTES, STEP_BYTES);
    }
}

Test(tls_limits, the_largest_announced_client_hello_stays_within_that_memory)
{
    connect_as(WIRE_ACCEPTED);
    cr_assert(ops->take(state, slice_of("\x16\3\3\0\5\1\2\1\x44x", 10)));
    is_counting = true;
    cr_expect_eq(ops->handshake(state), WIRE_HANDSHAKE_PENDING);
    is_counting = false;
    expect_memory("announced", UNFINISHED_BYTES, STEP_BYTES);
}

/* ---- after the handshake ---- */

Test(tls_limits, renegotiation_closes_the_connection)
{
    for (size_t i = 0; i < 2; i++) {
        reset(TLS1_2_VERSION);
        cr_assert_str_eq(handshake(i == 0 ? WIRE_ACCEPTED : WIRE_DIALLED), "");
        cr_assert(SSL_renegotiate(other));
        SSL_do_handshake(other);
        cr_expect_eq(receive(0), -EPROTO);
        cr_expect_str_eq(ops->why(state), "renegotiation is not supported");
    }
}

Test(tls_limits, a_flood_of_tickets_takes_no_memory)
{
    cr_assert(SSL_CTX_set_num_tickets(ctx, 100));
    cr_assert_str_eq(handshake(WIRE_DIALLED), "");
    cr_expect_eq(receive(0), 0);
    expect_memory("tickets", OPEN_BYTES, STEP_BYTES);
}

Test(tls_limits, small_records_with_data_are_not_limited)
{
    cr_assert_str_eq(handshake(WIRE_ACCEPTED), "");
    for (int i = 0; i < 1000; i++) {
        cr_assert_eq(SSL_write(other, "x", 1), 1);
        cr_assert_eq(receive(0), 1);
    }
}
