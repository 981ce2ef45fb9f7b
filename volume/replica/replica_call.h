/* One call to one replica, what its answer proves, and the queue of undos that wait to be delivered.
 *
 * A write counts as done when the replica's size and checksum equal ours, a delete when the replica has the volume and the needle
 * is not there any more.  Internal to replicate.c.  Loop thread. */
#ifndef DFS_VOLUME_REPLICA_REPLICA_CALL_H
#define DFS_VOLUME_REPLICA_REPLICA_CALL_H

#include "volume/replica/peer_watch.h"
#include "volume/replica/replica_body.h"
#include "volume/replica/replica_query.h"
#include "volume/replica/replicate.h"
#include "volume/replica/stage_send.h"

#define REPLICA_ERROR_MAX 256u

struct replica_call {
    struct replicated_write *owner;
    struct addr addr;
    char url[ADDR_TEXT_MAX];
    void (*done)(struct replica_call *s);
    const struct peer *peer;     /* NULL in a loose set */
    bool relays;                 /* the other server is to write it everywhere */
    struct http_call *call;
    struct watched_call watched;
    bool retried, rejected; /* refused: it answered that it did nothing */
    bool in_doubt; /* no answer came to an earlier try, which may have been carried out */
    int rc;
    uint64_t last_ns;
    char error[REPLICA_ERROR_MAX];
    size_t error_len;

    /* what its answer says it has */
    bool is_dfs, takes_bare; /* a dfs server; one that takes the bytes without a form */
    bool bare;               /* sent so */
    bool gone, has_crc;      /* the needle is not there; crc was told */
    bool absent;             /* it cannot serve the volume at present */
    bool lags;               /* because the set that was named is not on its disk yet */
    bool wrong_cookie;
    bool replaced;           /* it had another version, which the write took the place of */
    bool touched;            /* one of the rounds may have changed what it has */
    bool had_other;          /* before the first of these */
    uint32_t crc;
    struct number_scan size;
    struct replica_query query;

    /* a body that is sent from its staging file */
    struct stage_send feed;
    bool ended; /* the call has, while the file was being read */
    int end_rc, end_status;

    /* for a second try on a fresh connection */
    struct vs_loop *l;
    enum http_method method;
    char target[REPLICA_TARGET_MAX];
    size_t target_len;
    struct replica_body *body; /* NULL for a delete */
    uint32_t deadline_ms;
};

/* Names the server at that address; owner is told of its answer. */
void replica_call_init(struct replica_call *s, struct replicated_write *owner, const struct volume_location *at);
/* body: lasts until done; NULL for a delete.  done is called once, never inside. */
int replica_call_start(struct replica_call *s, struct vs_loop *l, enum http_method method, struct bytes target,
                       struct replica_body *body, uint32_t deadline_ms, void (*done)(struct replica_call *s));
/* After done. */
void replica_call_release(struct replica_call *s);

/* It certainly did nothing, in no round. */
bool replica_call_did_nothing(const struct replica_call *s);
/* It has answered as another make, or the set calls it foreign and it has not answered as dfs. */
bool replica_call_may_be_seaweedfs(const struct replica_call *s);

#define ROLLBACK_CONFIRMS   2u
#define ROLLBACK_CONFIRM_MS 5000u
/* meta NULL: a delete; else a write of data.  Copies all.  Tried now and, until it is answered, again with growing pauses.
 * In a loose set the undo of a call that was not answered is said again, twice: that call may arrive behind it.
 * It is not sent to a server that has answered a write as another make. */
void rollback_queue_add(struct rollback_queue *q, const struct replica_call *of, struct bytes target, const struct needle *meta,
                        struct bytes data);

#endif
