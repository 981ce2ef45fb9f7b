/* Splits a stream of any length into chunks, and stores each one as an object of its own.  Memory is `window` buffers of
 * `chunk_bytes`, and a list of at most MANIFEST_CHUNKS_MAX entries.  The caller records that list: as a manifest
 * (manifest_format()), or in metadata of its own.  The caller owns the struct and zeroes it.  Loop thread.
 *
 *   chunk_writer_start(&client, &w);
 *   while (there is input && (n = chunk_writer_room(&w, &p)) > 0)      without room, continue in ready()
 *       chunk_writer_commit(&w, read(fd, p, n));
 *   chunk_writer_finish(&w);                                           then done(&w, 0), and chunk_writer_release(&w) */
#ifndef DFS_NET_CLIENT_CHUNK_WRITER_H
#define DFS_NET_CLIENT_CHUNK_WRITER_H

#include "net/client/manifest.h"
#include "net/client/object_client.h"

#define CHUNK_WRITER_GROWTH (MANIFEST_CHUNKS_MAX / 8)

struct chunk_writer {
    size_t chunk_bytes;
    /* If this is larger than chunk_bytes, the size of a chunk doubles after every CHUNK_WRITER_GROWTH chunks until it is this
     * large, so that a far longer stream fits in the list. */
    size_t grown_bytes_max;
    uint32_t window;            /* chunks in memory; at least 1 */
    struct object_request each; /* `assign_query`, `query`, `ids` and `verb` of every chunk; borrowed until done() */
    const char *name;           /* the chunks are named NAME-1, NAME-2 ...; NULL: they have no names */
    /* A chunk has been stored, so there is room again.  Not called after chunk_writer_finish(). */
    void (*ready)(struct chunk_writer *w);
    /* Called exactly once, last: with 0 when all chunks are stored after chunk_writer_finish(), or with the first failure
     * when the other writes in flight have ended: a code of object_client.h, DFS_ENOMEM, or DFS_ETOOBIG for too many chunks.
     * It never runs inside a call of the caller. */
    void (*done)(struct chunk_writer *w, int rc);

    /* The outcome, valid from done() until chunk_writer_release().  After a failure, the chunks that have a server in `servers` may
     * exist, and the caller should delete them. */
    struct manifest list;
    const struct addr **servers;
    char error[OBJECT_ERROR_MAX];

    /* private */
    const struct object_client *client;
    struct chunk_slot *slots, *filling;
    uint32_t running, list_cap, server_cap;
    bool is_finishing;
    int rc;
    struct loop_timer end;
};

/* Returns 0 if done() will be called, or DFS_ENOMEM. */
int chunk_writer_start(const struct object_client *c, struct chunk_writer *w);
/* Sets *p to where the next bytes go, and returns how many fit.  If it returns 0, ready() or done() will be called.  The
 * memory is freed before done(), so the caller fills it before it returns to the loop. */
size_t chunk_writer_room(struct chunk_writer *w, char **p);
/* The caller has put n bytes there. */
void chunk_writer_commit(struct chunk_writer *w, size_t n);
/* Marks the end of the stream. */
void chunk_writer_finish(struct chunk_writer *w);
/* Frees the outcome. */
void chunk_writer_release(struct chunk_writer *w);

#endif
