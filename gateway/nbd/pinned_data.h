/* Finds out whether an undo pin keeps data in a collection.  A disk's root lists every collection that it has used, but
 * only the volumes of its dead runs show where the data of the trash lies.  The client's loop. */
#ifndef DFS_GATEWAY_NBD_PINNED_DATA_H
#define DFS_GATEWAY_NBD_PINNED_DATA_H

#include "gateway/journal/collection_volumes.h"
#include "gateway/journal/root_ops.h"
#include "net/cluster/id_table.h"

/* The caller owns it, zeroes it, and sets the public fields. */
struct pinned_data {
    uint64_t journal_id;
    const char *pin; /* borrowed */

    /* private */
    struct root_read read;
    struct id_table volumes; /* of struct pinned_volume */
    uint64_t total_bytes;
};

/* Reads the root and its dead lists, and waits (net/sys/await.h).  DFS_ENOTFOUND: the disk or the pin is gone.  The errors of a
 * root_read. */
int pinned_data_read(const struct object_client *c, struct pinned_data *p);
/* After a successful read: whether dropping the pin would free data in the collection.  The answer is unknown while the
 * masters are being asked. */
enum membership pinned_data_test(const struct pinned_data *p, struct collection_volumes *collection);
/* After any outcome of the read. */
void pinned_data_release(struct pinned_data *p);

#endif
