/* Puts a key with libholdfast, and reads it back.
 *
 *   cc -o hello hello.c $(pkg-config --cflags --libs holdfast) */
#include <holdfast.h>
#include <stdio.h>

int main(void)
{
    struct holdfast *h;
    struct holdfast_result *r = nullptr;
    /* Without options, it reads ETCDCTL_ENDPOINTS, ETCDCTL_CACERT, ETCDCTL_USER and so on. */
    enum holdfast_status status = holdfast_open(nullptr, &h);
    if (status == HOLDFAST_OK)
        status = holdfast_put(h, holdfast_text("app/greeting"), holdfast_text("hello"), 0, nullptr);
    if (status == HOLDFAST_OK)
        status = holdfast_get(h, holdfast_key("app/greeting"), &r);
    if (status != HOLDFAST_OK)
        fprintf(stderr, "%s\n", holdfast_error(h));
    else if (r->kv_count > 0)
        puts(r->kvs[0].value.data);
    holdfast_result_free(r);
    holdfast_close(h);
    return status != HOLDFAST_OK;
}
