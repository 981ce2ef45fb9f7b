/* Detects a journal directory that was rolled back to an older state, and one that the options no longer name.  The journal
 * directory (-journalDir) is an optional directory on an SSD, which takes the latest writes of journals in place of the slower data
 * directories.
 *
 * The directory has a serial number, which rises after writes.  Each new value is flushed there, and only then copied to the data
 * directories, with the directory's id and path.  So a journal directory with a lower number than theirs has lost writes.  A
 * separate thread stores the numbers, because no write to the SSD may wait for the slower disks.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_FILES_JOURNAL_SERIAL_H
#define DFS_VOLUME_ENGINE_FILES_JOURNAL_SERIAL_H

#include "volume/engine/core/disk_location.h"

/* Sets loc->serial if this is a journal directory.  If the directory was rolled back, its replicas are quarantined (renamed, and no
 * longer used) and it gets a new id, so that the masters treat it like an empty one.  Call this after all checks of the directory,
 * and before its volumes are listed.  The directory must not be used after an error, which is DFS_ENOMEM or that of the quarantine.
 * Blocks. */
int journal_serial_open(struct disk_location *loc);

typedef void recorded_dir_fn(struct store *s, const char *path, const char *uuid);
/* Calls fn for each journal directory that the data directories have a record of, beginning with the latest.  Blocks. */
void journal_serial_each_recorded(struct store *s, recorded_dir_fn *fn);

/* The next four functions do nothing if js is NULL, which loc->serial is in a data directory. */

/* Starts the thread that stores the serial number.  Returns 0 or DFS_ENOTHREAD. */
int journal_serial_start(struct journal_serial *js);
/* Reports that the directory has been written, so that its number must rise.  Any thread; does not block. */
void journal_serial_touch(struct journal_serial *js);
/* Stores the last number, and ends the thread.  The data directories must still exist.  Blocks. */
void journal_serial_stop(struct journal_serial *js);
/* Stops the thread if necessary, and frees js. */
void journal_serial_free(struct journal_serial *js);

#endif
