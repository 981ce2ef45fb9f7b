/* Compares the copies of a set with a foreign member by their indexes, and mends what can be decided.  The rules are in
 * volume/legacy/DESIGN.md. */
#ifndef DFS_VOLUME_LEGACY_LEGACY_COMPARE_H
#define DFS_VOLUME_LEGACY_LEGACY_COMPARE_H

#include "volume/legacy/legacy_deps.h"
#include "volume/sets/sets.h"

/* A needle is left alone until its last version is so old. */
#define LEGACY_QUIET_MS     5000u
#define LEGACY_RECHECKS_MAX 4096u

/* What one comparison of a volume leaves for the next.  Zeroed at first. */
struct legacy_memory {
    uint64_t rests_until_ms; /* the caller's: until then the members are only asked whether they are there */
    uint64_t lengths;        /* a hash of those of all indexes, when there was nothing more to do */
    uint32_t recheck_count;
    /* Needles that were mended, by key.  A client's write may have come just before, and the source has that too. */
    struct legacy_recheck {
        uint64_t key;
        const struct peer *source; /* NULL: this server */
    } * rechecks;
};

struct legacy_outcome {
    bool compared;  /* else it rests, or nothing has changed since the last time */
    bool again;     /* mends have to be looked at after LEGACY_QUIET_MS */
    uint64_t rows;  /* of all indexes */
    uint32_t young; /* needles that differ, and may be under way */
    uint32_t repaired, left;
    char why[400]; /* of a failure, or about the first needle that is left */
};

/* Blocks.  Fails unless every member answers; DFS_EUNSUPPORTED: one does not give its index. */
int legacy_compare(const struct legacy_deps *deps, uint32_t volume_id, const struct set_view *set, struct legacy_memory *memory,
                   struct legacy_outcome *out);
void legacy_memory_release(struct legacy_memory *memory);

#endif
