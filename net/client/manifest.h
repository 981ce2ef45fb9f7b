/* A chunk manifest: a file kept as a list of other files.  Parsing is pure. */
#ifndef DFS_NET_CLIENT_MANIFEST_H
#define DFS_NET_CLIENT_MANIFEST_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "needle/fid.h"

/* A file of 256 GB in chunks of 4 MB; and its JSON, inflated. */
#define MANIFEST_CHUNKS_MAX 65536u
#define MANIFEST_JSON_MAX (6u << 20)

struct manifest_chunk {
    struct fid fid;
    uint32_t listed; /* its place in the JSON */
    uint64_t offset, bytes;
};
struct manifest {
    char *name, *mime; /* "" when absent; malloc'd */
    uint64_t size;     /* of all chunks */
    uint32_t count;
    struct manifest_chunk *chunks; /* one behind the other */
};

/* As SeaweedFS reads them: offsets say in which order the chunks come, not where they lie; the file is as long as they are
 * together, whatever it says.  DFS_EPROTO: no manifest (no JSON object, or text where a number must be).  DFS_ECORRUPT: one that
 * cannot be right (a chunk without a file id, a negative number).  DFS_ETOOBIG, DFS_ENOMEM. */
int manifest_parse(struct bytes json, struct manifest *out);
/* The same from stored bytes, which may be gzip (old servers compressed manifests too). */
int manifest_parse_stored(struct bytes stored, bool compressed, struct manifest *out);
void manifest_release(struct manifest *m);

/* Where a chunk is asked for, or deleted, at a server that has it: as the bytes that are stored, also when they are a manifest. */
#define MANIFEST_TARGET_MAX (FID_TEXT_MAX + 40u) /* with room for another parameter */
size_t manifest_chunk_target(const struct manifest_chunk *c, char out[MANIFEST_TARGET_MAX]);

#endif
