/* The open periods of the mounts that buffer changes (see Batch in fs.proto), and for how long other clients wait for each.  The
 * rows of the clients say which are open, and this table follows them.  ../LEASES.md explains the rules.  Times are those of
 * clock_mono_ms(). The gateway's loop. */
#ifndef DFS_GATEWAY_FS_STORE_PERIODS_H
#define DFS_GATEWAY_FS_STORE_PERIODS_H

#include <stdint.h>

#include "gateway/fs/base/buffering.h"
#include "gateway/fs/store/foreign_changes.h"
#include "gateway/fs/store/lease_counts.h"

#define FS_PERIOD_SCOPES  64u   /* subvolumes may share one, which only delays their periods or their pins */
#define FS_BACKUP_WAIT_MS 1000u /* after which a pin that is no snapshot waits for no backlog */

struct fs_holder;
struct fs_txn;

/* A period only moves down this list.  In all states but the first, results ask its client to end it. */
enum fs_period_state {
    FS_PERIOD_OPEN,     /* its client may buffer, and gets exclusive leases */
    FS_PERIOD_RECALLED, /* others wait for its exclusive leases */
    FS_PERIOD_COVERING, /* others wait in all of its subvolume, because the holder does not know all those leases */
    FS_PERIOD_LAPSED,   /* nobody waits for it any longer, but a backlog may still arrive */
};

struct fs_period {
    uint64_t client, number;
    enum fs_period_state state;
    uint64_t subvolume;       /* in which the client stays, or 0; all its exclusive leases are there */
    uint64_t recalled_ms;     /* when it left FS_PERIOD_OPEN, by fs_periods_commit_time_ms() */
    uint32_t awaited_leases;  /* the exclusive ones for which other clients have waited */
    uint32_t overdraft_calls; /* what its batches have applied since the recall */
    uint64_t overdraft_bytes; /* counted as for FS_BACKLOG_BYTES_MAX */
    struct fs_foreign_changes foreign;

    /* private */
    uint64_t heard_ms; /* by the holder's running time */
    bool may_have_ended;
};

/* Of a subvolume, or of the whole file system. */
struct fs_period_scope {
    uint64_t paused_until_ms; /* no period opens before then */
    uint64_t last_end;        /* `ends` after the last period has ended there */
};

/* Zero it.  All but `v` and `count` is private. */
struct fs_periods {
    struct fs_period *v; /* in the order of their clients */
    uint32_t count, cap;
    struct fs_lease_counts *counts;
    bool is_loaded;
    bool is_unreadable; /* the job has failed, and not only had to wait */
    uint64_t system;    /* the id of the file system whose rows it follows, or 0 */
    bool has_unsure_ends, has_covered_subvolumes;
    uint64_t awake_ms, running_ms;          /* when the holder's job ran last; its running time then */
    uint64_t commit_time_ms;                /* the part of that in which it could commit */
    bool delays_changes;                    /* it could not at that run */
    uint64_t ends, read_ends, durable_ends; /* the periods that have ended; as of that run; as of its last commit */
    uint64_t backup_since_ms;               /* when the pin of a backup began to wait, or 0 */
    struct fs_period_scope whole, scopes[FS_PERIOD_SCOPES];
};

/* Leaves it empty. */
void fs_periods_release(struct fs_periods *all);
/* Brings the table up to date, before the transaction writes anything.  Its `system` is loaded. */
int fs_periods_load(struct fs_txn *t);
/* The same for the client of a call, whose row is loaded, and which counts as heard. */
int fs_period_enter(struct fs_txn *t);
/* For a job that runs every second and reads the rows of all clients, so that it stalls when their calls do.  Only the time in
 * which it runs counts as their silence.  The second function is called when its step has committed. */
int fs_periods_wake(struct fs_txn *t);
void fs_periods_note_commit(struct fs_periods *all);
/* Notes that a step of that job has failed, so that no snapshot waits for a table that cannot be loaded. */
void fs_periods_note_failure(struct fs_periods *all);

/* NULL: the client has none.  It is valid until a period is added or the table is brought up to date. */
struct fs_period *fs_period_find(const struct fs_periods *all, uint64_t client);
/* Adds the period that the transaction has opened in the row of its client, in place of an earlier one.  DFS_ENOMEM. */
int fs_period_add(struct fs_txn *t, struct fs_period **out);
/* Notes that the transaction has ended the client's period, or deleted its row.  It stays in force until a later transaction reads
 * that, because this one may be discarded. */
void fs_period_note_end(struct fs_periods *all, uint64_t client);

/* Whether other clients still wait for its backlog. */
bool fs_period_is_in_force(const struct fs_periods *all, struct fs_period *p);
/* Has the results of its client ask for its end. */
void fs_period_recall(const struct fs_periods *all, struct fs_period *p);
/* The same, and other clients wait for it in all of its subvolume. */
void fs_period_cover_subvolume(struct fs_periods *all, struct fs_period *p);
/* Lets it lapse, because its client has not obeyed a recall in time. */
void fs_period_lapse(const struct fs_periods *all, struct fs_period *p);
/* A clock that runs only while the holder can commit, and so measures the time that a mount has had for its backlog. */
uint64_t fs_periods_commit_time_ms(const struct fs_periods *all);
/* The pause before the next attempt of a call that has been waiting for a backlog since then, by that clock. */
uint32_t fs_period_retry_ms(const struct fs_periods *all, uint64_t since_ms);
/* Returns such a pause if the period of another client covers that subvolume, and otherwise 0. */
uint32_t fs_periods_await_subvolume(struct fs_txn *t, uint64_t subvolume);

/* Recalls the periods of a scope, which is a result of fs_scope_of(), or 0 for all.  Returns such a pause or 0.  While the caller
 * waits, no period opens there. */
uint32_t fs_periods_recall_scope(struct fs_periods *all, uint64_t scope);
/* Whether a period may not open in that subvolume, or for 0 outside all subvolumes, because of such a recall. */
bool fs_periods_are_paused(const struct fs_periods *all, uint64_t subvolume);
/* Whether a pin with that name would have the backlogs of its scope.  Otherwise it recalls them.  It runs outside a transaction. */
bool fs_periods_admit_pin(struct fs_holder *h, const char *name);

#endif
