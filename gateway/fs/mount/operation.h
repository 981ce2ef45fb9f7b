/* An operation is the work for one request, or some background work.  It makes one call to the holder at a time, or waits in one
 * queue.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_OPERATION_H
#define DFS_GATEWAY_FS_MOUNT_OPERATION_H

#include "gateway/fs/mount/state.h"

struct operation;

/* What a call has returned.  It is valid during the callback. */
struct outcome {
    int error;                        /* an errno */
    const Fs__Result *result;         /* never NULL */
    struct vnode *vnode;              /* of the result's first inode; all of them are in the cache.  NULL if there is none */
    bool is_predicted;                /* the change is only buffered, and the result has little more than the id of that inode */
    struct needle_write *kept_needle; /* to which the callback must move the needle of such a Commit; otherwise NULL */
};

/* How a call relates to the changes that are buffered. */
enum backlog_rule {
    PASSES_BACKLOG,
    FOLLOWS_SUBJECT, /* it waits for them if one concerns its inode */
    FOLLOWS_BACKLOG,
    MAY_JOIN_BACKLOG, /* and otherwise follows it */
};

/* Decodes the result's layout, which must cover the byte at `offset`.  The caller frees *out.  Returns 0 or an errno, which is that
 * of the call if it has failed. */
int outcome_decode_layout(const struct outcome *outcome, uint64_t offset, struct file_layout **out);

typedef void operation_step(struct operation *op);
typedef bool operation_test(const struct operation *op);
/* Whether the operation must wait for a file's batches even while their collection is stalled. */
typedef bool operation_need(const struct operation *op, const struct open_file *f);
typedef void operation_result(struct operation *op, const struct outcome *outcome);

/* It is the first member of a struct with the operation's own state. */
struct operation {
    struct mount *mount;
    struct mount_request *request;   /* NULL for background work */
    struct vnode *vnode;             /* referenced, or NULL */
    struct mount_handle *handle;     /* the same */
    struct timespec time;            /* for the inodes that its calls change */
    uint64_t client;                 /* that its last call has named */
    bool resumes_in_outage;          /* from its wait in a queue */
    operation_need *needs;           /* for the waits that cover the whole mount */
    operation_step *settled;         /* what follows held_writes_settle() */
    struct name_change *name_change; /* see directories_begin_change() */
    operation_step *release;         /* frees its own state; may be NULL */

    /* For sharing.h. */
    operation_step *published;
    uint64_t sharing_notices; /* of its file, when the wait began */

    /* For writeback.h. */
    enum backlog_rule backlog_rule;
    uint64_t subjects[2]; /* the inodes and directories that its call names, or 0 */
    bool is_past_backlog; /* that call will not be buffered, and has no result yet */
    uint64_t seen_change; /* the last of the backlog that its result includes for certain */

    /* private */
    LIST_ENTRY(operation) link;
    uint64_t lock_losses, dropped_changes; /* of the mount, when the operation began */
    struct operation_queue *queue;
    TAILQ_ENTRY(operation) queue_link;
    uint64_t awaited;
    operation_step *resume;
    operation_test *is_exempt; /* from its present wait; may be NULL */
    operation_result *on_result;
    char *packed;
    size_t packed_bytes;
    bool changes, needs_inode, is_registration;
    bool changes_files;       /* or names, unlike a call about locks or the session */
    bool is_abandoned_change; /* it counts in mount.abandoned_changes */
    bool is_calling;
    bool may_precede_report, has_awaited_report; /* about files without a name */
    bool awaits_leases;                          /* of other clients, in a pause */
    uint64_t lease_returns;                      /* of the mount, when the call was sent */
    struct loop_timer pause;
    uint64_t sent_ms;
    struct feed_mark sent_feed; /* of the mount, when the call was sent */
    struct partition_call call;
    struct map_call snapshot_call;
};

/* The mount's wall clock. */
struct timespec operation_clock(void);
/* The value for Call.user. */
uint64_t operation_user(const struct operation *op);

/* Returns a zeroed operation of so many bytes.  If memory has run out, it fails the request and returns NULL. */
void *operation_new(struct mount *m, struct mount_request *r, size_t bytes);
/* The same for one that refers to a handle and its vnode. */
void *operation_on_handle(struct mount *m, struct mount_request *r, struct mount_handle *h, size_t bytes);
/* Refers to a vnode that has a reference already. */
void operation_use_vnode(struct operation *op, struct vnode *v);
/* Ends the request, if there is one, and frees the operation. */
void operation_end(struct operation *op, int error);
/* Ends it with success once the kernel may learn the size in the request's entry, which is that of `v`. */
void operation_end_with_entry(struct operation *op, struct vnode *v);
/* Frees it without ending the request. */
void operation_free(struct operation *op);
/* Drops a reference to a handle.  The last one frees it. */
void handle_unref(struct mount *m, struct mount_handle *h);

/* Encodes the operation's next call, of which only the op is set.  If that fails, so does sending it. */
void operation_prepare(struct operation *op, const Fs__Call *call, operation_result *on_result);
/* That call, without the fields that each sending adds. */
struct bytes operation_packed_call(const struct operation *op);
/* Sends that call, also again.  on_result() runs once, possibly inside this function.  It gets no error that concerns only the
 * session, and a vnode whenever the call has succeeded and is about an inode. */
void operation_send(struct operation *op);
/* Both. */
void operation_call(struct operation *op, const Fs__Call *call, operation_result *on_result);
/* Sends the changes again that wait for the leases of other clients, because some were returned. */
void operations_repeat_leased(struct mount *m);
/* Fails the calls that wait for the mount to register. */
void operations_fail_unregistered(struct mount *m, int error);
/* Callbacks that end the operation with the call's error.  The second returns the inode's attributes. */
void operation_end_with_error(struct operation *op, const struct outcome *outcome);
void operation_end_with_attributes(struct operation *op, const struct outcome *outcome);

/* Resumes the operation after that time. */
void operation_pause(struct operation *op, uint32_t ms, operation_step *resume);
/* Waits until operations_resume() names that number or a higher one.  The numbers in a queue must not fall. */
void operation_wait(struct operation *op, struct operation_queue *queue, uint64_t awaited, operation_step *resume);
/* The same, but while a collection is stalled, the wait also ends as soon as is_exempt() is true, possibly at once. */
void operation_wait_unless(struct operation *op, struct operation_queue *queue, uint64_t awaited, operation_test *is_exempt,
                           operation_step *resume);
/* Ends such waits. */
void operations_resume_exempt(struct mount *m);
/* Resumes those that wait for at most `reached`. */
void operations_resume(struct operation_queue *queue, uint64_t reached);
/* As mount_stalled_ms(), but without the collections that the operation's file does not write to. */
uint64_t operation_file_stalled_ms(const struct operation *op);
/* If there is an outage, resumes those with `resumes_in_outage`. */
void operations_resume_stalled(struct mount *m);
/* Resumes the operation, possibly at once, when no change is running whose caller has gone.  It passes a change that
 * waits for a stalled file, unless op->needs() that file. */
void operation_await_abandoned(struct operation *op, operation_step *resume);
/* Resumes the operation, possibly at once, when the holder knows which files without a name are open now. */
void operation_await_unnamed(struct operation *op, operation_step *resume);
/* Resumes the operation, possibly at once, when the kernel has dropped all of its vnode that is known to be outdated. */
void operation_await_invalidation(struct operation *op, operation_step *resume);

#endif
