/* Finds and creates file systems and subvolumes, in the sequences that net/pb/fs.proto gives.  Each can be repeated after an
 * interruption.  caller.h has the errors. */
#ifndef DFS_GATEWAY_FS_ADMIN_FILE_SYSTEMS_H
#define DFS_GATEWAY_FS_ADMIN_FILE_SYSTEMS_H

#include "gateway/fs/admin/caller.h"

/* ENOENT. */
int fs_find_entry(struct fs_caller c, const char *name, Fs__Entry **out);
/* The entries are in (*out)->file_systems, the removed ones too. */
int fs_list_entries(struct fs_caller c, Fs__Result **out);
/* The result has file_system, in any state, and counters. */
int fs_read_file_system(struct fs_caller c, const Fs__Entry *entry, Fs__Result **out);
/* The ACTIVE subvolume of that name, with its counters.  ENOENT. */
int fs_find_subvolume(struct fs_caller c, const Fs__Entry *entry, const char *name, Fs__Subvolume **out);
/* Lets the file system store what buckets need.  That is permanent. */
int fs_enable_buckets(struct fs_caller c, const Fs__Entry *entry);
/* Frees the entry's name, after its partition has reported the file system as removed. */
int fs_free_name(struct fs_caller c, Fs__Entry *entry);
/* Sets the format and the entry of `create`.  EEXIST: it exists, perhaps with other settings.  EMFILE: the list is full. */
int fs_create_file_system(struct fs_caller c, const char *name, Fs__CreateFileSystem *create);

#endif
