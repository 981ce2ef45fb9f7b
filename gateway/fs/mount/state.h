/* The state of a mount, which the files of this directory share.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_STATE_H
#define DFS_GATEWAY_FS_MOUNT_STATE_H

#include <sys/queue.h>

#include "gateway/buffer_pool.h"
#include "gateway/fs/base/call.h"
#include "gateway/fs/base/id_source.h"
#include "gateway/fs/base/task.h"
#include "gateway/fs/mount/acl_cache.h"
#include "gateway/fs/mount/directory_cache.h"
#include "gateway/fs/mount/dirty.h"
#include "gateway/fs/mount/kept_pages.h"
#include "gateway/fs/mount/layout.h"
#include "gateway/fs/mount/leased_names.h"
#include "gateway/fs/mount/lost_writes.h"
#include "gateway/fs/mount/mount.h"
#include "gateway/fs/mount/read_window.h"
#include "gateway/fs/mount/subvolume_quotas.h"
#include "gateway/journal/pin_change.h"
#include "needle/err.h"
#include "needle/hash_table.h"
#include "net/load/rate_limit.h"
#include "net/load/tenant.h"

#define CACHE_LEASE_MS          1000u /* the cache may be used for this long after a reading call was sent */
#define READ_QUEUES             251u
#define FILE_WRITERS_MAX        8u
#define CHANGE_SLOTS            (1u << 14)
#define RECALL_SLOTS            256u
#define CHANGED_DIRECTORIES_MAX 256u
#define ID_RANGES_MAX           4u

TAILQ_HEAD(operation_queue, operation);

/* See destinations.h. */
struct destination {
    char collection[JOURNAL_NAME_MAX]; /* "" for the base */
    struct destination *next;

    /* As in the last Usage about it. */
    bool is_full, expects_room;
    uint32_t deferrable_bytes;
    uint64_t learned_ms;

    uint64_t buffered_bytes; /* its share of the mount's, as are running_writes and running_write_bytes */
    struct operation_queue throttled;
    TAILQ_HEAD(, needle_write) queued_writes;
    uint32_t running_writes;
    uint64_t running_write_bytes;
    uint64_t writes_advanced_ms; /* when one has ended, or the first has begun */
    uint64_t waiting_since_ms;   /* the same, but the queued writes count too, and a wait for space is no end */

    /* Waiting for space.  The next tick tries again. */
    bool are_writes_paused;
    bool is_asking;            /* for a newer usage */
    uint64_t no_room_since_ms; /* 0: the last needle was stored */
};

/* What the mount knows of an inode.  One without references is only a cache. */
struct vnode {
    uint64_t id;
    uint32_t references; /* of handles, operations and batches */
    struct hash_link table_link;
    TAILQ_ENTRY(vnode) unused_link;

    /* The newest committed state that a result has shown. */
    uint64_t version; /* 0: none */
    uint64_t data_version, emptied_version;
    uint64_t subvolume;
    struct destination *destination; /* of a regular file; NULL until a result has had it as its first inode */
    bool has_changed_destination;    /* its buffered writes may wait for an earlier one */
    uint64_t size, live_bytes;
    struct timespec atime, mtime, ctime;
    uint32_t mode, uid, gid, links, device, generation;
    uint64_t parent;
    bool has_xattrs, has_capability;
    bool has_access_acl, has_default_acl;
    uint64_t acl_version;
    uint64_t learned_ms;      /* when the last result has arrived */
    bool is_current;          /* as of the mount's position in the feed */
    bool is_from_old_feed;    /* a restore may have taken the version back since */
    uint64_t leased_until_ms; /* until then, no other mount takes a name from it or changes its mode or owner */
    uint64_t home;            /* see Inode in fs.proto; valid while it is current */
    uint64_t next_request_ms; /* of a directory: no call asks for its lease or a page before then */

    /* With `-o writeback`, the state above includes the backlog, except for `version`, which is 0 for a buffered Create. */
    uint64_t last_change;     /* the number of its last one in the backlog */
    bool is_predicted;        /* no result has shown that state yet */
    uint32_t buffered_writes; /* commits with extents, since its last ordinary one */

    struct layout_cache layouts;
    TAILQ_ENTRY(vnode) layout_link; /* while it has any */

    /* What the kernel has. */
    bool has_known_pages;        /* a read or write has shown that an open has dropped those from before this vnode */
    bool is_stale_in_kernel;     /* and no invalidation has been asked for */
    bool must_raise_size;        /* in the next invalidation */
    bool must_drop_acls;         /* before the kernel gets a name for it */
    bool must_repeat_attributes; /* the next ones get no timeout, so that the kernel drops its ACLs once more */
    bool has_moved;              /* it may have this directory under an earlier parent */
    uint64_t greatest_size;      /* that it may have */
    uint32_t name_hash;          /* of the name under which the kernel last got it */
    uint64_t named_until_ms;     /* an open that arrives before then may have come by a cached name */
    uint64_t shown_until_ms;     /* it may use the attributes until then */

    int unreported_error;   /* of a commit, until an fsync() has returned it */
    struct open_file *file; /* NULL unless it is open or an operation needs it */
};

/* A read that has no response yet. */
struct running_read {
    LIST_ENTRY(running_read) link;
    uint64_t offset, end;
    uint64_t wanted_invalidation; /* of its file, when it arrived */
    bool is_locating;
    uint64_t overtaken_size; /* of the file when its pages expired during the read, or 0; the read cannot lower that size */
};

/* Of a file whose batches an exported mount keeps after a failed commit.  It is zeroed when no batch is left. */
struct write_hold {
    int error; /* of that commit; 0: the batches are not held now */
    TAILQ_ENTRY(open_file) link;
    uint64_t version;      /* of the inode when it was first read after the failure, or 0 */
    struct timespec mtime; /* that it had then, or has got from this mount */
    uint32_t tries;
    uint64_t next_try_ms;
    uint64_t tried_left_bytes; /* of the quota, at the last try */
};

/* The sessions whose writes a file has in its batches; see writers.h. */
struct file_writers {
    struct file_writer {
        uint32_t thread, session;
    } list[FILE_WRITERS_MAX];
    uint32_t count;
    bool has_unknown;
};

/* See Diversion in fs.proto. */
struct diversion {
    uint64_t last_batch; /* that it concerns */
    uint64_t copy, directory;
    uint32_t uid, gid;
};

/* The part of a vnode that only open files need.  It exists while the vnode has references. */
struct open_file {
    struct vnode *vnode;
    LIST_ENTRY(open_file) link;
    LIST_HEAD(, mount_handle) handles;
    uint32_t open_handles;      /* those that are not released */
    uint32_t paged_handles;     /* those through which the kernel may cache pages, if only for a mapping */
    uint32_t cached_io_handles; /* those whose reads and writes use these pages too */
    uint64_t access_changed_ms; /* when the mount has learned of other permissions, or 0 */
    bool may_be_unnamed;        /* and it has open handles; the holder is told */

    /* See sharing.h. */
    uint32_t overwriting_handles;
    LIST_ENTRY(open_file) written_link; /* while it has any */
    bool may_have_outside_writer;       /* the kernel has announced a write that clears a set-ID bit (privileges.c) */
    uint32_t outside_writer;            /* the last such user */
    bool has_other_writers;             /* or may have; each write is committed, and waits for them */
    uint64_t sharing_notices;           /* that it has got */

    /* Invalidations are numbered.  One runs at a time, and covers all that were wanted before it began. */
    uint64_t wanted_invalidation, running_invalidation, done_invalidation;
    struct operation_queue invalidation_waiters;
    _Atomic uint64_t least_size; /* that has been committed since the running one began */
    uint64_t raised_size;        /* the first value of that */
    uint64_t unconfirmed_ms;     /* since when no result has shown that its pages have survived a reset of the feed, or 0 */

    LIST_HEAD(, running_read) reads;
    struct operation_queue short_reads;  /* that wait for one at a lower offset */
    struct operation_queue size_waiters; /* reads that wait for mount_size_lowered() */
    bool has_shrunk;                     /* and no read has reached its end since */

    /* The writes that are not committed, oldest first.  Batches are numbered too. */
    TAILQ_HEAD(batch_queue, batch) batches;
    uint64_t last_batch, last_append_batch, done_batch;
    struct operation_queue flush_waiters;
    struct commit *commit;
    bool commits_singly;                     /* after a commit that was too large, until no batch is left */
    struct mount_attributes unsent, sending; /* the attributes that the next commit sets, and those of `commit` */
    struct timespec changed;                 /* the ctime that they give the file */
    uint64_t dirty_size, dirty_bytes;        /* the size that the batches give the file, and the sum of their bytes */
    uint64_t last_accepted_batch;            /* later ones have only writes that wait for their commit */
    uint64_t failures;                       /* of commits */
    int last_failure;                        /* its errno */
    struct write_hold hold;
    struct diversion diversion;
    struct file_writers writers;
    const struct destination *oldest_destination; /* of the first batch; NULL if there is none */

    struct cleaning *cleaning;
    bool is_cleaning_overdue, may_commit_while_overdue;
    uint64_t next_cleaning_ms;

    LIST_HEAD(, lock_owner) lock_owners;
    LIST_HEAD(, lock_attempt) lock_attempts;
    bool was_contended;          /* the last lock had to wait */
    bool is_for_one_mount;       /* see Result in fs.proto */
    uint64_t unclaimed_database; /* of which this is the lock file, or 0; see claims.h */
    LIST_ENTRY(open_file) unclaimed_link;
    /* Whether it is the data file of a database.  The holder is asked only once a handle has missed a change. */
    enum { FILE_UNCHANGED, FILE_CHANGED, FILE_ORDINARY, FILE_DATABASE } kind;
    bool has_private_pages; /* see private_pages.h */
    struct dirty private_pages;
    uint32_t releasing_locks;            /* unlocks of closed handles, which a new lock must not overtake */
    struct operation_queue lock_waiters; /* for those, or for a call of their own owner */
};

struct read_queue {
    TAILQ_HEAD(, needle_range) waiting;
    uint32_t running;
};

struct read_ahead {
    uint32_t running_reads;            /* of the handle, which is not idle however long they take */
    TAILQ_HEAD(, needle_range) ranges; /* in the order of the file */
    uint32_t range_count;
    struct read_window window;
    uint64_t used_ms;
};

/* How much a handle has read in sequence of FS_NEEDLE_BYTES of its file, from a multiple of that on. */
struct scanned_part {
    uint64_t offset;
    uint32_t bytes, extents;
};

struct mount_handle {
    struct vnode *vnode;
    LIST_ENTRY(mount_handle) link;
    uint32_t references; /* the caller's until mount_release(), and those of operations */
    bool is_writable, appends, is_released;
    bool overwrites;     /* it is writable, and neither only appends nor is an NFS server's */
    bool bypasses_pages; /* except for a mapping */
    bool is_shared;      /* an NFS server writes through it for all its clients, so it keeps no error */
    bool is_fenced;      /* the mount has lost its locks, so reads fail too */
    int error;           /* of a commit that has failed while the handle was open */
    int sync_error;      /* the same also if it only reads, until its next fsync() */

    uint32_t thread;        /* that has opened it */
    bool has_missed_change; /* another mount has changed the content since then */
    bool is_guarded;        /* that thread has the marker of the database whose data file this is */

    uint64_t new_until_ms;    /* it has created its file, which counts as new until then */
    bool may_be_mapped;       /* for writing */
    uint32_t closing_process; /* of the last close() while the file had locks; its thread may end before the release */
    uint32_t closing_session; /* that process's, at the close */
    bool was_closed;          /* one of its descriptors; a mapping may be all that is left */
    struct operation *release_announcement; /* see closes.h */
    uint64_t held_back_ms;                  /* of a close() whose release the reads may hold back; 0 after any further read */
    struct read_ahead read_ahead;
    struct scanned_part scanned[2]; /* of neighbouring parts, because reads may overtake one another */
    struct directory_cursor *cursor;
};

/* A thread whose open has got ESTALE. */
struct retrying_thread {
    uint32_t thread;
    bool has_seen_absence; /* so its system call has ended, unless it goes on to create the file */
    uint32_t absent_name_hash;
    uint64_t since_ms;
};

struct feed_mark {
    uint64_t id, position;
};

/* See WatchLeases in fs.proto. */
struct lease_watch {
    uint64_t until_ms, sent_ms;
    bool is_active; /* the call is under way, or the timer will send it */
    struct loop_timer timer;
    uint64_t feed_id, number; /* of the last notice */
    struct partition_call call;
    uint8_t *request;
    uint64_t listed_ms; /* when a call last had the written files */
};

/* See unnamed_reports.h. */
struct unnamed_reports {
    uint64_t *ids; /* of the files that must be reported as open or as closed, the oldest first */
    uint32_t count, cap;
    uint32_t sending;  /* the first so many are under way */
    uint64_t reported; /* how many have left the queue */
    struct operation_queue waiters;
    struct loop_timer timer;
    uint64_t renewed_ms, feed_id, client; /* of the last renewal */
};

/* See backlog.h.  Its changes are numbered from 1. */
struct backlog {
    STAILQ_HEAD(, buffered_change) changes;
    uint64_t last, done; /* the numbers of the newest, and of the last that is committed or dropped */
    uint64_t bytes;
    struct operation *batch; /* that is under way, or NULL */
    bool is_storing;         /* the needle of the first change */
    struct loop_timer timer;
    uint64_t next_batch_ms; /* after a failure */
    struct operation_queue waiters, throttled;
    uint64_t dropped;                 /* changes, since the mount has begun */
    int last_error, unreported_error; /* of late failures; the second until an fsync() has returned it */
};

struct inode_range {
    uint64_t first_id;
    uint32_t count;
};

/* See periods.h. */
struct period {
    bool is_possible; /* the mount has the option, and a result has shown the format for it */
    uint64_t number;
    enum { PERIOD_CLOSED, PERIOD_OPEN, PERIOD_ENDING } state;
    uint64_t client, cache_clears; /* of the mount and its directories, when it was opened */
    uint64_t used_ms;
    uint32_t max_changes, max_bytes; /* of the backlog */
    bool reports_opens;              /* see Buffering in fs.proto */
    struct inode_range ranges[ID_RANGES_MAX];
    uint32_t range_count;
    uint64_t last_id; /* that the mount has used */
};

/* What one batch counts for in struct pace. */
struct pace_share {
    uint32_t bytes;
    bool is_open;
};

/* See pace.h. */
struct pace {
    struct rate_limit limit;
    uint64_t learned_ms;
    uint64_t backlog_end_ms; /* when the holder's queue would be empty */
    struct pace_load {
        uint64_t bytes, batches; /* without those that are held, or have no data */
    } open, sealed;
};

struct mount {
    struct mount_options options;
    struct loop *loop;
    LIST_HEAD(, operation) operations;
    struct loop_timer tick;
    bool is_stopping, is_unregistering, is_freeing;
    bool is_snapshot;
    struct mount_export *export; /* NULL unless it is exported */
    struct bytes snapshot_task;  /* with a key: what precedes each call to the snapshot */
    char snapshot_task_bytes[FS_TASK_HEAD_MAX];

    /* The session with the holder. */
    uint64_t client; /* 0: not registered */
    struct operation_queue unregistered;
    uint64_t lock_losses; /* expiries that have cost a lock */
    bool is_registering;
    bool has_exclusion;  /* it has registered with one, and has not noticed an expiry since */
    char rejection[256]; /* see mount_rejection() */
    uint32_t polls;      /* under way */
    bool has_said_idle;  /* its last Poll had has_no_open_files */
    uint64_t polled_ms, reported_ms, used_ms;
    uint64_t read_bytes, written_bytes; /* that no Poll has reported yet */
    uint64_t reads;                     /* the same */
    uint64_t census;                    /* the last for which the holder has asked */
    struct subvolume_quotas subvolume_quotas;
    char tenant[TENANT_NAME_MAX]; /* of a mount without a key; ids.writer.tenant points to it once it is known */
    struct pace pace;
    struct unnamed_reports unnamed;
    Fs__Usage usage;                       /* for its quotas; the destinations have the rest */
    struct destination *usage_destination; /* the one that it has named */

    /* Locks. */
    LIST_HEAD(, lock_owner) lost_owners;
    LIST_HEAD(, open_file) unclaimed; /* those with an unclaimed_database */
    uint64_t last_waiter_id;
    uint32_t abandoned_changes; /* see mount_abandon() */
    uint32_t user_reads;        /* of snapshots, by mount_serve_user() */
    struct pin_change use_mark; /* tells a plan of such a read, if the mount has no key */
    struct operation_queue abandoned_waiters;
    struct work_pool *searchers; /* for mappings; NULL until a barrier needs it */

    /* The cache. */
    uint64_t feed_id, feed_position;
    uint64_t reset_position;           /* a result from before it is not cached */
    struct feed_mark own_changes[2];   /* the mount's latest: in another feed than the one that it followed, and in that one */
    uint64_t changed_at[CHANGE_SLOTS]; /* by the hash of an id: a position that is after the inode's last known change */
    uint64_t fresh_until_ms;
    bool have_pages_expired;                               /* and no read has ended since */
    uint64_t changed_directories[CHANGED_DIRECTORIES_MAX]; /* whose old attributes the kernel may still have */
    uint32_t changed_directory_count;
    TAILQ_HEAD(, refresh) refreshes; /* in the order of their numbers */
    uint64_t last_refresh;
    struct operation_queue refresh_waiters;
    uint64_t outdated_until_ms; /* the highest named_until_ms of an inode that has lost a name */
    struct hash_table vnodes;
    TAILQ_HEAD(, vnode) unused; /* the least recently used first */
    uint32_t unused_count;
    struct kept_pages kept_pages;
    LIST_HEAD(, open_file) files;
    struct loop_timer eviction;
    TAILQ_HEAD(, vnode) with_layouts; /* the one that has got none for longest first */
    size_t layout_bytes;
    struct acl_cache acls;
    struct retrying_thread *retrying;
    uint32_t retrying_count, retrying_cap;

    /* Leases. */
    struct directory_cache directories;
    struct leased_names names;
    struct lease_watch watch;
    uint64_t recalled_ms[RECALL_SLOTS];   /* by the hash of an id: a call that was sent until then brings no lease */
    uint32_t recalls;                     /* under way */
    uint64_t lease_returns;               /* how often the holder has reported those of other clients */
    LIST_HEAD(, open_file) written_files; /* those with overwriting_handles, the newest first */
    uint64_t closed_notices;              /* for other files; each may have overtaken the result of an open */

    /* With `-o writeback`. */
    bool (*take_call)(struct operation *op); /* see writeback.h, which is built on operations; otherwise NULL */
    bool has_stopped_buffering;              /* permanently, because the mount or its host is stopping */
    struct backlog backlog;
    struct period period;

    /* Writing. */
    struct buffer_pool buffers;
    struct fs_id_source ids;
    TAILQ_HEAD(, batch) open_batches;    /* the oldest first */
    uint64_t buffered_bytes, open_bytes; /* the memory of all batches, and of the open ones */
    TAILQ_HEAD(, batch) all_batches;     /* in the order of their serial numbers */
    uint64_t last_serial;
    struct operation_queue flush_waiters;
    struct destination base; /* the first of them */
    uint32_t running_writes;
    uint64_t running_write_bytes;
    int last_commit_error;
    int stop_commit_error; /* the same, but only since mount_stop() began */
    bool refuses_writes;   /* it is stopping, and has the last pages of mappings */
    uint32_t cleaning_passes;

    /* The failed commits of an exported mount. */
    TAILQ_HEAD(file_queue, open_file) held_files;
    uint64_t held_bytes;  /* the memory of their batches, which is not part of buffered_bytes */
    uint32_t held_checks; /* in the background */
    struct lost_writes lost;

    struct routes *routes; /* NULL without a key */

    /* Reading. */
    struct read_queue read_queues[READ_QUEUES]; /* by the volume's id, so that one that is unavailable does not stall all reads */
    uint32_t streams;                           /* handles that have read ahead */
    uint32_t running_reads;
    uint64_t read_ended_ms; /* when the last one has */
    uint64_t read_ahead_bytes;
    struct read_account read_account;
};

static inline uint64_t mount_now_ms(const struct mount *m)
{
    return loop_now_ms(m->loop);
}

/* With a key that squashes, the holder checks each call. */
static inline bool mount_leases_directories(const struct mount *m)
{
    return m->options.leases_directories && !m->options.squashes_root && !m->is_snapshot;
}

static inline bool backlog_is_empty(const struct mount *m)
{
    return m->backlog.done == m->backlog.last;
}

/* Whether the backlog has a change of the inode.  Results about it are then older than the cache. */
static inline bool vnode_is_ahead(const struct mount *m, const struct vnode *v)
{
    return v->last_change > m->backlog.done;
}

/* Has the mount ask for notices about leases for at least so long. */
static inline void mount_watch_leases(struct mount *m, uint32_t ms)
{
    m->watch.until_ms = max_u64(m->watch.until_ms, mount_now_ms(m) + ms);
    if (!m->watch.is_active)
        loop_timer_set(&m->watch.timer, 0);
    m->watch.is_active = true;
}

static inline bool is_same_time(struct timespec a, struct timespec b)
{
    return a.tv_sec == b.tv_sec && a.tv_nsec == b.tv_nsec;
}

/* The errno for a DFS_E* code that has ended an operation. */
static inline int errno_of(int rc)
{
    if (rc == DFS_EDENIED)
        return EACCES;
    if (rc == DFS_ENOMEM)
        return ENOMEM;
    if (rc == DFS_ENOSPC)
        return ENOSPC;
    return rc == DFS_EREADONLY ? EROFS : EIO;
}

static inline ProtobufCBinaryData binary_of(struct bytes b)
{
    return (ProtobufCBinaryData){b.n, (uint8_t *)(uintptr_t)b.p};
}

#endif
