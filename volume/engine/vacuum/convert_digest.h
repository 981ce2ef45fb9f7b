/* Proves that a *conversion*, which rewrites a replica for or from erasure coding (store_coded.h), has lost and changed nothing. A
 * *digest* is the sum of the hashes of the live records. The digest of the new files is summed from what is read back from them,
 * and must equal the volume's digest before they may replace it. Internal to the engine. Calls block, and run on the vacuum's
 * thread unless noted otherwise. */
#ifndef DFS_VOLUME_ENGINE_VACUUM_CONVERT_DIGEST_H
#define DFS_VOLUME_ENGINE_VACUUM_CONVERT_DIGEST_H

#include "volume/engine/vacuum/vacuum_run.h"

/* Sums the live records of the new files, once the table and the records from before the conversion are written and flushed. */
int convert_digest_begin(struct vacuum *vacuum);
/* Adds (sign 1) or subtracts (sign -1) the key's live record in the new files, if they have one. The files must be flushed. */
int convert_digest_count(struct vacuum *vacuum, uint64_t key, int sign);
/* Compares the sum with the volume's digest, while writes are held. DFS_ESTALE: they differ, and scrub is told where. DFS_EBUSY:
 * the volume's digest is unknown. The digests may differ in a conversion that fills a new replica with the stubs of another. Writer
 * thread. */
int convert_digest_verify(const struct vacuum *vacuum);

#endif
