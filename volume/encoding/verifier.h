/* The verifier checks a new shard set from the holders' bytes alone (DESIGN.md, step 3). */
#ifndef DFS_VOLUME_ENCODING_VERIFIER_H
#define DFS_VOLUME_ENCODING_VERIFIER_H

#include "volume/encoding/coding_job.h"

/* Returns 0 if all of this holds:
 *   - Every holder has the manifest of its own shard, of one encoding, which agrees with job->set.
 *   - Every block has the CRC that the manifest gives, and the parity is that of the data.
 *   - The catalog has ascending keys, and its records fill the content in front of it.
 *   - Every record is intact, and has exactly the stub that the catalog has for it.
 * Otherwise it returns DFS_ECORRUPT, DFS_ENOMEM, or the error of a callback or of the temporary file; job->why may say more.  It
 * never uses a reconstruction.  Blocks. */
int verifier_run(struct coding_job *job);

#endif
