/* keyring_owner.h: reads the operator's keys for an encrypted data directory.
 *
 * They are text: each line has 32 bytes as 64 hexadecimal digits. The first is the current key. The
 * others are older ones, which are still needed until each member has started with the new one.
 *
 *   file:PATH           a file
 *   command:COMMAND     what the command writes, such as a client of a key store; by /bin/sh
 *   credential:NAME     a credential of the systemd service
 *
 * Blocking: before the loop runs. */
#ifndef STORAGE_DISK_KEYRING_OWNER_H
#define STORAGE_DISK_KEYRING_OWNER_H

#include "base/error.h"
#include "storage/disk/keyring.h"

/* False: `error` says what is wrong. It never contains a key. */
bool keyring_owner_read(const char *source, struct keyring_owner *ret_owner, struct error *error)
    MUST_USE;

#endif
