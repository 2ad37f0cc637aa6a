/* suspend.h: suspension, with which a leader makes clients wait while it cannot be sure that its
 * cluster may serve them. Unlike a fence, it is local to the leader and temporary.
 *
 * A suspended leader proposes no write (machine_is_write), confirms no ReadIndex for a client or a
 * follower, and neither renews nor expires leases. Clients wait and time out as they do without a
 * leader. Other commands, membership changes, leadership transfers and the leader's own reads with
 * `ignores_suspension` proceed.
 *
 * While a function is set, a new leader also makes clients wait until it has applied the first
 * entry of its term, so the function may rely on the applied state.
 *
 * Owner:    the caller, which removes the function before it frees `owner`. When a suspension ends,
 *           it must cause a turn (io_wake_at), in which the waiting requests proceed.
 * Thread:   the event loop. The function is called at every use, so it must be cheap.
 * Bounds:   those of pending requests. */
#ifndef SERVER_NODE_SUSPEND_H
#define SERVER_NODE_SUSPEND_H

struct node;

/* Returns why clients must wait, as static text or text of the owner, or NULL. */
typedef const char *node_suspend_fn(void *owner);

/* Sets the node's only function. NULL removes it. */
void node_suspend_when(struct node *node, node_suspend_fn *fn, void *owner);

/* Returns NULL unless this member is the leader and the function returns a reason. */
const char *node_suspension(const struct node *node);

#endif
