/* This server's copy and one sister's, in one generation: the calls between them.  All of it blocks, on one thread.
 *
 * Errors: DFS_EAGAIN, one of the two is not ready, does not answer, or the set has changed; DFS_EPROTO, the sister's answer makes
 * no sense; any other comes from this server.  `why` says it for the operator. */
#ifndef DFS_VOLUME_REPAIR_PAIR_H
#define DFS_VOLUME_REPAIR_PAIR_H

#include "net/grpc/grpc_caller.h"
#include "volume/repair/compare_step.h"

#define PAIR_WHY_MAX 256u
#define PAIR_CALL_MS 120000u /* a page of rows may take a seek for each */

struct pair {
    struct repairer *repairer;
    struct store *store;
    struct repair_volume *repair_volume;
    struct set_view view;
    uint64_t opening, inherited_ns;
    uint32_t id, dir_index;
    uint8_t version;
    enum work_queue long_queue; /* where it goes when it turns out long; QUEUE_QUICK: nowhere */
    bool may_give_way;   /* its thread, when it turns out long; cleared then */

    uint32_t peer; /* in the view */
    bool responded;
    DfsPb__CopyStanding mine, theirs; /* after the last step */
    uint64_t watermark_ns;                  /* the last one that both have closed */
    bool walking;                     /* the sister has more pages to list */
    bool rejected;                     /* it has not taken what it was given */
    bool salvages;                    /* it is asked for what is left of records that it cannot read */

    uint64_t paced_bytes;
    uint64_t step_more_bytes; /* fetch.c: what a step takes beyond the least */
    uint64_t stored, given, expired;  /* versions */
    uint64_t done_bytes, total_bytes; /* of a fill */
    uint64_t unfit_key;               /* of the last record that could be had in no form */
    uint64_t variants, variant_bytes; /* verdict_are_variants() */
    uint64_t undecided_key;           /* of the last VERDICT_UNDECIDED in this pass */
    char why[PAIR_WHY_MAX];
};

/* Takes the set and the volume as they are now; nothing has to be released. */
int pair_open(struct repairer *m, uint32_t volume_id, struct pair *p);
/* Turns to that sister of the view. */
void pair_with(struct pair *p, uint32_t peer);
/* "host:port" of the sister. */
const char *pair_url(const struct pair *p);
/* Sets `why`; returns rc. */
int pair_fail(struct pair *p, int rc, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* pair_fail() with DFS_EPROTO. */
int pair_garbage(struct pair *p);
/* 0 while generation, role and opening are those of pair_open(), and the server runs. */
int pair_holds(struct pair *p);
/* Books bytes that were read or are to be written here. */
int pair_pace(struct pair *p, uint64_t bytes);

struct pair_call {
    struct grpc_sync_call ask;
    struct grpc_stream *stream;
    uint64_t until_ms;
};
/* Names member, volume and generation in the request and sends it.  pair_call_end() follows, also after an error. */
int pair_call_begin(struct pair *p, const char *path, DfsPb__CopyRequest *request, uint32_t deadline_ms, struct pair_call *call);
/* The answer is valid until the call's end. */
int pair_call_wait(struct pair *p, struct pair_call *call, const DfsPb__CopyAnswer **response);
/* Both in one. */
int pair_call(struct pair *p, const char *path, DfsPb__CopyRequest *request, struct pair_call *call,
              const DfsPb__CopyAnswer **response);
/* A call that is zeroed or has ended is allowed. */
void pair_call_end(struct pair_call *call);

/* Asks the sister up to WIRE_QUESTIONS_MAX questions, of any volumes. */
int pair_compare(struct pair *p, DfsPb__CompareQuestion *questions, uint32_t count, DfsPb__CopyStanding *out);

#endif
