/* Any bytes as a bucket policy.  It is rejected with a reason, or it can be evaluated. */
#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>

#include "gateway/s3/auth/policy.h"
#include "needle/check.h"
#include "needle/err.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(0x0a010203)};
    const struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    const struct policy_request requests[] = {
        {NULL, "s3:GetObject", "photos", "public/\xc3\xa4.jpg", NULL, (const struct sockaddr *)&v4, false},
        {"ann", "s3:ListBucket", "photos", "", "home/\x80\xc3", (const struct sockaddr *)&v6, true},
    };
    char why[POLICY_WHY_MAX] = "";
    struct policy *p = NULL;

    int rc = policy_parse(bytes_of(data, size), "photos", &p, why);
    CHECK(rc == 0 ? p != NULL && memchr(data, '\0', size) == NULL : rc == DFS_EINVAL && p == NULL && why[0] != '\0');
    for (size_t i = 0; rc == 0 && i < ARRAY_LEN(requests); i++)
        policy_evaluate(p, &requests[i]);
    policy_free(p);
    return 0;
}
