/* Keeps a server from waiting for a journal directory (-journalDir) whose disk hangs, and from using its empty mount point.  Also
 * tells what else was wrong with that directory when it was opened. */
#ifndef DFS_VOLUME_ENGINE_LOCATION_JOURNAL_DIR_H
#define DFS_VOLUME_ENGINE_LOCATION_JOURNAL_DIR_H

#include <stdint.h>

#include "volume/engine/store_directories.h"

/* It is long, because a journal with one replica cannot be opened without the directory. */
#define JOURNAL_DIR_TIMEOUT_S 30u

struct store;

/* Whether the disk of the journal directory does not respond, so that a start must not touch the path.  False for "".  The first
 * call blocks for up to JOURNAL_DIR_TIMEOUT_S, and later calls repeat its result.  Main thread. */
bool journal_dir_hangs(const char *path);
/* The same without the memory of an earlier call. */
bool journal_dir_probe_hangs(const char *path);
/* Sets store_journal_dir_error() for a store that was opened without that directory.  Call it before the server starts. */
void store_note_hanging_journal_dir(struct store *s, const char *path);

/* Checks that the disk of the journal directory `path` is mounted.  DFS_ENOTFOUND: it is not.  DFS_ECORRUPT: that is unknown,
 * because the record of its mount point is damaged.  Both set `why`.  Blocks. */
int store_check_journal_mount(struct store *s, const char *path, char why[DIR_WHY_MAX]);
/* If the slot has a journal directory, records its mount point for the next start.  A failure is logged.  Blocks. */
void store_save_journal_mount(struct store *s, uint32_t index);

#define JOURNAL_DIR_IDS_MAX 4u
/* Reads the ids of the journal directories that this server has used last, and returns their number.  Blocks. */
uint32_t store_read_journal_dir_ids(struct store *s, char out[JOURNAL_DIR_IDS_MAX][STORE_UUID_MAX]);

/* Looks for an earlier journal directory of this server that still has volumes, and that the options do not name.  Call it once,
 * before the server starts.  Blocks. */
void store_find_unused_journal_dir(struct store *s);
/* Its path, which lives as long as the store; NULL if there is none, or if a reload has added it.  This and the next two are for
 * any thread. */
const char *store_unused_journal_dir(const struct store *s);
/* The clock_mono_ms() at which the slot's directory was found to be rolled back, or 0. */
uint64_t store_journal_dir_rolled_back_ms(struct store *s, uint32_t index);
/* Whether the slot has a journal directory whose contents a reboot erases. */
bool store_journal_dir_is_in_memory(struct store *s, uint32_t index);
/* Whether all directories are on tmpfs or ramfs. */
bool store_is_in_memory(struct store *s);

#endif
