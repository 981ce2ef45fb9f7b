/* One operation at a time, waited for: what the tools and the benchmark's first look at a store are made of.
 *
 *   sync_client_new("10.0.0.1:9333", 10000, false, &c, error);
 *   op.req = (struct object_request){.kind = OBJECT_READ, .fid = fid, .take = on_bytes};
 *   if (sync_object(c, &op) != 0)
 *       puts(op.error);
 *   sync_client_free(c);
 *
 * A loop of its own, turned on the calling thread only while it waits.  One thread. */
#ifndef DFS_NET_CLIENT_SYNC_CLIENT_H
#define DFS_NET_CLIENT_SYNC_CLIENT_H

#include <jansson.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "net/addr.h"
#include "net/client/chunk_reader.h"
#include "net/client/delete_batch.h"
#include "net/client/object_client.h"
#include "net/http/http_parse.h"
#include "net/sys/await.h"

#define SYNC_RETRIES 1u            /* of an object's operation */
#define SYNC_ANSWER_MAX (1u << 20) /* bodies that are kept */
#define SYNC_ERROR_MAX 640u

struct sync_client;

/* masters: NULL for a client that only makes sync_call()s.  0, or a code with one line in error. */
int sync_client_new(const char *masters, uint32_t timeout_ms, bool use_public_url, struct sync_client **out,
                    char error[SYNC_ERROR_MAX]);
void sync_client_free(struct sync_client *c);

/* await_result() and await_for() on the client's loop. */
int sync_await(struct sync_client *c, struct sync_wait *w, int start_rc);
bool sync_wait_for(struct sync_client *c, struct sync_wait *w, uint64_t ms);

/* As object_start(), and returns what came of it.  op->req.done is set here. */
int sync_object(struct sync_client *c, struct object_op *op);
/* Runs the operations side by side, and returns when each has its outcome.  req.done and req.arg are set here. */
void sync_objects(struct sync_client *c, struct object_op *const *ops, size_t count);
/* As sync_object(), for a batch and for a list of chunks; their `done` is set here. */
int sync_delete_batch(struct sync_client *c, struct delete_batch *b);
int sync_read_chunks(struct sync_client *c, struct chunk_reader *r);
/* The client underneath, as for a chunk_writer: the caller runs its loop, and stops it in a callback. */
const struct object_client *sync_client_objects(struct sync_client *c);
/* As master_lookup_start(), and returns the result.  l->done is set here. */
int sync_lookup(struct sync_client *c, struct master_lookup *l);
/* 0: a master answers, whatever it knows; or a code with one line in error. */
int sync_reach_master(struct sync_client *c, char error[SYNC_ERROR_MAX]);

/* Any other question to any server. */
struct sync_request {
    const struct addr *addr;
    enum http_method method;
    const char *target;
    struct bytes headers;
    const struct bytes *body;
    uint32_t body_count;
    /* Body of a 2xx answer in pieces, instead of into the answer; its negative return ends the call with that.  May be NULL. */
    int (*sink)(void *arg, struct bytes in);
    void *arg;
};

struct sync_answer {
    int status;
    char *body; /* SYNC_ANSWER_MAX at most, the rest is dropped; closed by a NUL; owned */
    size_t body_n;
};

/* 0: an answer came, whatever its status; release it.  Negative: none, nothing to release.  A 429 or 503 that says Retry-After is
 * waited out. */
int sync_call(struct sync_client *c, const struct sync_request *req, struct sync_answer *a);
void sync_answer_release(struct sync_answer *a);

/* "404 Not here" on one line: the status and the front of the body. */
void sync_answer_text(const struct sync_answer *a, char out[CALL_REASON_TEXT_MAX]);

/* GETs a JSON document, which the caller owns; a name in `addr` is resolved first.  Returns NULL for a status other than 200 or a
 * document that only reports an error, with the cause in `why` unless that is NULL. */
json_t *sync_get_json(struct sync_client *c, const struct addr *addr, const char *target, char why[CALL_REASON_TEXT_MAX]);

#endif
