/* Which of two versions of a key counts.  The writer judges once more when a version is merged, because only it knows of tombstones
 * and of writes that came meanwhile.  Pure. */
#ifndef DFS_VOLUME_MEND_VERDICT_H
#define DFS_VOLUME_MEND_VERDICT_H

#include "volume/engine/store_rows.h"

struct verdict_rules {
    uint64_t cut_ns;   /* later versions may still be on their way to the other side */
    bool timeless;     /* the records have no times */
    bool sister_first; /* the sister is named before this member */

    bool filling; /* the rest is for a copy that is filled from the sister */
    bool by_hash; /* both have been scrubbed, so what differs in the hash alone is taken too */
    /* The source had every version up to this time, or a later one, and has dropped no tombstone since; 0 = not known. */
    uint64_t vouched_ns;
};

enum verdict {
    VERDICT_LEAVE,
    VERDICT_PULL,  /* the sister's version comes here */
    VERDICT_GIVE,  /* this one goes to the sister; from a filling copy, because its source has lost it */
    VERDICT_YIELD, /* a filling copy goes back to an older version, or to none: its own was deleted or never acknowledged */
};

/* One of the two comes from a walk, the other was looked up by its key. */
enum verdict verdict_of(const struct verdict_rules *rules, const struct copy_row *mine, const struct copy_row *theirs);

#endif
