/* What the leader notes beside the log: of servers, places, copies, and volumes that are to be looked at.  None of it outlasts a
 * reign.  Internal to this folder; belongs to the master's loop. */
#ifndef DFS_MASTER_SETS_LEDGER_H
#define DFS_MASTER_SETS_LEDGER_H

#include <sys/queue.h>

#include "master/places.h"
#include "master/sets/keeper.h"

/* An answer promises that no copy goes OUT for so long.  A lease ends 2 s after its beat was sent, and a deposed leader answers for
 * GROUP_CONFIRMED_MS at most: so this is also how long a new leader waits. */
#define LEDGER_PROMISE_MS 3000u
/* Without a beat for so long a server is not counted on, and then it is lost.  The gap is more than the time between two beats: of
 * servers that lose their power together, none goes OUT. */
#define LEDGER_UNHEARD_MS 3000u
#define LEDGER_LOST_MS 5000u
#define LEDGER_TICK_MS 200u

struct id_list {
    uint32_t *ids;
    uint32_t count, cap;
};

/* A volume server, also one that never attends.  Lives as long as the keeper. */
struct attendant {
    struct keeper *keeper;
    struct data_node *node;
    uint32_t places[DATA_NODE_UUIDS_MAX]; /* of its folders */
    uint32_t place_count;                 /* 0 until the log has them all at this server */
    struct grpc_call *stream;             /* Attend, or NULL */
    uint64_t beat, answered;              /* numbers */
    uint64_t beat_ms;
    uint64_t background_bytes_per_s;
    bool greeted;
    bool listed;  /* its first list is whole */
    bool briefed; /* every set that it lacked then is sent or in `sets` */
    bool leaving;
    bool reports_needs_out;
    bool pinged, silent;
    bool dropping;    /* a foreign one: a VolumeDelete is under way */
    uint64_t drop_ms; /* none before */
    LIST_HEAD(, copy_note) notes;
    struct id_list sets, orders, moved; /* to be sent: volumes, volumes, places */
    bool overflowed;                    /* something is missing from those, or from its notes */
    bool due;
    SLIST_ENTRY(attendant) next_due;
};

/* Goes with the stream that brought it. */
struct copy_note {
    struct copy_note *next; /* of the volume */
    LIST_ENTRY(copy_note) entry;
    struct attendant *attendant;
    uint32_t volume_id;
    uint32_t order_generation;
    uint8_t order; /* DfsPb__OrderKind: the last one */
    uint8_t folder;
    bool retiring, brought;
    bool witness;      /* past.h */
    bool out_deferred; /* survey.h */
    struct copy_report report;
};

struct volume_note {
    uint32_t id;
    bool put_off, changing;
    struct copy_note *copies;
};

enum place_state {
    PLACE_UP = 1,
    PLACE_HEARD = 2,
    PLACE_FOREIGN = 4,
    PLACE_NAMED_ALL = 8,
    PLACE_FORFEIT = 16,
    PLACE_GONE = 32,
    PLACE_OUT_OF_USE = 64,
    PLACE_STOPPED = 128,
};

struct place_note {
    struct attendant *owner; /* NULL: its server is down */
    struct id_list volumes;  /* whose sets name it */
    struct id_table pasts;   /* past.c */
    uint64_t promised_ms;    /* no OUT before */
    uint64_t broken_ms;      /* of the last beat of a stream that has ended */
    uint64_t away_ms;
    uint32_t outs; /* on their way into the log */
    uint8_t state; /* when its volumes were last touched for it */
    bool left;     /* its server has resigned everything, and has not attended since */
};

struct keeper {
    struct master_server *master;
    struct loop *loop;
    struct group *group;
    const struct agreed *agreed;
    struct topology *topology;
    struct places *places;
    struct keeper_watch watch;

    uint64_t reign;
    bool rules;
    bool short_of_memory; /* notes are missing: nobody is answered until they are made anew */
    bool unbound;         /* a server may lack its places */
    uint64_t since_ms, ticked_ms;
    struct loop_timer work, tick;

    struct id_table volumes; /* of volume_note */
    uint64_t copy_count;
    struct id_table touched; /* a bit for each volume, in blocks: a takeover touches millions */
    struct id_list blocks;   /* those, in the order of their first touch */
    struct id_list put_off;
    struct place_note *place_notes; /* [number - 1] */
    uint32_t place_count;
    SLIST_HEAD(, attendant) due;

    struct batch *batch;        /* changes.c: not proposed yet */
    LIST_HEAD(, batch) batches; /* that one, and those on their way */
    uint32_t batch_count;
};

/* False without memory. */
bool id_list_add(struct id_list *l, uint32_t id);
/* Sorts it, and keeps each id once. */
void id_list_tidy(struct id_list *l);
/* In a tidy list that has it. */
uint32_t id_list_position(const struct id_list *l, uint32_t id);
void id_list_release(struct id_list *l);

/* Has k->work run in the next step. */
void ledger_wake(struct keeper *k);
/* Has the volume looked at in the next step; at the next tick. */
void ledger_touch(struct keeper *k, uint32_t volume_id);
void ledger_put_off(struct keeper *k, uint32_t volume_id);
/* The next volume that was touched; 0 = none. */
uint32_t ledger_take_touched(struct keeper *k);
/* Touches those that were put off. */
void ledger_resume(struct keeper *k);
/* Finds or makes; good until another one is made or dropped.  NULL without memory. */
struct volume_note *ledger_volume(struct keeper *k, uint32_t volume_id);
/* The first note of a copy of it, or NULL. */
struct copy_note *ledger_copies(const struct keeper *k, uint32_t volume_id);
/* What that server has reported of it, or NULL. */
struct copy_note *ledger_copy(const struct attendant *a, uint32_t volume_id);
/* Keeps the report, and touches the volume.  False: no room. */
bool ledger_report(struct attendant *a, const DfsPb__CopyReport *r);
void ledger_forget_copy(struct copy_note *c);

/* For any number of the log, while k->rules. */
struct place_note *ledger_place(struct keeper *k, uint32_t place);
/* Bits of enum place_state, as it is now. */
unsigned ledger_place_state(struct keeper *k, uint32_t place);
/* Touches the volumes of the place if its state has changed. */
void ledger_check_place(struct keeper *k, uint32_t place);
void ledger_check_server(struct attendant *a);
/* Keeps the places' lists of volumes. */
void ledger_index(struct keeper *k, const struct agreed_set *before, const struct agreed_set *after);
/* Forgets all volumes and places.  No stream is open. */
void ledger_clear(struct keeper *k);

#endif
