/* Which of two versions of a key counts.  The writer judges once more when a version is merged, because only it knows of tombstones
 * and of writes that came meanwhile.  Pure. */
#ifndef DFS_VOLUME_REPAIR_VERDICT_H
#define DFS_VOLUME_REPAIR_VERDICT_H

#include "volume/engine/store_entries.h"

/* What a copy tells of its past.  The times are those of struct replica_facts. */
struct replica_history {
    uint64_t agreed_ns, forgot_ns, opened_ns;
    bool vacuumed;
};

struct verdict_rules {
    uint64_t watermark_ns;       /* later versions may still be on their way to the other side */
    uint64_t inherited_ns; /* of both */
    struct replica_history mine, theirs;
    bool timeless;     /* the records have no times */
    bool peer_first;   /* the sister is named before this member */
    bool by_hash;      /* both have been scrubbed, so what differs in the hash alone is judged too */
    bool backfilling;      /* this copy is filled from the sister */
    bool source_lost;  /* which has turned out to lack versions that were agreed on */
    bool succeeds;     /* of one key: this copy has had the sister's version, and replaced it */
};

enum verdict {
    VERDICT_LEAVE,
    VERDICT_PULL,  /* the sister's version comes here */
    VERDICT_GIVE,  /* this one goes to the sister; from a filling copy, because its source may have lost it */
    VERDICT_YIELD, /* a filling copy goes back to an older version, or to none: its own was deleted or never acknowledged */
    VERDICT_TORN,  /* full members have one version with two cookies, and the sister's is believed */
    VERDICT_UNDECIDED, /* one has missed the write, or the other its delete: both stay as they are */
};

/* One of the two comes from a walk, the other was looked up by its key. */
enum verdict verdict_of(const struct verdict_rules *rules, const struct replica_entry *mine, const struct replica_entry *theirs);
/* Whether the two are one upload that each server has stored in its own way, and are not inherited yet. */
bool verdict_are_variants(const struct verdict_rules *rules, const struct replica_entry *a, const struct replica_entry *b);

#endif
