/* Lets the small puts to a busy volume wait for those under way, and then starts them together. They then share one request to each
 * peer (the server of another replica; see put_group.h), and one flush on each replica.
 *
 * A put waits only while several others are under way, only if the peers respond quickly, and for a few milliseconds at most. So a
 * lone put, a light load and distant peers cause no delay. The wait does not reorder writes: a put enters only when it has its
 * *turn*, that is, when the earlier writes to its key have ended (fid_turns.h), and it gets its timestamp afterwards.
 *
 * Each HTTP event loop has its own queues. The loop that has puts to a volume under way also runs those that other loops receive.
 * Such a put is *away* until it ends: w->l is then the loop that runs it, which may only read the put's request and buffered
 * body. */
#ifndef DFS_VOLUME_REPLICA_PUT_QUEUE_H
#define DFS_VOLUME_REPLICA_PUT_QUEUE_H

#include <sys/queue.h>

#include "volume/http/disk_wait.h"
#include "volume/http/handlers.h"

struct replicated_write;

/* The queue's state for one put. It is embedded in struct replicated_write, and zeroed before use. */
struct queued_put {
    struct vs_loop *home; /* the loop of its request while the put is away, or else NULL */
    /* The write sets these two flags while it is away. The home loop reads them, to tell the client that the put is progressing. */
    atomic_bool is_storing;   /* the local write is under way */
    atomic_bool has_progress; /* a peer has reported progress */

    /* private */
    struct put_queue *queue; /* the queue that counts the put, or NULL */
    uint64_t era; /* the value of the queue's counter `era` at the put's start; only puts with the current value are waited for */
    STAILQ_ENTRY(queued_put) link;
    struct loop_msg msg;
    void (*go_on)(struct replicated_write *w);
    struct disk_wait watch;
};

int put_queues_new(struct vs_loop *l, struct put_queues **out); /* creates the queues of one loop; 0 or DFS_ENOMEM */
/* Call these two after all loops have ended; NULL is allowed. put_queues_stop() starts the waiting puts, and later puts do not
 * wait. */
void put_queues_stop(struct put_queues *queues);
void put_queues_free(struct put_queues *queues);

/* Calls start() on w->l, at once or later; w->l may be another loop by then.  Every write or delete passes through here once it has
 * its turn. */
void put_queue_enter(struct replicated_write *w, void (*start)(struct replicated_write *w));
/* Reports that the write has ended with w->rc.  Calls done() on the loop on which the write entered, at once or later. */
void put_queue_leave(struct replicated_write *w, void (*done)(struct replicated_write *w));

#endif
