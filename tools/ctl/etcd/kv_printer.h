/* kv_printer.h: output formats for key-value pairs and the responses of the KV service. */
#ifndef TOOLS_CTL_ETCD_KV_PRINTER_H
#define TOOLS_CTL_ETCD_KV_PRINTER_H

#include "tools/ctl/cli/show.h"

extern const struct ctl_printer ctl_printer_put; /* PutResponse */
extern const struct ctl_printer ctl_printer_get; /* RangeResponse */
extern const struct ctl_printer ctl_printer_del; /* DeleteRangeResponse */
extern const struct ctl_printer ctl_printer_txn; /* TxnResponse */

/* Prints the key and the value, each on its own line. */
void ctl_print_kv(const struct ctl *ctl, const Mvccpb__KeyValue *kv);

/* Prints fields such as "PrevKey" : "a". `prefix` is "" or "Prev". */
void ctl_field_kv(const struct ctl *ctl, const char *prefix, const Mvccpb__KeyValue *kv);

#endif
