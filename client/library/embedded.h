/* embedded.h: included before every source file of libholdfast, many of which the server shares.
 * The process belongs to the application, so they must neither abort it nor write to its log. No
 * input can violate an assertion (I9), and holdfastctl runs the same code with them enabled. */
#ifndef CLIENT_LIBRARY_EMBEDDED_H
#define CLIENT_LIBRARY_EMBEDDED_H

#include "base/assert.h"

#undef ASSERT
#define ASSERT(e) ((void)(e))

#include "base/log.h"
#include "base/log_limit.h"

#define log_is_on(level)      false
#define log_limit_allows(...) false

#endif
