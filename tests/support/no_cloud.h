/* no_cloud.h: keeps a test that lacks credentials away from the real clouds, and from the logins of
 * the developer who runs it. */
#ifndef TESTS_SUPPORT_NO_CLOUD_H
#define TESTS_SUPPORT_NO_CLOUD_H

#include <stdlib.h>

/* Empties the environment, and points every metadata service at a closed port on loopback, as
 * well as the proxy for HTTPS, through which any request for a cloud's own host name would go. */
static inline void no_cloud_environment(void)
{
    clearenv();
    setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://127.0.0.1:1", 1);
    setenv("AZURE_POD_IDENTITY_AUTHORITY_HOST", "http://127.0.0.1:1", 1);
    setenv("GCE_METADATA_HOST", "127.0.0.1:1", 1);
    setenv("https_proxy", "http://127.0.0.1:1", 1);
}

#endif
