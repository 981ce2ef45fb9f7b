/* The files by which a directory is known to belong to dfs.  These names are stored, so they must not change. */
#ifndef DFS_NET_MARKER_FILES_H
#define DFS_NET_MARKER_FILES_H

/* The first opening of a data directory creates these. */
#define LOCATION_LOCK_NAME "dfs.lock"
#define LOCATION_UUID_NAME "vol_dir.uuid"

#define BACKUP_INFO_NAME "dfs.backup"
#define MASTER_LOCK_NAME "state.lock"
#define NBD_LOCK_NAME    "nbd.lock"
#define S3_LOCK_NAME     "s3.lock"
#define FS_LOCK_NAME     "fs.lock"

/* All of them, for an initializer. */
#define MARKER_FILE_NAMES                                                                                                          \
    LOCATION_LOCK_NAME, LOCATION_UUID_NAME, BACKUP_INFO_NAME, MASTER_LOCK_NAME, NBD_LOCK_NAME, S3_LOCK_NAME, FS_LOCK_NAME

#endif
