/* What the parts of one disk share.  A part does a bounded amount of work when the disk's step calls it, and asks for another step
 * if it has more.  Completions of the journal and of the cache only record their result and ask for a step.  The client's loop. */
#ifndef DFS_GATEWAY_NBD_VDISK_CONTEXT_H
#define DFS_GATEWAY_NBD_VDISK_CONTEXT_H

#include "gateway/nbd/vdisk/disk_manifest.h"
#include "gateway/nbd/vdisk/layers.h"
#include "gateway/nbd/vdisk/slice_table.h"
#include "gateway/nbd/vdisk/vdisk.h"
#include "net/load/tenant.h"
#include "net/sys/loop.h"

/* The runs of the map that one part handles in one step. */
#define RUNS_PER_STEP 512

struct vdisk_queue {
    TAILQ_HEAD(, vdisk_request) requests;
};

struct vdisk_context {
    const struct journal_client *client;
    struct loop *loop;
    struct journal *journal;  /* NULL for a snapshot, and after the journal has ended */
    struct read_cache *cache; /* or NULL */
    char name[2 * JOURNAL_NAME_MAX]; /* for the log */
    char tenant[TENANT_NAME_MAX];

    struct buffer_pool pool;
    struct layers layers;
    struct disk_manifest manifest; /* of the last checkpoint, or of the one being written */
    struct slice_table slices;     /* empty unless the map is being loaded on demand */
    uint64_t large_map_bytes;      /* a map whose blobs exceed this is loaded on demand */

    struct vdisk_queue finished;
    struct vdisk_queue awaiting_map;   /* VDISK_SYNC, until the whole map is loaded */
    struct vdisk_queue awaiting_lease; /* reads that have their data, or have found it lost */

    struct loop_msg step;
    bool has_step; /* `step` is posted */
    int failure;   /* if not 0, the disk's state can no longer be trusted, and the disk is closing */
    char error[JOURNAL_ERROR_MAX];
};

/* Asks for a step of the disk. */
void vdisk_wake(struct vdisk_context *c);
/* Closes the disk with `rc` and this message, unless it has failed already. */
void vdisk_fail(struct vdisk_context *c, int rc, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Takes the request off its queue, if it is on one, and has its done() called in a later step. */
void vdisk_finish(struct vdisk_context *c, struct vdisk_request *r, int rc);
/* Tells the journal that the checkpoint does not use the needle, unless the needle belongs to an ancestor.  DFS_ENOMEM. */
int vdisk_retire(struct vdisk_context *c, const struct disk_needle *needle);

/* An empty queue. */
void vdisk_queue_init(struct vdisk_queue *q);
/* Takes the request off its queue, if it is on one, and adds it at the end of `to`, unless that is NULL. */
void vdisk_queue_move(struct vdisk_request *r, struct vdisk_queue *to);
/* Returns the oldest request, or NULL. */
static inline struct vdisk_request *vdisk_queue_first(const struct vdisk_queue *q)
{
    return TAILQ_FIRST(&q->requests);
}

#endif
