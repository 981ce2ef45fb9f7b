/* One attempt of an operation: a request to one volume server, and the checks on its response.  Private to net/client. */
#ifndef DFS_NET_CLIENT_OBJECT_ATTEMPT_H
#define DFS_NET_CLIENT_OBJECT_ATTEMPT_H

#include "net/client/object_client.h"
#include "net/mux.h"

/* Of a read on a shared connection.  A database's page of 16 KiB fits with its CRCs, and the rest is left for the headers. */
#define OBJECT_MUX_READ_BYTES_MAX (MUX_MESSAGE_MAX * 3 / 4)

/* Forgets the response to the last attempt. */
void object_attempt_reset(struct object_op *op);
/* Sends the request to op->addr.  Returns 0 if on_done will be called with op as its argument, or a code that is recorded in op. */
int object_attempt_start(struct object_op *op, const struct http_call_ops *ops);
/* The first two members of those ops. */
void object_attempt_on_head(void *op, struct http_call *call, const struct http_head *head);
int object_attempt_on_body(void *op, struct http_call *call, struct bytes in);
/* Evaluates the finished call.  Returns true for a success; otherwise the failure is recorded in op. */
bool object_attempt_finish(struct object_op *op, int call_rc, int status);

/* Records a failure in op->rc and op->error.  A 404 does not replace an earlier failure of the same round: if one replica could not
 * be asked, the caller must not be told that the object is gone. */
void object_record_error(struct object_op *op, int rc, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* The same as "cannot write 3,01637037d6 at 127.0.0.1:8080: WHY". */
void object_record_failure(struct object_op *op, int rc, const char *why);

/* ---- an attempt that is part of a range list ---- */

/* In read_batch.c.  Adds a read, whose op->addr is chosen, to its batch.  Unless it leaves, one of the four calls below follows. */
void read_batch_join(struct object_op *op);
void read_batch_leave(struct object_op *op);
/* In object_client.c.  No other read goes to its server. */
void object_send_alone(struct object_op *op);
/* take() has had all its bytes. */
void object_list_served(struct object_op *op);
/* The server has responded without them. */
void object_list_declined(struct object_op *op);
/* The call, which is NULL for a local list, has ended with that error. */
void object_list_failed(struct object_op *op, struct http_call *call, int rc);

static inline bool object_has_content(const struct object_op *op)
{
    return op->req.kind == OBJECT_WRITE || op->req.kind == OBJECT_OVERWRITE;
}

static inline bool object_is_read(const struct object_op *op)
{
    return op->req.kind == OBJECT_READ || op->req.kind == OBJECT_HEAD;
}
/* Whether the cluster key need not encrypt the request. */
bool object_may_be_plain(const struct object_request *r);

#endif
