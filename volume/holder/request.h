/* One request to the holder, and the steps that its handlers share.  Internal.  Everything runs on the request's loop, except for
 * the `run` of holder_request_work(). */
#ifndef DFS_VOLUME_HOLDER_REQUEST_H
#define DFS_VOLUME_HOLDER_REQUEST_H

#include "volume/engine/base/disk_queue.h"
#include "volume/holder/state.h"
#include "volume/http/disk_wait.h"
#include "volume/http/handlers.h"

struct holder_request {
    struct vs_request base;
    struct holder *holder;
    struct http_req *r;
    struct shard_place place;
    uint64_t offset, length; /* the parameters; a transfer advances both */
    uint32_t volume_id;
    bool verify;

    struct stored_shard *shard; /* these two are released with the request */
    uint8_t *chunk;             /* a request never has more than one, so requests cannot wait for each other */
    size_t filled;              /* bytes in the chunk */
    bool keeps_chunk;           /* while it is queued for a disk, because the pool was empty when its turn came */
    struct http_source source;

    /* The request is held while it waits for a chunk or a thread.  Afterwards `resume` is called, unless the client is gone. */
    void (*resume)(struct holder_request *q);
    int (*run)(struct holder_request *q);
    int rc; /* of `run` */
    struct chunk_waiter waiter;
    LIST_ENTRY(holder_request) link; /* in holder->waiting */
    struct disk_turn turn;
    struct disk_wait wait;
    struct work dispatch, work;
    struct loop_msg ended;
};

/* ---- request.c ---- */
/* Copies `parsed` into the memory of its request.  Returns NULL after responding with an error. */
struct holder_request *holder_request_keep(const struct holder_request *parsed);
/* Makes sure that q->chunk is set.  DFS_EAGAIN: `resume` is called when it is worth trying again.  DFS_ENOMEM. */
int holder_request_get_chunk(struct holder_request *q);
/* The same without a wait, so it is also allowed in `run`.  `resume` is not called for it. */
int holder_request_try_chunk(struct holder_request *q);
/* Gives q->chunk back, if it is set. */
void holder_request_put_chunk(struct holder_request *q);
/* Calls `run` on one of the holder's threads.  Returns DFS_EAGAIN, or DFS_EUNAVAILABLE if the server stops. */
int holder_request_work(struct holder_request *q, int (*run)(struct holder_request *q));
/* The same on a reader of q->shard's disk, when it is the turn of the request's tenant to read so many bytes. */
int holder_request_read(struct holder_request *q, uint64_t bytes, int (*run)(struct holder_request *q));
/* Responds with the status for that error. */
void holder_request_fail(const struct holder_request *q, int rc);

/* ---- send.c and receive.c: the handlers.  `parsed` is valid only during the call. ---- */
void holder_send_range(struct holder_request *parsed);
void holder_send_manifest(struct holder_request *parsed);
void holder_confirm(struct holder_request *parsed);
void holder_receive(struct holder_request *parsed);
void holder_commit(struct holder_request *parsed);

#endif
