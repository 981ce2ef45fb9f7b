/* Reloads certificates, keys and CA files when they change on disk, without a signal. */
#ifndef DFS_NET_TLS_RENEWAL_H
#define DFS_NET_TLS_RENEWAL_H

#include "net/tls/tls.h"

/* Zeroed at first. */
struct tls_renewal {
    uint64_t seen[TLS_USES]; /* tls_plan_etag() at the last call */
};

/* Takes the files that have changed before the last call, and not since.  Returns NULL, or why it has rejected some, which is valid
 * until this thread's next call of the TLS module.  Blocks on the disk; after tls_setup(). */
const char *tls_renew(struct tls_renewal *r);

#endif
