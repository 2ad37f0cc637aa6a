#include "tools/ctl/etcd/kv_printer.h"

#include <inttypes.h>

#include "tools/ctl/cli/text.h"

static void print_bytes_line(const struct ctl *ctl, ProtobufCBinaryData bytes)
{
    if (ctl->hex)
        text_print_hex(ctl->out, slice_of_pb(bytes));
    else
        text_print(ctl->out, slice_of_pb(bytes));
    fputc('\n', ctl->out);
}

void ctl_print_kv(const struct ctl *ctl, const Mvccpb__KeyValue *kv)
{
    if (!ctl->values_only)
        print_bytes_line(ctl, kv->key);
    print_bytes_line(ctl, kv->value);
}

void ctl_field_kv(const struct ctl *ctl, const char *prefix, const Mvccpb__KeyValue *kv)
{
    fprintf(ctl->out, "\"%sKey\" : ", prefix);
    text_print_quoted(ctl->out, slice_of_pb(kv->key));
    fprintf(ctl->out, "\n\"%sCreateRevision\" : %" PRId64 "\n", prefix, kv->create_revision);
    fprintf(ctl->out, "\"%sModRevision\" : %" PRId64 "\n", prefix, kv->mod_revision);
    fprintf(ctl->out, "\"%sVersion\" : %" PRId64 "\n", prefix, kv->version);
    fprintf(ctl->out, "\"%sValue\" : ", prefix);
    text_print_quoted(ctl->out, slice_of_pb(kv->value));
    fprintf(ctl->out, "\n\"%sLease\" : ", prefix);
    fprintf(ctl->out, ctl->hex ? "%016" PRIx64 "\n" : "%" PRId64 "\n", kv->lease);
}

/* ---- put ---- */

static void put_simple(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__PutResponse *r = result;
    fputs("OK\n", ctl->out);
    if (r->prev_kv != NULL)
        ctl_print_kv(ctl, r->prev_kv);
}

static void put_fields(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__PutResponse *r = result;
    ctl_field_header(ctl, r->header);
    if (r->prev_kv != NULL)
        ctl_field_kv(ctl, "Prev", r->prev_kv);
}

const struct ctl_printer ctl_printer_put = CTL_MESSAGE_PRINTER(put_simple, put_fields);

/* ---- get ---- */

static void get_simple(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__RangeResponse *r = result;
    for (size_t i = 0; i < r->n_kvs; i++)
        ctl_print_kv(ctl, r->kvs[i]);
}

static void get_fields(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__RangeResponse *r = result;
    ctl_field_header(ctl, r->header);
    for (size_t i = 0; i < r->n_kvs; i++)
        ctl_field_kv(ctl, "", r->kvs[i]);
    ctl_field_bool(ctl, "More", r->more);
    ctl_field_i64(ctl, "Count", r->count);
}

const struct ctl_printer ctl_printer_get = CTL_MESSAGE_PRINTER(get_simple, get_fields);

/* ---- del ---- */

static void del_simple(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__DeleteRangeResponse *r = result;
    fprintf(ctl->out, "%" PRId64 "\n", r->deleted);
    for (size_t i = 0; i < r->n_prev_kvs; i++)
        ctl_print_kv(ctl, r->prev_kvs[i]);
}

static void del_fields(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__DeleteRangeResponse *r = result;
    ctl_field_header(ctl, r->header);
    ctl_field_i64(ctl, "Deleted", r->deleted);
    for (size_t i = 0; i < r->n_prev_kvs; i++)
        ctl_field_kv(ctl, "Prev", r->prev_kvs[i]);
}

const struct ctl_printer ctl_printer_del = CTL_MESSAGE_PRINTER(del_simple, del_fields);

/* ---- txn ---- */

/* Prints one operation's response as the corresponding command would. */
static void show_response(const struct ctl *ctl, const Etcdserverpb__ResponseOp *op)
{
    if (op->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE)
        ctl_show(ctl, &ctl_printer_get, op->response_range);
    else if (op->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_PUT)
        ctl_show(ctl, &ctl_printer_put, op->response_put);
    else if (op->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_DELETE_RANGE)
        ctl_show(ctl, &ctl_printer_del, op->response_delete_range);
    else if (op->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_TXN)
        ctl_show(ctl, &ctl_printer_txn, op->response_txn);
}

static void txn_simple(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__TxnResponse *r = result;
    fputs(r->succeeded ? "SUCCESS\n" : "FAILURE\n", ctl->out);
    for (size_t i = 0; i < r->n_responses; i++) {
        fputc('\n', ctl->out);
        show_response(ctl, r->responses[i]);
    }
}

static void txn_fields(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__TxnResponse *r = result;
    ctl_field_header(ctl, r->header);
    ctl_field_bool(ctl, "Succeeded", r->succeeded);
    for (size_t i = 0; i < r->n_responses; i++)
        show_response(ctl, r->responses[i]);
}

const struct ctl_printer ctl_printer_txn = CTL_MESSAGE_PRINTER(txn_simple, txn_fields);
