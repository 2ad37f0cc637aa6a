#include "storage/store/lock_file.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/shortage.h"

/* LMDB does not expose the address. This goes by the name, because inode numbers are not unique
 * across file systems, and replacing another mapping would be fatal. */
static bool map_find(const char *name, void **ret_address, size_t *ret_size)
{
    struct shortage shortage = { 0 };
    FILE *list;
    do
        list = fopen("/proc/self/maps", "re");
    while (list == NULL && shortage_wait(&shortage, errno));
    if (list == NULL)
        return false;
    bool found = false;
    char line[PATH_MAX + 128];
    while (!found && fgets(line, sizeof line, list) != NULL) {
        uintptr_t start, end;
        int at = 0;
        line[strcspn(line, "\n")] = '\0';
        int n = sscanf(line, "%" SCNxPTR "-%" SCNxPTR " rw-s %*s %*s %*s %n", &start, &end, &at);
        found = n == 2 && at > 0 && strcmp(line + at, name) == 0;
        if (found) {
            *ret_address = (void *)start;
            *ret_size = end - start;
        }
    }
    IGNORE(fclose(list), "it was only read");
    return found;
}

int store_lock_file_detach(const char *path)
{
    char given[PATH_MAX], name[PATH_MAX];
    void *address;
    size_t size;
    if (snprintf(given, sizeof given, "%s-lock", path) >= PATH_MAX || !realpath(given, name) ||
        !map_find(name, &address, &size))
        return 0;
    void *copy = malloc(size);
    if (copy == NULL)
        return ENOMEM;
    memcpy(copy, address, size);
    int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED;
    int code = mmap(address, size, PROT_READ | PROT_WRITE, flags, -1, 0) == MAP_FAILED ? errno : 0;
    if (code == 0)
        memcpy(address, copy, size);
    free(copy);
    return code;
}
