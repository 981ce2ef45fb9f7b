/* The state of the model of replica sets: replicas.c has the rules, replicas_fold.c says which states are alike. */
#ifndef DFS_TESTS_MODEL_REPLICAS_H
#define DFS_TESTS_MODEL_REPLICAS_H

#include <stdint.h>

enum {
    SERVERS = 3,
    WRITES = 2,      /* puts and deletes by clients */
    FIRST_BYTES = 1, /* what the needle holds at the start; write i puts FIRST_BYTES + 1 + i */
    UNKNOWN = 63,    /* in place of a time */
};

struct set {
    uint8_t generation;
    uint8_t full, backfilling; /* servers, as bits */
};

/* Without bytes a tombstone; without a time, too, no record at all. */
struct version {
    uint8_t time, bytes;
};

struct round {
    struct set set;
    uint8_t time; /* 0: not sent */
};

enum write_state { UNUSED, RUNNING, ACKNOWLEDGED, FAILED };
struct write {
    uint8_t state, bytes, first;
    struct round now, earlier; /* messages of the earlier round may still come */
    uint8_t stored;            /* members that have said so, as bits */
    struct version before;
    uint8_t rollback_time; /* 0: no rollback was sent */
    uint8_t follows;   /* writes that had ended when this one began, as bits */
};

enum phase { IDLE, REPAIRING, COPYING, COPIED };
/* Work with a peer.  A restart or a new generation ends it. */
struct job {
    uint8_t phase, source, watermark, forgot, agreed; /* the last two are the source's */
    struct version fetched;
};

/* A server stops at most once, cleanly or by a kill: the leader sees both in the same way. */
enum life { NEVER_STOPPED, STOPPED, UNCHECKED, CHECKED };

struct server {
    struct set set; /* as it believes; it rejects older generations */
    struct version has;
    uint8_t replaced;  /* the time of what that took the place of; in memory only */
    uint8_t closed;    /* it rejects writes with a time up to this */
    uint8_t agreed;    /* all members had the same as of this watermark */
    uint8_t forgot;    /* every tombstone with a later time is on record */
    uint8_t clock;     /* where clocks differ: the latest time that it has seen */
    uint8_t restored;  /* from a backup, and not compared since */
    uint8_t in_asked;  /* its request for IN is on its way */
    uint8_t unwritten; /* its tombstone is in memory only: a mistake */
    uint8_t life;      /* enum life */
    uint8_t lost;      /* its disk is gone, so it stays STOPPED */
    uint8_t lacks_writes; /* its files have lost acknowledged writes, which its start reveals */
    uint8_t setting;   /* enum min_replicas, as it last heard it from the leader */
    struct job job;
};

struct state {
    uint8_t clock, restarts, restores, outs, backfills, stops, losses, damages;
    uint8_t setting; /* enum min_replicas, in the log */
    /* These two are only for the claims. */
    uint8_t floor;     /* stops and puts alone must leave this many in-sync members */
    uint8_t tolerates; /* after a degraded put and until the next OUT, the set must survive the loss of this many disks */
    struct set log;
    struct server s[SERVERS];
    struct write w[WRITES];
};

static inline bool among(unsigned bits, int i)
{
    return bits >> i & 1;
}

static inline uint8_t members(struct set set)
{
    return set.full | set.backfilling;
}

/* Whether the server has the version that this write made, in either round. */
static inline bool stands(const struct write *w, const struct server *s)
{
    return s->has.time != 0 && (s->has.time == w->now.time || s->has.time == w->earlier.time);
}

/* Moves all later times up by one, and returns the time that this sets free. */
uint8_t replicas_time_after(struct state *z, uint8_t time);
/* As struct model takes them. */
void replicas_forget(void *state);
void replicas_sort(void *state);

#endif
