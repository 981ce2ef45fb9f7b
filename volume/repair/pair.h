/* A pair is the local replica and one peer in one generation. These functions call that peer. They block, and use one thread.
 *
 * Errors: DFS_EAGAIN if either replica is not ready, the peer does not respond, or the set has changed; DFS_EPROTO if the peer's
 * response is invalid. Any other error is local. `why` describes the error for the operator. */
#ifndef DFS_VOLUME_REPAIR_PAIR_H
#define DFS_VOLUME_REPAIR_PAIR_H

#include "net/grpc/grpc_caller.h"
#include "volume/repair/compare_step.h"

#define PAIR_WHY_MAX 256u
#define PAIR_CALL_MS 120000u /* a page of entries may need one seek per entry */

struct pair {
    struct repairer *repairer;
    struct store *store;
    struct repair_volume *repair_volume;
    struct set_view view;
    uint64_t opening, inherited_ns;
    uint32_t id, dir_index;
    uint8_t version;
    enum work_queue long_queue; /* the queue to move to if the task proves long; QUEUE_QUICK: do not move */
    bool may_lower_priority;    /* lower the thread's priority if the task proves long; cleared when that is done */

    uint32_t peer; /* index in the view */
    bool responded;
    bool has_responded_quickly;        /* at least once, so the link to it is short */
    DfsPb__ReplicaStatus mine, theirs; /* after the last step */
    uint64_t watermark_ns;             /* the last watermark that both have closed */
    bool walking;                      /* the peer has more pages to list */
    bool rejected;                     /* the peer did not accept the versions that it was offered */
    bool out_of_space;                 /* a backfill could not store a record, and goes on with tombstones only */
    bool salvages;                     /* ask the peer for the remains of records that it cannot read */
    bool shards_offline;               /* in this pass, a peer could not reach the shards of a record that it was asked for */

    bool is_postponed; /* the task has ended because other volumes have priority */
    uint64_t paced_bytes;
    uint64_t step_more_bytes;         /* fetch.c: what a step fetches beyond the minimum */
    uint32_t more_steps;              /* fetch.c: how many steps may be under way beyond the first */
    uint64_t stored, given, expired;  /* counts of versions */
    uint64_t done_bytes, total_bytes; /* progress of a backfill */
    uint64_t unfit_key;               /* key of the last record that could not be obtained in any form */
    uint64_t variants, variant_bytes; /* verdict_are_variants() */
    bool overwritten;                 /* in this pass, one replica has replaced a compared version after the watermark */
    uint64_t undecided_key;           /* key of the last VERDICT_UNDECIDED in this pass */
    char why[PAIR_WHY_MAX];
};

/* Takes a snapshot of the set and the volume. Nothing needs to be released. */
int pair_open(struct repairer *repairer, uint32_t volume_id, struct pair *p);
/* Selects the peer with that index in the view. */
void pair_with(struct pair *p, uint32_t peer);
/* Returns the peer's "host:port". */
const char *pair_url(const struct pair *p);
/* Sets `why`; returns rc. */
int pair_fail(struct pair *p, int rc, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* pair_fail() with DFS_EPROTO. */
int pair_bad_response(struct pair *p);
/* Returns 0 while the server runs and the generation, role and opening are still those of pair_open(). */
int pair_holds(struct pair *p);
/* Charges bytes that were read or will be written locally to the I/O budget. */
int pair_pace(struct pair *p, uint64_t bytes);

struct pair_call {
    struct grpc_sync_call ask;
    struct grpc_stream *stream;
    uint32_t silence_ms; /* after which it fails */
    bool peer_fetches;   /* the peer responds after it has fetched records from here, so its fetches end the silence too */
    uint64_t sent_ms;
    uint64_t took_ms; /* until its response had arrived */
};
/* Sets member, volume and generation in the request, and sends it. pair_call_end() must follow, also after an error. */
int pair_call_begin(struct pair *p, const char *path, DfsPb__PeerRequest *request, uint32_t silence_ms, struct pair_call *call);
/* The response is valid until pair_call_end(). */
int pair_call_wait(struct pair *p, struct pair_call *call, const DfsPb__PeerResponse **response);
/* pair_call_begin() followed by pair_call_wait(). */
int pair_call(struct pair *p, const char *path, DfsPb__PeerRequest *request, struct pair_call *call,
              const DfsPb__PeerResponse **response);
/* Also accepts a call that is zeroed or has already ended. */
void pair_call_end(struct pair_call *call);

/* Runs up to WIRE_COMPARISONS_MAX comparison steps on the peer, for any volumes. */
int pair_compare(struct pair *p, DfsPb__Comparison *comparisons, uint32_t count, DfsPb__ReplicaStatus *out);

#endif
