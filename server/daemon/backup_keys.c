#include "server/daemon/backup_keys.h"

/* Whether the keys decrypt what they encrypt. This needs no repository. */
static bool can_decrypt(const struct backup_keys *keys)
{
    struct age_recipient own;
    for (size_t i = 0; i < keys->identity_count; i++) {
        if (!age_identity_recipient(&keys->identities[i], &own))
            continue;
        for (size_t k = 0; k < keys->recipient_count; k++)
            if (memcmp(own.key, keys->recipients[k].key, sizeof own.key) == 0)
                return true;
    }
    return false;
}

bool backup_keys_load(struct backup_keys *keys, const struct options *flags, struct error *error)
{
    const char *path = flags->backup_keys;
    bool is_standby = flags->standby_of[0] != '\0';
    bool reads = is_standby || flags->fork_of[0] != '\0';
    bool writes = flags->backup_repositories.count > 0 || flags->witness[0] != '\0';
    if (path[0] == '\0')
        return true;
    if (!keys_read(keys, path, error))
        error_wrap(error, "--backup-keys");
    else if (!writes && !reads)
        error_set(error, "--backup-keys requires --backup-repository or --witness");
    else if (keys->identity_count > 0 && !reads && !flags->force_new_cluster &&
             flags->if_empty != IF_EMPTY_RESTORE)
        error_set(error,
                  "%.200s contains a key that decrypts the backup; members need only the file that "
                  "`holdfastctl backup init` creates for them",
                  path);
    else if (reads && keys->recipient_count > 0 && keys->identity_count == 0)
        error_set(error,
                  "%.200s lacks the recovery key or another decryption key; for a standby, use the "
                  "file from `holdfastctl backup init --standby-keys`",
                  path);
    else if (is_standby && (!keys->can_sign || keys->recipient_count == 0))
        error_set(error,
                  "%.200s lacks the encryption and signing keys, which a standby needs once it is "
                  "promoted; use the file from `holdfastctl backup init --standby-keys`, or "
                  "combine all keys: cat recovery.key members.keys",
                  path);
    else if (writes && (!keys->can_sign || keys->recipient_count == 0))
        error_set(error,
                  "%.200s lacks the keys that encrypt and sign the backup; use the file that "
                  "`holdfastctl backup init` creates for members",
                  path);
    else if (flags->if_empty == IF_EMPTY_RESTORE && !can_decrypt(keys))
        error_set(
            error,
            "%.200s lacks a key that decrypts the backup, which --if-empty=restore needs; use "
            "the file from `holdfastctl backup init --standby-keys`",
            path);
    else if (!keys_can_verify(keys))
        error_set(
            error,
            "%.200s has no signer, so a forged backup would not be detected: add the recovery "
            "key's line \"# holdfast1…\"",
            path);
    else
        return true;
    return false;
}
