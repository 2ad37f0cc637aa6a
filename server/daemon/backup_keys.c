#include "server/daemon/backup_keys.h"

#include <stdio.h>

bool backup_keys_load(struct backup_keys *keys, const struct options *flags, struct error *error)
{
    const char *path = flags->backup_keys;
    bool is_standby = flags->standby_of[0] != '\0';
    bool reads = is_standby || flags->fork_of[0] != '\0';
    bool writes = flags->backup_repositories.count > 0;
    if (path[0] == '\0')
        return true;
    if (!keys_read(keys, path, error))
        error_wrap(error, "--backup-keys");
    else if (!writes && !reads)
        error_set(error, "--backup-keys needs --backup-repository");
    else if (keys->identity_count > 0 && !reads)
        error_set(error,
                  "%.200s has a key that opens the backup; members only need the file that "
                  "`holdfastctl backup init` makes for them",
                  path);
    else if (reads && keys->recipient_count > 0 && keys->identity_count == 0)
        error_set(error,
                  "%.200s lacks the recovery key, or another one that opens the backup; a standby "
                  "takes the file of `holdfastctl backup init --standby-keys`",
                  path);
    else if (is_standby && (!keys->can_sign || keys->recipient_count == 0))
        error_set(error,
                  "%.200s lacks the keys that encrypt and sign the backup, which a standby writes "
                  "once it is promoted; name the file of `holdfastctl backup init --standby-keys`, "
                  "or one with all keys: cat recovery.key members.keys",
                  path);
    else if (writes && (!keys->can_sign || keys->recipient_count == 0))
        error_set(error,
                  "%.200s lacks the keys that encrypt and sign the backup; use the file that "
                  "`holdfastctl backup init` makes for members",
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
