/* Validates, formats and parses fencing tokens. */
#include "net/cluster/fencing_token.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "needle/err.h"

int fencing_token_make(struct bytes cluster_id, uint64_t term, struct fencing_token *out)
{
    if (!uuid_is_text(cluster_id) || term > FENCING_TOKEN_TERM_MAX)
        return DFS_EINVAL;
    *out = (struct fencing_token){.term = term};
    memcpy(out->cluster_id, cluster_id.p, UUID_BYTES);
    return 0;
}

void fencing_token_format(const struct fencing_token *m, char out[FENCING_TOKEN_TEXT_MAX])
{
    (void)snprintf(out, FENCING_TOKEN_TEXT_MAX, "%s %" PRIu64, m->cluster_id, m->term);
}

int fencing_token_parse(struct bytes text, struct fencing_token *out)
{
    uint64_t term = 0;

    if (text.n < UUID_BYTES + 2 || text.n >= FENCING_TOKEN_TEXT_MAX || text.p[UUID_BYTES] != ' ')
        return DFS_EINVAL;
    for (size_t i = UUID_BYTES + 1; i < text.n; i++) {
        if (text.p[i] < '0' || text.p[i] > '9' || term > FENCING_TOKEN_TERM_MAX)
            return DFS_EINVAL;
        term = term * 10 + (uint64_t)(text.p[i] - '0');
    }
    return fencing_token_make(bytes_of(text.p, UUID_BYTES), term, out);
}
