/* Deletes the chunks of a manifest, wherever they are.  Runs on the caller's loop. */
#ifndef DFS_VOLUME_WRITE_CHUNK_DELETE_H
#define DFS_VOLUME_WRITE_CHUNK_DELETE_H

#include "net/client/manifest.h"
#include "volume/http/handlers.h"

#define CHUNK_DELETE_PARALLEL 8u
#define CHUNK_DELETE_TRIES 3u
#define CHUNK_DELETE_DEADLINE_MS 10000u

/* Each chunk gets a DELETE at one server, which forwards it to its peer replicas.  A chunk that is a manifest itself is deleted
 * without the chunks that it names: no program writes such manifests, and it may name the file that is being deleted. */
struct chunk_delete;
/* Takes the content of *m in any case.  Returns DFS_ENOMEM, or 0 if done() will be called: exactly once, never inside this call,
 * and after a failure with a text that names the chunk, borrowed until it returns. */
int chunk_delete_start(struct vs_loop *l, struct manifest *m, void (*done)(void *arg, int rc, const char *error), void *arg,
                       struct chunk_delete **out);

#endif
