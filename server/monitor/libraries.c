#include "server/monitor/libraries.h"

#ifdef HOLDFAST_STATIC

#include <holdfast_libraries.h> /* written by tools/release/sysroot */

void libraries_print(FILE *out, library_print_fn *print)
{
    static const char *const rows[][2] = { HOLDFAST_LIBRARIES };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        print(out, rows[i][0], rows[i][1]);
}

#else

#ifdef __GLIBC__
#include <gnu/libc-version.h>
#endif
#include <openssl/crypto.h>
#include <protobuf-c/protobuf-c.h>
#include <zlib.h>
#include <zstd.h>

#include "rpc/http/http1.h"
#include "rpc/http/http2.h"

void libraries_print(FILE *out, library_print_fn *print)
{
#ifdef __GLIBC__
    print(out, "glibc", gnu_get_libc_version());
#endif
    print(out, "llhttp", http1_llhttp_version);
    print(out, "nghttp2", http2_nghttp2_version());
    print(out, "openssl", OpenSSL_version(OPENSSL_VERSION_STRING));
    print(out, "protobuf-c", protobuf_c_version());
    print(out, "zlib", zlibVersion());
    print(out, "zstd", ZSTD_versionString());
}

#endif
