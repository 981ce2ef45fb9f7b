/* MD5 by libcrypto's low-level calls.  Unlike EVP, they cannot fail, even where openssl.cnf allows only FIPS algorithms. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include "net/md5.h"

#include <sodium.h>

void md5_init(struct md5 *m)
{
    MD5_Init(&m->state);
}

void md5_update(struct md5 *m, struct bytes in)
{
    MD5_Update(&m->state, in.p, in.n);
}

void md5_final(struct md5 *m, uint8_t out[MD5_BYTES])
{
    MD5_Final(out, &m->state);
}

bool md5_from_base64(struct bytes text, uint8_t digest[MD5_BYTES])
{
    uint8_t bin[MD5_BYTES];
    size_t n;
    if (text.n != MD5_BASE64_BYTES ||
        sodium_base642bin(bin, sizeof bin, text.p, text.n, NULL, &n, NULL, sodium_base64_VARIANT_ORIGINAL) != 0 || n != sizeof bin)
        return false;
    memcpy(digest, bin, sizeof bin);
    return true;
}
