#include "client/methods.h"

#include "auth.pb-c.h"
#include "lease.pb-c.h"
#include "rpc.pb-c.h"
#include "watch.pb-c.h"

CLIENT_CORE_METHODS(CLIENT_METHOD_DEFINE)
