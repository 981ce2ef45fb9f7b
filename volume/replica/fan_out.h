/* Sends a large put across the link to another site only once.  One member there, the head, gets it from the primary, and passes it
 * on to the others of its site while it stores it.  Its response says which of them have confirmed the same size and checksum.
 *
 * This changes only the path of a request.  Each member gets the primary's timestamp and generation and checks them itself, and the
 * primary still needs the confirmation of each.  It calls an unconfirmed member directly, unless that has already timed out: its
 * own ping has failed, or the head reports that the member hangs.  Loop thread. */
#ifndef DFS_VOLUME_REPLICA_FAN_OUT_H
#define DFS_VOLUME_REPLICA_FAN_OUT_H

#include "volume/replica/replicate.h"

#define FAN_OUT_BYTES_MIN (64u << 10) /* a smaller put costs the link less than the further hop costs its client */

/* The head's response has this header, with one letter for each recipient. */
#define FAN_OUT_HEADER "X-Dfs-Fan-Out"
enum fan_out_result { FAN_OUT_UNCONFIRMED = '-', FAN_OUT_STORED = 's', FAN_OUT_REPLACED = 'r', FAN_OUT_HANGS = 'h' };

/* ---- at the primary ---- */

struct fan_out_plan {
    uint32_t head[SET_MEMBERS_MAX]; /* for each peer, the index of the one from which it gets the put; its own: from the primary */
};

/* Plans a put of that size to the peers of a managed set. */
void fan_out_plan(struct vs_loop *l, const struct peer *const *peers, uint32_t count, uint64_t bytes, struct fan_out_plan *out);
/* The recipients of the peer with the index `head`, in the order of their indexes. */
struct fan_out_list fan_out_recipients(const struct fan_out_plan *plan, const struct peer *const *peers, uint32_t count,
                                       uint32_t head);
/* After the call to a head has ended, applies its result for the recipient at that position of its list to `call`.  Returns false
 * if that member must be called directly. */
bool fan_out_take_result(const struct replica_call *head, uint32_t position, struct replica_call *call);

/* ---- at the head ---- */

/* Embedded in its request, zeroed before use. */
struct fan_out {
    /* in; everything pointed to must stay valid until done() */
    struct vs_loop *l;
    struct http_req *request;
    struct fid fid;
    const struct needle *meta;
    const struct stage *stage;          /* NULL for an empty file */
    const struct replica_params *terms; /* as received */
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

/* Passes the put on.  Returns true if done() will be called, once and asynchronously.  Otherwise `results` is final already. */
bool fan_out_start(struct fan_out *f);
/* The head's own write has ended.  From now on it tells the primary to wait, so that it is not blamed for its recipients. */
void fan_out_note_local_end(struct fan_out *f);

#endif
