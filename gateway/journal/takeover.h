/* What the holder of a journal knows of its root, from load() on.  The client's loop. */
#ifndef DFS_GATEWAY_JOURNAL_TAKEOVER_H
#define DFS_GATEWAY_JOURNAL_TAKEOVER_H

#include "gateway/journal/journal.h"

/* Whether the previous holder has stopped without releasing the journal, so that the opening may need a checkpoint. */
bool journal_may_inherit_tail(const struct journal *j);
/* The usage that the user has reported for the latest checkpoint. */
struct journal_usage journal_checkpoint_usage(const struct journal *j);

#endif
