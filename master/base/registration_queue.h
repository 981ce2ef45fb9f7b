/* Queues the first volume lists of registering servers.
 *
 * When a master starts, all servers register at once.  If each list were processed on arrival, one loop step would take seconds,
 * and servers would time out and send their lists again, for ever.  So long lists are queued and acknowledged at once, and the
 * queue is processed between other work.  Runs on the master's loop. */
#ifndef DFS_MASTER_BASE_REGISTRATION_QUEUE_H
#define DFS_MASTER_BASE_REGISTRATION_QUEUE_H

#include <sys/queue.h>

#include "net/grpc/grpc.h"

#define REGISTRATION_LONG_BYTES 2048u /* some fifty volumes */
#define REGISTRATION_BYTES_MAX  (1024u * 1024u * 1024u)
#define REGISTRATION_STEP_MS    5u

typedef void registration_fn(struct grpc_call *call, struct bytes message);

struct registration_queue {
    TAILQ_HEAD(, arrival) line;
    size_t bytes;
    struct loop_timer turn;
};

/* Starts empty.  loop is borrowed. */
void registration_queue_init(struct registration_queue *r, struct loop *loop);
/* After all calls have been closed.  Zeroed memory is allowed. */
void registration_queue_release(struct registration_queue *r);

/* Gives the message to `take`: at once if it is short or there is no room, else later, and the call is paused until then. */
void registration_queue_add(struct registration_queue *r, struct grpc_call *call, struct bytes message, registration_fn *take);
/* The call is closed; it need not be queued. */
void registration_queue_forget(struct registration_queue *r, const struct grpc_call *call);

#endif
