/* Criterion initialises libgit2, for its diffs, in the process of every test. Debian's libgit2 then
 * parses all of the system's CA certificates with Mbed TLS, which takes longer than most tests do.
 * Nothing uses them, so this definition takes the place of that library's. */

int mbedtls_x509_crt_parse_file(void *chain, const char *path);

int mbedtls_x509_crt_parse_file(void *chain, const char *path)
{
    (void)chain;
    (void)path;
    return 0;
}
