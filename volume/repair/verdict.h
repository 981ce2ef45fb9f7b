/* Decides which of two versions of a key wins. The writer decides again when it merges a version, because only it knows about
 * tombstones and about writes that arrived in the meantime. Pure. */
#ifndef DFS_VOLUME_REPAIR_VERDICT_H
#define DFS_VOLUME_REPAIR_VERDICT_H

#include "volume/engine/store_entries.h"

/* What a replica reports about its history. struct replica_facts defines the times. */
struct replica_history {
    uint64_t agreed_ns, forgot_ns, opened_ns;
    bool vacuumed;
};

struct verdict_rules {
    uint64_t watermark_ns; /* later versions may still be in flight to the other side */
    uint64_t inherited_ns; /* common to both replicas */
    struct replica_history mine, theirs;
    bool timeless;    /* the records have no timestamps */
    bool peer_first;  /* the set lists the peer before this member */
    bool by_hash;     /* both were scrubbed, so entries that differ only in their hash are judged too */
    bool backfilling; /* this replica is being backfilled from the peer */
    bool source_lost; /* that peer has turned out to lack versions that were agreed on */
    bool succeeds;    /* for one key: this replica once had the peer's version, and replaced it */
};

enum verdict {
    VERDICT_LEAVE,
    VERDICT_PULL,      /* fetch the peer's version */
    VERDICT_GIVE,      /* send the local version to the peer; in a backfill, because the source may have lost it */
    VERDICT_YIELD,     /* a backfill reverts to an older version or to none: the local one was deleted or never acknowledged */
    VERDICT_TORN,      /* in-sync members have the same version with different cookies, and the peer's wins */
    VERDICT_UNDECIDED, /* one replica missed the write, or the other missed its delete: neither is changed */
};

/* One of the two entries comes from a walk, and the other from a lookup by key. */
enum verdict verdict_of(const struct verdict_rules *rules, const struct replica_entry *mine, const struct replica_entry *theirs);
/* Whether both are the same upload, stored differently by each server (variants), and not yet marked as inherited. */
bool verdict_are_variants(const struct verdict_rules *rules, const struct replica_entry *a, const struct replica_entry *b);

#endif
