/* Sends the body of a large upload to the *peers*, the servers of the other replicas, while it is still arriving from the client.
 *
 * The *primary*, the server that receives the upload, predicts the requests that it will send, starts them, and withholds the end
 * of each body. A peer stores nothing of an incomplete request. When the primary has verified the body and builds the real request,
 * an identical early one is *adopted*: it takes the real one's place. Any other is reset, which wastes only its transfer.
 *
 * All early requests are also reset if the client stalls or falls behind a minimum rate, because replicas are compared only up to
 * the timestamp of the oldest unfinished write. They have no effect on what is known about the peer's health. A *stage* is the
 * buffer in which the upload arrives. Call these functions on the upload's event loop. */
#ifndef DFS_VOLUME_REPLICA_EARLY_SEND_H
#define DFS_VOLUME_REPLICA_EARLY_SEND_H

#include "volume/engine/stage.h"
#include "volume/http/handlers.h"

/* An upload is sent early only if EARLY_SEND_REST_BYTES of it are still missing after EARLY_SEND_AFTER_NS. A faster upload is
 * cheaper to send in one piece. */
#define EARLY_SEND_REST_BYTES (512u * 1024u)
#define EARLY_SEND_AFTER_NS   1000000u

#define EARLY_SENDS_MAX     16u   /* the limit for each loop, so that most connections to a peer remain for complete writes */
#define EARLY_SEND_STALL_MS     3000u /* how far the client may fall behind the minimum rate */
/* The minimum rate is the one that completes the upload in EARLY_SEND_SLOWEST_MS, but at most EARLY_SEND_BYTES_PER_MS (4 MB/s). */
#define EARLY_SEND_SLOWEST_MS   60000u
#define EARLY_SEND_BYTES_PER_MS 4000u

struct early_send;

/* Prepares for up to `peers` requests with a body of `bytes`, which is arriving in the stage, and chooses the write's timestamp.
 * Returns NULL if there is no memory, or the loop has too many early sends. */
struct early_send *early_send_new(struct vs_loop *l, uint32_t volume_id, struct stage *stage, uint64_t bytes, uint32_t peers);
/* Starts one early request. Only the address, method, target, headers and options of `req` are used. A failure is ignored. */
void early_send_add(struct early_send *e, const struct http_call_request *req);

/* The functions below accept NULL, which stands for an upload without early requests. */

/* Sends the peers what has newly arrived in the stage. Call it whenever the stage has grown. */
void early_send_progress(struct early_send *e);
/* Returns the timestamp that the early requests name, or 0 once they have been cancelled. */
uint64_t early_send_stamp(const struct early_send *e);
/* If an early request is identical to `req`, completes that one in place of http_call_start(), and returns true. The stage must be
 * finished, and its content must be the body of `req`. */
bool early_send_adopt(struct early_send *e, const struct http_call_request *req, struct http_call **out);
/* Resets the requests that have not been adopted. */
void early_send_cancel(struct early_send *e);
/* Cancels the early requests and frees e. Call it after the adopted calls have ended, and before the stage is freed. */
void early_send_free(struct early_send *e);

#endif
