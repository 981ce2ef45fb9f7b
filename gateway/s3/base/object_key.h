/* Which keys an object may have, and how lists order and group them.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_OBJECT_KEY_H
#define DFS_GATEWAY_S3_BASE_OBJECT_KEY_H

#include "gateway/s3/base/error.h"
#include "gateway/s3/base/gateway.h"
#include "needle/utf8.h"

static inline bool s3_is_utf8(struct bytes text)
{
    for (size_t at = 0, n; at < text.n; at += n) {
        n = utf8_length((const unsigned char *)text.p + at, text.n - at);
        if (n == 0)
            return false;
    }
    return true;
}

/* S3_OK; KeyTooLongError; or InvalidURI if the key is not UTF-8. */
static inline enum s3_error s3_key_error(const char *key)
{
    struct bytes text = bytes_str(key);

    if (text.n > S3_KEY_MAX)
        return S3_KEY_TOO_LONG;
    return s3_is_utf8(text) ? S3_OK : S3_INVALID_URI;
}

/* Compares as memcmp() does.  A text comes before those that begin with it. */
static inline int s3_key_order(struct bytes a, struct bytes b)
{
    int order = a.n != 0 && b.n != 0 ? memcmp(a.p, b.p, min_u64(a.n, b.n)) : 0;

    return order != 0 ? order : (a.n > b.n) - (a.n < b.n);
}

static inline bool s3_key_begins_with(struct bytes key, struct bytes prefix)
{
    return key.n >= prefix.n && bytes_eq(bytes_of(key.p, prefix.n), prefix);
}

/* The common prefix that stands for `key` in a list, as a view of it, or nothing.  The key begins with the list's prefix. */
static inline struct bytes common_prefix_of(struct bytes key, size_t prefix_bytes, struct bytes delimiter)
{
    if (delimiter.n == 0)
        return BYTES_NONE;
    const char *found = memmem(key.p + prefix_bytes, key.n - prefix_bytes, delimiter.p, delimiter.n);

    return found != NULL ? bytes_of(key.p, (size_t)(found - key.p) + delimiter.n) : BYTES_NONE;
}

#endif
