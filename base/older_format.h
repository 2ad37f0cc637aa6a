/* older_format.h: how to refuse data in a format that is no longer read
 * (docs/internals/formats.md). tools/ctl/convert has the only code that reads any. */
#ifndef BASE_OLDER_FORMAT_H
#define BASE_OLDER_FORMAT_H

/* Follows the name of the data: "the store " OLDER_FORMAT_TEXT. */
#define OLDER_FORMAT_TEXT                                                                         \
    "was written by an older version, in a format that this one does not read; stop the "         \
    "cluster, and convert the data of 1.0.0-rc.1 with `holdfastctl convert`. For the steps, and " \
    "for earlier versions, see CHANGELOG.md#upgrading-from-100-rc1"

#endif
