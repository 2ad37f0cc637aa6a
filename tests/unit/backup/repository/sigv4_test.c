/* Uses the example signatures that AWS publishes for S3 ("Signature Calculations for the
 * Authorization Header"), and one case from its generic SigV4 test suite. */
#include "backup/repository/sigv4.h"

#include <criterion/criterion.h>

#define EMPTY "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
#define HOST  "host:examplebucket.s3.amazonaws.com"
#define DATE  "x-amz-date:20130524T000000Z"

static const struct {
    const char *what, *method, *path, *query, *headers[6], *body_hash, *signature;
} rows[] = {
    { "get an object",
      "GET",
      "/test.txt",
      "",
      { HOST, "range:bytes=0-9", "x-amz-content-sha256:" EMPTY, DATE },
      EMPTY,
      "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41" },
    { "put an object",
      "PUT",
      "/test%24file.text",
      "",
      { "date:Fri, 24 May 2013 00:00:00 GMT", HOST,
        "x-amz-content-sha256:44ce7dd67c959e0d3524ffac1771dfbba87d2b6b4b4e99e42034a8b803f8b072",
        DATE, "x-amz-storage-class:REDUCED_REDUNDANCY" },
      "44ce7dd67c959e0d3524ffac1771dfbba87d2b6b4b4e99e42034a8b803f8b072",
      "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd" },
    { "a query without a value",
      "GET",
      "/",
      "lifecycle=",
      { HOST, "x-amz-content-sha256:" EMPTY, DATE },
      EMPTY,
      "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543" },
    { "list objects",
      "GET",
      "/",
      "max-keys=2&prefix=J",
      { HOST, "x-amz-content-sha256:" EMPTY, DATE },
      EMPTY,
      "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7" },
};

Test(sigv4, reproduces_the_signatures_that_aws_publishes)
{
    const struct sigv4_signer signer = { .key_id = "AKIAIOSFODNN7EXAMPLE",
                                         .secret = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
                                         .region = "us-east-1",
                                         .service = "s3",
                                         .time = "20130524T000000Z" };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char authorization[SIGV4_AUTHORIZATION_BYTES];
        struct sigv4_request request = { .method = rows[i].method,
                                         .path = rows[i].path,
                                         .query = rows[i].query,
                                         .headers = rows[i].headers,
                                         .body_hash = rows[i].body_hash };
        while (request.header_count < 6 && rows[i].headers[request.header_count] != NULL)
            request.header_count++;
        cr_assert(sigv4_sign(&request, &signer, authorization));
        const char *signature = strstr(authorization, "Signature=");
        cr_assert_not_null(signature);
        cr_assert_str_eq(signature + strlen("Signature="), rows[i].signature, "%s", rows[i].what);
    }
}

Test(sigv4, names_the_key_its_scope_and_the_headers)
{
    const char *const headers[] = { "host:example.amazonaws.com", "x-amz-date:20150830T123600Z" };
    const struct sigv4_request request = { .method = "GET",
                                           .path = "/",
                                           .query = "",
                                           .headers = headers,
                                           .header_count = 2,
                                           .body_hash = EMPTY };
    const struct sigv4_signer signer = { .key_id = "AKIDEXAMPLE",
                                         .secret = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY",
                                         .region = "us-east-1",
                                         .service = "service",
                                         .time = "20150830T123600Z" };
    char authorization[SIGV4_AUTHORIZATION_BYTES];
    cr_assert(sigv4_sign(&request, &signer, authorization));
    cr_assert_str_eq(authorization,
                     "AWS4-HMAC-SHA256 "
                     "Credential=AKIDEXAMPLE/20150830/us-east-1/service/aws4_request,"
                     "SignedHeaders=host;x-amz-date,"
                     "Signature=5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31");
}

Test(sigv4, refuses_a_secret_that_is_too_long)
{
    char secret[300], authorization[SIGV4_AUTHORIZATION_BYTES];
    memset(secret, 'x', sizeof secret - 1);
    secret[sizeof secret - 1] = '\0';
    const struct sigv4_signer signer = { "id", secret, "r", "s3", "20150830T123600Z" };
    const struct sigv4_request request = { "GET", "/", "", NULL, 0, EMPTY };
    cr_assert_not(sigv4_sign(&request, &signer, authorization));
}
