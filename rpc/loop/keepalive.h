/* keepalive.h: the TCP keepalive settings of every connection.
 *
 * NATs and firewalls silently drop a connection that has been idle for minutes, and most clients
 * send no pings. TCP keepalive prevents that (L2), and detects a dead host after two minutes. */
#ifndef RPC_LOOP_KEEPALIVE_H
#define RPC_LOOP_KEEPALIVE_H

enum { KEEPALIVE_IDLE_S = 30, KEEPALIVE_INTERVAL_S = 10, KEEPALIVE_PROBES = 9 };

#endif
