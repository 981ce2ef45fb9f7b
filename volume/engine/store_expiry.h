/* When a whole volume with a ttl has expired: it is announced no more, and deleted a little later.
 *
 * Only the times in the records count: that of the .dat is as old as an archive that was unpacked, or as young as the last start.
 * The writer notes the life of each file that it stores (expiry_note_put).  Of those that were there when the volume was opened
 * nothing is known at first; the maintenance looks their times up, newest rows first, and only as long as the volume seems to have
 * expired.  Until all are known it stays. */
#ifndef DFS_VOLUME_ENGINE_STORE_EXPIRY_H
#define DFS_VOLUME_ENGINE_STORE_EXPIRY_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/needle.h"
#include "volume/engine/volume.h"

/* The volume's files have outlived its ttl by a minute.  Never an empty volume, never one that is not wholly open, nor before the
 * size limit is known, nor one that an operator took the write permission from.  Pure; any thread. */
bool volume_expired(const struct volume_info *v, uint64_t size_limit_bytes, uint64_t now_s);
/* And by a tenth of the ttl, at most 10 minutes, more: the master has forgotten it by now, so it may be removed.  The same. */
bool volume_outlived(const struct volume_info *v, uint64_t size_limit_bytes, uint64_t now_s);

/* A file is stored.  Writer thread, before the map has it. */
void expiry_note_put(struct volume *v, uint8_t version, const struct needle *n);
/* The rows in the first idx_bytes of the .idx were written by others, or before.  Loader or writer thread. */
void expiry_begin(struct volume *v, uint64_t idx_bytes);
/* The same, but a look that was over need not begin anew: the rows are those of the same files. */
void expiry_moved(struct volume *v, uint64_t idx_bytes);
/* Looks at more of them, if that can tell anything, until clock_mono_ms() says until_ms.  Maintenance: one thread at a time. */
void expiry_look(struct volume *v, uint64_t now_s, uint64_t until_ms);

#endif
