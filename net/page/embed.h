/* Hashes the styles and scripts of web pages, which are compiled into the program with #embed.  Any thread. */
#ifndef DFS_NET_PAGE_EMBED_H
#define DFS_NET_PAGE_EMBED_H

#include <sodium.h>
#include <string.h>

struct embedded_hash {
    char text[2 * crypto_hash_sha256_BYTES];
};

/* The SHA-256 in base64, with which a Content-Security-Policy allows an inline script or style. */
static inline struct embedded_hash embedded_hash(const unsigned char *content)
{
    unsigned char hash[crypto_hash_sha256_BYTES];
    struct embedded_hash out;

    crypto_hash_sha256(hash, content, strlen((const char *)content));
    sodium_bin2base64(out.text, sizeof out.text, hash, sizeof hash, sodium_base64_VARIANT_ORIGINAL);
    return out;
}

#endif
