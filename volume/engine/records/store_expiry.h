/* Decides when a whole volume with a TTL has expired. The volume is then no longer reported to the master, and is deleted a little
 * later.
 *
 * Only the times in the records count: the mtime of the .dat may be that of an unpacked archive, or of the last start. The writer
 * tracks the expiry of each blob that it stores (expiry_note_put()). For blobs that existed when the volume was opened, maintenance
 * reads the times in a *scan*, newest entries first, and only while the volume appears to have expired. The volume is kept until
 * all times are known. */
#ifndef DFS_VOLUME_ENGINE_RECORDS_STORE_EXPIRY_H
#define DFS_VOLUME_ENGINE_RECORDS_STORE_EXPIRY_H

#include <stdint.h>

#include "needle/needle.h"
#include "volume/engine/core/volume.h"

/* Returns whether all blobs of the volume expired at least a minute ago. Always false for a volume that is empty, not fully open or
 * write-protected by an operator, and before the size limit is known. Pure; any thread. */
bool volume_expired(const struct volume_info *v, uint64_t size_limit_bytes, uint64_t now_s);
/* Like volume_expired(), after a grace period of a tenth of the TTL, at most 10 minutes. By then the master has forgotten the
 * volume, so it may be removed. */
bool volume_outlived(const struct volume_info *v, uint64_t size_limit_bytes, uint64_t now_s);

/* Records the expiry of a stored blob. Writer thread, before the map is updated. */
void expiry_note_put(struct volume *v, uint8_t version, const struct needle *n);
/* Declares the expiry of the entries in the first idx_bytes of the .idx unknown. Loader or writer thread. */
void expiry_begin(struct volume *v, uint64_t idx_bytes);
/* Restarts an unfinished scan after the .idx was rewritten with the same blobs, and now has idx_bytes. A finished scan is not
 * repeated. */
void expiry_moved(struct volume *v, uint64_t idx_bytes);
/* Continues the scan, if it can change the result, until clock_mono_ms() reaches until_ms. One maintenance thread at a time. */
void expiry_look(struct volume *v, uint64_t now_s, uint64_t until_ms);

#endif
