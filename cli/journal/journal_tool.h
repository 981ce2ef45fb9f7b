/* The commands `dfs journal`, and the part of `dfs restore` that concerns journals.  DESIGN.md in this directory
 * has the rules.  Used by cli only.
 *
 * Each command blocks, prints errors on standard error, and returns the exit status.  Each can be killed and run again. */
#ifndef DFS_CLI_JOURNAL_JOURNAL_TOOL_H
#define DFS_CLI_JOURNAL_JOURNAL_TOOL_H

#include "conf/tool_options.h"
#include "volume/tools/tools.h"

/* argv: the names of disks or partitions; none means all. */
int tool_journal_check(const struct tool_options *o, int argc, char **argv);
/* Verifies the partitions that a rebuild has registered from a backup.  Returns the exit status. */
typedef int restored_partitions_fn(const struct tool_options *o);
/* Registers the journals that the volumes contain. */
int tool_journal_rebuild(const struct tool_options *o, restored_partitions_fn *check_partitions);
/* argv: the name of a disk or partition. */
int tool_journal_accept(const struct tool_options *o, int argc, char **argv);
/* argv: the id of a backup directory; without one, the command lists them. */
int tool_journal_unpin(const struct tool_options *o, int argc, char **argv);

struct earlier_tenants;
struct journal_pin;
struct journal_root;
struct needle_access;

/* What a restore needs of the code that reads saved journals. */
struct saved_hooks {
    /* Returns 0 if the backup has all that the root's checkpoint names, or else DFS_ENOTFOUND or the error of a read. */
    int (*check)(struct restore_source *source, const struct journal_root *root);
    /* The rest is for partitions; see cli/restore/offline/offline_tenants.h. */
    int (*roll_back_tenants)(struct earlier_tenants *earlier, struct restore_source *source, struct journal_root *root,
                             const struct needle_access *access);
    int (*limit_access)(struct earlier_tenants *earlier, struct restore_source *source, struct journal_root *root,
                        const struct needle_access *access);
    int (*name_tenants)(struct earlier_tenants *earlier, struct restore_source *source, const struct journal_root *root,
                        const struct journal_pin *pin);
    /* See cli/restore/offline/revocations.h. */
    void (*apply_revocations)(struct restore_source *source, struct journal_root *root, const struct needle_access *access);
    struct earlier_tenants *earlier;
};

/* restore_main() with the hooks that register the volumes, journals and policies of the backup with the new master. */
int tool_restore(const struct file_tool_options *o, const struct saved_hooks *saved, int argc, char **argv);
/* The dir_owner_fn of a restore, for the checks at a server's start. */
struct dir_owner restore_owner_of_state(const char *dir);

#endif
