/* Decides the next step in the adoption of one volume.  The decision depends only on the log, the heartbeats and what the leader
 * has been asked, so a new leader continues where the last one stopped.  Runs on the leader's loop. */
#ifndef DFS_MASTER_ADOPTION_STEP_H
#define DFS_MASTER_ADOPTION_STEP_H

#include "master/topology/legacy_shards.h"
#include "net/pb/adoption.pb-c.h"

struct adoption;

#define ADOPTION_WHY_MAX     640u
#define ADOPTION_SERVERS_MAX 64u

struct adoption_holder {
    struct legacy_holding has; /* first, for sorting by volume id */
    struct data_node *node;    /* may be down */
};

/* What the leader remembers of one volume.  Losing it only repeats work. */
struct adoption_task {
    uint32_t volume_id;
    bool wanted;         /* an operator has asked for it */
    bool dropped;        /* its collection was deleted */
    char replication[4]; /* "" = the volume's own */
    bool checked;        /* ADOPTION_CHECK has succeeded, and `encoded` is its result */
    bool opened;         /* ADOPTION_OPEN has succeeded on all replicas */
    DfsPb__EncodedVolume encoded;

    DfsPb__AdoptionStep step; /* the last one that was started */
    uint32_t pending;         /* calls and proposals in flight */
    bool failed;              /* one of the last step has, and `why` says how */
    uint32_t failures;        /* steps in a row that have failed */
    uint64_t not_before_ms;
    char why[ADOPTION_WHY_MAX];
};

/* A volume with all its holders. */
struct adoption_volume {
    uint32_t id;
    const struct adoption_holder *holders;
    uint32_t count;
};

struct adoption_step {
    enum {
        ADOPTION_IS_IDLE, /* nobody has asked for it, or all that can be reached is done */
        ADOPTION_WAITS,   /* for a change that needs no operator */
        ADOPTION_IS_BLOCKED,
        ADOPTION_CALLS,   /* makes `call` to `servers` */
        ADOPTION_COMMITS, /* records in the log that the shards are superseded */
    } kind;
    DfsPb__AdoptionStep call;
    struct data_node *servers[ADOPTION_SERVERS_MAX];
    uint32_t server_count;
    struct replica_placement replication; /* of ADOPTION_OPEN */
    uint64_t encoded_ns;                  /* of ADOPTION_COMMITS */
    bool awaits_replicas;                 /* of ADOPTION_WAITS: the planner has yet to complete the replica set */
    char why[ADOPTION_WHY_MAX];           /* of waiting or being blocked: a clause */
};

/* Writes why the cluster may lack a journal of deletes, as a clause, or "" if every server is up or drained.  Linear in the number
 * of data directories. */
void adoption_check_servers(struct adoption *adoption, char why[ADOPTION_WHY_MAX]);
/* `absent` is the result of that function.  Only while controller_is_active(). */
void adoption_decide(struct adoption *adoption, const struct adoption_volume *v, const struct adoption_task *task,
                     const char *absent, struct adoption_step *out);
/* Checks the invariants of step.c for a call or a commit that adoption_decide() has just chosen with the same arguments. */
void adoption_check_step(struct adoption *adoption, const struct adoption_volume *v, const struct adoption_task *task,
                         const char *absent, const struct adoption_step *s);
/* The part of adoption_decide() that a dry run can tell: writes why the volume cannot be decoded now, or "". */
void adoption_check_holders(const struct adoption_volume *v, char why[ADOPTION_WHY_MAX]);

#endif
