/* The random part of a new file id.  Any thread. */
#ifndef DFS_NET_COOKIE_H
#define DFS_NET_COOKIE_H

#include "needle/needle.h"
#include "net/sys/rand.h"

/* Returns a cookie that cannot be predicted from any other. */
static inline uint32_t fresh_cookie(void)
{
    uint32_t cookie;

    do
        cookie = rand_u32();
    while (!needle_cookie_is_good(cookie));
    return cookie;
}

#endif
