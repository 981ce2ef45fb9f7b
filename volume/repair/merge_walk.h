/* One walk over the rows of one copy of a pair: each is held against the other copy's, and the verdict is carried out. */
#ifndef DFS_VOLUME_REPAIR_MERGE_WALK_H
#define DFS_VOLUME_REPAIR_MERGE_WALK_H

#include "volume/repair/pair.h"
#include "volume/repair/verdict.h"

enum merge_side {
    MERGE_PEER,  /* only pulls */
    MERGE_LOCAL, /* also gives and yields */
};

/* A source that turns out to have lost versions is not believed any more where it lacks one: rules->source_lost.  Many twins
 * end the walk with DFS_EAGAIN, and all up to the cut counts as inherited.  Errors: pair.h. */
int merge_walk(struct pair *p, struct verdict_rules *rules, enum merge_side side, struct entry_walk walk);
/* Changes nothing.  *unrelated: the sister has some of this copy's first keys, and each with another cookie.  Then the two are
 * different volumes of one number, and a sweep would write one over the other.  Errors: pair.h. */
int merge_walk_probe(struct pair *p, bool *unrelated);

#endif
