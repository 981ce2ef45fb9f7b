/* Detects a journal directory (-journalDir) that was rolled back, and one that the options no longer name.
 *
 * The directory has a serial number, which rises after writes.  Each new value is flushed there, and only then copied to the data
 * directories, with the directory's id and path.  So a journal directory with a lower number than theirs has lost writes.  A thread
 * of its own does this, because no write to the SSD may wait for the array.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_LOCATION_JOURNAL_SERIAL_H
#define DFS_VOLUME_ENGINE_LOCATION_JOURNAL_SERIAL_H

#include "volume/engine/location/disk_location.h"

/* Sets loc->serial for a journal directory that is locked, and whose volumes are not listed yet.  If the directory was rolled back,
 * its replicas are quarantined and it gets a new id, so that the masters treat it like an empty one.  An error sets `why`, and the
 * directory must not be used then.  Blocks. */
int journal_serial_open(struct disk_location *loc, char why[DIR_WHY_MAX]);

/* The next four accept NULL, which is the serial of a data directory. */

/* Starts the thread.  DFS_ENOTHREAD. */
int journal_serial_start(struct journal_serial *js);
/* Reports that the directory has been written.  Any thread; it does not block. */
void journal_serial_touch(struct journal_serial *js);
/* Stores the last number, and ends the thread.  The data directories must still exist.  Blocks. */
void journal_serial_stop(struct journal_serial *js);
/* Stops it if necessary, and frees it. */
void journal_serial_free(struct journal_serial *js);

#endif
