/* The core of a mount: the operations of a POSIX file system, with its caches, its write buffer and its locks.  It knows nothing of
 * FUSE, so that it also runs in the simulation.  DESIGN.md has the rules.  Everything here runs on the loop of the journal client.
 *
 * Inodes are named by their ids (base/format.h).  The core keeps no reference counts for them.  The caller checks permissions.
 * Errors are positive errno values.  An outage is waited out. */
#ifndef DFS_GATEWAY_FS_MOUNT_MOUNT_H
#define DFS_GATEWAY_FS_MOUNT_MOUNT_H

#include <sys/stat.h>
#include <sys/statvfs.h>

#include "gateway/fs/base/format.h"
#include "gateway/map/partitions/partitions.h"

#define MOUNT_IO_BYTES_MAX (1u << 20) /* of one read or write */
#define MOUNT_OUTAGE_MS    8000u      /* of mount_stalled_ms(); longer than the takeover of a gateway */
#define MOUNT_SIZE_UNKNOWN UINT64_MAX
#define MOUNT_UID_UNKNOWN  UINT32_MAX /* of most requests if the mount allows id mappings */
#define MOUNT_GROUPS_MAX   64u

/* Of the caller's read-ahead, asynchronous direct I/O and releases; further ones wait in the kernel.  Each may take 1 MiB beyond
 * the write buffer. */
#define MOUNT_BACKGROUND_REQUESTS_MAX 64u

struct mount;
struct mount_handle; /* an open file or directory */
struct mount_recall; /* the return of a lease */

/* The st_ino of some files, in an array from malloc(). */
struct mount_mappings {
    uint64_t *inode_numbers;
    size_t count, cap;
};

/* The credentials that a request does not carry. */
struct mount_credentials {
    uint64_t capabilities; /* a bit for each effective one, such as CAP_FSETID; none in another user namespace */
    bool is_in_group;      /* the file's group is among the supplementary ones */
};

/* The server to which a thread belongs.  One of the kernel shows root's credentials, whichever client it acts for. */
enum nfs_server { NFS_SERVER_NONE, NFS_SERVER_KERNEL, NFS_SERVER_GANESHA };

/* What the core needs to know about the threads that use it.  A session is that of setsid(). */
struct mount_callers {
    /* 0: unknown. */
    uint32_t (*session_of)(uint32_t thread);
    uint32_t (*process_of)(uint32_t thread);
    /* False only if neither the thread nor one of its ancestors is in the session. */
    bool (*may_descend_from)(uint32_t thread, uint32_t session);
    /* Adds the shared, writable mappings of the thread's process, or returns false.  It may block, and runs on any thread. */
    bool (*list_mappings)(uint32_t thread, struct mount_mappings *out);
    /* Leaves the caller's guess in `credentials` if the thread is unknown. */
    void (*read_credentials)(uint32_t thread, uint32_t group, struct mount_credentials *credentials);
    /* Copies the supplementary groups that fit, and returns the number of all; -1 if the thread is unknown. */
    int (*list_groups)(uint32_t thread, uint32_t out[MOUNT_GROUPS_MAX]);
    /* Whether the thread is in another user namespace, which may give it privileges over that owner's files. */
    bool (*has_namespace_over)(uint32_t thread, uint32_t owner);
    /* Only an exported mount calls this. */
    enum nfs_server (*nfs_server_of)(uint32_t thread);
};

struct mount_options {
    const struct object_client *objects;
    const struct journal_client *journals; /* without a key: for the snapshots that users read */
    /* Either the partitions of the service, which must wait out outages, or the map of a snapshot.  A snapshot is read-only. */
    struct partitions *partitions;
    struct map *snapshot;
    /* The partitions have a key, so the holder also moves the contents.  A snapshot is then given by its name and tag. */
    bool has_key;
    uint64_t subvolume;               /* to which the key or the snapshot is confined, or 0 */
    uint64_t mounted_subvolume;       /* see Task in fs.proto; a mount that is no snapshot learns it when it registers */
    bool squashes_root, squashes_all; /* the key gives these callers the next two ids; the second implies the first */
    uint32_t squash_uid, squash_gid;
    const char *snapshot_name;
    uint64_t snapshot_tag;
    uint32_t partition;
    uint64_t file_system;                          /* its id */
    const char *name;                              /* of the file system, for its tenant; may be NULL */
    const char *host, *mount_point;                /* for the status */
    struct bytes top_directory;                    /* see Register in fs.proto; may be empty */
    uint64_t exclusive_directory, exclusive_owner; /* see Exclusion in fs.proto; the owner is 0 if there is none */
    bool is_read_only;                             /* for the status; the caller enforces it, and may lift it */
    bool rejects_changes;                          /* the key is read-only */
    bool obeys_limit;                              /* of its subvolume, although its key is of the whole file system */
    bool leases_directories;                       /* lookups, listings and opens may need no call; not for an export */
    bool writes_back;                              /* changes may return before they are durable; needs leases_directories */
    const struct mount_callers *callers;           /* NULL: they map no files, and have no sessions */
    uint64_t buffer_bytes;                         /* of the writes that are not committed yet; further ones wait */
    /* The caller must drop the attributes and pages that it has of this inode, and then call mount_invalidated(), but not inside
     * this callback.  It goes on serving requests meanwhile. */
    void (*invalidate)(void *arg, uint64_t id);
    /* The caller must drop only the attributes and ACLs, before it returns. */
    void (*drop_attributes)(void *arg, uint64_t id);
    /* The caller ends the timeout of that name, which it copies, and then calls mount_name_expired(), but not inside this callback.
     * It goes on serving requests meanwhile.  Or it returns false. */
    bool (*expire_name)(void *arg, uint64_t directory, const char *name, struct mount_recall *recall);
    /* The caller must soon drop the pages from `offset` up to `end`, and does not report that. */
    void (*drop_pages)(void *arg, uint64_t id, uint64_t offset, uint64_t end);
    /* The caller tries to lower its size of the file to that of mount_cached_attributes(), without waiting for its reads, and calls
     * mount_size_lowered(), but not inside this callback.  Or it returns false.  May be NULL. */
    bool (*lower_size)(void *arg, uint64_t id);
    void *arg;
};

/* What the caller may cache of an inode, and of the name by which it was found. */
struct mount_entry {
    uint64_t id;
    struct stat attributes;
    uint32_t timeout_ms, name_timeout_ms;
    uint32_t generation; /* see Inode in fs.proto */
    bool is_subvolume;   /* the root of one */
};

struct mount_dirent {
    const char *name;
    uint64_t next_offset;     /* at which a listing continues after this entry; never 0 */
    struct mount_entry entry; /* attributes.st_ino and the type in st_mode are always set; `id` is 0 if the rest is not */
};

struct mount_attributes {
    uint32_t mask; /* enum fs_attribute */
    uint32_t mode, uid, gid;
    uint32_t cleared_bits;        /* set by the core: `mode` only removes these from the cached mode */
    struct timespec atime, mtime; /* UTIME_NOW is allowed */
    bool sets_size;
    uint64_t size;
    struct mount_handle *handle; /* of an ftruncate(), or NULL */
};

struct mount_lock {
    short type; /* F_RDLCK, F_WRLCK or F_UNLCK */
    bool is_flock;
    uint64_t owner;
    uint64_t first, last; /* both included; INT64_MAX is the end of the file */
    uint32_t pid;
};

/* The caller owns it, zeroes it, sets the first fields, and keeps it until done().  All other arguments of an operation are copied.
 */
struct mount_request {
    /* Called once, possibly inside the function that starts the operation.  It may free the request, but must not call the mount.
     */
    void (*done)(struct mount_request *r, int error);
    /* Only for mount_list(): returns false if the entry does not fit, which ends the operation. */
    bool (*add_entry)(struct mount_request *r, const struct mount_dirent *entry);
    /* Only for mount_read(), and may be NULL.  Offers a large read that has succeeded, and is not short, before its `data` is
     * filled.  If this returns true, the caller goes on with mount_read_fill(). */
    bool (*hand_over)(struct mount_request *r);
    uint32_t uid, gid;
    uint32_t thread;                 /* 0: unknown */
    uint32_t umask;                  /* for the mode of a new inode */
    bool is_squashed, loses_group_0; /* see mount_squash() */
    bool is_privileged;              /* for mount_serve_user(): the caller has root's rights, whatever its uid is */
    bool maps_any_handle;            /* for an open: the caller can also map a handle that bypasses the pages */
    bool keeps_set_gid;              /* for mount_set_acl(): the kernel has found the user in the file's group, or privileged */

    /* The results, as each function names them. */
    struct mount_entry entry;
    struct mount_handle *handle;
    bool keeps_pages;    /* with `handle`: the pages that the caller has of the file are still valid */
    bool bypasses_pages; /* with `handle`: its reads and writes must not use cached pages */
    struct bytes data;   /* valid during done() */
    struct mount_lock conflict;
    struct statvfs space;
    uint64_t offset;
    uint64_t new_parent; /* of a directory that the caller may still have in another one; otherwise 0 */
    bool is_close;       /* from the start of mount_close() */

    /* private */
    bool is_abandoned;
    bool knows_nfs_server;
    enum nfs_server nfs_server; /* of the thread; see export_server_of() */
    struct lock_attempt *attempt;
    struct file_read *handed_over;
};

/* ---- starting and stopping ---- */

/* The options are copied, and what they point to is borrowed.  DFS_ENOMEM. */
int mount_new(const struct mount_options *o, struct mount **out);
/* Registers with the holder.  No other operation may start before this has succeeded.  entry: the root.  ENODEV: the file system is
 * removed.  EUSERS: it has FS_CLIENTS_MAX mounts.  EBUSY: another owner has the directory. */
void mount_start(struct mount *m, struct mount_request *r);
/* Prepares the mount for an NFS server, before the first open.  `root` is the mounted directory, which an operation has just
 * returned.  The caller must not cache the attributes of regular files.  DFS_ENOMEM. */
int mount_export(struct mount *m, uint64_t root);
/* Invalidates the files that may be mapped, so that the caller writes their dirty pages; it starts no other operation.  Then
 * commits all writes, returns the grants and unregisters.  The error is mount_stop_error(). */
void mount_stop(struct mount *m, struct mount_request *r);
/* Ends when the writes and changes that the mount has accepted so far are committed or have failed.  The error is
 * mount_loss_error().  Not after mount_stop(). */
void mount_commit(struct mount *m, struct mount_request *r);
/* From now on, the option `writes_back` has no effect on new changes. */
void mount_stop_buffering(struct mount *m);
/* The errno of a commit that has failed since mount_stop() began, or of a buffered change that has failed at any time; or 0. */
int mount_stop_error(const struct mount *m);
/* The errno of any write or change that the mount has ever accepted and failed to commit, even if a program has got that error, or
 * of writes that an export holds; or 0. */
int mount_loss_error(const struct mount *m);
/* Ends what is left as in a crash, and frees the handles; requests get no done().  Call it before the partitions are freed, and
 * after the map of a snapshot is.  Also allowed after the loop has ended.  NULL is allowed. */
void mount_free(struct mount *m);
/* The size to which the caller raises its own when it has dropped the pages of an inode.  It covers all that the waiting opens and
 * locks must see, and no page that was read meanwhile ends before it.  It is 0 if the size needs no raising.  Any thread may read
 * it, from invalidate() until mount_invalidated(). */
const _Atomic uint64_t *mount_least_size(struct mount *m, uint64_t id);
/* Says that the caller has missed a change of this inode, which is therefore invalidated by its next open or lock. */
void mount_outdate(struct mount *m, uint64_t id);
/* Says that the caller may have dropped the inode and its pages, so that the mount need not remember their version. */
void mount_forget(struct mount *m, uint64_t id);
/* See mount_options.invalidate(). */
void mount_invalidated(struct mount *m, uint64_t id);
/* See mount_options.expire_name(). */
void mount_name_expired(struct mount_recall *recall, bool has_succeeded);
/* Only from mount_options.lower_size() until the next function. */
struct stat mount_cached_attributes(struct mount *m, uint64_t id);
/* `size` is what the caller has now, or MOUNT_SIZE_UNKNOWN. */
void mount_size_lowered(struct mount *m, uint64_t id, uint64_t size);
/* Says that nobody waits for a running request any longer.  It still gets its done(), but not inside this function.  Returns
 * whether it may yet change a file or a name, in which case no lock is released before it has ended. */
bool mount_abandon(struct mount *m, struct mount_request *r);
/* For how long a call to the holder has had no response, or no running write to some collection has ended. */
uint64_t mount_stalled_ms(const struct mount *m);
/* The same for a running request, without the collections that it is known not to wait for. */
uint64_t mount_request_stalled_ms(const struct mount *m, const struct mount_request *r);
/* Whether the option `writes_back` has an effect, for which the file system must have format 3. */
bool mount_buffers_changes(const struct mount *m);
/* The sentence with which the gateway has rejected mount_start(), or "".  It is valid until mount_free(). */
const char *mount_rejection(const struct mount *m);
/* The bytes that were written and are not committed, with those of the calls that are buffered. */
uint64_t mount_dirty_bytes(const struct mount *m);
/* For an exported mount: whether it has dropped writes that an NFS client may still commit. */
bool mount_has_lost_writes(const struct mount *m);

/* ---- names ---- */

/* entry, new_parent.  An exported mount also finds `.` in any inode, and `..`; ESTALE if it is removed or is not exported. */
void mount_lookup(struct mount *m, struct mount_request *r, uint64_t directory, const char *name);
/* Creates an inode of any type, which is part of `mode`.  `target` is NULL except for a symbolic link.  entry. */
void mount_make(struct mount *m, struct mount_request *r, uint64_t directory, const char *name, uint32_t mode, uint32_t device,
                const char *target);
/* entry. */
void mount_link(struct mount *m, struct mount_request *r, uint64_t id, uint64_t directory, const char *name);
void mount_unlink(struct mount *m, struct mount_request *r, uint64_t directory, const char *name, bool is_directory);
/* `flags` are those of renameat2(). */
void mount_rename(struct mount *m, struct mount_request *r, uint64_t directory, const char *name, uint64_t new_directory,
                  const char *new_name, unsigned flags);

/* ---- attributes ---- */

/* entry. */
void mount_get_attributes(struct mount *m, struct mount_request *r, uint64_t id);
/* entry. */
void mount_set_attributes(struct mount *m, struct mount_request *r, uint64_t id, const struct mount_attributes *attributes);
/* data: the target, with a NUL after it. */
void mount_read_link(struct mount *m, struct mount_request *r, uint64_t id);
/* data: the value, or without a name the list of names. */
void mount_get_xattr(struct mount *m, struct mount_request *r, uint64_t id, const char *name);
/* `flags` are those of setxattr().  A NULL value removes the xattr. */
void mount_set_xattr(struct mount *m, struct mount_request *r, uint64_t id, const char *name, const struct bytes *value, int flags);
/* The same two for the xattrs of base/acl.h, for which those must not be used.  EOPNOTSUPP: the file system has format 1, or a
 * mount that would not enforce the ACL. */
void mount_get_acl(struct mount *m, struct mount_request *r, uint64_t id, const char *name);
void mount_set_acl(struct mount *m, struct mount_request *r, uint64_t id, const char *name, const struct bytes *value);
/* If the key squashes the caller, gives the request the key's user and group, and no further rights.  Another caller
 * gets the key's group in place of group 0.  It precedes the operation. */
void mount_squash(const struct mount *m, struct mount_request *r);
/* Asks the holder whether a squashed caller has these rights of access().  EACCES. */
void mount_check_access(struct mount *m, struct mount_request *r, uint64_t id, uint32_t needed);
/* space: that of the inode's subvolume, if it is in one. */
void mount_get_space(struct mount *m, struct mount_request *r, uint64_t id);

/* ---- handles ----
 * ESTALE from the next two: a name that the caller has cached is outdated.  It must look the whole path up again, and repeat the
 * operation for the same thread, which then succeeds.  `flags` are those of open(), but the caller carries out O_TRUNC. */

/* Opens a file or a directory.  handle. */
void mount_open(struct mount *m, struct mount_request *r, uint64_t id, int flags);
/* Creates and opens a regular file.  entry, handle. */
void mount_create(struct mount *m, struct mount_request *r, uint64_t directory, const char *name, uint32_t mode, int flags);
/* Ends the handle and the locks that were taken through it.  Operations on it may still be running. */
void mount_release(struct mount *m, struct mount_handle *h);

/* Calls add_entry() for the entries from `offset` on, `.` and `..` first.  No entry means the end.  An offset is 0 or one that this
 * handle has returned; if the mount is exported, one that any exported mount has returned for the directory.  EINVAL. */
void mount_list(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, bool wants_attributes);

/* data, which is shorter only at the end of the file. */
void mount_read(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, uint32_t length);
/* Fills the `data` of a read that was handed over.  Any thread. */
void mount_read_fill(struct mount_request *r);
/* Ends that read, and calls done() without an error.  Not inside hand_over(), and before mount_free(). */
void mount_read_end(struct mount_request *r);
/* Writes all of `data`, or fails.  `flags` are those that the file has now, or 0 for the pages of a mapping: O_APPEND and O_DSYNC
 * count. */
void mount_write(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data, int flags);
/* offset: that of the next data or hole, as for SEEK_DATA and SEEK_HOLE.  ENXIO.  While a handle may be mapped for writing, the
 * whole file counts as data. */
void mount_seek(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, bool wants_data);
/* `mode` is that of fallocate(). */
void mount_allocate(struct mount *m, struct mount_request *r, struct mount_handle *h, int mode, uint64_t offset, uint64_t length);
/* For fsync(): ends when all earlier writes to the file are durable.  It also reports a failed commit that no fsync() has.
 * Both also hold for the buffered changes of the whole mount.  The handle may be that of a directory. */
void mount_sync(struct mount *m, struct mount_request *r, struct mount_handle *h);
/* For close(): the same, except that the commit may be buffered.  It then releases the fcntl() locks that the owner has on the
 * file. */
void mount_close(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t lock_owner);

/* ---- the trash and snapshots ---- */

/* Serves a packed UserRequest of net/pb/fs.proto, whose paths begin at `directory`, under the caller's permissions.  `root` is the
 * mounted directory.  Without `may_change`, an undo that is no dry run gets EROFS.  It also works on a mount that was not started.
 * data: the packed Result. */
void mount_serve_user(struct mount *m, struct mount_request *r, uint64_t root, uint64_t directory, struct bytes request,
                      bool may_change);

/* ---- locks ---- */

/* conflict, whose type is F_UNLCK if there is none.  Its pid is 0 if it belongs to another mount. */
void mount_test_lock(struct mount *m, struct mount_request *r, struct mount_handle *h, const struct mount_lock *lock);
/* EAGAIN: there is a conflict, and `waits` is false. */
void mount_set_lock(struct mount *m, struct mount_request *r, struct mount_handle *h, const struct mount_lock *lock, bool waits);
/* If the request waits for a lock, it ends soon, with EINTR unless it has just got the lock.  Does nothing to any other request,
 * and never calls done() itself. */
void mount_interrupt(struct mount_request *r);

#endif
