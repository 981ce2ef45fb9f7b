/* Performs a write ("put") or delete on all replicas of a volume in parallel, with one timestamp.
 *
 * The primary is the server that the client asked, and its peers are the other servers that have the volume. The replicas are the
 * members of a replica set, whose *generation* grows whenever the leading master changes it. Writes name the generation if the set
 * is *managed*, that is, has several replicas and none on SeaweedFS.
 *
 * The primary decides everything (bytes, flags, name, timestamps) and sends the same to each peer over HTTP with type=replicate. If
 * too few replicas are known, it rejects the write before storing anything. If one fails, all roll back to the previous version (or
 * delete the file if there was none) and the client gets an error; an undelivered rollback is retried for a while. A replica with a
 * newer timestamp or generation rejects the write, which is then repeated everywhere with a newer timestamp. Each attempt is a
 * *round*. If the set can do without an unreachable member (put_rule.h), the write waits for the generation without it.
 *
 * A server that is not an in-sync member forwards the write to one, with a timestamp. That member may choose a newer timestamp only
 * after its own replica has accepted the given one, because only the server that the client still waits for may renew a write.
 *
 * A rollback must not remove an acknowledged version. So this server serializes its writes to one file (fid_turns.h), and the
 * previous version that it read is the one that it replaces. A rollback names the timestamps that it reverts, and a server that has
 * another version by then keeps it. If another primary's write came in between, nothing is rolled back. SeaweedFS cannot check that
 * condition, so if it holds one of the replicas no rollback is sent, and the rejected write may persist.
 *
 * The caller embeds and zeroes a struct replicated_write. The write starts and ends on its request's event loop, and may run on
 * another in between (put_queue.h). */
#ifndef DFS_VOLUME_REPLICA_REPLICATE_H
#define DFS_VOLUME_REPLICA_REPLICATE_H

#include "volume/http/handlers.h"
#include "volume/replica/early_send.h"
#include "volume/replica/fid_turns.h"
#include "volume/replica/late_write.h"
#include "volume/replica/put_queue.h"
#include "volume/replica/replica_body.h"
#include "volume/replica/replica_params.h"
#include "volume/sets/sets.h"

#define REPLICA_CONNECT_MS 1000u
#define REPLICA_DEADLINE_MS     2500u /* a call to a peer times out after this long without progress */
#define REPLICA_BYTES_PER_MS    4000u /* each this many bytes of body add 1 ms to that timeout, for the peer's disk: 4 MB/s */
#define REPLICA_ROUNDS_MAX 8u
/* How long a delete waits for an offline peer's removal, and any write for a new set. */
#define REPLICA_OUT_WAIT_MS     5000u
/* How long a put that may succeed on fewer replicas waits for a change of members. That covers an election of the masters, and then
 * the end of the leases under which the old members serve reads. */
#define REPLICA_PUT_WAIT_MS     8000u
/* No round starts after this long if the client may have timed out unnoticed. It is less than the timeout that docs/operating.md
 * asks of clients. */
#define REPLICA_LATE_MS         25000u
#define REPLICA_SPILL_BYTES_MAX (512ull << 20) /* total memory for previous versions that are read back for rollbacks */
#define ROLLBACK_QUEUE_MAX      4096u
#define ROLLBACK_TRIES_MAX      12u
#define ROLLBACK_TRIES_IN_SET   2u /* the limit in a managed set, where background repair handles the rest */

struct replica_call;

struct replicated_write {
    /* in; everything pointed to must stay valid until done() */
    struct vs_loop *l;
    struct fid fid;
    bool is_delete;
    struct needle meta;
    struct stage *stage;
    struct early_send *early;                         /* from replicated_write_early(), or NULL */
    struct replica_params asked;                      /* from the client, or from the server that forwarded the write */
    uint64_t text_bytes;                              /* the size of the data after decompression, if any */
    void (*done)(struct replicated_write *w, int rc); /* called exactly once, asynchronously */
    /* The client's request for a put, or NULL; the write owns its client_ended callback until done(). */
    struct http_req *request;

    /* out */
    bool unchanged;
    bool deletes_runs; /* every replica supports deleting several keys at once, and has deleted asked.further_keys */
    uint64_t old_body_bytes;
    uint32_t data_crc;
    uint32_t stored_on; /* how many replicas have the successful write; 0 if SeaweedFS replicated it */
    uint64_t peers_ns; /* the time spent waiting for peers after the local write */
    char last_peer[ADDR_TEXT_MAX]; /* the peer that responded last, or "" if the others were about as late */
    char error[512];   /* details beyond the error code; may be "" */

    /* private */
    struct fid_turn turn;
    struct queued_put queued;
    uint64_t arrived_ms, begun_ms; /* when the write was queued; when it began, moved forward by the time of slow transfers */
    uint64_t progress_ms;          /* when a call to a peer last reported progress */
    uint32_t rounds;
    uint32_t known_generation; /* the set's generation when the peers were last chosen */
    uint32_t generation;       /* named in the write; 0 unless the set is managed */
    bool relaying; /* the write is being forwarded to an in-sync member */
    bool awaits_members; /* the put has begun to wait for a member to be removed or to become in sync */
    atomic_bool client_ended; /* the client of `request` has closed its side of the connection */
    bool unchecked; /* the local replica is not compared with its peers yet, or lacks writes, so nothing is rolled back */
    struct set_wait set_wait;
    struct stamp_hold hold;
    void (*step_done)(struct replicated_write *w, int rc); /* continues the write after a step of rollback.c */
    struct volume_lookup_wait wait;
    struct needle_read before; /* the previous version, for a rollback */
    bool before_open, had_before; /* `before` must be released; it found a previous version */
    bool before_unread; /* a previous version exists, but cannot be read from this disk */
    char *before_copy;
    uint64_t before_bytes; /* the size of before_copy if it was read back; counts toward REPLICA_SPILL_BYTES_MAX */
    uint64_t before_pos;   /* how much of the previous version is read back, and later how much is in rollback_stage */
    struct http_piece before_piece;
    struct replica_call *replicas; /* one call for each peer */
    uint32_t replica_count;
    uint32_t duplicates;      /* a bit for each peer that only repeats another member's address (put_rule.h) */
    uint32_t first;           /* who gets the round before the others: an index of `replicas`, or replica_count for this server */
    bool sends_to_first;      /* the round has so far gone only to `first` */
    uint32_t running;         /* local and remote writes that have not finished */
    struct needle_undo tried; /* the timestamps of the latest rounds */
    uint64_t stamp_ns, started_ns, local_ns;
    uint64_t responded_ns, last_lead_ns; /* when the last peer responded, and how long after the one before */
    bool local_was_done; /* the local write succeeded in some round */
    uint64_t replaced_ns; /* timestamp of the version that the local write replaced in its first round */
    struct late_write local;
    struct loop_msg msg;
    int local_rc;
    int rc;
    struct replica_body body;
    char key_line[CLUSTER_KEY_LINE_MAX];
    struct work work;
    struct stage *rollback_stage;
    uint32_t before_crc; /* of the part of the previous version that has been read back */
};

/* Starts the write, whose `in` fields must be set. done() gets 0 once all replicas have confirmed it. DFS_ESTALE means that the
 * timestamp of a forwarded write is too old. */
void replicated_write_start(struct replicated_write *w);

/* Begins to send a client's upload to the peers while it is still arriving in the buffer `stage`, on the assumption that it will
 * have the metadata `meta` and the length `bytes`. Returns NULL unless this server is an in-sync member of a managed set that takes
 * puts. The caller owns the result. */
struct early_send *replicated_write_early(struct http_req *request, const struct fid *fid, const struct needle *meta,
                                          const struct replica_params *asked, struct stage *stage, uint64_t bytes);

/* Creates an event loop's queue of the rollbacks that peers have not acknowledged yet. Returns 0 or DFS_ENOMEM. */
struct rollback_queue;
int rollback_queue_new(struct vs_loop *l, struct rollback_queue **out);
/* Drops the remaining rollbacks. Call it after the loops have ended and the HTTP client has been freed. */
void rollback_queue_free(struct rollback_queue *q);

#endif
