/* The addresses that a client has seen, each stored once, with name resolution off the loop.
 *
 * A name is resolved on a pool that starts with the first name, and again in the background when the result is older than
 * RESOLVER_REFRESH_MS.  The loop polls for the result instead of receiving a message, so nothing can outlive the resolver in the
 * loop's mailbox.  All functions belong to the loop's thread. */
#ifndef DFS_NET_CLIENT_RESOLVER_H
#define DFS_NET_CLIENT_RESOLVER_H

#include "net/addr.h"
#include "net/http/http_client.h"

#define RESOLVER_ADDRESSES_MAX 65536u
#define RESOLVER_REFRESH_MS 60000u
#define RESOLVER_UNREACHED_MS 1000u /* the same while connections fail: a restarted container may have a new address */
#define RESOLVER_POLL_MS 2u
#define RESOLVER_BLOCK UINT64_MAX

struct resolver;

/* The results are given to `http`, which is borrowed.  Returns 0 or DFS_ENOMEM. */
int resolver_new(struct loop *loop, struct http_client *http, struct resolver **out);
/* Waits for a resolution in progress.  NULL is allowed. */
void resolver_free(struct resolver *r);

/* Sets *out to the address for "host:port", which the HTTP client can then call.  It is valid as long as the resolver.
 *
 * since_ms: the loop time at which the caller began to ask; a failure from before that time is retried.  RESOLVER_BLOCK resolves a
 * new name on the calling thread, for use at start-up.  DFS_EAGAIN: ask again after RESOLVER_POLL_MS.  Other errors: DFS_EINVAL,
 * DFS_ENOTFOUND, DFS_EUNAVAILABLE (the name server), DFS_EBUSY (too many addresses), DFS_ENOMEM, DFS_ENOTHREAD. */
int resolver_get(struct resolver *r, struct bytes text, enum addr_role role, uint64_t since_ms, struct addr **out);
/* Notes that an address from resolver_get() is in use, so that an old result is refreshed. */
void resolver_touch(struct resolver *r, const struct addr *addr);

#endif
