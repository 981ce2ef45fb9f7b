/* The rows of a queue, which holds the events of one bucket for one target.  DESIGN.md explains them. */
#ifndef DFS_GATEWAY_S3_STORE_EVENT_QUEUE_H
#define DFS_GATEWAY_S3_STORE_EVENT_QUEUE_H

#include "gateway/s3/base/event.h"
#include "gateway/s3/store/txn.h"

struct queue_id {
    uint64_t bucket;
    char target[S3_TARGET_NAME_MAX + 1];
};

/* An event's place in its queue.  The time is 0, or when a rejected event is due again. */
struct event_place {
    uint64_t due_ms, number;
};

/* False if no target has such a name. */
bool queue_id_set(struct queue_id *out, uint64_t bucket, struct bytes target);
/* From the key of a ROW_QUEUE.  DFS_ECORRUPT. */
int queue_id_parse(struct bytes row, struct queue_id *out);
struct bytes row_of_queue(struct row_key *k, const struct queue_id *id);
struct bytes row_of_event(struct row_key *k, const struct queue_id *id, struct event_place place);

/* The most rows that a queue takes. */
uint64_t event_queue_limit(void);
/* Adds a row, and counts it in `queue`, which the caller stores. */
int event_queue_append(struct s3_txn *t, const struct queue_id *id, S3__Queue *queue, const S3__Event *event);

/* The sentinel is an entry of the garbage queue that the sweep skips.  Releases up to 0.9.0 have stored it. */
static inline bool event_is_sentinel(struct trash_stamp stamp)
{
    return stamp.time_ms == 0 && stamp.number == 0;
}

#endif
