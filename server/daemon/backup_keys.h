/* backup_keys.h: --backup-keys: which keys of the backup a member needs.
 *
 *   a member              those that encrypt and sign: it cannot read what it has written
 *   a fork                the recovery key, which opens it and checks its signatures
 *   a standby             both: it reads the archive, signs its claim, and writes once promoted
 *
 * Pure, but for reading the file. */
#ifndef SERVER_DAEMON_BACKUP_KEYS_H
#define SERVER_DAEMON_BACKUP_KEYS_H

#include "base/error.h"
#include "server/backup/format/keys.h"
#include "server/daemon/options.h"

/* Without the flag there are none. False: the error says what is wrong, and what to do. */
bool backup_keys_load(struct backup_keys *keys, const struct options *flags, struct error *error)
    MUST_USE;

#endif
