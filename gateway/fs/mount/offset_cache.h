/* The directory offsets of an exported mount.  An offset is a hash of the name after which a listing continues, and this cache maps
 * it back, also when the name has been removed.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_OFFSET_CACHE_H
#define DFS_GATEWAY_FS_MOUNT_OFFSET_CACHE_H

#include "needle/bytes.h"

#define OFFSET_CACHE_BYTES (32u << 20)
#define NAME_OFFSET_MIN    UINT64_C(3)
#define NAME_OFFSET_MAX    (NAME_OFFSET_MIN + (UINT64_MAX >> 2))

struct offset_cache;

/* This function must never change, because NFS clients keep offsets across upgrades. */
uint64_t name_offset(uint64_t directory, struct bytes name);

/* NULL: out of memory. */
struct offset_cache *offset_cache_new(void);
/* Copies the name, unless memory has run out.  Other names cannot evict the preferred ones from their half of the cache. */
void offset_cache_add(struct offset_cache *c, uint64_t offset, const char *name, bool is_preferred);
/* Returns NULL if no name of this directory is cached with that offset.  The name is valid until the next one is added. */
const char *offset_cache_find(const struct offset_cache *c, uint64_t directory, uint64_t offset);
/* NULL is allowed. */
void offset_cache_free(struct offset_cache *c);

#endif
