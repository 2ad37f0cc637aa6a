/* registration.h: the object with which a running cluster tells its future blank members that it
 * exists (server/cluster/blank.h).
 *
 * If one of two sites loses its disks, the other continues with the witness's vote. A broken link
 * may hide that site, so the witness's repository is the only place where the blank members can
 * find out that they must not bootstrap. Each member writes one, named after its peer URLs and the
 * token, since the rest of
 * --initial-cluster may change. A blank member looks for those of all listed members. It is not
 * signed, since a forged one can only make them wait.
 *
 * Thread: that of the repository handle; blocking.
 * Errors: false, with a message in `error`. */
#ifndef SERVER_WITNESS_REGISTRATION_H
#define SERVER_WITNESS_REGISTRATION_H

#include "backup/repository/repository.h"
#include "rpc/peer/peer.h"

/* Replaces any earlier registration. */
bool witness_registration_put(struct repository *r, uint64_t address_id,
                              struct peer_history history, struct error *error) MUST_USE;

/* The ID is 0 if there is no registration. */
bool witness_registration_get(struct repository *r, uint64_t address_id,
                              struct peer_history *ret_history, struct error *error) MUST_USE;

#endif
