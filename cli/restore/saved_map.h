/* The rows of a partition, as a backup or a pin has them.  Only the blocks that a lookup needs are read.  All calls block; between
 * the opening and the close, any thread.  Each may fail with DFS_ECORRUPT, DFS_ENOMEM or an error of the disk; a needle that the
 * backup lacks is DFS_ECORRUPT, and never an absent row. */
#ifndef DFS_CLI_RESTORE_SAVED_MAP_H
#define DFS_CLI_RESTORE_SAVED_MAP_H

#include "cli/backup/saved.h"
#include "gateway/map/merge.h"
#include "gateway/service/arena.h"
#include "gateway/tools/journal/journal_admin.h"
#include "volume/backup/backup_reader.h"

struct saved_map;

/* The reader is borrowed.  DFS_ENOTFOUND: the backup has no such partition.  DFS_EVERSION. */
int saved_map_open(struct backup_reader *reader, const struct saved_journals *journals, const char *service, uint32_t partition,
                   struct saved_map **out);
/* The same for the checkpoint of a saved root, or of one of its pins. */
int saved_map_open_at(struct backup_reader *reader, const struct journal_needle *manifest, struct saved_map **out);
/* The same for the manifest of a pin in a running cluster.  The client is borrowed, and nothing else may use it during a call of
 * the map, which may also fail as cluster_range_read() does. */
int saved_map_open_pinned(struct journal_admin *cluster, struct bytes manifest, struct saved_map **out);
/* NULL is allowed. */
void saved_map_close(struct saved_map *m);

/* Puts a copy of a table that the backup does not have on top of level 0.  No other thread may use the map meanwhile. */
int saved_map_add_table(struct saved_map *m, const struct lsm_table *table, struct bytes content);
/* Appends the manifest of the map, with those tables. */
int saved_map_encode_manifest(const struct saved_map *m, struct lsm_buffer *out);

/* The keys that a scan has yet to visit. */
struct saved_scan {
    struct lsm_bound from, to;
};

/* Both have a NUL after them. */
struct saved_row {
    struct bytes key, value;
};

/* Begins a scan of the keys with that prefix, which is a struct row_key, or empty for all keys. */
void saved_scan_begin(struct saved_scan *s, struct bytes prefix);
/* Copies the next row into the arena.  DFS_ENOTFOUND: there is none. */
int saved_map_next(struct saved_map *m, struct saved_scan *s, struct arena *a, struct saved_row *out);
/* Passes each row with that prefix to visit(), with an arena that lasts for the call, and stops with its first error. */
int saved_map_each(struct saved_map *m, struct bytes prefix, int (*visit)(void *arg, struct arena *a, struct saved_row row),
                   void *arg);
/* Copies a value into the arena.  DFS_ENOTFOUND. */
int saved_map_get(struct saved_map *m, struct bytes key, struct arena *a, struct bytes *out);
/* The same for a value that is a message.  `out` is the address of a pointer to it. */
int saved_map_get_message(struct saved_map *m, struct bytes key, struct arena *a, const ProtobufCMessageDescriptor *type,
                          void *out);
/* Decodes such a value. */
int saved_value_decode(struct bytes value, struct arena *a, const ProtobufCMessageDescriptor *type, void *out);

#endif
