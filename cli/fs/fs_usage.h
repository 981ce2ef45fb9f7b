/* Shows the state, quotas and counters of a file system or a subvolume.  One thread. */
#ifndef DFS_CLI_FS_FS_USAGE_H
#define DFS_CLI_FS_FS_USAGE_H

#include "cli/admin/table.h"
#include "net/load/rate_limit.h"
#include "net/pb/fs.pb-c.h"
#include "net/text/jsonw.h"

#define FS_USAGE_COLUMNS 7u

struct fs_usage {
    const char *name;
    Fs__State state;
    uint64_t created_ms, removed_ms; /* Unix time */
    uint64_t quota_bytes, quota_files;
    struct rate_limit limit;        /* only of a subvolume */
    const Fs__Placement *placement; /* may be NULL */
    const char *inherited;          /* the collection that the file system of a subvolume names; NULL if unknown */
    const Fs__Counters *counters;
};

/* Adds members to an object. */
void fs_usage_put(struct jsonw *w, struct fs_usage u);
/* Prints the lines of `dfs fs info` about the counters. */
void fs_usage_print(struct fs_usage u);
/* These write the table of `dfs fs ls` to the standard output. */
void fs_usage_begin_table(struct table *t, bool has_collections);
void fs_usage_add_row(struct table *t, struct fs_usage u);

#endif
