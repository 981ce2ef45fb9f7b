/* A small file of which every data directory has a copy, so that the loss of a disk does not lose it.  A worker writes the copies
 * when the contents change.  Control loop. */
#ifndef DFS_VOLUME_HEARTBEAT_DIRECTORY_FILE_H
#define DFS_VOLUME_HEARTBEAT_DIRECTORY_FILE_H

#include "net/sys/work.h"
#include "net/text/text_buffer.h"

struct store;

/* Embedded. */
struct directory_file {
    bool is_unstored; /* no directory has accepted the last write */

    /* private */
    const char *name;
    struct store *store;
    struct work_pool *pool;
    struct work work;
    struct text_buffer contents; /* of the last write; the worker's while is_writing, as is has_succeeded */
    bool is_writing, has_succeeded;
    bool must_write; /* the directories may have something else than `contents` */
    uint64_t retry_ms;
};

/* The arguments are borrowed. */
void directory_file_init(struct directory_file *f, const char *name, struct store *store, struct work_pool *pool,
                         struct loop *loop);
/* Passes each copy that can be read to `take`.  Blocks; before the loop runs. */
void directory_file_read(struct directory_file *f, size_t bytes_max, void (*take)(void *arg, struct bytes contents), void *arg);
/* Takes the text, and has the pool store it if it has changed; an empty one removes the files.  While a write is in flight, or
 * shortly after a failure, it does nothing, so call it periodically. */
void directory_file_update(struct directory_file *f, struct text_buffer text);
/* Makes the next update write the files again, because there may be a new directory. */
void directory_file_rewrite(struct directory_file *f);
/* After the loop and the pool have ended. */
void directory_file_release(struct directory_file *f);

#endif
