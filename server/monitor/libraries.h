/* libraries.h: the versions of third-party libraries, for `--version` and the metrics.
 *
 * A static release lists every library as its SBOM does, with Debian's revision, which identifies
 * backported fixes. Any other build lists llhttp, which may be compiled in, and the versions
 * that the main shared libraries report at run time.
 *
 * Thread: any. Nothing is allocated, and nothing fails. */
#ifndef SERVER_MONITOR_LIBRARIES_H
#define SERVER_MONITOR_LIBRARIES_H

#include <stdio.h>

/* The strings are valid during the call. */
typedef void library_print_fn(FILE *out, const char *name, const char *version);

void libraries_print(FILE *out, library_print_fn *print);

#endif
