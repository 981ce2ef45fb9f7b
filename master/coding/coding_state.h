/* The coding planner's internal state.  None of it needs to persist, except that an operator may have to repeat a request.
 *
 * Runs on the master's loop. */
#ifndef DFS_MASTER_CODING_CODING_STATE_H
#define DFS_MASTER_CODING_CODING_STATE_H

#include "master/coding/coded_volume.h"
#include "master/coding/coding.h"

/* The volumes of one server that are encoded or decoded at a time.  It bounds the space that the two forms take together. */
#define SERVER_TRANSCODES_MAX 2u

/* What the planner remembers of a volume between rounds.  Most volumes have none. */
struct coding_note {
    uint32_t volume_id;
    uint32_t round;           /* the last one that needed it */
    bool is_requested;        /* by an operator */
    bool is_repeated;         /* the request came after the running encode had begun, and needs another */
    bool has_begun;           /* an encode was started, and its outcome has not been seen yet */
    uint8_t failures;         /* consecutive ones, of encodes or of rebuilds */
    uint32_t failed_location; /* where the last rebuild failed, or 0 */
    uint64_t replaces;        /* the shard set that was current when it began, or 0 */
    uint64_t retry_ms;
    uint64_t last_put_s; /* the latest time at which that can have been; 0 = not tracked */
    uint64_t file_count; /* when last_put_s was last compared */
};

/* The work on one server, as counted in this round or started since. */
struct server_load {
    uint32_t transcodes; /* of volumes that it has a replica of */
    uint32_t encodes;    /* those of them whose shards are still being written or verified */
    uint32_t incoming;   /* shards that it rebuilds or copies */
    /* By directory: */
    uint32_t incoming_to[DATA_NODE_UUIDS_MAX];
    uint64_t promised_bytes[DATA_NODE_UUIDS_MAX]; /* for shards and decoded replicas that are not written yet */
    uint64_t shard_bytes[DATA_NODE_UUIDS_MAX];    /* of the shards that are written, and are not leaving */
    uint64_t largest_bytes[DATA_NODE_UUIDS_MAX];  /* of one of those; the directory keeps that much free for a re-encode */
    uint32_t shards[DATA_NODE_UUIDS_MAX];         /* of all kinds */
};

struct collection_counts {
    uint64_t collection; /* first: the key */
    struct coding_counts counts;
};

/* What a round counts. */
struct coding_tally {
    struct coding_stats stats;
    struct collection_counts *collections; /* by ascending hash */
    uint32_t collection_count, collection_cap;
    uint32_t codes_digest;                                   /* of the policies when it began */
    char blocked_causes[STATS_EXAMPLES_MAX][CODING_WHY_MAX]; /* of stats.blocked; "" unless a shard has no place */
    uint32_t wakes;                                          /* coding.wakes when it began */
};

/* A volume that may need a step.  A lower urgency goes first, and then a larger share of garbage. */
struct coding_task {
    int32_t urgency;
    float garbage_share; /* 0 unless its shards' directories are short of space */
    uint32_t volume_id;
};

struct coding {
    struct coding_deps deps;
    struct loop_timer timer;
    uint32_t wakes;

    /* Everything below is reset with each leader epoch. */
    uint64_t leader_epoch;
    enum { CODING_IDLE, CODING_COUNTING, CODING_ACTING } phase;
    uint32_t round;
    uint32_t cursor;   /* a volume id while counting, and an index into `tasks` while acting */
    uint32_t searches; /* for directories, in this round */
    uint64_t work_ns;
    bool counted;           /* `last` is valid */
    bool balances;          /* shards are moved to even out the servers */
    uint32_t balance_moves; /* that this round has found */
    struct coding_tally now, last;
    struct coding_task *tasks;
    uint32_t task_count, task_cap;
    struct server_load *loads; /* by data_node.number - 1 */
    uint32_t load_count, load_cap;
    struct id_table notes;
};

static inline uint64_t coding_now_ms(const struct coding *c)
{
    return loop_now_ms(c->deps.loop);
}

/* The server's entry, which is created as zeros.  NULL if out of memory.  Valid until the next call. */
struct server_load *coding_load(struct coding *c, const struct data_node *n);
/* The same without creating it: zeros if it has none. */
const struct server_load *coding_load_of(const struct coding *c, const struct data_node *n);
/* Whether the server and the disk of that directory can take one more transfer, counting shards and replicas. */
bool coding_may_enter(const struct coding *c, const struct data_node *n, uint32_t dir);
/* Reserves space in the directory. */
void coding_book_bytes(struct coding *c, const struct data_node *n, uint32_t dir, uint64_t bytes);
/* Counts a shard of that length which is being written to the directory. */
void coding_book_shard(struct coding *c, const struct data_node *n, uint32_t dir, uint64_t bytes, bool is_incoming);
/* Counts an encode or a decode against the servers of the volume's replicas. */
void coding_book_transcode(struct coding *c, const struct coded_volume *v, bool writes_shards);
/* Finds or creates the volume's note, and keeps it for this round.  NULL if out of memory.  Valid until another is created. */
struct coding_note *coding_note(struct coding *c, uint32_t volume_id);
/* A copy of the note; zeros if there is none. */
struct coding_note coding_note_of(const struct coding *c, uint32_t volume_id);
/* A reporter that stores its sentences through e, which it borrows. */
struct reporter coding_reporter_for(const struct coding *c, struct volume_examples *e);
/* The same for the members of a struct volume_examples.  The reporter is valid until the end of the caller's block. */
#define coding_reporter(c, examples, volume_id) coding_reporter_for(c, &(struct volume_examples){(examples), (volume_id)})

#endif
