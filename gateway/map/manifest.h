/* The tables of a map by level, and the manifest that stores them.  Pure; any thread. */
#ifndef DFS_GATEWAY_MAP_MANIFEST_H
#define DFS_GATEWAY_MAP_MANIFEST_H

#include "gateway/map/map.h"
#include "gateway/map/table.h"

#define LSM_LEVELS 7u
/* The output of a compaction that has not ended.  Nothing reads these tables; the manifest lists them so that they are deleted. */
#define LSM_UNFINISHED LSM_LEVELS

/* In level 0 the tables may overlap, and the newest is the last.  In the others they are disjoint and sorted. */
struct lsm_level {
    struct lsm_table **v;
    uint32_t count, cap;
    uint64_t bytes, entries;
    uint64_t listed_bytes; /* that its tables take in the manifest */
};

/* Inserts a table before position `at`.  DFS_ENOMEM. */
int lsm_level_insert(struct lsm_level *level, uint32_t at, struct lsm_table *table);
/* Takes the table at that position out, and returns it. */
struct lsm_table *lsm_level_remove(struct lsm_level *level, uint32_t at);
/* Among `count` sorted tables, the first whose last key is at least `key`, or count. */
uint32_t lsm_tables_find(struct lsm_table *const *tables, uint32_t count, struct bytes key);
/* The table of a sorted level whose range includes the key, or NULL. */
struct lsm_table *lsm_level_find(const struct lsm_level *level, struct bytes key);

/* It owns its tables. */
struct lsm_manifest {
    uint8_t version; /* from 1 to MAP_VERSION_MAX; they differ only in what the rows may mean */
    char label[MAP_LABEL_MAX];
    size_t label_bytes;
    uint64_t unique; /* at least the highest number that map_unique() has returned */
    struct lsm_level levels[LSM_LEVELS + 1];
};

/* Appends the encoded manifest.  DFS_ENOMEM. */
int lsm_manifest_encode(const struct lsm_manifest *m, struct lsm_buffer *out);
/* DFS_ECORRUPT, DFS_EVERSION, DFS_ENOMEM; there is nothing to release then. */
int lsm_manifest_decode(struct bytes in, struct lsm_manifest *out);
/* Frees the tables, none of which has a part in the cache, and zeroes the manifest. */
void lsm_manifest_release(struct lsm_manifest *m);

/* Writes or reads an id, as manifests and records store it. */
void lsm_add_fid(struct lsm_buffer *out, const struct fid *fid);
struct fid lsm_take_fid(struct lsm_parser *p);

#endif
