/* Compares the indexes of a set that has a legacy replica, and repairs the differences that it can decide safely. The rules are
 * in volume/legacy/DESIGN.md. */
#ifndef DFS_VOLUME_LEGACY_LEGACY_COMPARE_H
#define DFS_VOLUME_LEGACY_LEGACY_COMPARE_H

#include "volume/legacy/legacy_deps.h"
#include "volume/sets/sets.h"

/* A file is left alone until its latest version is this old. */
#define LEGACY_QUIET_MS     5000u
#define LEGACY_RECHECKS_MAX 4096u

/* The state that one comparison of a volume passes to the next. It starts zeroed. */
struct legacy_memory {
    uint64_t rests_until_ms; /* set by the caller: until then, the members are only checked for reachability */
    uint64_t lengths;        /* a hash of all members' file sizes, as of when nothing was left to do */
    uint32_t recheck_count;
    /* The repaired files, sorted by key. A repair may have hidden a client's write, which the source also has. */
    struct legacy_recheck {
        uint64_t key;
        const struct peer *source; /* NULL: this server */
    } * rechecks;
};

struct legacy_outcome {
    bool compared;  /* false: the comparison is paused, or nothing has changed since the last one */
    bool again;     /* repairs must be rechecked after LEGACY_QUIET_MS */
    uint64_t rows;  /* entries in all indexes */
    uint32_t young; /* files that differ, but whose writes may be in flight */
    uint32_t repaired, left;
    char why[400]; /* describes the failure, or the first file that was not repaired */
};

/* Blocks. Fails unless every member responds. DFS_EUNSUPPORTED: a member does not provide its index. */
int legacy_compare(const struct legacy_deps *deps, uint32_t volume_id, const struct set_view *set, struct legacy_memory *memory,
                   struct legacy_outcome *out);
void legacy_memory_release(struct legacy_memory *memory);

#endif
