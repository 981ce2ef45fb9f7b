/* The state of an open journal, which its parts share.  Private to this directory; the client's loop.
 *
 * Each part has a step function that starts whatever has become possible, and a stop function that cancels its operations and frees
 * its memory.  journal.c runs all steps from one timer.  A part that changes what another waits for only calls journal_wake(), so
 * the parts do not call one another in circles, and no callback runs inside a call of the user.  Only appends bypass the timer. */
#ifndef DFS_GATEWAY_JOURNAL_STATE_H
#define DFS_GATEWAY_JOURNAL_STATE_H

#include <sys/queue.h>

#include "gateway/journal/failure_report.h"
#include "gateway/journal/fetch.h"
#include "gateway/journal/pin_change.h"
#include "gateway/journal/pin_scope.h"
#include "gateway/journal/plan_review.h"
#include "gateway/journal/repeated_call.h"
#include "gateway/journal/room_watch.h"
#include "gateway/journal/root_ops.h"
#include "gateway/journal/stream.h"
#include "gateway/journal/writer.h"
#include "net/client/delete_batch.h"
#include "net/cluster/pin_budget.h"
#include "net/load/tenant.h"

/* Unacknowledged records.  A successor relies on this number to bound the ids that its predecessor may have used, so no release may
 * raise it without a new format version. */
#define RECORDS_IN_FLIGHT 10u
#define SMALL_RECORDS_IN_FLIGHT 2u
#define SPREAD_RECORDS_IN_FLIGHT 8u /* small ones, while they form a stream */
#define LARGE_RECORDS_IN_FLIGHT 8u

/* A checkpoint begins at this size of the tail, or earlier on small disks, and appends wait at twice the size. */
#define TAIL_BYTES (64u << 20)
#define TAIL_BYTES_MIN (2u << 20)
#define TAIL_RECORDS 16384u
#define LATE_WRITE_S 86400u /* no write arrives later than this after it was sent */

#define INLINE_RUNS_MAX 1024u /* more dead runs than these move from the root to a dead list */
/* The runs in a new dead list.  It stays below 256 KiB, because only such writes may use the last part of the reserve. */
#define LIST_RUNS 4096u

/* In the order in which a journal passes through them. */
enum journal_phase {
    PHASE_TAKING,     /* waits for the register */
    PHASE_LOADING,    /* reads the root, and the user loads the checkpoint */
    PHASE_REPLAYING,  /* reads the tail */
    PHASE_RECOVERING, /* commits a root without the predecessor's ids */
    PHASE_SERVING,
    PHASE_RELEASING,  /* the last call to the register is under way, and the lease no longer counts */
    PHASE_RELEASED,   /* deletes the last garbage */
};

enum journal_goal { GOAL_SERVE, GOAL_CLOSE, GOAL_REMOVE };

/* A record or blob on its way to an id of a range. */
struct range_write {
    struct journal *journal;
    struct journal_write *user;
    enum range_kind kind;
    uint64_t number; /* of a record */
    void (*stored)(struct range_write *w);

    char header[JOURNAL_HEADER_BYTES];
    struct writer_send send;
    struct range *range; /* while an attempt is under way */
    uint64_t started_ms, retry_ms;
    bool is_stored;
    TAILQ_ENTRY(range_write) link; /* of a blob */
};

struct lease {
    struct register_call call;
    bool is_renewing;
    bool is_deaf; /* the masters' responses do not arrive, so `call` only reads the register */
    uint64_t sent_ms, next_ms, ends_ms, heard_ms;
    uint64_t granted;               /* the count of successful renewals */
    uint64_t eager_until_ms;        /* a tool is at work, so renewals are more frequent */
    char error[REGISTER_ERROR_MAX]; /* of the last renewal that failed */
};

struct takeover {
    struct repeated_call call;
    uint64_t next_epoch;   /* as in struct journal_open_options */
    enum attachment_event attachment; /* the same */
    char name[JOURNAL_NAME_MAX];      /* that the journal must still have, or "" */
    uint64_t lease_end_ms; /* of the present holder, at the latest */
    uint32_t renewals;     /* by the present holder, seen while waiting */
    struct root_read read;
};

/* A holder keeps one supply of ranges for each enum range_kind, and a second one for small records, on the SSDs. */
#define SUPPLY_SSD ((unsigned)RANGE_KINDS)
#define SUPPLIES   (SUPPLY_SSD + 1)

struct ranges {
    TAILQ_HEAD(, range) own;
    uint32_t own_count;
    struct root_range *inherited; /* the record ranges of an earlier epoch */
    uint32_t inherited_count;
    bool has_unread_tail; /* they have records beyond those that the next checkpoint covers */
    struct range_order {
        struct journal *journal;
        struct writer_assign assign;
        uint64_t started_ms, retry_ms;
        uint32_t failures;
        uint32_t plan_version;
    } orders[SUPPLIES];
    struct write_stream stream; /* of the large records */
    struct small_stream small;  /* of a disk's records on the SSDs */
};

struct ssd {
    struct writer writer;
    uint32_t failures;         /* of recent assigns and writes */
    uint64_t oldest_record_ms; /* of those on the SSDs that no checkpoint has begun to cover; 0: there is none */
    uint64_t last_record;      /* the highest one there */
    uint64_t resume_ms;        /* the SSDs are not used before this time */
};

struct appends {
    struct range_write slots[RECORDS_IN_FLIGHT]; /* by record number */
    uint32_t in_flight[RANGE_KINDS];
    uint64_t last, acked, covered; /* the last record that is sent, acknowledged, and in the committed checkpoint */
    uint64_t last_bytes, acked_bytes, covered_bytes; /* the payloads up to each, since the opening */
    uint64_t last_failed;
    uint64_t last_ms;
    struct dead_runs dead; /* records that die with the next checkpoint */
};

struct checkpoint {
    enum { CHECKPOINT_IDLE, CHECKPOINT_WRITING, CHECKPOINT_FINISHING, CHECKPOINT_STORED, CHECKPOINT_COMMITTING } state;
    bool is_wanted;
    uint64_t committed; /* its number */
    uint64_t last_record, last_bytes;
    uint64_t remaining_bytes; /* journal_expect_blobs(), less the blobs that have been stored since */
    struct journal_usage usage;
    struct dead_runs dead;
    struct dead_lists lists;
    struct bytes manifest;
    struct journal_needle manifest_needle;
    TAILQ_HEAD(, range_write) blobs;
    struct journal_write own_write; /* of the manifest or of a dead list */
    struct bytes own_payload, list_needle;
};

struct pin_requests {
    struct pin_request {
        struct journal_request request;
        uint64_t last_record; /* that a new pin must cover */
    } *v;
    uint32_t count, cap;
    uint64_t next_review_ms;      /* of the backups' pins */
    uint64_t superseded_since_ms; /* since when an expired one is older than the checkpoint; 0: none is */
};

struct plans {
    bool has_reviewed;         /* since the opening, or the last change of a plan */
    uint64_t next_review_ms;   /* the earliest time */
    uint64_t survey;           /* the number of the list of scopes that is wanted or present */
    bool wants_scopes;
    struct plan_scope *scopes; /* of a file system, or NULL */
    uint32_t scope_count;
    uint64_t scopes_until_ms;
    uint64_t drop_ms;          /* when snapshots are next given up; 0 unless space is short */
    uint32_t drop_count;       /* how many each plan gives up then */
    uint32_t pins_left, unpins_left; /* that the review in progress may still request */
};

struct commit {
    bool is_running, is_wanted;
    bool has_checkpoint, has_pins; /* what is new in the root on its way */
    bool has_inherited;            /* the committed root lists record ranges of an earlier epoch */
    bool has_written;
    bool has_name;                   /* the root on its way has `new_name` */
    char new_name[JOURNAL_NAME_MAX]; /* until it is committed; otherwise "" */
    struct journal_pins pins;
    struct plan_summary plans; /* of that root */
    struct writer_put put;
    struct repeated_call call;
};

#define DELETE_QUERY_MAX 64u

enum garbage_state { GARBAGE_IDLE, GARBAGE_DELETING, GARBAGE_READING, GARBAGE_WRITING };

struct garbage {
    enum garbage_state state;
    uint64_t progress_ms; /* when a run was last deleted */
    bool has_failed;      /* the last job has left work that must be repeated */
    char error[OBJECT_ERROR_MAX];

    /* The runs that are being deleted or written to a list, as indexes into root.dead.  Meanwhile that array only grows. */
    struct chosen_run {
        struct fid first;
        uint32_t index, count;
        bool has_failed;
        bool is_unconfirmed; /* a request for several of its ids may have deleted only the first */
    } *chosen;
    uint32_t chosen_count, chosen_cap;

    struct object_client client;
    struct delete_batch batch;
    uint64_t window;            /* the cost of the ids that may be in flight; it outlasts the batch */
    double mean_delete_ms;
    uint32_t next_run, next_id; /* of the batch */
    uint32_t further_in_flight; /* the ids that share the request of another */
    uint32_t joining_volume;    /* the last one whose replicas have all said that they delete runs, or 0 */
    bool deletes_singly;        /* the previous batch had an unconfirmed run */
    char (*queries)[DELETE_QUERY_MAX]; /* for each slot of the batch */
    uint32_t failed_volumes[64], failed_count; /* the rest of the batch skips these */
    uint32_t list; /* the index of the one that is being read */
    struct fetch fetch;
    struct writer_put put;
};

/* The pin that the commit of a removal or a rollback sets on the checkpoint before it. */
struct undo {
    bool is_wanted; /* until that checkpoint is in the next root */
    bool is_due;    /* from then until the pin is */
    bool tags_pins; /* the same commit is a rollback to an undo pin, which gives all of those JOURNAL_UNDONE_TAG */
    struct journal_pin pin;
};

struct rollback {
    const struct journal_rollback *request; /* until its checkpoint is in the next root; otherwise NULL */
    struct journal_usage usage;             /* of that checkpoint */
    uint32_t lists_read;                    /* of the root's dead lists */
    bool is_reading;
    struct fetch fetch;
};

struct space_probe {
    struct journal_space reported; /* by the masters */
    struct room_watch watch;
    struct pin_budget budget;
    uint64_t next_sample_ms;
    bool has_current_pins; /* the budget has those of the committed root */
    uint64_t pin_changes;  /* commits that have replaced them */
    struct writer_put put;
    uint64_t next_ms;
    uint64_t full_since_ms; /* 0: the user was told that there is space */
};

struct closing {
    uint64_t since_ms; /* of journal_close() */
    uint64_t removing_since_ms;
    struct pin_change parent;
    bool has_asked_parent;
    int parent_rc;
    struct repeated_call call;
    struct failure_report report;
};

struct journal {
    const struct journal_client *client;
    const struct journal_ops *ops;
    void *arg;
    bool force, accept_loss, skips_manifest;

    enum journal_phase phase;
    enum journal_goal goal;
    bool is_ending;    /* closed() is called in the next step, and no other callback before it */
    bool has_progress; /* progress() is due */
    int rc;            /* for closed() */
    char error[JOURNAL_ERROR_MAX];
    struct loop_timer timer;
    uint64_t wake_ms, logged_ms;

    struct journal_register reg; /* as the masters have it: version and root are the committed ones */
    /* The next root.  Its pins are the committed ones, and its version is that of the next root to be encoded. */
    struct journal_root root;
    char tenant[TENANT_NAME_MAX]; /* only of a disk; the metadata of all partitions counts as its collection */
    struct writer writer;
    TAILQ_HEAD(, journal_read_state) reads; /* the oldest first */

    struct lease lease;
    struct takeover takeover;
    struct replay *replay;
    struct ranges ranges;
    struct ssd ssd;
    struct appends appends;
    struct checkpoint checkpoint;
    struct pin_requests pin_requests;
    struct plans plans;
    struct scope_index scopes; /* of root.pins; its `v` is NULL until it is needed */
    struct commit commit;
    struct garbage garbage;
    struct undo undo;
    struct rollback rollback;
    struct space_probe space;
    struct closing closing;
};

/* ---- state.c ---- */

/* The loop's time. */
uint64_t journal_now_ms(const struct journal *j);
/* Runs the steps as soon as the loop is free. */
void journal_wake(struct journal *j);
/* Whether that time has come; otherwise the steps run again then. */
bool journal_time_has_come(struct journal *j, uint64_t at_ms);
/* Ends the journal with j->rc and j->error. */
void journal_end(struct journal *j);
/* Ends the journal with this code, unless it is already ending. */
void journal_fail(struct journal *j, int rc, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Returns whether rc, the result of an allocation, is 0.  Otherwise it ends the journal, which is as safe as a crash. */
bool journal_allocated(struct journal *j, int rc);
/* Whether a user loads checkpoints and appends; otherwise a tool has opened the journal. */
bool journal_has_user(const struct journal *j);
/* For a RENEW or a TAKE that has ended with rc.  The user may close the journal meanwhile. */
void journal_pass_on_verdict(struct journal *j, const struct register_call *call, int rc);
/* Whether the journal has read the tail and is not being released, so that it may write roots. */
bool journal_may_commit(const struct journal *j);
/* Whether the next root is that of a removed journal, and no rollback is about to change that. */
bool journal_stays_removed(const struct journal *j);
/* Whether the committed root says that the journal is removed and has no pins, so that nothing of it may remain. */
bool journal_is_vanishing(const struct journal *j);
/* Lists an id that no checkpoint has used as dead, in the next root. */
void journal_discard(struct journal *j, const struct fid *fid, bool is_doubtful);
/* The same for an id that no root names, so that it can be deleted at once.  If the root is very large already, the id is left to
 * `dfs journal check`. */
void journal_discard_now(struct journal *j, const struct fid *fid, bool is_doubtful);

/* ---- ssd.c ---- */

/* Whether small records should go to journal directories. */
bool ssd_is_wanted(const struct journal *j);
/* The writer for those records and their assigns. */
struct writer *ssd_writer(struct journal *j);
/* Postpones the next assign there, after a failed write or assign. */
void ssd_note_failure(struct journal *j, bool is_of_write);
/* A record is stored there. */
void ssd_note_record(struct journal *j, uint64_t number);
/* Begins or ends the pause in the use of the SSDs.  Call it after each report of the masters. */
void ssd_update_pause(struct journal *j);
/* Logs a warning if the journal is stopped while acknowledged records are only there. */
void ssd_warn_if_abandoned(const struct journal *j);
/* A checkpoint of the acknowledged records begins. */
void ssd_note_checkpoint(struct journal *j);
/* Whether a record has been only there for too long. */
bool ssd_needs_checkpoint(const struct journal *j);

/* ---- ranges.c ---- */

/* Orders the ranges that are missing. */
void ranges_step(struct journal *j);
/* Takes over the ranges of the root that was read.  Those for blobs become dead. */
void ranges_inherit(struct journal *j);
/* Whether a range waits for a root that lists it. */
bool ranges_need_commit(const struct journal *j);
/* Whether more ranges are about to arrive, so that one root should list them all. */
bool ranges_are_arriving(struct journal *j);
/* Whether so many ranges are open that a checkpoint should close some. */
bool ranges_are_many(const struct journal *j);
/* Closes the ids that the checkpoint in the next root accounts for. */
void ranges_apply_checkpoint(struct journal *j);
/* Drops the ranges that are no longer needed, and lists the others in j->root. */
void ranges_list(struct journal *j);
/* After a failed write: stops using the ranges of that volume, and of silent servers.  Each would cost a timeout of its own. */
void ranges_give_up(struct journal *j, uint32_t volume_id);
/* Stops using and ordering the ranges of the data collection, after the writer has got another one. */
void ranges_leave_collection(struct journal *j);
/* Whether the records on the SSDs form a stream (stream.h). */
bool ranges_have_small_stream(const struct journal *j);
/* Prepares a write of w->user's payload. */
void range_write_init(struct range_write *w, enum journal_needle_kind kind);
/* Sends it if it is waiting and a range is ready.  stored() is called in the end. */
void range_write_step(struct range_write *w);
/* Checks the ranges against the writes that use them. */
void ranges_verify(const struct journal *j);
/* Once, when the journal is created. */
void ranges_init(struct journal *j);
/* After all writes have been cancelled. */
void ranges_stop(struct journal *j);

/* ---- the other parts, each in the file of its name ---- */

/* Starts to take the journal. */
void takeover_start(struct journal *j);
/* Cancels that. */
void takeover_stop(struct journal *j);

/* Starts to read the tail when the checkpoint is loaded. */
void replay_step(struct journal *j);
/* The read that the replay waits for, or NULL. */
const struct fetch *replay_oldest_read(const struct journal *j);
/* Cancels the reads. */
void replay_stop(struct journal *j);

/* Renews the lease when it is time. */
void lease_step(struct journal *j);
/* Gives the lease up. */
void lease_stop(struct journal *j);

/* Retries records, and acknowledges those that waited for the lease. */
void append_step(struct journal *j);
/* Cancels the records in flight. */
void append_stop(struct journal *j);

/* Whether a checkpoint should begin. */
bool checkpoint_is_due(const struct journal *j);
/* Begins a checkpoint, and stores its blobs. */
void checkpoint_step(struct journal *j);
/* Moves a stored checkpoint into j->root. */
void checkpoint_apply(struct journal *j);
/* That root is committed. */
void checkpoint_committed(struct journal *j);
/* Cancels the blobs in flight. */
void checkpoint_stop(struct journal *j);

/* Queues a request about a pin. */
void pins_request(struct journal *j, const struct journal_request *request);
/* Drops the expired pins of backups that keep garbage. */
void pins_step(struct journal *j);
/* Whether the oldest request needs a checkpoint first. */
bool pins_need_checkpoint(const struct journal *j);
/* Whether a pin with a scope names the checkpoint of j->root, and would so keep all that other scopes retire. */
bool pins_keep_other_scopes(const struct journal *j);
/* Prepares the undo pin, if one is wanted, just before a checkpoint replaces that of j->root. */
void pins_prepare_undo(struct journal *j);
/* Carries out the requests that j->root permits.  Returns true if the pins have changed; the caller then owns *out. */
bool pins_apply(struct journal *j, struct journal_pins *out);

/* Carries out a JOURNAL_REQUEST_PLAN or JOURNAL_REQUEST_USE in the next root. */
void plans_request(struct journal *j, const struct journal_request *request);
/* Reviews the plans when that is due, and requests and drops their pins. */
void plans_step(struct journal *j);

/* Whether the next root differs from the committed one in a way that should not wait. */
bool commit_is_due(const struct journal *j);
/* Starts a commit if one is due. */
void commit_step(struct journal *j);
/* Starts a commit; in PHASE_RELEASING it also releases the journal. */
void commit_start(struct journal *j);
/* Cancels the commit, which may still take effect. */
void commit_stop(struct journal *j);

/* Deletes what is due, and moves runs between the root and dead lists. */
void garbage_step(struct journal *j);
/* Makes the dead lists due that may have a run which one of the committed pins keeps, and `next` lacks that pin. */
void garbage_review_lists(struct journal *j, const struct journal_pins *next);
/* The bytes that only pins keep. */
uint64_t garbage_pinned_bytes(const struct journal *j);
/* Cancels the work in progress. */
void garbage_stop(struct journal *j);

/* Makes the first checkpoint of a journal that is opening that of the rollback.  Leaves in r->current only the needles that the
 * pin does not use. */
void revival_start(struct journal *j, struct journal_rollback *r);
/* Reads the next dead list for the checkpoint of a rollback.  Returns false if there is no rollback, or all are read. */
bool revival_reads_lists(struct journal *j);
/* Revives the needles of a rollback's pin, just before its checkpoint moves into j->root. */
void revival_apply(struct journal *j);

/* Takes note of the free space in a response of the masters. */
void space_update(struct journal *j, const struct journal_space *space);
/* While the store is full, tests whether it still is. */
void space_step(struct journal *j);

/* Checks that the reads are in the order of their versions. */
void reads_verify(const struct journal *j);
/* The highest committed version before whose commit no read in progress began. */
uint64_t reads_oldest_version(const struct journal *j);
/* The oldest read in progress, or NULL. */
const struct fetch *reads_oldest(const struct journal *j);
/* Cancels the reads that name this journal. */
void reads_stop(struct journal *j);

/* The usage for the next commit: that of the root, with the live and stored bytes of the tail included. */
struct journal_usage report_usage(struct journal *j);
/* The present usage, and why requests wait. */
void report_fill(struct journal *j, struct journal_report *out);
/* Logs why requests wait. */
void report_step(struct journal *j);

/* Checks the whole state of a journal that has loaded its root and is not ending.  It trusts nothing of a root but what the decoder
 * has validated. */
void journal_verify(const struct journal *j);

/* Releases or removes the journal once its work is done. */
void closing_step(struct journal *j);
/* Tries once to release a journal that could not be opened, so that the tool which repairs it need not wait for the lease.  Returns
 * true while that is under way. */
bool closing_after_failure(struct journal *j);
/* Cancels either. */
void closing_stop(struct journal *j);

#endif
