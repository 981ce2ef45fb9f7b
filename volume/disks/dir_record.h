/* What a daemon remembers of the directories that its options name, so that a start can tell a disk that has moved, or is not
 * mounted, from a new one.
 *
 * The list of all records is stored as dfs.directories in each data directory.  The record of a directory on a mounted disk is also
 * stored on the system disk, because a daemon may have no other disk.  Both files consist of texts that each end with a NUL: the
 * list's version in decimal, the uuid of the data directory that holds the master's state, the master's directory as in the
 * options, the fields of each record in the order of the struct, and the CRC-32C of all that in hexadecimal.  Any thread. */
#ifndef DFS_VOLUME_DISKS_DIR_RECORD_H
#define DFS_VOLUME_DISKS_DIR_RECORD_H

#include <limits.h>

#include "net/text/text_buffer.h"
#include "volume/engine/store_directories.h"

#define DIR_LIST_NAME      "dfs.directories"
#define DIR_LIST_BYTES_MAX (2u << 20)
#define DIR_LIMITS_MAX     64u

struct dir_record {
    char listed[PATH_MAX];      /* as in the options, but absolute */
    char mount_point[PATH_MAX]; /* of that path; "" for the root file system */
    char below[PATH_MAX];       /* the rest of the resolved path: "", or it begins with a slash */
    char uuid[STORE_UUID_MAX];  /* "" if it has none */
    char type[DISK_TYPE_NAME_MAX + 1];
    char limits[DIR_LIMITS_MAX]; /* -max and -minFreeSpace; only compared */
    bool has_own_device;         /* the mount point was on another device than its parent */
    bool is_displaced;           /* the directory was found at another path */
};

/* A list that is being read.  It points into the file. */
struct dir_list {
    uint64_t version;
    char state_uuid[STORE_UUID_MAX];
    char state_listed[PATH_MAX];
    struct bytes records;
};

/* Returns false if the file is corrupt.  Pure. */
bool dir_list_decode(struct bytes file, struct dir_list *out);
/* Takes the next record from dir_list.records.  Returns false at their end, and at one that is corrupt.  Pure. */
bool dir_record_next(struct bytes *records, struct dir_record *out);
/* Append the beginning of a file, a record, and the end.  Pure. */
void dir_list_encode(struct text_buffer *file, uint64_t version, const char *state_uuid, const char *state_listed);
void dir_record_encode(struct text_buffer *file, const struct dir_record *r);
void dir_list_finish(struct text_buffer *file);

/* Sets the three paths and has_own_device to what is true of `path` now.  It need not exist.  Blocks. */
void dir_record_locate(struct dir_record *r, const char *path);
/* Sets type and limits.  Pure. */
void dir_record_set_options(struct dir_record *r, const struct dir_spec *spec);
/* Joins mount_point and below.  Returns false if that is too long.  Pure. */
bool dir_record_path(const char *mount_point, const char *below, char out[PATH_MAX]);

/* Reads the record that the system disk has for the resolved path of `now`.  Returns whether there is one.  Blocks. */
bool dir_record_load_local(const struct dir_record *now, struct dir_record *out);
/* Stores the record there, or removes it if the directory has no disk of its own.  A failure is only logged.  Blocks. */
void dir_record_save_local(const struct dir_record *r);

#endif
