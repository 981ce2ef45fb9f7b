/* Recognizes the records whose metadata a response leaves out. */
#ifndef DFS_VOLUME_READ_SUMMED_CHUNK_H
#define DFS_VOLUME_READ_SUMMED_CHUNK_H

#include "volume/engine/needle_io.h"

/* Whether the read has found an S3 chunk with block sums.  A user's blob is none, whatever its date.  Loop thread. */
bool read_is_summed_chunk(const struct needle_read *r);

#endif
