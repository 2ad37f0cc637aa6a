#include <criterion/criterion.h>

#include "base/buffer.h"
#include "rpc.pb-c.h"
#include "server/audit/line.h"

static char text[AUDIT_LINE_BYTES_MAX + 1];
static Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;

TestSuite(audit_line, .timeout = 600);

static void write_call(const ProtobufCMessage *request)
{
    const struct audit_call call = {
        .event = AUDIT_CALL,
        .wall_ms = 1766289313123,
        .user = slice_of_text("ann"),
        .from = "10.0.0.7:51234",
        .method = "/etcdserverpb.KV/Put",
        .request = request,
        .status = GRPC_OK,
        .revision = 7,
        .took_ms = 3,
    };
    struct audit_line line;
    struct buffer copy = buffer_text(text, sizeof text);
    audit_line_of_call(&line, &call);
    cr_assert(buffer_add(&copy, buffer_slice(&line.text)));
}

/* Whatever its size, a line is one JSON object: brackets stay balanced. */
static void assert_well_formed(void)
{
    int depth = 0;
    for (const char *at = text; *at != '\0'; at++)
        depth += (*at == '{') + (*at == '[') - (*at == '}') - (*at == ']');
    cr_assert(depth == 0 && !strstr(text, ",]") && !strstr(text, ",}") && !strstr(text, ":,"), "%s",
              text);
}

Test(audit_line, has_the_key_and_not_the_value)
{
    put.key = (ProtobufCBinaryData){ .len = 3, .data = (uint8_t *)"a\"b" };
    put.value = (ProtobufCBinaryData){ .len = 6, .data = (uint8_t *)"secret" };
    put.lease = 9;
    write_call(&put.base);
    cr_assert_str_eq(text,
                     "\"ts\":\"2025-12-21T03:55:13.123Z\",\"event\":\"call\",\"user\":\"ann\","
                     "\"from\":\"10.0.0.7:51234\",\"method\":\"/etcdserverpb.KV/Put\","
                     "\"request\":{\"key\":\"a\\\"b\",\"lease\":9},"
                     "\"code\":\"OK\",\"took_ms\":3,\"revision\":7");
}

Test(audit_line, bytes_that_are_no_text_are_hexadecimal)
{
    put.key = (ProtobufCBinaryData){ .len = 2, .data = (uint8_t *)"\xff\x01" };
    write_call(&put.base);
    cr_assert(strstr(text, "{\"key_hex\":\"ff01\"}"), "%s", text);
}

Test(audit_line, a_large_transaction_is_cut)
{
    enum { OPS = 500 };
    static Etcdserverpb__RequestOp ops[OPS];
    static Etcdserverpb__RequestOp *pointers[OPS];
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    put.key = (ProtobufCBinaryData){ .len = 6, .data = (uint8_t *)"abcdef" };
    for (size_t i = 0; i < OPS; i++) {
        etcdserverpb__request_op__init(&ops[i]);
        ops[i].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
        ops[i].request_put = &put;
        pointers[i] = &ops[i];
    }
    txn.success = pointers;
    for (txn.n_success = 0; txn.n_success < OPS; txn.n_success++) {
        write_call(&txn.base);
        assert_well_formed();
    }
    cr_assert(strstr(text, "\"cut\":true"));
}

/* A closing bracket once took the size past its limit, after which the free space wrapped around.
 */
Test(audit_line, a_request_may_end_at_any_byte_of_the_line)
{
    enum { COMPARES = 16 };
    static uint8_t key[AUDIT_KEY_SHOWN_BYTES];
    Etcdserverpb__Compare compares[COMPARES];
    Etcdserverpb__Compare *pointers[COMPARES];
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    memset(key, 'a', sizeof key);
    for (size_t i = 0; i < COMPARES; i++) {
        etcdserverpb__compare__init(&compares[i]);
        compares[i].range_end = (ProtobufCBinaryData){ .len = 500, .data = key };
        pointers[i] = &compares[i];
    }
    txn.compare = pointers;
    txn.n_compare = COMPARES;
    for (size_t size = 1; size <= sizeof key; size++) {
        compares[7].range_end.len = size;
        write_call(&txn.base);
        assert_well_formed();
        cr_assert(strstr(text, "\"cut\":true,\"code\":\"OK\""), "%s", text);
    }
}
