/* Checks the journal directory (-journalDir), an optional directory on an SSD beside the data directories.  It holds the latest
 * writes of *journals*, the logs in which virtual disks and the metadata of S3 and file systems are stored.
 *
 * A server starts without that directory if it is unusable.  These calls keep the server from waiting for a disk that hangs, and
 * from using the empty mount point of a disk that is not mounted.  They also report what else was wrong with the directory when it
 * was opened.  A *slot* is an index into the store's table of directories (store_directories.h). */
#ifndef DFS_VOLUME_ENGINE_LOCATION_JOURNAL_DIR_H
#define DFS_VOLUME_ENGINE_LOCATION_JOURNAL_DIR_H

#include <stdint.h>

#include "volume/engine/store_directories.h"

/* How long a starting server waits for the journal directory's disk to respond.  The timeout is long, because a journal with one
 * replica cannot be opened without the directory. */
#define JOURNAL_DIR_TIMEOUT_S 30u

struct store;

/* Returns whether the disk of the journal directory does not respond, so that a start must not touch the path.  Returns false for
 * "".  The first call blocks for up to JOURNAL_DIR_TIMEOUT_S, and later calls repeat its result.  Main thread. */
bool journal_dir_hangs(const char *path);
/* Like journal_dir_hangs(), but probes the disk again at each call. */
bool journal_dir_probe_hangs(const char *path);
/* Records in store_journal_dir_error() that the store was opened without its journal directory, because its disk hangs.  Call it
 * before the server starts. */
void store_note_hanging_journal_dir(struct store *s, const char *path);

/* Checks that the disk of the journal directory `path` is mounted.  Returns DFS_ENOTFOUND if it is not, or DFS_ECORRUPT if that is
 * unknown because the record of its mount point is damaged.  Both set `why`.  Blocks. */
int store_check_journal_mount(struct store *s, const char *path, char why[DIR_WHY_MAX]);
/* If the slot has a journal directory, records its mount point for the next start.  A failure is logged.  Blocks. */
void store_save_journal_mount(struct store *s, uint32_t index);

#define JOURNAL_DIR_IDS_MAX 4u
/* Reads the ids of the journal directories that this server has used last, and returns their number.  Blocks. */
uint32_t store_read_journal_dir_ids(struct store *s, char out[JOURNAL_DIR_IDS_MAX][STORE_UUID_MAX]);

/* Looks for an earlier journal directory of this server that still has volumes, and that the options do not name.  Call it once,
 * before the server starts.  Blocks. */
void store_find_unused_journal_dir(struct store *s);
/* Returns the path that store_find_unused_journal_dir() found, which lives as long as the store.  Returns NULL if it found none, or
 * if a reload of the options has added that directory since.  This function and the next two are for any thread. */
const char *store_unused_journal_dir(const struct store *s);
/* Returns the clock_mono_ms() at which the slot's directory was found to be rolled back to an older state, or 0. */
uint64_t store_journal_dir_rolled_back_ms(struct store *s, uint32_t index);
/* Returns whether the slot has a journal directory whose contents a reboot erases. */
bool store_journal_dir_is_in_memory(struct store *s, uint32_t index);
/* Returns whether all directories of the store are on tmpfs or ramfs. */
bool store_is_in_memory(struct store *s);

#endif
