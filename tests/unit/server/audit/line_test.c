#include <criterion/criterion.h>
#include <stdio.h>

#include "base/buffer.h"
#include "rpc.pb-c.h"
#include "server/audit/line.h"

static char text[1 << 20]; /* the lines of a record, joined by line feeds */
static size_t line_count;
static Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;

TestSuite(audit_line, .timeout = 600);

static void on_line(void *owner, const struct audit_line *line)
{
    buffer_add_text(owner, line_count++ > 0 ? "\n" : "");
    cr_assert(buffer_add(owner, buffer_slice(&line->text)));
}

static void write_record(const struct audit_call *call)
{
    struct buffer copy = buffer_text(text, sizeof text);
    line_count = 0;
    audit_lines_of_call(call, on_line, &copy);
}

static size_t count_of(const char *wanted)
{
    size_t count = 0;
    for (const char *at = text; (at = strstr(at, wanted)); at++)
        count++;
    return count;
}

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
    write_record(&call);
}

/* A line must be one JSON object with balanced brackets, even if it was truncated. */
static void assert_well_formed(void)
{
    int depth = 0;
    for (const char *at = text; *at != '\0'; at++)
        depth += (*at == '{') + (*at == '[') - (*at == '}') - (*at == ']');
    cr_assert(depth == 0 && !strstr(text, ",]") && !strstr(text, ",}") && !strstr(text, ":,"), "%s",
              text);
}

Test(audit_line, records_the_key_but_not_the_value)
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

Test(audit_line, binary_keys_are_written_in_hex)
{
    put.key = (ProtobufCBinaryData){ .len = 2, .data = (uint8_t *)"\xff\x01" };
    write_call(&put.base);
    cr_assert(strstr(text, "{\"key_hex\":\"ff01\"}"), "%s", text);
}

Test(audit_line, a_large_transaction_is_truncated)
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

/* Regression test: a closing bracket pushed the size past its limit, and the free space wrapped
 * around. */
Test(audit_line, a_request_may_end_at_any_byte_of_the_line)
{
    enum { COMPARES = 16 };
    static uint8_t key[AUDIT_KEY_PREFIX_BYTES];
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

/* Returns a transaction with `count` empty operations. */
static Etcdserverpb__TxnRequest *txn_new(size_t count)
{
    static Etcdserverpb__TxnRequest txns[200];
    static Etcdserverpb__RequestOp ops[1000];
    static Etcdserverpb__RequestOp *pointers[1000];
    static size_t txn_count, op_count;
    Etcdserverpb__TxnRequest *txn = &txns[txn_count++];
    etcdserverpb__txn_request__init(txn);
    txn->failure = &pointers[op_count];
    for (; txn->n_failure < count; txn->n_failure++, op_count++) {
        etcdserverpb__request_op__init(&ops[op_count]);
        pointers[op_count] = &ops[op_count];
    }
    return txn;
}

static void op_put(Etcdserverpb__RequestOp *op, Etcdserverpb__PutRequest *request, char *key)
{
    etcdserverpb__put_request__init(request);
    request->key = (ProtobufCBinaryData){ .len = strlen(key), .data = (uint8_t *)key };
    op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op->request_put = request;
}

Test(audit_line, nesting_does_not_hide_a_put)
{
    Etcdserverpb__TxnRequest *txn = txn_new(1);
    op_put(txn->failure[0], &put, "hidden");
    for (size_t depth = 0; depth < 128; depth++) {
        write_call(&txn->base);
        assert_well_formed();
        cr_assert(strstr(text, "\"writes\":[{\"op\":\"put\",\"key\":\"hidden\"}]"), "%s", text);
        cr_assert_eq(count_of("hidden") + count_of("\"cut\":true"), 2, "%s", text);
        Etcdserverpb__TxnRequest *outer = txn_new(1);
        outer->failure[0]->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN;
        outer->failure[0]->request_txn = txn;
        txn = outer;
    }
}

Test(audit_line, long_compares_do_not_hide_a_put)
{
    static uint8_t key[AUDIT_KEY_PREFIX_BYTES];
    Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT;
    Etcdserverpb__Compare *compares[] = { &compare, &compare, &compare, &compare, &compare };
    Etcdserverpb__TxnRequest *txn = txn_new(1);
    compare.key = (ProtobufCBinaryData){ .len = sizeof key, .data = key };
    txn->compare = compares;
    txn->n_compare = sizeof compares / sizeof compares[0];
    op_put(txn->failure[0], &put, "hidden");
    write_call(&txn->base);
    cr_assert(line_count == 1 && strstr(text, "\"hidden\"") && strstr(text, "\"cut\":true"));
}

Test(audit_line, many_puts_continue_in_further_lines_unless_the_call_was_refused)
{
    enum { PUTS = 1000 };
    static Etcdserverpb__PutRequest puts[PUTS];
    static char keys[PUTS][16];
    Etcdserverpb__TxnRequest *txn = txn_new(PUTS);
    for (size_t i = 0; i < PUTS; i++) {
        snprintf(keys[i], sizeof keys[i], "<%zu>", i);
        op_put(txn->failure[i], &puts[i], keys[i]);
    }
    write_call(&txn->base);
    assert_well_formed();
    for (size_t i = 0; i < PUTS; i++)
        cr_assert_eq(count_of(keys[i]), 1, "%s", keys[i]);
    cr_assert_eq(count_of("\"more\":true\n"), line_count - 1);
    cr_assert_eq(count_of("\"event\":\"writes\",\"user\":\"ann\""), line_count - 1);
    write_record(&(struct audit_call){
        .from = "", .method = "", .request = &txn->base, .limit = AUDIT_LIMIT_DENIED });
    assert_well_formed();
    cr_assert(line_count == 1 && strstr(text, "\"cut\":true") && !strstr(text, "\"more\""));
}

Test(audit_line, a_long_key_is_identified_by_its_hash)
{
    static uint8_t key[1000];
    memset(key, 'a', sizeof key);
    put.key = (ProtobufCBinaryData){ .len = sizeof key, .data = key };
    write_call(&put.base);
    cr_assert(strstr(text, "\"key_bytes\":1000,\"key_sha256\":\"41edece42d63e8d9bf515a9ba6932e1c"
                           "20cbc9f5a5d134645adb5db1b9737ea3\""),
              "%s", text);
}

Test(audit_line, the_largest_write_fits_into_a_line)
{
    static uint8_t controls[1 << 20]; /* each byte takes six when escaped */
    char name[200] = "";
    memset(name, 'n', sizeof name - 1);
    Etcdserverpb__DeleteRangeRequest del = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    del.key = del.range_end = (ProtobufCBinaryData){ .len = sizeof controls, .data = controls };
    Etcdserverpb__TxnRequest *txn = txn_new(2);
    for (size_t i = 0; i < txn->n_failure; i++) {
        txn->failure[i]->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
        txn->failure[i]->request_delete_range = &del;
    }
    struct audit_call call = { .user = slice_of(controls, sizeof controls),
                               .from = name,
                               .method = name,
                               .request = &del.base,
                               .status = GRPC_FAILED_PRECONDITION,
                               .error = name,
                               .revision = INT64_MIN,
                               .took_ms = UINT64_MAX };
    write_record(&call);
    cr_assert(count_of("range_end_sha256") == 1 && count_of("\"cut\"") == 0);
    call.request = &txn->base;
    write_record(&call);
    cr_assert(count_of("range_end_sha256") == 2 && line_count == 2);
}
