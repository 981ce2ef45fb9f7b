/* Visits the newest entry of each key in several memtables and tables, tombstones included.  Scans and compactions use it.
 *
 * A merge lasts for one step of the loop, during which no table goes away.  If it needs a page that is not in memory, it asks for
 * that page and for those that it expects to need next, and fails with DFS_EAGAIN.  The caller later begins a new merge. */
#ifndef DFS_GATEWAY_MAP_MERGE_H
#define DFS_GATEWAY_MAP_MERGE_H

#include "gateway/map/cache.h"
#include "gateway/map/manifest.h"
#include "gateway/map/memtable.h"

/* A copy of a key, or of a bound of a range.  One byte more than the longest key orders any bound correctly. */
struct lsm_bound {
    size_t n;
    char p[MAP_KEY_MAX + 1];
};

/* Sets the bound to the first possible key after `key`. */
void lsm_bound_set_after(struct lsm_bound *b, struct bytes key);

static inline struct bytes lsm_bound_get(const struct lsm_bound *b)
{
    return bytes_of(b->p, b->n);
}

struct lsm_merge;

/* A merge of at most `sources` sources from `from` up to and excluding `to`; an empty `to` is no limit.  With `streams`, it reads
 * far ahead, and the blocks that it has passed leave the cache.  The caller frees it.  NULL: out of memory. */
struct lsm_merge *lsm_merge_new(struct lsm_holds *holds, uint32_t sources, struct bytes from, struct bytes to, bool streams);
/* Adds a source, which is older than those added before.  The tables are sorted and disjoint, and the array is borrowed. */
void lsm_merge_add_memtable(struct lsm_merge *m, struct lsm_memtable *memtable);
void lsm_merge_add_tables(struct lsm_merge *m, struct lsm_table *const *tables, uint32_t count);
/* The same for all tables of a manifest: one source for each table of level 0, and one for each further level. */
void lsm_merge_add_tree(struct lsm_merge *m, const struct lsm_manifest *tree);
/* The caller is likely to take that many further entries, unless it seeks. */
void lsm_merge_expect(struct lsm_merge *m, uint32_t entries);

/* The next entry, which is valid until the next call; its key and value last as long as the holds and memtables do.
 * DFS_ENOTFOUND: there is none.  DFS_EAGAIN, DFS_ECORRUPT, DFS_ENOMEM: all later calls fail in the same way. */
int lsm_merge_next(struct lsm_merge *m, const struct lsm_entry **out);
/* Skips the keys before `key`.  With `repeats`, the caller is likely to skip further groups of keys with a common prefix. */
void lsm_merge_seek(struct lsm_merge *m, struct bytes key, bool repeats);
/* Makes the merge see the entries that were added to its first source, a memtable. */
void lsm_merge_refresh(struct lsm_merge *m);

#endif
