/* In a round, the in-sync members compare their digests at a watermark a few seconds old, and agree on it if all are equal. */
#ifndef DFS_VOLUME_REPAIR_ROUND_H
#define DFS_VOLUME_REPAIR_ROUND_H

#include "volume/repair/pair.h"

#define ROUND_EVERY_MS 2000u

/* Whether this member should start a round. It is called every ROUND_EVERY_MS, and does not block. */
bool round_due(struct repair_notes *notes, const struct set_view *view, const struct replica_facts *facts, uint64_t now_ms);
/* Runs one round for up to WIRE_COMPARISONS_MAX volumes, which are marked as running and have the same in-sync peers as p. The
 * outcome goes into their notes. Blocks. Errors: pair.h. */
int round_run(struct pair *p, struct repair_volume *const *volumes, uint32_t count);

#endif
