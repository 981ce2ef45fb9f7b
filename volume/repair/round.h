/* Rounds: full members compare their digests as of a cut some seconds back, and agree on that cut if all have the same. */
#ifndef DFS_VOLUME_REPAIR_ROUND_H
#define DFS_VOLUME_REPAIR_ROUND_H

#include "volume/repair/pair.h"

#define ROUND_EVERY_MS 2000u

/* Whether this member should begin one; asked every ROUND_EVERY_MS.  Does not block. */
bool round_due(struct repair_notes *notes, const struct set_view *view, const struct replica_facts *facts, uint64_t now_ms);
/* One round for up to WIRE_QUESTIONS_MAX running volumes that have the full sisters of p.  The outcome goes into their notes.
 * Blocks.  Errors: pair.h. */
int round_run(struct pair *p, struct repair_volume *const *volumes, uint32_t count);

#endif
