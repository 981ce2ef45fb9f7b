#include "gateway/s3/base/credentials.h"

#include <string.h>

#include "net/sys/rand.h"

#define UPPER_AND_DIGITS "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

static void fill(char *out, size_t count, const char *alphabet)
{
    for (size_t i = 0; i < count; i++)
        out[i] = alphabet[rand_below((uint32_t)strlen(alphabet))];
    out[count] = '\0';
}

void s3_credentials_generate(struct s3_credentials *out)
{
    fill(out->id, S3_ID_CHARS, UPPER_AND_DIGITS);
    fill(out->secret, S3_SECRET_CHARS, UPPER_AND_DIGITS "abcdefghijklmnopqrstuvwxyz");
}
