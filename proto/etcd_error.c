#include "proto/etcd_error.h"

static const struct {
    enum grpc_status status;
    const char *text;
} errors[] = {
#define ETCD_ROW(name, code, text) [name] = { code, text },
    ETCD_ERRORS(ETCD_ROW)
#undef ETCD_ROW
};

const char *etcd_error_text(enum etcd_error error)
{
    return errors[error].text;
}

enum grpc_status etcd_error_status(enum etcd_error error)
{
    return errors[error].status;
}

enum etcd_error etcd_error_of_text(struct slice text)
{
    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++)
        if (slice_is_text(text, errors[i].text))
            return (enum etcd_error)i;
    /* This one goes on to name its prefix. */
    return slice_has_prefix(text, slice_of_text(errors[ETCD_E_QUOTA].text)) ? ETCD_E_QUOTA
                                                                            : ETCD_E_UNHEALTHY;
}
