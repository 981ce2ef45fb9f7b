/* The parts of tables that are in memory, and the reads that fetch them.
 *
 * A page is one filter, index or data block.  Whoever uses pages collects them in a set of holds, and a held page is never evicted,
 * even if the cache then exceeds its capacity.  Everything here runs on the loop of the cache's maps. */
#ifndef DFS_GATEWAY_MAP_CACHE_H
#define DFS_GATEWAY_MAP_CACHE_H

#include <sys/queue.h>

#include "gateway/map/table.h"

/* The places of a table's pages.  Data block i has the slot LSM_SLOT_DATA + i. */
enum { LSM_SLOT_FILTER, LSM_SLOT_INDEX, LSM_SLOT_DATA };

struct lsm_page {
    struct lsm_table *table; /* NULL once the table is gone */
    uint32_t slot, holds;
    struct lsm_part part;
    int rc;                 /* DFS_EAGAIN while it is being fetched.  A page with an error is freed with its last hold */
    bool is_queued;         /* it is being fetched, and its read has not begun */
    bool needs_verify;      /* the first read has failed */
    bool is_spent;          /* a compaction has passed it, so it is freed with its last hold */
    uint64_t serial;         /* of the set that took the last hold */
    struct lsm_block block; /* unless it is a filter */
    TAILQ_ENTRY(lsm_page) link; /* in the queue of a fetcher, in a read, or among the idle pages */
    char data[];
};

TAILQ_HEAD(lsm_pages, lsm_page);

/* The sizes of a tree.  None is part of a format; tests use smaller ones. */
struct lsm_sizes {
    uint32_t block_bytes, table_bytes, memtable_bytes;
    uint64_t level1_bytes;
    uint32_t level_ratio;
    uint32_t gap_tombstones;   /* a scan remembers a row of that many tombstones as a gap */
    uint32_t dense_tombstones; /* a table with fewer is never compacted for their sake */
    uint32_t level_tables;     /* a level with more gets larger tables; 0: never */
    uint32_t largest_table_bytes;
};

/* What the maps of one loop share. */
struct map_cache {
    uint64_t capacity, bytes;
    struct lsm_idle_pages {
        struct lsm_pages pages; /* the least recently used first */
        uint64_t bytes;
    } idle_data, idle_metadata;
    uint64_t serial;

    struct lsm_sizes sizes;
    uint64_t manifest_bytes; /* the capacity of each map: see capacity.h */
    uint64_t memtable_bytes;
    uint32_t compactions; /* that are running */
};

/* Reads the pages of one map. */
struct lsm_fetcher {
    struct map_cache *cache;
    const struct journal_client *client;
    struct journal *journal;
    void (*fetched)(struct lsm_fetcher *f); /* some pages are no longer being fetched */
    struct lsm_pages queue;
    LIST_HEAD(, lsm_read) reads;
    uint32_t read_count;
};

/* Starts reads for the pages that were asked for.  Adjacent pages share a read. */
void lsm_fetcher_step(struct lsm_fetcher *f);
/* For tables that are not in a cluster: has fill() read the data of each page that was asked for, at once. */
void lsm_fetcher_drain(struct lsm_fetcher *f, int (*fill)(void *arg, struct lsm_page *page), void *arg);
/* Cancels all reads. */
void lsm_fetcher_stop(struct lsm_fetcher *f);

/* The pages that one attempt of a transaction, or one step of a compaction, has used or asked for.  Zeroed memory is empty. */
struct lsm_holds {
    struct lsm_fetcher *fetcher;
    struct lsm_page **v;
    uint32_t count, cap;
    uint32_t ready; /* none of that many first pages is being fetched */
    uint64_t serial, bytes;
    uint64_t limit_bytes; /* a set of this size asks for no further page */
    bool is_at_limit;     /* that has happened */
};

/* Prepares an empty set for use. */
void lsm_holds_begin(struct lsm_holds *h, struct lsm_fetcher *f, uint64_t limit_bytes);
/* Whether none of the pages is being fetched. */
bool lsm_holds_are_ready(struct lsm_holds *h);
/* Drops all holds.  The second also frees the set's memory. */
void lsm_holds_clear(struct lsm_holds *h);
void lsm_holds_release(struct lsm_holds *h);

/* Holds a page, and asks for it if it is not in memory.  DFS_EAGAIN, DFS_ECORRUPT, DFS_ENOMEM. */
int lsm_hold_filter(struct lsm_holds *h, struct lsm_table *table, struct lsm_page **out);
int lsm_hold_index(struct lsm_holds *h, struct lsm_table *table, struct lsm_page **out);
int lsm_hold_block(struct lsm_holds *h, const struct lsm_page *index, uint32_t block, struct lsm_page **out);

/* The bytes by which the held pages may grow before they exceed the capacity. */
uint64_t lsm_cache_room(const struct map_cache *cache);
/* Copies the filter and the index of a new table from its blob, if memory allows. */
void lsm_cache_warm(struct map_cache *cache, struct lsm_table *table, const char *blob);
/* Detaches the pages of a table, so that it can be freed. */
void lsm_cache_forget(struct map_cache *cache, struct lsm_table *table);

#endif
