/* The snapshot plans of a file system, for the commands.  The functions block, and return as those of fs_admin.h do. */
#ifndef DFS_CLI_FS_FS_PLANS_H
#define DFS_CLI_FS_FS_PLANS_H

#include "conf/tool_options.h"
#include "gateway/journal/plan_table.h"
#include "gateway/tools/fs/fs_admin.h"
#include "net/text/jsonw.h"

/* Ends the name of a file system where a command means each of its subvolumes. */
#define FS_EACH_SUBVOLUME "/*"

/* Applies a valid -snapshotPlan, if that is given, to a scope: 0, the id of the subvolume `directory`, or PLAN_EACH_SCOPE. */
int fs_plan_set(struct fs_admin *a, const struct tool_options *o, const char *name, const char *directory, uint64_t scope);
/* Adds the plans of the file system, or the one that applies to a subvolume, to a JSON object, and prints them if asked to. */
int fs_plans_describe(struct fs_admin *a, const Fs__Entry *entry, const Fs__Subvolume *only, struct jsonw *json, bool prints);
/* EEXIST: it has a plan for itself or for each subvolume, which would go on taking snapshots. */
int fs_plans_require_none(struct fs_admin *a, const Fs__Entry *entry);
/* Removes the plans of a file system that has been deleted, so that the next one in its partition does not inherit them. */
int fs_plans_drop_stale(struct fs_admin *a, const Fs__Entry *entry);

#endif
