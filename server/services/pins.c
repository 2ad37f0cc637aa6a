#include "server/services/pins.h"

#include "base/log.h"

static const char applied_text[] =
    "holdfast: the transaction was applied, but its reads were aborted: the disk is nearly full";

void pins_end_views(struct services *s)
{
    uint32_t count = pins_end_lease_checks(s);
    /* An aborted read leaves the list. A client would repeat a write that it takes for refused. */
    for (; !list_is_empty(&s->api.reads_running); count++) {
        struct long_read *read = LIST_ENTRY(s->api.reads_running.next, struct long_read, link);
        if (read->is_applied)
            api_call_abort_unknown(read->call, applied_text);
        else
            api_call_abort(read->call, ETCD_E_NO_SPACE);
    }
    s->api.low_disk_aborts += count;
    if (count > 0)
        LOG_WARNF("the disk is nearly full: aborted long reads that kept space from being reused",
                  log_number("count", count));
}
