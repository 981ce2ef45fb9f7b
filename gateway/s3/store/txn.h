/* What the transactions of a partition's holder share: the holder's state, a transaction's context, and access to rows.
 *
 * Unless it says otherwise, a function in this directory that returns int returns 0, a negative DFS_E* code, or a positive enum
 * s3_error.  After an error it may have written rows, so the caller must fail the transaction.  Messages that it returns are in the
 * transaction's arena, and the caller may change them.  Everything runs on the gateway's loop. */
#ifndef DFS_GATEWAY_S3_STORE_TXN_H
#define DFS_GATEWAY_S3_STORE_TXN_H

#include "gateway/s3/base/error.h"
#include "gateway/s3/store/rows.h"
#include "gateway/service/txn.h"
#include "needle/err.h"
#include "net/pb/s3.pb-c.h"

/* How far a pass over the garbage queue has skipped the trash of buckets that have room. */
struct skipped_trash {
    struct trash_stamp last;
    uint32_t shortage_hash; /* collections.h */
    uint64_t until_ms;      /* of clock_mono_ms(): so long, further passes continue at `last` */
};

/* What the passes of the sweep leave, mostly for the status. */
struct s3_sums {
    struct s3_totals totals;
    uint64_t kept_trash_bytes; /* unlike the totals, it includes the restored rows, which keep their bodies too */
    struct s3_largest_buckets largest;
    struct s3_invalid_policies invalid_policies;
    bool has_bindings;
    struct skipped_trash skipped;
};

/* The state of a partition that this gateway holds. */
struct s3_holder {
    struct s3_gateway *gateway;
    uint32_t index;
    uint32_t generation; /* gateway/journal/generation.h */
    struct map *map;
    struct sweep *sweep;                     /* NULL in a command */
    const struct sweep_job_type *sweep_jobs; /* sweep.h */
    struct event_sender *sender;             /* event_sender.h; NULL in a command */
    struct binding_watch *binding_watch;     /* binding_watch.h; NULL in a command */
    struct s3_sums sums;               /* of the last complete passes */
    bool has_totals;
    struct watched_collection {
        char name[JOURNAL_NAME_MAX];
    } *collections; /* collections.h */
    size_t collection_count, collection_cap;
    uint64_t reserve_bytes; /* of the rows that deletions have added since the store became full */
    uint64_t rights_stamp;  /* the latest that a call has brought (rights_history.h) */
};

struct s3_txn {
    struct s3_holder *holder;
    struct map_txn *map;
    struct arena arena;
    struct txn rows;        /* refers to those two */
    uint64_t now_ms, now_s; /* Unix time */
    bool doubts_time; /* several times are possible */
    uint64_t reserve_bytes; /* what this transaction adds to the holder's */
    S3__Result result;
    bool has_responded; /* the call has used map_respond() itself, and `result` is not sent */
    S3__Requester *requester; /* of the call, for events; or NULL */
    uint64_t rights_stamp;    /* for its rows of the trash */
    S3__Remover remover;      /* who makes the changes */

    /* The bucket that s3_txn_enter() has selected. */
    uint64_t bucket_id;
    S3__Bucket *bucket; /* NULL if it is deleted */
    bool is_partial;    /* `bucket` is from s3_txn_enter_objects(), and must not be stored */
    bool has_lifecycle; /* the bucket has rules, even if `bucket` lacks them */
    S3__Usage *usage;   /* NULL until s3_txn_load_usage() */
};

/* Begins a run of a transaction, and reads the clock. */
void s3_txn_init(struct s3_txn *t, struct s3_holder *holder, struct map_txn *map);
/* If rc is 0, writes the counters.  Then frees the arena.  Returns rc, or the error of writing the counters. */
int s3_txn_end(struct s3_txn *t, int rc);

/* Selects the bucket that the other functions work on, which may be a deleted one.  Writes the counters of the previous one. */
int s3_txn_enter(struct s3_txn *t, uint64_t bucket);
/* The same for work on objects, which is frequent.  It does not decode the bucket's tags, CORS rules, lifecycle rules and policies,
 * which may have hundreds of kilobytes. */
int s3_txn_enter_objects(struct s3_txn *t, uint64_t bucket);
/* Makes `usage` available.  Changes to it are written when the transaction ends or selects another bucket. */
int s3_txn_load_usage(struct s3_txn *t);
/* Reads the counters of any bucket, with those of its ROW_RESTORED if that is up to date.  Sets *out to NULL if it has none. */
int s3_txn_get_usage(struct s3_txn *t, uint64_t bucket, S3__Usage **out);
/* The error for a call that needs space while map_is_full().  Clients should retry if a server is expected back. */
int s3_txn_full_error(const struct s3_txn *t);
/* The entered bucket's share of the partition's rows, for gateway/map/capacity.h.  The counters are loaded. */
uint64_t s3_txn_owned_rows(const struct s3_txn *t);
/* Rejects the call with S3_INSUFFICIENT_STORAGE if the partition's index has no room for further names of the entered bucket. */
int s3_txn_admit_name(struct s3_txn *t);
/* Sets the result's message, which is a static text, and returns `error`. */
int s3_txn_reject(struct s3_txn *t, enum s3_error error, const char *message);

/* The functions of gateway/service/txn.h. */
#define s3_txn_decode(t, ...)     txn_decode(&(t)->rows, __VA_ARGS__)
#define s3_txn_get(t, ...)        txn_get(&(t)->rows, __VA_ARGS__)
#define s3_txn_put(t, ...)        txn_put(&(t)->rows, __VA_ARGS__)
#define s3_txn_get_number(t, ...) txn_get_number(&(t)->rows, __VA_ARGS__)
#define s3_txn_put_number(t, ...) txn_put_number(&(t)->rows, __VA_ARGS__)
#define s3_txn_scan(t, ...)       txn_scan(&(t)->rows, __VA_ARGS__)
#define s3_txn_append(t, ...)     txn_append(&(t)->rows, __VA_ARGS__)

/* Adds an entry to the garbage queue. */
int s3_txn_queue(struct s3_txn *t, struct trash_stamp stamp, const S3__Garbage *garbage);

#endif
