/* The S3 buckets that serve the files of a file system, and their open uploads, for the commands about that file system.  None of
 * this can fail a command: what is unknown is reported as such, after a few seconds at most.  The thread of `admin`. */
#ifndef DFS_CLI_FS_FS_BUCKETS_H
#define DFS_CLI_FS_FS_BUCKETS_H

#include "conf/tool_options.h"
#include "gateway/tools/fs/fs_admin.h"
#include "net/text/jsonw.h"

/* The files that a command is about. */
struct served_files {
    struct fs_admin *admin;
    const struct tool_options *options;
    const Fs__Entry *entry;
    uint64_t subvolume; /* 0: the whole file system, with all its subvolumes */
};

/* Adds the buckets and the open uploads to the JSON object of `dfs fs info`, and prints their lines unless -json is given. */
void fs_buckets_describe(struct served_files files, const Fs__FileSystem *fs, struct jsonw *json);
/* Warns on the standard error of each bucket that loses these files, or with -dryRun would lose them.  tool: such as "fs rm", or
 * NULL for a server, which logs them. */
void fs_buckets_warn_of_loss(struct served_files files, const char *tool);

#endif
