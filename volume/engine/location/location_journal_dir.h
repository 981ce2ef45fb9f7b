/* Keeps a server from waiting for a journal directory (-journalDir) whose disk hangs, and from using its empty mount point. */
#ifndef DFS_VOLUME_ENGINE_LOCATION_LOCATION_JOURNAL_DIR_H
#define DFS_VOLUME_ENGINE_LOCATION_LOCATION_JOURNAL_DIR_H

#include <stdbool.h>
#include <stdint.h>

#include "volume/engine/location/store_directories.h"

/* It is long, because a journal with one replica cannot be opened without the directory. */
#define JOURNAL_DIR_TIMEOUT_S 30u

struct store;

/* Whether the disk of the journal directory does not respond, so that a start must not touch the path.  False for "".  The first
 * call blocks for up to JOURNAL_DIR_TIMEOUT_S, and later calls repeat its result.  Main thread. */
bool journal_dir_hangs(const char *path);
/* Sets store_journal_dir_error() for a store that was opened without that directory.  Call it before the server starts. */
void store_note_hanging_journal_dir(struct store *s, const char *path);

/* Checks that the disk of the journal directory `path` is mounted.  DFS_ENOTFOUND: it is not.  DFS_ECORRUPT: that is unknown,
 * because the record of its mount point is damaged.  Both set `why`.  Blocks. */
int store_check_journal_mount(struct store *s, const char *path, char why[DIR_WHY_MAX]);
/* If the slot has a journal directory, records its mount point for the next start.  A failure is logged.  Blocks. */
void store_save_journal_mount(struct store *s, uint32_t index);

#endif
