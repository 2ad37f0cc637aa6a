/* Linked into the ThreadSanitizer build. The sanitizer's shadow memory leaves too little address
 * space for the terabytes that the store maps. */
#include <lmdb.h>

int __real_mdb_env_set_mapsize(MDB_env *env, size_t size);
int __wrap_mdb_env_set_mapsize(MDB_env *env, size_t size);

int __wrap_mdb_env_set_mapsize(MDB_env *env, size_t size)
{
    const size_t size_max = (size_t)16 << 30;
    return __real_mdb_env_set_mapsize(env, size < size_max ? size : size_max);
}
