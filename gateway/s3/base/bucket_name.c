#include "gateway/s3/base/bucket_name.h"

#include <arpa/inet.h>
#include <string.h>

#include "gateway/s3/base/gateway.h"
#include "net/text/ascii.h"

bool s3_is_bucket_name(const char *name)
{
    size_t n = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789.-");
    struct in_addr address;

    if (name[n] != '\0' || n < 3 || n > S3_BUCKET_NAME_MAX || !ascii_is_alnum(name[0]) || !ascii_is_alnum(name[n - 1]))
        return false;
    return strstr(name, "..") == NULL && strstr(name, ".-") == NULL && strstr(name, "-.") == NULL &&
           inet_pton(AF_INET, name, &address) != 1;
}
