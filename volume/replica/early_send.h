/* Sends the body of a large upload to the peers while it is still arriving from the client.
 *
 * The primary predicts the requests that it will send, starts them, and withholds the end of each body. A peer stores nothing of
 * an incomplete request. When the primary has verified the body and builds the real request, an early one that is identical takes
 * its place and is completed. Any other is reset, so a wrong prediction costs only the transfer.
 *
 * All early requests are also reset if the client stalls or falls behind a minimum rate, because they hold back the watermark.
 * They have no effect on what is known about the peer's health. Loop thread. */
#ifndef DFS_VOLUME_REPLICA_EARLY_SEND_H
#define DFS_VOLUME_REPLICA_EARLY_SEND_H

#include "volume/engine/stage.h"
#include "volume/http/handlers.h"

/* An upload is sent early if so much of it is still missing after that time. A faster one is cheaper to send in one piece. */
#define EARLY_SEND_REST_BYTES (512u * 1024u)
#define EARLY_SEND_AFTER_NS   1000000u

#define EARLY_SENDS_MAX     16u   /* for each loop, so that most connections to a peer remain for complete writes */
#define EARLY_SEND_STALL_MS     3000u /* how far the client may fall behind the minimum rate */
/* The minimum rate completes the upload in that time, but is at most 4 MB/s.  An upload that is too slow thus wastes little. */
#define EARLY_SEND_SLOWEST_MS   60000u
#define EARLY_SEND_BYTES_PER_MS 4000u

struct early_send;

/* Prepares for up to `peers` requests with a body of `bytes`, which is arriving in the stage, and takes their timestamp.
 * Returns NULL if there is no memory, or the loop has too many early sends. */
struct early_send *early_send_new(struct vs_loop *l, uint32_t volume_id, struct stage *stage, uint64_t bytes, uint32_t peers);
/* Starts one request on the loop's client. Only its address, method, target and headers are used. A failure is ignored. */
void early_send_add(struct early_send *e, const struct http_call_request *req);

/* The functions below accept NULL, which stands for an upload without early requests. */

/* Call it when more of the body is in the stage. */
void early_send_progress(struct early_send *e);
/* Returns the timestamp that the early requests name, or 0 once they have been cancelled. */
uint64_t early_send_stamp(const struct early_send *e);
/* The stage must be finished, and `req` must have its content as the body. If an early request is identical to `req`, this
 * completes it and returns true, with the same effect as http_call_start(). */
bool early_send_adopt(struct early_send *e, const struct http_call_request *req, struct http_call **out);
/* Resets the requests that have not been adopted. */
void early_send_cancel(struct early_send *e);
/* Cancels and frees. Call it after the adopted calls have ended, and before the stage is freed. */
void early_send_free(struct early_send *e);

#endif
