/* Recognizes the chunks of S3 objects that store checksums of their blocks as metadata.  A response leaves that metadata out. */
#ifndef DFS_VOLUME_READ_SUMMED_CHUNK_H
#define DFS_VOLUME_READ_SUMMED_CHUNK_H

#include "volume/engine/needle_io.h"

/* Whether the read has found such a chunk.  A user's blob that looks like one does not count.  Call it on the read's event loop. */
bool read_is_summed_chunk(const struct needle_read *r);

#endif
