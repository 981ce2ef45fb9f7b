/* Sends a large put (the write of a file) across the link to another data center only once.  The *primary* is the server that got
 * the put from the client, and the *members* are the replicas of the volume.  One member in the other data center, the *head*, gets
 * the put from the primary, and passes it on to the others there, its *recipients*, while it stores it.  The head's response says
 * which of them have confirmed the same size and checksum.
 *
 * Only the path of a request changes.  Each member checks the request itself, and the primary still needs the confirmation of each.
 * It calls an unconfirmed member directly, unless that member has failed a ping or the head reports that it hangs.  Call these
 * functions on the write's event loop. */
#ifndef DFS_VOLUME_REPLICA_FAN_OUT_H
#define DFS_VOLUME_REPLICA_FAN_OUT_H

#include "volume/replica/replicate.h"

#define FAN_OUT_BYTES_MIN (64u << 10) /* a smaller put is sent directly: a further hop would cost more than it saves */

/* The head's response has this header, with one character of enum fan_out_result for each recipient. */
#define FAN_OUT_HEADER "X-Dfs-Fan-Out"
enum fan_out_result { FAN_OUT_UNCONFIRMED = '-', FAN_OUT_STORED = 's', FAN_OUT_REPLACED = 'r', FAN_OUT_HANGS = 'h' };

/* ---- at the primary ---- */

struct fan_out_plan {
    uint32_t head[SET_MEMBERS_MAX]; /* for each peer, the index of its head; the peer's own index if the primary calls it */
};

/* Chooses the heads for a put of `bytes` to `peers`, which are the members other than the primary. */
void fan_out_plan(struct vs_loop *l, const struct peer *const *peers, uint32_t count, uint64_t bytes, struct fan_out_plan *out);
/* Returns the recipients of the peer with the index `head`, in the order of their indexes. */
struct fan_out_list fan_out_recipients(const struct fan_out_plan *plan, const struct peer *const *peers, uint32_t count,
                                       uint32_t head);
/* Copies into `call` what the finished call to a head says about the recipient at `position` in the head's list.  Returns false if
 * the primary must call that recipient directly. */
bool fan_out_take_result(const struct replica_call *head, uint32_t position, struct replica_call *call);

/* ---- at the head ---- */

/* A head's state for passing one put on.  The caller embeds it in its request, and zeroes it before use. */
struct fan_out {
    /* in; everything pointed to must stay valid until done() */
    struct vs_loop *l;
    struct http_req *request;
    struct fid fid;
    const struct needle *meta;
    const struct stage *stage;          /* the buffer with the put's data; NULL for an empty file */
    const struct replica_params *terms; /* the parameters of the primary's request */
    void (*done)(struct fan_out *f);

    /* out: the value of FAN_OUT_HEADER */
    char results[FAN_OUT_MAX + 1];

    /* private */
    struct fan_out_call *calls;
    uint32_t running;
    struct loop_timer report;
    struct replica_body body;
    char key_line[CLUSTER_KEY_LINE_MAX];
};

/* Passes the put on to the recipients.  Returns true if done() will be called, asynchronously.  Otherwise `results` is final. */
bool fan_out_start(struct fan_out *f);
/* Reports that the head's own write has ended.  The head then sends the primary interim responses, so that a slow recipient does
 * not make the head time out. */
void fan_out_note_local_end(struct fan_out *f);

#endif
