/* The files that have no name and are still open.  Their rows are in the trash, but they count toward the quotas.
 * The table is in memory, and mounts keep renewing their entries, so a new holder or a lost report needs no rule. */
#ifndef DFS_GATEWAY_FS_STORE_UNNAMED_FILES_H
#define DFS_GATEWAY_FS_STORE_UNNAMED_FILES_H

#include <stdint.h>

/* Further files are not counted. */
#define FS_UNNAMED_MAX           65536u
#define FS_SUBVOLUME_UNNAMED_MAX 16384u

struct fs_unnamed_usage {
    uint64_t bytes, files;
};

/* One client has the inode open. */
struct fs_unnamed_file {
    uint64_t inode, client;
    uint64_t subvolume; /* or 0 */
    uint64_t bytes;
    uint64_t reported_ms;
};

/* Zeroed, it is empty.  One thread. */
struct fs_unnamed_files {
    struct fs_unnamed_file *v; /* in the order of their inodes */
    uint32_t count, cap;
    struct fs_unnamed_sum *sums; /* in the order of their subvolumes */
    uint32_t sum_count, sum_cap;
    struct fs_unnamed_usage total;
};

/* Adds or renews an entry.  DFS_ENOMEM. */
int fs_unnamed_open(struct fs_unnamed_files *all, struct fs_unnamed_file file);
/* Removes the client's entry for the inode, if it has one. */
void fs_unnamed_close(struct fs_unnamed_files *all, uint64_t inode, uint64_t client);
/* Removes all entries of an inode that has got a name, or is gone. */
void fs_unnamed_forget(struct fs_unnamed_files *all, uint64_t inode);
/* Sets the bytes of an inode, if it has an entry. */
void fs_unnamed_resize(struct fs_unnamed_files *all, uint64_t inode, uint64_t bytes);
/* Removes the entries of that client, and those that were last reported before that time.  Either may be 0. */
void fs_unnamed_expire(struct fs_unnamed_files *all, uint64_t client, uint64_t before_ms);
/* Whether the inode is counted. */
bool fs_unnamed_has(const struct fs_unnamed_files *all, uint64_t inode);
/* The usage of a subvolume, or for 0 that of the whole file system.  Each inode counts once. */
struct fs_unnamed_usage fs_unnamed_usage_of(const struct fs_unnamed_files *all, uint64_t subvolume);
/* Leaves it empty. */
void fs_unnamed_release(struct fs_unnamed_files *all);

#endif
