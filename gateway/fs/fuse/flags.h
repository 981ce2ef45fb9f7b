/* The words of `-o`, as mount(8) and fstab have them.  Pure; any thread. */
#ifndef DFS_GATEWAY_FS_FUSE_FLAGS_H
#define DFS_GATEWAY_FS_FUSE_FLAGS_H

#include <stddef.h>

#include "needle/bytes.h"

enum mount_flag {
    MOUNT_READ_ONLY = 1,
    MOUNT_SUID = 2,
    MOUNT_DEV = 4,
    MOUNT_NOEXEC = 8,
    MOUNT_SYNC = 16,
    MOUNT_ALLOW_OTHER = 32,
    MOUNT_NO_NAME_CACHE = 64,
    MOUNT_REMOUNT = 128,
    MOUNT_ONE_USER = 256, /* no word sets it: the key squashes all users, so the holder checks permissions instead of the kernel */
    MOUNT_IDMAP = 512,    /* the kernel allows id mappings, and in return names the caller only when an inode is created */
    MOUNT_EXPORT = 1024,  /* an NFS server may export the mount */
    MOUNT_WRITEBACK = 2048,
    MOUNT_DIRSYNC = 4096, /* it only excludes MOUNT_WRITEBACK, without which changes of directories are synchronous anyway */
    MOUNT_LIMITED = 8192, /* the limit of its subvolume applies also with a key of the whole file system */
};

#define MOUNT_FLAGS_TEXT_MAX   128u
/* Reading this xattr gives EROFS if no remount can make the mount writable, and otherwise EOPNOTSUPP. */
#define MOUNT_WRITABLE_XATTR   "system.dfs.writable"
/* The root of a subvolume has this xattr, which is empty and is not listed. */
#define MOUNT_SUBVOLUME_XATTR  "system.dfs.subvolume"
#define MOUNT_EXCLUSIVE_PREFIX "exclusive="

/* Takes the first word from a list.  A comma between double quotes does not end it.  Returns false if the list is empty. */
bool mount_flags_next(struct bytes *list, struct bytes *word);
/* Whether the word gives a context of SELinux, which only the kernel reads. */
bool mount_flags_is_context(struct bytes word);
/* Applies one word to a set of enum mount_flag.  Words that concern only mount(8), or have no effect here, are accepted.  Returns
 * false if the word is unknown. */
bool mount_flags_apply(unsigned *flags, struct bytes word);
/* For an unknown word that NFS has: why it cannot be ignored.  Otherwise NULL. */
const char *mount_flags_objection(struct bytes word);
/* Why the set cannot have MOUNT_WRITEBACK beside its other flags.  NULL if it can, or does not have it. */
const char *mount_flags_writeback_objection(unsigned flags);
/* Writes the options that libfuse needs for these flags, separated by commas. */
void mount_flags_format(unsigned flags, char out[MOUNT_FLAGS_TEXT_MAX]);

#endif
