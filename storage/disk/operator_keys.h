/* operator_keys.h: reads the operator's keys for an encrypted data directory.
 *
 * Each line holds a 32-byte key as 64 hexadecimal digits. The first is the current key. Any others
 * are older keys, needed until every member has started with the new one.
 *
 *   file:PATH           a file
 *   command:COMMAND     the output of a /bin/sh command, such as a KMS client
 *   credential:NAME     a credential of the systemd service
 *
 * Thread: blocking; call before the loop starts. */
#ifndef STORAGE_DISK_OPERATOR_KEYS_H
#define STORAGE_DISK_OPERATOR_KEYS_H

#include "base/error.h"
#include "storage/disk/keyring.h"

/* Returns false and sets `error` on failure. The message never contains a key. */
bool operator_keys_read(const char *source, struct operator_keys *ret_keks, struct error *error)
    MUST_USE;

/* Whether a failure to read this source may pass without a change to the configuration. */
bool operator_keys_can_retry(const char *source);

#endif
