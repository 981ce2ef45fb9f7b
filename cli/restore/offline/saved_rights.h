/* The keys and rights in the rows of a saved first partition of S3.  The errors are those of map_edit.h.  Blocks; main thread. */
#ifndef DFS_CLI_RESTORE_OFFLINE_SAVED_RIGHTS_H
#define DFS_CLI_RESTORE_OFFLINE_SAVED_RIGHTS_H

#include "cli/restore/offline/map_edit.h"
#include "net/pb/s3.pb-c.h"

/* The key with that number, and the one with that name.  DFS_ENOTFOUND. */
int saved_key_get(struct saved_map *map, struct arena *a, uint64_t number, S3__AccessKey **out);
int saved_key_get_named(struct saved_map *map, struct arena *a, const char *name, S3__AccessKey **out);
/* Lowers or removes the right that the key with that number has to the bucket with that id. */
int saved_right_lower(struct map_edit *e, uint64_t key, uint64_t bucket, S3__Right right);

#endif
