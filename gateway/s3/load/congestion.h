/* Admission control for a link to the clients that is saturated.  The downloads then share it until all are so slow that their
 * clients time out, and the retries keep it that way.  So once most downloads of a bucket are given up, its new ones take turns.
 * That lasts only while those with a turn end quickly, which they do not if the clients themselves are slow, and while
 * some clients still time out.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_LOAD_CONGESTION_H
#define DFS_GATEWAY_S3_LOAD_CONGESTION_H

#include "gateway/s3/load/turns.h"

#define CONGESTION_TENANTS 16u

struct s3_congestion {
    struct s3_turns turns;
    struct loop_timer expiry; /* ends the admission control */
    uint64_t timed_out_ms;    /* when a client last gave a download up */
    /* By the tenant's id.  A tenant takes the entry over when its timeouts outnumber those of the one that has it. */
    struct congested_tenant {
        uint64_t id;
        uint32_t timeouts; /* less the downloads that were completed since */
        bool takes_turns;
    } tenants[CONGESTION_TENANTS];
};

/* A download's part.  Its owner zeroes it, and sets the public fields of the turn. */
struct s3_sending {
    struct s3_turn turn;

    /* private */
    struct s3_cleanup cleanup;
    struct s3_congestion *congestion;
    bool takes_turn;
};

/* Begins without any control. */
void s3_congestion_init(struct s3_congestion *c, struct loop *loop);
/* After all requests have ended. */
void s3_congestion_release(struct s3_congestion *c);

/* Returns true if a download of so many bytes may begin now.  Otherwise the turn's granted() follows.  `s` is borrowed until the
 * request ends. */
bool s3_congestion_admit(struct s3_congestion *c, struct s3_sending *s, uint64_t bytes);
/* The download has sent nothing, and another one of its request takes its place. */
void s3_congestion_withdraw(struct s3_sending *s);

#endif
