/* Recognizes the databases whose users coordinate through a file that they all map.  Such a mapping is not coherent between mounts,
 * so a database that is written must stay with one mount.  Each user holds a shared lock on one byte of that file, the *marker*. */
#ifndef DFS_GATEWAY_FS_STORE_DATABASES_H
#define DFS_GATEWAY_FS_STORE_DATABASES_H

#include "gateway/fs/store/txn.h"

enum fs_marker {
    FS_MARKER_NONE,
    FS_MARKER_OF_WRITER, /* it excludes other clients by itself: SQLite in WAL mode */
    FS_MARKER_OF_USER,   /* only once its client has claimed the database: LMDB */
};

/* What the lock would be on that file, judged by the file's name. */
enum fs_marker fs_marker_of(const struct fs_node *file, const Fs__Lock *lock);
/* Sets *out to whether the file has the name and the beginning of a lock file of LMDB. */
int fs_database_check_lock_file(struct fs_txn *t, const struct fs_node *file, bool *out);
/* The same for a file that has such a lock file beside it, and for one that is either of the two. */
int fs_database_check_data_file(struct fs_txn *t, const struct fs_node *file, bool *out);
int fs_database_check_file(struct fs_txn *t, const struct fs_node *file, bool *out);
/* Sets *out to whether this is the lock by which a reader of LMDB shows that its process id is in use on its host. */
int fs_database_check_pid_lock(struct fs_txn *t, const struct fs_node *file, const Fs__Lock *lock, bool *out);
/* The id of the LMDB database of which this is the lock file, or 0 if it is none. */
int fs_database_find(struct fs_txn *t, const struct fs_node *file, uint64_t *out);
/* The lock that each user of such a database holds. */
Fs__Lock fs_database_marker(void);

#endif
