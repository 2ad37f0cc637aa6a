#include "tools/ctl/cli/discovery.h"

#include "rpc/wire/srv.h"

bool ctl_discovery_choose(struct ctl *ctl, struct ctl_error *ret_error)
{
    static struct srv_record records[SRV_RECORDS_MAX];
    static char urls[SRV_RECORDS_MAX][SRV_URL_BYTES_MAX];
    const struct ctl_args *args = &ctl->args;
    const struct srv_query query = {
        .service = "etcd-client",
        .name = ctl_flag_text(args, &ctl_discovery_srv_name_flag),
        .domain = ctl_flag_text(args, &ctl_discovery_srv_flag),
    };
    const char *why;
    if (query.domain[0] == '\0')
        return true;
    size_t found = srv_lookup(&query, records, &why);
    size_t count = 0;
    for (size_t i = 0; i < found; i++) {
        if (!records[i].is_tls && !ctl_flag_bool(args, &ctl_insecure_discovery_flag))
            continue;
        srv_url(&records[i], urls[count]);
        ctl->args.endpoints[count] = slice_of_text(urls[count]);
        count++;
    }
    ctl->args.endpoint_count = count;
    return count > 0 || ctl_fail(ret_error, CTL_EXIT_ERROR,
                                 "--discovery-srv: no usable etcd-client SRV records for %s: %s",
                                 query.domain, found > 0 ? "none of the servers uses TLS" : why);
}
