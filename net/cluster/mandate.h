/* What a leading master shows to volume servers: its cluster and its term.  It goes with each call, as the gRPC metadata
 * "dfs-mandate: CLUSTER TERM", so that a server can tell the calls of a leader that was deposed.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_MANDATE_H
#define DFS_NET_CLUSTER_MANDATE_H

#include <stdint.h>

#include "needle/bytes.h"
#include "net/cluster/uuid.h"

#define MANDATE_TEXT_MAX 64u
/* No count of elections comes near it, and sums of terms do not overflow. */
#define MANDATE_TERM_MAX (1ull << 60)

struct mandate {
    char cluster_id[UUID_BYTES + 1];
    uint64_t term;
};

/* DFS_EINVAL: no id of a cluster, or a term beyond MANDATE_TERM_MAX. */
int mandate_make(struct bytes cluster_id, uint64_t term, struct mandate *out);
/* The text, and a closing zero. */
void mandate_format(const struct mandate *m, char out[MANDATE_TEXT_MAX]);
/* DFS_EINVAL. */
int mandate_parse(struct bytes text, struct mandate *out);

#endif
