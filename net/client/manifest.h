/* A chunk manifest: a file kept as a list of other files.  Parsing is pure. */
#ifndef DFS_NET_CLIENT_MANIFEST_H
#define DFS_NET_CLIENT_MANIFEST_H

#include <stdint.h>

#include "needle/bytes.h"
#include "needle/fid.h"
#include "net/text/jsonw.h"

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

/* Writes the JSON of a manifest with m's chunks into w, which is new. */
void manifest_format(const struct manifest *m, const char *name, struct bytes mime, struct jsonw *w);

/* The query that reads or deletes an object as it is stored, even if it is a manifest. */
#define MANIFEST_RAW_QUERY "?cm=false"

#endif
