/* backup_keys.h: loads --backup-keys and checks that it has the keys that the node's role needs.
 *
 *   member    the encryption and signing keys; it cannot read what it has written, unless it
 *             is given a decryption key for --force-new-cluster or --if-empty=restore
 *   fork      the recovery key, which decrypts the backup and verifies its signatures
 *   standby   both: it reads the archive, signs its promotion claim, and writes once promoted
 *
 * Has no side effects apart from reading the file. */
#ifndef SERVER_DAEMON_BACKUP_KEYS_H
#define SERVER_DAEMON_BACKUP_KEYS_H

#include "backup/format/keys.h"
#include "base/error.h"
#include "server/daemon/options.h"

/* Loads nothing if the flag is unset. On failure, returns false with the cause and a hint. */
bool backup_keys_load(struct backup_keys *keys, const struct options *flags, struct error *error)
    MUST_USE;

#endif
