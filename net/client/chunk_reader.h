/* Joins chunks: reads a range of an object that is stored as a list of chunks, and delivers the bytes in order, each one once.
 * One chunk is read at a time, and nothing is buffered.  A chunk that breaks off is resumed at another replica, and a chunk that is
 * read completely is verified against its checksum.  A chunk is read as it is stored, even if it is a manifest itself.  The caller
 * owns the struct and zeroes it.  Loop thread. */
#ifndef DFS_NET_CLIENT_CHUNK_READER_H
#define DFS_NET_CLIENT_CHUNK_READER_H

#include "net/client/manifest.h"
#include "net/client/object_client.h"

struct chunk_reader {
    const struct manifest *list; /* borrowed until done() */
    uint64_t offset, length;     /* within list->size; length is at least 1 */
    /* `verb`, `headers`, `unchecked`, `allow_stale`, `locate` and `arg` of every chunk, and further parameters in `query`, each
     * after '&'.
     * With `resume` OBJECT_RESUME_OR_RESTART, a corrupt chunk is read again from another replica, so `at` may go back to the start
     * of that chunk. */
    struct object_request each;
    /* As take() of object_client.h, but `at` is the position in the object.  DFS_EAGAIN pauses until object_resume(&r->op). */
    int (*take)(struct chunk_reader *r, uint64_t at, struct bytes in);
    /* Called exactly once, last, and never inside chunk_reader_start().  After a failure, `op` describes the chunk concerned;
     * DFS_ECORRUPT includes a chunk whose size differs from the list.  May free or restart the reader. */
    void (*done)(struct chunk_reader *r, int rc);

    struct object_op op; /* the current chunk.  object_cancel(&r->op) cancels the reader, with the same guarantees */
    bool is_stale;       /* a chunk came from a stale replica */

    /* private */
    const struct object_client *client;
    uint64_t position; /* of the first byte of `op` */
    char query[OBJECT_QUERY_MAX];
};

/* Returns 0 if done() will be called.  A negative code means that nothing was started, and r->op.error says why. */
int chunk_reader_start(const struct object_client *c, struct chunk_reader *r);

#endif
