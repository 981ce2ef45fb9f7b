/* The state of one `dfs fs` command, which its steps share.  One thread. */
#ifndef DFS_CLI_FS_FS_COMMAND_RUN_H
#define DFS_CLI_FS_FS_COMMAND_RUN_H

#include "conf/tool_options.h"
#include "gateway/tools/fs/fs_admin.h"
#include "net/text/jsonw.h"

/* A step returns 0, or a code with one line in the error of `admin`. */
struct command_run {
    const struct tool_options *options;
    const char *name;
    const char *subvolume; /* "" if the command is about the whole file system */
    uint32_t uid, gid;     /* of a root directory that is to be created */
    uint32_t mode;         /* of that of a subvolume */
    uint64_t client;       /* to be evicted */
    int status;            /* 1 if the step has reported an error and gone on */
    struct fs_admin admin;
    struct jsonw json; /* the step adds the members of one object */
};

#endif
