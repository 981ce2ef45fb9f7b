/* The line of volume servers whose first list waits to be read.
 *
 * When a master starts, all servers come at once.  Were each list read as it came, one step of the loop would take seconds; servers
 * would give up waiting for an answer and bring their lists again, for ever.  So long lists stand in line, their servers are told
 * at once that they were heard, and the line is worked off between other work.
 * Runs on the master's loop. */
#ifndef DFS_MASTER_HEARTBEAT_REGISTRATION_QUEUE_H
#define DFS_MASTER_HEARTBEAT_REGISTRATION_QUEUE_H

#include <stdbool.h>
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

/* Nobody stands in line.  loop is borrowed. */
void registration_queue_init(struct registration_queue *r, struct loop *loop);
/* After all calls have been closed.  Zeroed memory is allowed. */
void registration_queue_release(struct registration_queue *r);

/* Gives the message to `take`: at once if it is short or there is no room, else later, and the call is paused until then. */
void registration_queue_add(struct registration_queue *r, struct grpc_call *call, struct bytes message, registration_fn *take);
/* The call is closed; it need not be in line. */
void registration_queue_forget(struct registration_queue *r, const struct grpc_call *call);

#endif
