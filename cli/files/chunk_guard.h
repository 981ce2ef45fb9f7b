/* Keeps the chunks of a file out of a list of ids that does not have the file's manifest, because `dfs rm` would break that file.
 *
 * Nothing marks a needle as a chunk, but dfs and SeaweedFS name chunks NAME-1, NAME-2 and so on.  The caller holds such files back,
 * adds the manifests that its filter excludes, and then prints the files that none of them refers to.  Blocks; one thread. */
#ifndef DFS_CLI_FILES_CHUNK_GUARD_H
#define DFS_CLI_FILES_CHUNK_GUARD_H

#include "net/client/sync_client.h"

struct fid_array {
    struct guarded_fid {
        struct fid fid;
        bool is_chunk;
    } *all;
    size_t count, cap;
};

/* Zeroed, it is empty. */
struct chunk_guard {
    struct fid_array held, manifests;
};

/* Whether a file with this name can be a chunk. */
bool chunk_guard_suspects(struct bytes name);
/* Each returns 0 or DFS_ENOMEM. */
int chunk_guard_hold(struct chunk_guard *g, struct fid file);
int chunk_guard_add_manifest(struct chunk_guard *g, struct fid manifest);
/* Reads the manifests, and prints the ids of the held files that are not their chunks.  If a manifest cannot be read, it prints no
 * id and returns 1 after an error message; otherwise 0. */
int chunk_guard_print(struct chunk_guard *g, const char *tool, struct sync_client *c);
/* Frees the memory of the guard. */
void chunk_guard_release(struct chunk_guard *g);

#endif
