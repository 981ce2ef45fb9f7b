/* Decides whether a long read of data that is not cached bypasses the page cache.
 *
 * The first read of the data does, and the second loads it into the cache.  That costs a further request to the disk, so each
 * second read also lets the next few first reads use the cache.  Data that has been loaded and is absent again counts as new.
 *
 * One thread at a time.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_READ_READ_HISTORY_H
#define DFS_VOLUME_ENGINE_READ_READ_HISTORY_H

#include <stdbool.h>
#include <stdint.h>

#define READ_HISTORY_SETS      4096u
#define READ_HISTORY_WAYS      4u
/* A second read lets this many first reads use the cache. */
#define READ_HISTORY_EARNED    8u
/* For so long that credit lasts, and data counts as being loaded into the cache. */
#define READ_HISTORY_RECENT_MS 2000u

struct past_read {
    uint64_t id;
    uint64_t loading_until_ms; /* 0: it has bypassed the cache */
};

/* Zeroed, it is empty.  All fields are private. */
struct read_history {
    struct past_read sets[READ_HISTORY_SETS][READ_HISTORY_WAYS]; /* each has its latest read first */
    uint64_t credit, credit_until_ms;
};

/* Records a read, and returns whether it should bypass the cache.  `id` is a hash of the data's place, and now_ms is monotonic. */
bool read_history_add(struct read_history *h, uint64_t id, uint64_t now_ms);

#endif
