/* The styles and scripts of web pages, which are compiled into the program.  Any thread. */
#ifndef DFS_NET_PAGE_EMBED_H
#define DFS_NET_PAGE_EMBED_H

#include <sodium.h>
#include <string.h>

/* Defines `name` as a string with the content of the files: EMBED(style, EMBEDDED("a.css") EMBEDDED("b.css")).  The Makefile names
 * these files too, because the compiler does not list them as needed. */
#define EMBED(name, files) \
    __asm__(".pushsection .rodata\n" #name ":\n" files ".byte 0\n.popsection"); \
    extern const char name[] __attribute__((visibility("hidden")))
#define EMBEDDED(path) ".incbin \"" path "\"\n"

struct embedded_hash {
    char text[2 * crypto_hash_sha256_BYTES];
};

/* The SHA-256 in base64, with which a Content-Security-Policy allows an inline script or style. */
static inline struct embedded_hash embedded_hash(const char *content)
{
    unsigned char hash[crypto_hash_sha256_BYTES];
    struct embedded_hash out;

    crypto_hash_sha256(hash, (const unsigned char *)content, strlen(content));
    sodium_bin2base64(out.text, sizeof out.text, hash, sizeof hash, sodium_base64_VARIANT_ORIGINAL);
    return out;
}

#endif
