#include <criterion/criterion.h>
#include <string.h>

#include "server/services/methods.h"

Test(service_methods, rows_are_complete_and_sorted)
{
    size_t count;
    const struct api_method *m = service_methods(&count);
    cr_assert_gt(count, 0);
    for (size_t i = 0; i < count; i++) {
        cr_assert(m[i].handle, "%s", m[i].grpc_path);
        cr_assert(m[i].request && m[i].response, "%s", m[i].grpc_path);
        cr_assert_neq(m[i].traits & (API_USES_QUOTA | API_HANDLER_AUTH),
                      API_USES_QUOTA | API_HANDLER_AUTH, "%s", m[i].grpc_path);
        cr_assert(i == 0 || strcmp(m[i - 1].grpc_path, m[i].grpc_path) < 0, "%s", m[i].grpc_path);
        for (size_t j = 0; j < i && m[i].json_path; j++)
            cr_assert(!m[j].json_path || strcmp(m[j].json_path, m[i].json_path) != 0, "%s",
                      m[i].json_path);
    }
}
