/* Walks the index entries of one replica of a pair, compares each with the other replica's, and applies the verdict. */
#ifndef DFS_VOLUME_REPAIR_MERGE_WALK_H
#define DFS_VOLUME_REPAIR_MERGE_WALK_H

#include "volume/repair/pair.h"
#include "volume/repair/verdict.h"

enum merge_side {
    MERGE_PEER,          /* walk the peer's entries; only pulls */
    MERGE_LOCAL,         /* walk the local entries; also applies VERDICT_GIVE and VERDICT_YIELD */
    MERGE_LOCAL_DELETES, /* walk the local tombstones, and read no live record here; applies only VERDICT_GIVE */
};

/* If the source turns out to have lost versions, rules->source_lost is set, and a key that it lacks no longer counts as deleted.
 * Many variants end the walk with DFS_EAGAIN, and mark all records up to the watermark as inherited. Errors: pair.h. */
int merge_walk(struct pair *p, struct verdict_rules *rules, enum merge_side side, struct entry_walk walk);
/* Changes nothing. Sets *unrelated if the peer has some of the first local keys, but all with different cookies. The two are
 * then different volumes with the same id, and a walk would overwrite one with the other. Errors: pair.h. */
int merge_walk_probe(struct pair *p, bool *unrelated);

#endif
