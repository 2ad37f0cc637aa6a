#include "tools/ctl/etcd/requests.h"

#include <stdlib.h>
#include <string.h>

#include "tools/ctl/cli/pager.h"

bool ctl_consistency_parse(struct slice text, bool *ret_serializable, struct ctl_error *ret_error)
{
    *ret_serializable = slice_is_text(text, "s");
    if (*ret_serializable || slice_is_text(text, "l"))
        return true;
    return ctl_fail(ret_error, CTL_EXIT_BAD_FEATURE, "unknown consistency flag \"%s\"",
                    (const char *)text.data);
}

/* If no key sorts after the prefix, the result is "\0", which means an unbounded range. */
bool ctl_range_parse(const struct ctl_args *args, bool prefix, bool from_key,
                     ProtobufCBinaryData *ret_key, ProtobufCBinaryData *ret_range_end,
                     uint8_t **ret_owned, struct ctl_error *ret_error)
{
    static const uint8_t lowest[1] = { 0 };
    const struct slice no_end = slice_of(lowest, 1);
    *ret_owned = NULL;
    if (prefix && from_key)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "`--prefix` and `--from-key` cannot be set at the same time, choose one");
    if (args->argument_count > 1 && (prefix || from_key))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "too many arguments, only accept one argument when `--prefix` or "
                        "`--from-key` is set");
    struct slice key = args->arguments[0];
    if (args->argument_count > 1) {
        *ret_range_end = pb_of_slice(args->arguments[1]);
    } else if (from_key || (prefix && key.size == 0)) {
        key = key.size == 0 ? no_end : key;
        *ret_range_end = pb_of_slice(no_end);
    } else if (prefix) {
        *ret_owned = malloc(key.size + 1);
        if (*ret_owned == NULL)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
        *ret_range_end = pb_of_slice(ctl_prefix_end(key, *ret_owned));
    }
    *ret_key = pb_of_slice(key);
    return true;
}
