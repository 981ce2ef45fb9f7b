/* Records how much of a volume's index (.idx) lists only records that were flushed.  A start needs this to tell lost data from an
 * ordinary crash (open/load_loss.c).  The *checkpoint* says how much of the volume was intact when it was last saved.  If a later
 * index entry has no record, only a note from this file proves that the record had been acknowledged as durable.
 *
 * The checkpoint cannot say this in advance.  After a crash, SeaweedFS or an earlier release may append to the volume without
 * flushing, and a power cut then leaves the same .dat and .idx as a loss does.  So the writer notes the length after each flush.
 *
 * The notes are kept in the data directory's lock file, dfs.lock, which is open anyway, and whose content every other program
 * ignores.  A volume's note is at (id mod 16384) * 16, big-endian:
 *
 *   OFFSET SIZE MEANING
 *        0    8 the length of the .idx
 *        8    4 the CRC-32C of those bytes
 *
 * A note is never flushed, just as the entries are not.  It counts only if the .idx matches its CRC, so one that is torn, outdated
 * or of another volume proves nothing.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_FILES_FLUSHED_ENTRIES_H
#define DFS_VOLUME_ENGINE_FILES_FLUSHED_ENTRIES_H

#include <stdint.h>

struct volume;

struct flushed_entries {
    uint64_t idx_bytes;
    uint32_t idx_crc;
};

/* Notes the present length and CRC of the .idx.  All records that it lists must have been flushed.  A failure only leaves the note
 * outdated, and is not reported.  Writer thread. */
void flushed_entries_note(const struct volume *v);
/* Returns the note, unverified, or zeros if it cannot be read.  Blocks; loader thread. */
struct flushed_entries flushed_entries_read(const struct volume *v);

#endif
