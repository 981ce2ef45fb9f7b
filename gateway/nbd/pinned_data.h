/* Finds out whether an undo pin keeps data in a collection.  A disk's root lists every collection that it has used, but
 * only the volumes of its dead runs show where the data of the trash lies.  The client's loop. */
#ifndef DFS_GATEWAY_NBD_PINNED_DATA_H
#define DFS_GATEWAY_NBD_PINNED_DATA_H

#include "gateway/journal/collection_volumes.h"
#include "gateway/journal/fetch.h"
#include "gateway/journal/root_ops.h"
#include "net/cluster/id_table.h"

/* The caller owns it, zeroes it, and sets the fields above done(). */
struct pinned_data {
    uint64_t journal_id;
    const char *pin; /* borrowed until done() */
    void *arg;
    /* Once, never inside the start.  DFS_ENOTFOUND: the disk or the pin is gone.  The errors of a root_read. */
    void (*done)(struct pinned_data *p, int rc);

    /* private */
    const struct object_client *client;
    struct root_read read;
    struct fetch fetch;
    uint32_t lists_read;
    struct id_table volumes; /* of struct pinned_volume */
    uint64_t total_bytes;
};

/* Reads the root and its dead lists.  Returns 0 if done() will be called. */
int pinned_data_start(const struct object_client *c, struct pinned_data *p);
/* After a successful read: whether dropping the pin would free data in the collection.  The answer is unknown while the
 * masters are being asked. */
enum membership pinned_data_test(const struct pinned_data *p, struct collection_volumes *collection);
/* Ends a read without done(), and frees its result.  It may then be started again. */
void pinned_data_release(struct pinned_data *p);

#endif
