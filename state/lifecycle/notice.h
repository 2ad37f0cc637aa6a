/* notice.h: what every procedure that bumps the revision tells the operator. */
#ifndef STATE_LIFECYCLE_NOTICE_H
#define STATE_LIFECYCLE_NOTICE_H

static const char notice_restart_clients[] =
    "restart clients that do not recover from a compacted watch, such as etcd's gRPC resolver and "
    "flannel";

#endif
