/* MD5, only because HTTP's Content-MD5 asks for it: it finds damage in transit, it protects nothing.  Pure; any thread. */
#ifndef DFS_NET_MD5_H
#define DFS_NET_MD5_H

#include <openssl/md5.h>
#include <stddef.h>
#include <stdint.h>

#include "needle/bytes.h"

#define MD5_BYTES 16
#define MD5_BASE64_BYTES 24

struct md5 {
    MD5_CTX state;
};

/* Bytes may come in any pieces. */
void md5_init(struct md5 *m);
void md5_update(struct md5 *m, struct bytes in);
/* The struct is used up. */
void md5_final(struct md5 *m, uint8_t out[MD5_BYTES]);

/* A Content-MD5 value; false when the text is not one. */
bool md5_from_base64(struct bytes text, uint8_t digest[MD5_BYTES]);

#endif
