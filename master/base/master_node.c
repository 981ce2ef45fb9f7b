/* Makes the fencing token that the leader's calls carry. */
#include "master/base/master_node.h"

#include "master/base/sequencer.h"
#include "needle/err.h"

int master_fencing_token(const void *arg, struct fencing_token *out)
{
    const struct master_node *self = arg;

    if (!master_leads(self))
        return DFS_ESTALE;
    return fencing_token_make(bytes_str(sequencer_cluster_id(self->sequencer)), sequencer_term(self->sequencer), out);
}
