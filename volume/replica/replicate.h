/* A write or delete on every replica of a volume: on this server and on the others at the same time, with one version time.
 *
 * The "first server" is the one that the client asked; "replicas" are the other servers that have the volume.  The first server
 * decides everything (bytes, flags, name, times) and sends the very same to each replica over HTTP with type=replicate.  When too
 * few replicas are known, the write is refused before anything is written.  When one fails, everyone goes back to the version
 * before (or to a tombstone when there was none) and the client gets an error; an undo that cannot be delivered is tried again for
 * a while.  A replica that has a newer time or a newer generation of the set refuses, and the whole write is done once more with
 * a newer stamp.
 *
 * A server that is no full member relays the write to one, with a stamp.  That one tries no other unless this was good: only the
 * server that the client still waits for may make a write new again.
 *
 * Going back must not remove a version that was acknowledged.  So writes of one needle by this server take turns (fid_turns.h), and
 * what was read as the version before is what the write replaces; an undo says which stamps it takes back, and a server that has
 * another version by then keeps it; and where a write of another first server came between, nothing is taken back.
 * SeaweedFS knows no such condition: with it among the replicas, no undo is sent, and the refused write may stay.
 *
 * Embedded in its owner, zeroed before use.  Loop thread. */
#ifndef DFS_VOLUME_REPLICA_REPLICATE_H
#define DFS_VOLUME_REPLICA_REPLICATE_H

#include "volume/http/handlers.h"
#include "volume/replica/fid_turns.h"
#include "volume/replica/late_write.h"
#include "volume/replica/replica_body.h"
#include "volume/replica/replica_params.h"
#include "volume/sets/sets.h"

#define REPLICA_CONNECT_MS 1000u
#define REPLICA_DEADLINE_MS 2500u
#define REPLICA_BYTES_PER_MS 4000u     /* and so much more time for a body: 4 MB/s */
#define REPLICA_ROUNDS_MAX 8u
#define REPLICA_OUT_WAIT_MS 5000u      /* a delete, for an absent sister's OUT; any write, for a set on its way */
#define REPLICA_SPILL_BYTES_MAX (512ull << 20) /* versions before that were read back, to be put in place again, all together */
#define ROLLBACK_QUEUE_MAX      4096u
#define ROLLBACK_TRIES_MAX      12u
#define ROLLBACK_TRIES_IN_SET   2u /* the comparison does the rest */

struct replica_call;

struct replicated_write {
    /* in; all that is pointed to stays until done */
    struct vs_loop *l;
    struct fid fid;
    bool is_delete;
    struct needle meta;
    struct stage *stage;
    struct replica_params asked; /* by the client, or by the server that relays it */
    uint64_t text_bytes; /* of the data when they are inflated, or the same */
    void (*done)(struct replicated_write *w, int rc); /* exactly once, never inside start */

    /* out */
    bool unchanged;
    uint64_t old_body_bytes;
    uint32_t data_crc;
    uint64_t peers_ns; /* for how long the sisters were waited for after the local write */
    char error[512]; /* more than the code says; may be "" */

    /* private */
    struct fid_turn turn;
    uint64_t begun_ms;
    uint32_t rounds;
    uint32_t known_generation; /* when the replicas were chosen */
    uint32_t generation;       /* that the write names: 0 but in a strict set */
    bool relaying;
    bool unchecked;            /* this copy was not compared with its sisters yet */
    struct set_wait set_wait;
    struct stamp_hold hold;
    void (*step_done)(struct replicated_write *w, int rc); /* rollback.h */
    struct volume_lookup_wait wait;
    struct needle_read before; /* the version before, for going back to it */
    bool before_open, had_before;
    bool before_unread;       /* there is one, and this disk cannot read it */
    char *before_copy;
    uint64_t before_bytes;    /* taken from the bound on bodies in memory, when it had to be read back */
    uint64_t before_pos;      /* read back so far; then: staged so far */
    struct http_piece before_piece;
    struct replica_call *replicas;
    uint32_t replica_count;
    uint32_t running; /* parts that have not answered */
    struct needle_undo tried; /* the stamps of the last rounds */
    uint64_t stamp_ns, started_ns, local_ns;
    bool local_was_done;
    uint64_t replaced_ns;     /* time of the version that the local write took the place of, in its first round */
    struct late_write local;
    struct loop_msg msg;
    int local_rc;
    int rc;
    struct replica_body body;
    char key_line[CLUSTER_KEY_LINE_MAX];
    struct work work;
    struct stage *rollback_stage;
    uint32_t before_crc;      /* of what was read back of the version before */
};

/* done() brings DFS_ESTALE when the stamp of a relayed write is too old. */
void replicated_write_start(struct replicated_write *w);

/* Undos that no replica has answered yet; one queue for each loop.  DFS_ENOMEM. */
struct rollback_queue;
int rollback_queue_new(struct vs_loop *l, struct rollback_queue **out);
/* After the loops have ended and the client has been freed. */
void rollback_queue_free(struct rollback_queue *q);

#endif
