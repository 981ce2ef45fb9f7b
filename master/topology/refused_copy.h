/* Volumes that a server reports, and that are no copies of the one that we know by that number: their collection, ttl or
 * replication differs, or there are copies enough and the server does not belong to the cluster.  Kept for each server, for the log
 * and the status.
 * Belongs to the master's loop. */
#ifndef DFS_MASTER_TOPOLOGY_REFUSED_COPY_H
#define DFS_MASTER_TOPOLOGY_REFUSED_COPY_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "needle/replica_placement.h"
#include "needle/ttl.h"

/* So many of a server are remembered, and named. */
#define REFUSED_COPIES_MAX 1024u
#define REFUSED_COPY_TEXT_MAX 512

struct refused_copy {
    uint32_t id;
    uint64_t seen_beat;       /* of its server */
    struct replica_placement placement;
    struct ttl ttl;
    char *collection;
};

struct refused_copies {
    struct refused_copy *v;
    uint32_t count, cap;
};

/* Remembers it as of that beat.  True: it was not known yet and is to be logged. */
bool refused_copies_add(struct refused_copies *r, uint32_t id, struct bytes collection, struct replica_placement placement,
                        struct ttl ttl, uint64_t beat);
struct refused_copy *refused_copies_find(const struct refused_copies *r, uint32_t id);
void refused_copies_remove(struct refused_copies *r, uint32_t id);
/* Drops those that a full beat after `beat` has not named. */
void refused_copies_forget_before(struct refused_copies *r, uint64_t beat);
bool refused_copies_in_collection(const struct refused_copies *r, const char *collection);
void refused_copies_clear(struct refused_copies *r);

/* What it is, and what to do: a sentence. */
void refused_copy_text(const struct refused_copy *c, char out[REFUSED_COPY_TEXT_MAX]);

#endif
