/* The commands that work on the files of volumes: backup and restore; check, fix, export and show.  Used by cli only.
 *
 * Each blocks on the main thread, says what failed on standard error, and returns the exit status.  Any of them may be killed. */
#ifndef DFS_VOLUME_ENGINE_TOOLS_TOOLS_H
#define DFS_VOLUME_ENGINE_TOOLS_TOOLS_H

#include <stdbool.h>
#include <stdint.h>

struct file_tool_options {
    const char *masters;
    const char *dirs, *master_dir; /* restore; a comma list, and one folder or "" */
    const char *volumes;           /* "3,7-12"; "" = all */
    bool verify, prune, rows;
};

/* NULL, or why the text is no list of volumes. */
const char *volume_choice_check(const char *text);

/* Makes a master's folder whose ids go on behind these; logs why it cannot. */
typedef int master_seed_fn(const char *dir, const char *cluster_id, uint64_t key_ceiling, uint32_t max_volume_id);

/* argv: the folder of the backup. */
int backup_main(const struct file_tool_options *o, int argc, char **argv);
int restore_main(const struct file_tool_options *o, master_seed_fn *seed, int argc, char **argv);

/* argv: data folders, or files of volumes.  show takes one, and then file ids. */
int check_main(const struct file_tool_options *o, bool fix, int argc, char **argv);
int export_main(const struct file_tool_options *o, int argc, char **argv);
int show_main(const struct file_tool_options *o, int argc, char **argv);

#endif
