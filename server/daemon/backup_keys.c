#include "server/daemon/backup_keys.h"

#include <stdio.h>

bool backup_keys_load(struct backup_keys *keys, const struct options *flags,
                      char detail[BACKUP_KEYS_DETAIL_BYTES])
{
    const char *path = flags->backup_keys;
    bool is_standby = flags->standby_of[0] != '\0';
    bool reads = is_standby || flags->fork_of[0] != '\0';
    bool writes = flags->backup_repositories.count > 0;
    char why[KEYS_DETAIL_BYTES];
    if (path[0] == '\0')
        return true;
    if (!keys_read(keys, path, why))
        snprintf(detail, BACKUP_KEYS_DETAIL_BYTES, "--backup-keys: %s", why);
    else if (!writes && !reads)
        snprintf(detail, BACKUP_KEYS_DETAIL_BYTES, "--backup-keys needs --backup-repository");
    else if (keys->identity_count > 0 && !reads)
        snprintf(detail, BACKUP_KEYS_DETAIL_BYTES,
                 "%.200s has a key that opens the backup; members only need the file that "
                 "`holdfastctl backup init` makes for them",
                 path);
    else if (reads && keys->recipient_count > 0 && keys->identity_count == 0)
        snprintf(detail, BACKUP_KEYS_DETAIL_BYTES,
                 "%.200s lacks the recovery key, or another one that opens the backup; a standby "
                 "takes the file of `holdfastctl backup init --standby-keys`",
                 path);
    else if (is_standby && (!keys->can_sign || keys->recipient_count == 0))
        snprintf(detail, BACKUP_KEYS_DETAIL_BYTES,
                 "%.200s lacks the keys that encrypt and sign the backup, which a standby writes "
                 "once it is promoted; name the file of `holdfastctl backup init --standby-keys`, "
                 "or one with all keys: cat recovery.key members.keys",
                 path);
    else if (writes && (!keys->can_sign || keys->recipient_count == 0))
        snprintf(detail, BACKUP_KEYS_DETAIL_BYTES,
                 "%.200s lacks the keys that encrypt and sign the backup; use the file that "
                 "`holdfastctl backup init` makes for members",
                 path);
    else if (!keys_can_verify(keys))
        snprintf(detail, BACKUP_KEYS_DETAIL_BYTES,
                 "%.200s has no signer, so a forged backup would not be detected: add the recovery "
                 "key's line \"# holdfast1…\"",
                 path);
    else
        return true;
    return false;
}
