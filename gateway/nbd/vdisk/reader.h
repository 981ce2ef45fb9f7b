/* Serves a disk's reads from memory, from the cache or from the volume servers, and checks every block that was not in memory.
 * The client's loop. */
#ifndef DFS_GATEWAY_NBD_VDISK_READER_H
#define DFS_GATEWAY_NBD_VDISK_READER_H

#include "gateway/nbd/vdisk/context.h"
#include "net/client/read_batch.h"

#define WINDOW_BLOCKS 256u
#define GAP_BLOCKS_MAX 8u      /* reading this many unwanted blocks is cheaper than another request */

struct defragmenter;

/* Where a block is read from.  A block that fails is tried again at the next source. */
enum read_source { SOURCE_CACHE, SOURCE_RANGE, SOURCE_VERIFIED };

/* The part of one request whose blocks are being looked up. */
struct read_window {
    struct vdisk_request *request; /* NULL: the window is unused */
    uint64_t block;
    uint32_t count;
    enum read_source source;
    bool is_wanted[WINDOW_BLOCKS]; /* the block has not been copied, and no fetch has been started for it */
};

struct vdisk_reader {
    struct vdisk_context *context;
    struct defragmenter *defragmenter;
    struct vdisk_queue awaiting_slices; /* requests whose part of the block map is not loaded */
    struct vdisk_queue waiting; /* requests with blocks that have not been in a window */
    struct vdisk_queue started; /* the other requests */
    struct read_window window;
    struct read_batch batch; /* the small fetches of the current step */
    TAILQ_HEAD(fetch_list, fetch) running, failed, to_cache;
    uint32_t fetch_count, large_fetch_count; /* that are running or wait for the cache */
};

/* A reader without requests.  It needs no release once it is idle. */
void vdisk_reader_init(struct vdisk_reader *rd, struct vdisk_context *context, struct defragmenter *defragmenter);
/* Queues a read of at least one byte.  It ends with vdisk_finish(). */
void vdisk_reader_submit(struct vdisk_reader *rd, struct vdisk_request *r);
/* Starts the requests whose part of the block map has been loaded since they were submitted. */
void vdisk_reader_admit(struct vdisk_reader *rd);
/* Ends the request with `rc`, if the reader has it.  Its data is not touched afterwards. */
void vdisk_reader_cancel(struct vdisk_reader *rd, struct vdisk_request *r, int rc);
/* The same for all requests. */
void vdisk_reader_cancel_all(struct vdisk_reader *rd, int rc);

/* Starts fetches. */
void vdisk_reader_step(struct vdisk_reader *rd);
/* Offers the fetched blocks to the cache.  Call it after the responses have been sent, so that it does not delay them. */
void vdisk_reader_fill_cache(struct vdisk_reader *rd);
/* Whether it has no request, and no read of the cache, which cannot be cancelled. */
bool vdisk_reader_is_idle(const struct vdisk_reader *rd);

#endif
