/* object_lock.h: reports whether object lock protects the backup from a compromised member. */
#ifndef TOOLS_CTL_BACKUP_OBJECT_LOCK_H
#define TOOLS_CTL_BACKUP_OBJECT_LOCK_H

struct output;
struct repository;

void object_lock_print(struct repository *repository, struct output *o);

#endif
