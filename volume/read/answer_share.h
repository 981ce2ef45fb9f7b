/* Memory that answers hold for as long as their clients take to read them: pieces of what another server sends (proxied reads,
 * files in chunks), and text that is inflated on its way out.
 *
 * Each such answer takes its share before it begins.  All shares together are bounded, by as much as uploads get (-poolMB).  When
 * nothing is left, the answers whose clients have not taken a piece for ANSWER_SLOW_MS are cut off; when there are none, the new
 * request is refused at once (503, ask again).  So slow readers never keep others from being served for longer than that.
 *
 * Answers from memory or from a file's pages hold nothing and take no share.  Loop thread; the sum is the server's. */
#ifndef DFS_VOLUME_READ_ANSWER_SHARE_H
#define DFS_VOLUME_READ_ANSWER_SHARE_H

#include "volume/http/handlers.h"

#define ANSWER_SLOW_MS 5000u
/* The system keeps no more than this of such an answer beside it, before it is sent. */
#define ANSWER_UNSENT_BYTES (128u * 1024u)

/* Embedded in what holds the memory; zeroed is a share that was not taken. */
struct answer_share {
    struct vs_loop *l;
    struct http_req *r;
    uint64_t bytes;
    struct answer_share *prev, *next; /* of those that wait for their client, the longest first */
    uint64_t since_ms;                /* 0: it does not */
};

/* DFS_EBUSY: there is no room.  A single share always fits. */
int answer_share_take(struct answer_share *s, struct vs_loop *l, struct http_req *r, uint64_t bytes);
/* Notes what the answer's source is about to return to HTTP, and returns it.  0: a piece is ready for the client to take; else the
 * answer waits for something else. */
int answer_share_note(struct answer_share *s, int rc);
/* Also when it was not taken, or given back already. */
void answer_share_give(struct answer_share *s);

/* The reply to a request that got no share. */
void answer_share_reply_full(struct http_req *r);

#endif
