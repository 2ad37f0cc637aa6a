/* local.h: recognizes a repository that would be lost together with this machine's disks.
 *
 * Thread: any; blocks, for as long as a network file system hangs. */
#ifndef BACKUP_REPOSITORY_LOCAL_H
#define BACKUP_REPOSITORY_LOCAL_H

/* Returns false if that is unknown, as for a file system that may have a server. */
bool repository_url_is_local(const char *url);

#endif
