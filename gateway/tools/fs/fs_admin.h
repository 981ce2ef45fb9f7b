/* The calls of net/pb/fs.proto as blocking functions, for commands.  They return 0, a negative DFS_E* code, or the positive errno
 * of the result; after either, client.admin.error has one line.  One thread. */
#ifndef DFS_GATEWAY_TOOLS_FS_FS_ADMIN_H
#define DFS_GATEWAY_TOOLS_FS_FS_ADMIN_H

#include "gateway/fs/admin/file_systems.h"
#include "gateway/tools/journal/partition_client.h"

struct fs_admin {
    struct partition_client client;
    struct arena arena;  /* has the results; the caller may release it between calls */
    bool awaits_gateway; /* calls wait for the first start of a gateway; the caller may set it */
};

/* Releases the results, and closes the client, which the caller has opened for FS_SERVICE. */
void fs_admin_close(struct fs_admin *a);
/* Sets the error line, and returns rc. */
#define fs_admin_fail(a, rc, ...) (journal_admin_fail(&(a)->client.admin, rc, __VA_ARGS__), (rc))

/* For the functions of gateway/fs/admin. */
struct fs_caller fs_admin_caller(struct fs_admin *a);
/* Short forms of those. */
#define fs_admin_call(a, ...)            fs_caller_call(fs_admin_caller(a), __VA_ARGS__)
#define fs_admin_get_entry(a, ...)       fs_find_entry(fs_admin_caller(a), __VA_ARGS__)
#define fs_admin_list_entries(a, ...)    fs_list_entries(fs_admin_caller(a), __VA_ARGS__)
#define fs_admin_get_file_system(a, ...) fs_read_file_system(fs_admin_caller(a), __VA_ARGS__)
#define fs_admin_get_subvolume(a, ...)   fs_find_subvolume(fs_admin_caller(a), __VA_ARGS__)
#define fs_admin_remove_entry(a, ...)    fs_free_name(fs_admin_caller(a), __VA_ARGS__)

/* FS_REMOVED: the file system is not ACTIVE. */
int fs_admin_require_active(struct fs_admin *a, const Fs__Entry *entry);
/* Calls visit() for the subvolumes of that name, or for all if it is empty, in the order of ListSubvolumes, and stops with its
 * first error.  Only one page is in memory at a time; the results of calls that visit() makes end with it. */
int fs_admin_each_subvolume(struct fs_admin *a, const Fs__Entry *entry, const char *name,
                            int (*visit)(void *arg, const Fs__Subvolume *s), void *arg);
/* Both collect all pages in `out`: its `clients` or its `keys`.  With a subvolume other than 0, only its own. */
int fs_admin_list_clients(struct fs_admin *a, const Fs__Entry *entry, uint64_t subvolume, Fs__Result *out);
int fs_admin_list_keys(struct fs_admin *a, const Fs__Entry *entry, uint64_t subvolume, Fs__Result *out);
/* Changes the owner of one inode. */
int fs_admin_set_owner(struct fs_admin *a, const Fs__Entry *entry, uint64_t inode, uint32_t uid, uint32_t gid);

#endif
