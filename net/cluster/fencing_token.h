/* The leader's fencing token: its cluster id and its term.  It goes with each call to a volume server, as the gRPC metadata
 * "dfs-mandate: CLUSTER TERM", so that the server can recognize calls from a deposed leader.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_FENCING_TOKEN_H
#define DFS_NET_CLUSTER_FENCING_TOKEN_H

#include <stdint.h>

#include "needle/bytes.h"
#include "net/cluster/uuid.h"

#define FENCING_TOKEN_TEXT_MAX 64u
/* No count of elections comes near it, and sums of terms do not overflow. */
#define FENCING_TOKEN_TERM_MAX (1ull << 60)

struct fencing_token {
    char cluster_id[UUID_BYTES + 1];
    uint64_t term;
};

/* DFS_EINVAL: an invalid cluster id, or a term above FENCING_TOKEN_TERM_MAX. */
int fencing_token_make(struct bytes cluster_id, uint64_t term, struct fencing_token *out);
/* Writes the NUL-terminated text. */
void fencing_token_format(const struct fencing_token *m, char out[FENCING_TOKEN_TEXT_MAX]);
/* DFS_EINVAL. */
int fencing_token_parse(struct bytes text, struct fencing_token *out);

#endif
