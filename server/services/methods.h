/* methods.h: the table of all methods that clients can call. A new method needs a row in it and a
 * handler (handlers.h). */
#ifndef SERVER_SERVICES_METHODS_H
#define SERVER_SERVICES_METHODS_H

#include "server/api/method.h"

/* Returns the static method table, sorted by gRPC path (strcmp). */
const struct api_method *service_methods(size_t *ret_count);

#endif
