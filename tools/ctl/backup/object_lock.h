/* object_lock.h: tells people whether an intruder on a member could remove the backup. */
#ifndef TOOLS_CTL_BACKUP_OBJECT_LOCK_H
#define TOOLS_CTL_BACKUP_OBJECT_LOCK_H

#include <stdio.h>

struct repository;

void lock_print(struct repository *repository, FILE *out);

#endif
