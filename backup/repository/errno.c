#include <errno.h>

#include "backup/repository/kind.h"

enum repository_err repository_err_of_errno(int number)
{
    switch (number) {
    case ENOENT:
    case ENOTDIR:
    case EISDIR:
        return REPOSITORY_E_ABSENT;
    case EEXIST:
        return REPOSITORY_E_EXISTS;
    case EACCES:
    case EPERM:
    case EROFS:
        return REPOSITORY_E_DENIED;
    case ENOSPC:
    case EDQUOT:
        return REPOSITORY_E_FULL;
    case EWOULDBLOCK: /* a file server holds a lease on the file */
    case ESTALE:
    case ENOTCONN:
    case ETIMEDOUT:
    case EHOSTDOWN:
    case EHOSTUNREACH:
        return REPOSITORY_E_UNAVAILABLE;
    case ENOMEM:
        return REPOSITORY_E_NOMEM;
    default:
        return REPOSITORY_E_IO;
    }
}
