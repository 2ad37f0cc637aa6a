#include <criterion/criterion.h>
#include <stdlib.h>

#include "tools/ctl/cli/rows.h"
#include "tools/ctl/etcd/kv_printer.h"

#include "cluster.pb-c.h"

/* The expected texts are what etcdctl printed for the same responses. */

static Etcdserverpb__ResponseHeader header;
static Mvccpb__KeyValue pair;
static Mvccpb__KeyValue *pairs[] = { &pair };

static void fixtures_init(void)
{
    header = (Etcdserverpb__ResponseHeader)ETCDSERVERPB__RESPONSE_HEADER__INIT;
    header.cluster_id = 0x2f27;
    header.member_id = UINT64_MAX;
    header.revision = 5;
    header.raft_term = 2;
    pair = (Mvccpb__KeyValue)MVCCPB__KEY_VALUE__INIT;
    pair.key = (ProtobufCBinaryData){ .len = 2, .data = (uint8_t *)"k\"" };
    pair.value = (ProtobufCBinaryData){ .len = 3, .data = (uint8_t *)"v\0\xff" };
    pair.create_revision = 3;
    pair.mod_revision = 4;
    pair.version = 2;
    pair.lease = 31;
}

struct sink {
    struct ctl ctl;
    char *text;
    size_t size;
};

static void sink_open(struct sink *s)
{
    *s = (struct sink){ 0 };
    s->ctl.out = open_memstream(&s->text, &s->size);
    s->ctl.errors = stderr;
}

static void sink_close(struct sink *s)
{
    fclose(s->ctl.out);
    free(s->text);
}

static void expect(struct sink *s, const char *expected, size_t size)
{
    fflush(s->ctl.out);
    cr_assert(slice_equal(slice_of(s->text, s->size), slice_of(expected, size)), "printed: %s",
              s->text);
    rewind(s->ctl.out);
}

/* Checks that the response prints as `expected` in the given format. */
#define EXPECT(s, wanted, printer, response, expected) \
    do {                                               \
        (s)->ctl.format = wanted;                      \
        ctl_show(&(s)->ctl, printer, response);        \
        expect(s, expected, sizeof(expected) - 1);     \
    } while (0)

Test(show, prints_a_get_in_each_format)
{
    struct sink s;
    Etcdserverpb__RangeResponse r = ETCDSERVERPB__RANGE_RESPONSE__INIT;
    fixtures_init();
    r.header = &header;
    r.kvs = pairs;
    r.n_kvs = 1;
    r.more = true;
    r.count = 9;
    sink_open(&s);
    EXPECT(&s, CTL_SIMPLE, &ctl_printer_get, &r, "k\"\nv\0\xff\n");
    s.ctl.values_only = true;
    EXPECT(&s, CTL_SIMPLE, &ctl_printer_get, &r, "v\0\xff\n");
    s.ctl.values_only = false;
    s.ctl.hex = true;
    EXPECT(&s, CTL_SIMPLE, &ctl_printer_get, &r, "\\x6b\\x22\n\\x76\\x00\\xff\n");
    s.ctl.hex = false;
    EXPECT(&s, CTL_JSON, &ctl_printer_get, &r,
           "{\"header\":{\"cluster_id\":12071,\"member_id\":18446744073709551615,\"revision\":5,"
           "\"raft_term\":2},\"kvs\":[{\"key\":\"ayI=\",\"create_revision\":3,"
           "\"mod_revision\":4,\"version\":2,\"value\":\"dgD/\",\"lease\":31}],\"more\":true,"
           "\"count\":9}\n");
    EXPECT(&s, CTL_FIELDS, &ctl_printer_get, &r,
           "\"ClusterID\" : 12071\n\"MemberID\" : 18446744073709551615\n\"Revision\" : 5\n"
           "\"RaftTerm\" : 2\n\"Key\" : \"k\\\"\"\n\"CreateRevision\" : 3\n"
           "\"ModRevision\" : 4\n\"Version\" : 2\n\"Value\" : \"v\\x00\\xff\"\n"
           "\"Lease\" : 31\n\"More\" : true\n\"Count\" : 9\n");
    sink_close(&s);
}

Test(show, rejects_an_unsupported_format)
{
    struct ctl_error error;
    const struct ctl ctl = { .format = CTL_TABLE };
    cr_assert_not(ctl_printer_check(&ctl, &ctl_printer_get, &error));
    cr_assert_str_eq(error.cause.message, "table not supported as output format");
    cr_assert_eq(error.code, CTL_EXIT_BAD_FEATURE);
}

Test(show, json_omits_zero_values)
{
    struct sink s;
    Etcdserverpb__RangeResponse range = ETCDSERVERPB__RANGE_RESPONSE__INIT;
    Etcdserverpb__DeleteRangeResponse del = ETCDSERVERPB__DELETE_RANGE_RESPONSE__INIT;
    sink_open(&s);
    EXPECT(&s, CTL_JSON, &ctl_printer_get, &range, "{}\n");
    EXPECT(&s, CTL_JSON, &ctl_printer_del, &del, "{}\n");
    EXPECT(&s, CTL_SIMPLE, &ctl_printer_del, &del, "0\n");
    sink_close(&s);
}

Test(show, prints_previous_values_of_put_and_del)
{
    struct sink s;
    Etcdserverpb__PutResponse put = ETCDSERVERPB__PUT_RESPONSE__INIT;
    Etcdserverpb__DeleteRangeResponse del = ETCDSERVERPB__DELETE_RANGE_RESPONSE__INIT;
    fixtures_init();
    put.prev_kv = &pair;
    del.deleted = 1;
    del.prev_kvs = pairs;
    del.n_prev_kvs = 1;
    sink_open(&s);
    EXPECT(&s, CTL_SIMPLE, &ctl_printer_put, &put, "OK\nk\"\nv\0\xff\n");
    EXPECT(&s, CTL_SIMPLE, &ctl_printer_del, &del, "1\nk\"\nv\0\xff\n");
    EXPECT(&s, CTL_JSON, &ctl_printer_put, &put,
           "{\"prev_kv\":{\"key\":\"ayI=\",\"create_revision\":3,\"mod_revision\":4,"
           "\"version\":2,\"value\":\"dgD/\",\"lease\":31}}\n");
    s.ctl.hex = true;
    EXPECT(&s, CTL_FIELDS, &ctl_printer_del, &del,
           "\"ClusterID\" : 0\n\"MemberID\" : 0\n\"RaftTerm\" : 0\n"
           "\"Deleted\" : 1\n\"PrevKey\" : \"k\\\"\"\n\"PrevCreateRevision\" : 3\n"
           "\"PrevModRevision\" : 4\n\"PrevVersion\" : 2\n\"PrevValue\" : \"v\\x00\\xff\"\n"
           "\"PrevLease\" : 000000000000001f\n");
    sink_close(&s);
}

Test(show, prints_a_transaction)
{
    struct sink s;
    Etcdserverpb__PutResponse put = ETCDSERVERPB__PUT_RESPONSE__INIT;
    Etcdserverpb__RangeResponse range = ETCDSERVERPB__RANGE_RESPONSE__INIT;
    Etcdserverpb__ResponseOp ops[] = { ETCDSERVERPB__RESPONSE_OP__INIT,
                                       ETCDSERVERPB__RESPONSE_OP__INIT };
    Etcdserverpb__ResponseOp *pointers[] = { &ops[0], &ops[1] };
    Etcdserverpb__TxnResponse r = ETCDSERVERPB__TXN_RESPONSE__INIT;
    fixtures_init();
    ops[0].response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_PUT;
    ops[0].response_put = &put;
    ops[1].response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE;
    ops[1].response_range = &range;
    range.kvs = pairs;
    range.n_kvs = 1;
    r.succeeded = true;
    r.responses = pointers;
    r.n_responses = 2;
    sink_open(&s);
    EXPECT(&s, CTL_SIMPLE, &ctl_printer_txn, &r, "SUCCESS\n\nOK\n\nk\"\nv\0\xff\n");
    r.n_responses = 1;
    EXPECT(&s, CTL_JSON, &ctl_printer_txn, &r,
           "{\"succeeded\":true,\"responses\":[{\"Response\":{\"response_put\":{}}}]}\n");
    r.n_responses = 0;
    r.succeeded = false;
    EXPECT(&s, CTL_SIMPLE, &ctl_printer_txn, &r, "FAILURE\n");
    sink_close(&s);
}

Test(show, prints_hexadecimal_ids_in_json)
{
    struct sink s;
    char *clients[] = { (char[]){ "http://c:1" }, (char[]){ "http://c:2" } };
    Etcdserverpb__Member member = ETCDSERVERPB__MEMBER__INIT;
    Etcdserverpb__Member *members[] = { &member };
    Etcdserverpb__MemberListResponse r = ETCDSERVERPB__MEMBER_LIST_RESPONSE__INIT;
    fixtures_init();
    header.revision = 0;
    member.id = 0xabc;
    member.clienturls = clients;
    member.n_clienturls = 2;
    r.header = &header;
    r.members = members;
    r.n_members = 1;
    sink_open(&s);
    s.ctl.hex = true;
    ctl_show_json_ids(&s.ctl, &r);
    static const char expected[] =
        "{\"header\":{\"cluster_id\":\"2f27\",\"member_id\":\"ffffffffffffffff\",\"raft_term\":2},"
        "\"members\":[{\"ID\":\"abc\",\"clientURLs\":[\"http://c:1\",\"http://c:2\"]}]}\n";
    expect(&s, expected, sizeof expected - 1);
    sink_close(&s);
}

Test(show, prints_rows_as_text_and_as_a_table)
{
    static const char *const headings[] = { "ID", "NAME" };
    static const char simple[] = "abc, \xc3\xbc\n";
    static const char table[] = "┌─────┬──────┐\n"
                                "│ ID  │ NAME │\n"
                                "├─────┼──────┤\n"
                                "│ abc │    \xc3\xbc │\n"
                                "└─────┴──────┘\n";
    static const char no_rows[] = "┌────┬──────┐\n"
                                  "│ ID │ NAME │\n"
                                  "└────┴──────┘\n";
    struct sink s;
    sink_open(&s);
    for (int i = 0; i < 2; i++) {
        struct ctl_rows rows = ctl_rows_make(headings, 2, 1);
        ctl_rows_set(&rows, 0, 0, "%x", 0xabc);
        ctl_rows_set(&rows, 0, 1, "\xc3\xbc");
        if (i == 0)
            ctl_rows_print_simple(s.ctl.out, rows);
        else
            ctl_rows_print_table(s.ctl.out, rows);
        expect(&s, i == 0 ? simple : table, i == 0 ? sizeof simple - 1 : sizeof table - 1);
    }
    ctl_rows_print_table(s.ctl.out, ctl_rows_make(headings, 2, 0));
    expect(&s, no_rows, sizeof no_rows - 1);
    sink_close(&s);
}
