/* Vacuum: the live needles of a volume are copied beside it, what was appended meanwhile is caught up with, and the copy takes the
 * volume's place.  Internal to the engine; servers call store_vacuum_*() of store.h.
 *
 * FILES  (B is the volume's base path; the names are those of SeaweedFS, which finishes or clears them in the same way)
 *   B.cpd   the new .dat        B.cpx   the new .idx        B.cpc   empty: "both are whole and on the disk"
 *   B.cpl   the new leveldb map, which is a cache: the present one stays open in B.ldb until its last reader has gone, so the two
 *           folders take turns while the process lives, and the next start begins with B.ldb again
 *
 * THE SWAP, each step on the disk before the next
 *   1. B.cpd, B.cpx and the folder synced    2. B.cpc created, folder synced    3. B.cpx -> B.idx    4. B.cpd -> B.dat,
 * folder synced   5. B.cpc removed, folder synced
 * What a crash may leave, and what vacuum_recover() does about it:
 *   no B.cpc             the copy is worth nothing: B.cpd and B.cpx are removed
 *   B.cpc                the copy was whole: whichever of B.cpd, B.cpx is still there is renamed, then B.cpc removed; but not
 *                        when it is not whole any more, of another revision, or lacks files that the volume has (copy_check.h):
 *                        then the old pair stays, which has all of it, and the copy is set aside
 *
 * A CONVERSION (store_coded.h) renames B.cpd first, and syncs the folder before it renames B.cpx.  A start never makes that
 * first rename, because the holders' confirmation is stale by then: it removes the copy, and finds the old pair whole.
 * An IN-PLACE vacuum (deferred.h) does the same, after it has linked the old .dat as B.cpo.
 *
 * A run belongs to its volume (volume->vacuum) from compact to commit or cleanup, so there is one at a time.  A commit or cleanup
 * names the run that it means by the token that compact was given: one that comes late, for a copy that is gone or that another
 * master has made since, is refused. */
#ifndef DFS_VOLUME_ENGINE_VACUUM_VACUUM_H
#define DFS_VOLUME_ENGINE_VACUUM_VACUUM_H

#include <stdint.h>

#include "volume/engine/core/volume.h"

/* For each volume of a folder before it is opened.  *swapped: a commit was finished, and whatever was derived from the old .dat
 * and .idx (leveldb map, index checkpoint) is void.  0 or DFS_E* of the first file call that failed: then nothing of the volume
 * may be opened for writing.  Blocks. */
[[nodiscard]] int vacuum_recover(const char *base, bool *swapped);

#endif
