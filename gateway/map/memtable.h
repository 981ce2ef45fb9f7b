/* The entries that are in no table yet: a skip list in which each key has all its versions, the newest first.
 *
 * The versions let a checkpoint read the acknowledged state while later records are pending, and let a transaction write in place
 * and still be rolled back.  Keys and values never move.  One thread. */
#ifndef DFS_GATEWAY_MAP_MEMTABLE_H
#define DFS_GATEWAY_MAP_MEMTABLE_H

#include "gateway/map/block.h"

/* The record of an entry that the running transaction has written. */
#define LSM_UNCOMMITTED UINT64_MAX

struct lsm_memtable;
struct lsm_node;

/* NULL: out of memory. */
struct lsm_memtable *lsm_memtable_new(void);
/* NULL is allowed. */
void lsm_memtable_free(struct lsm_memtable *m);
/* The memory that its entries take.  NULL is allowed. */
uint64_t lsm_memtable_bytes(const struct lsm_memtable *m);

/* Copies an entry as the newest version of its key, with the record LSM_UNCOMMITTED.  DFS_ENOMEM. */
int lsm_memtable_put(struct lsm_memtable *m, const struct lsm_entry *e);
/* Gives the uncommitted entries their record. */
void lsm_memtable_commit(struct lsm_memtable *m, uint64_t record);
/* Removes the uncommitted entries.  The second also frees their keys and values. */
void lsm_memtable_undo(struct lsm_memtable *m);
void lsm_memtable_rollback(struct lsm_memtable *m);
/* Hides the versions of all later records from now on. */
void lsm_memtable_freeze(struct lsm_memtable *m, uint64_t last_record);

/* Whether the key has a visible version.  If so, *out is the newest, and points into the memtable. */
bool lsm_memtable_get(const struct lsm_memtable *m, struct bytes key, struct lsm_entry *out);
/* The first node whose key is at least `key`, or the one after `node`, or NULL.  *out is its newest visible version. */
const struct lsm_node *lsm_memtable_seek(struct lsm_memtable *m, struct bytes key, struct lsm_entry *out);
const struct lsm_node *lsm_memtable_next(const struct lsm_memtable *m, const struct lsm_node *node, struct lsm_entry *out);

#endif
