/* Sends the events of a partition's queues to their targets, and removes their rows.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_STORE_EVENT_SENDER_H
#define DFS_GATEWAY_S3_STORE_EVENT_SENDER_H

#include "gateway/s3/store/event_queue.h"

struct event_sender;

/* It begins by reading the partition's queues.  The holder is borrowed.  DFS_ENOMEM. */
int event_sender_new(struct s3_holder *h, struct event_sender **out);
/* Cancels its requests, and starts no further transaction. */
void event_sender_stop(struct event_sender *s);
/* After all transactions have ended. */
void event_sender_free(struct event_sender *s);
void event_sender_report(const struct event_sender *s, struct s3_queues *out);

/* A transaction may call these two.  Both accept NULL, for a holder without a sender. */

/* The transaction changes this queue.  A repetition does no harm.  DFS_ENOMEM. */
int event_sender_wake(struct event_sender *s, const struct queue_id *id);
/* Sets the lag and the error, and subtracts the events that are delivered, but still have rows, from the length in *status. */
void event_sender_describe(const struct event_sender *s, const struct queue_id *id, struct s3_queue *status);

#endif
