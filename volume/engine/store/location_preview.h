/* Predicts whether directories could be added to a running store, without writing to them.  It makes the checks of
 * store_directories.h with the same code, and has the same rule: one thread at a time, and no event loop. */
#ifndef DFS_VOLUME_ENGINE_STORE_LOCATION_PREVIEW_H
#define DFS_VOLUME_ENGINE_STORE_LOCATION_PREVIEW_H

#include "volume/engine/store_directories.h"

/* Returns the error that opening these directories with store_dirs_open() would give, or 0, and leaves nothing open.  Blocks. */
int store_dirs_check(struct store *s, const struct dir_spec *specs, uint32_t count, const char *cluster_id, char why[DIR_WHY_MAX]);

/* Opens an existing data directory like disk_location_open(), but creates no file in it.  The result's `read_only` says whether
 * creating one would fail.  The result serves only for checks, and must be passed to store_dir_discard().  Internal to the engine.
 * Blocks. */
int disk_location_preview(struct store *store, const struct dir_spec *spec, struct disk_location **out, char why[DIR_WHY_MAX]);

#endif
