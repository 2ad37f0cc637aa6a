#include "tools/ctl/cli/standby_method.h"

const struct client_method standby_method = {
    .path = "/holdfastpb.Operations/Standby",
    .response = &holdfastpb__standby_response__descriptor,
    .reads_only = true, /* idempotent */
};
