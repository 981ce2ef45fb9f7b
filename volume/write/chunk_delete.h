/* Deleting the chunks of a manifest, wherever they are.
 * On the loop of whoever asks; done is called exactly once, never inside start. */
#ifndef DFS_VOLUME_WRITE_CHUNK_DELETE_H
#define DFS_VOLUME_WRITE_CHUNK_DELETE_H

#include "net/client/manifest.h"
#include "volume/http/handlers.h"

#define CHUNK_DELETE_PARALLEL 8u
#define CHUNK_DELETE_TRIES 3u
#define CHUNK_DELETE_DEADLINE_MS 10000u

/* ---- chunks: each by a DELETE at a server that has it, which tells its replicas.  A chunk that is a manifest itself goes without
 * the chunks that it names: no program writes such manifests, and it may name the file that is being deleted ---- */
struct chunk_delete;
/* Takes the manifest's content, whatever it returns.  done: rc and a text that says which chunk; borrowed until return. */
int chunk_delete_start(struct vs_loop *l, struct manifest *m, void (*done)(void *arg, int rc, const char *error), void *arg,
                       struct chunk_delete **out);

#endif
