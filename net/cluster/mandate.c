#include "net/cluster/mandate.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "needle/err.h"

int mandate_make(struct bytes cluster_id, uint64_t term, struct mandate *out)
{
    if (!uuid_is_text(cluster_id) || term > MANDATE_TERM_MAX)
        return DFS_EINVAL;
    *out = (struct mandate){.term = term};
    memcpy(out->cluster_id, cluster_id.p, UUID_BYTES);
    return 0;
}

void mandate_format(const struct mandate *m, char out[MANDATE_TEXT_MAX])
{
    (void)snprintf(out, MANDATE_TEXT_MAX, "%s %" PRIu64, m->cluster_id, m->term);
}

int mandate_parse(struct bytes text, struct mandate *out)
{
    uint64_t term = 0;

    if (text.n < UUID_BYTES + 2 || text.n >= MANDATE_TEXT_MAX || text.p[UUID_BYTES] != ' ')
        return DFS_EINVAL;
    for (size_t i = UUID_BYTES + 1; i < text.n; i++) {
        if (text.p[i] < '0' || text.p[i] > '9' || term > MANDATE_TERM_MAX)
            return DFS_EINVAL;
        term = term * 10 + (uint64_t)(text.p[i] - '0');
    }
    return mandate_make(bytes_of(text.p, UUID_BYTES), term, out);
}
