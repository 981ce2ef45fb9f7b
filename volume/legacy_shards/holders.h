/* Learns from the master who else has shards of a volume, and collects the deletes that those holders have recorded.
 *
 * SeaweedFS records a delete at one holder only, so a volume is `ready` to be served only after that.  Any thread but a loop. */
#ifndef DFS_VOLUME_LEGACY_SHARDS_HOLDERS_H
#define DFS_VOLUME_LEGACY_SHARDS_HOLDERS_H

#include "volume/legacy_shards/table.h"

/* Updates a usable volume, unless that was tried within max_age_ms.  A holder that does not respond is left for the next time. */
void legacy_holders_update(struct legacy_shards *shards, struct legacy_volume *v, uint64_t max_age_ms);
/* Collects the deletes of these servers now.  Fails, with the reason, unless each has given them and has the same index. */
int legacy_holders_collect_all(struct legacy_shards *shards, struct legacy_volume *v, char *const *addresses, size_t count,
                               char why[LEGACY_WHY_MAX]);
/* Whether some holder has another index, so that ours may lack a key.  Does not block. */
bool legacy_holders_dispute_index(struct legacy_volume *v);

/* Whether the peer has just failed to respond; and the call that notes how a call to it has ended.  Neither blocks. */
bool legacy_peer_is_avoided(const struct legacy_peer *p);
void legacy_peer_note(struct legacy_peer *p, int rc);

#endif
