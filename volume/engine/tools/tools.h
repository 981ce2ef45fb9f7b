/* The commands that work on volume files: backup, restore, check, fix, export and show. Used only by cli.
 *
 * Each blocks on the main thread, prints errors on standard error, and returns the exit status. Each can be killed safely. */
#ifndef DFS_VOLUME_ENGINE_TOOLS_TOOLS_H
#define DFS_VOLUME_ENGINE_TOOLS_TOOLS_H

#include <stdbool.h>
#include <stdint.h>

struct file_tool_options {
    const char *masters;
    const char *dirs, *master_dir; /* for restore: a comma-separated list, and one directory or "" */
    const char *volumes;           /* "3,7-12"; "" = all */
    bool verify, prune, rows;
};

/* Returns NULL if the text is a valid list of volumes, or else the reason why not. */
const char *volume_choice_check(const char *text);

/* Creates a master's directory whose ids continue after these. Logs any failure. */
typedef int master_seed_fn(const char *dir, const char *cluster_id, uint64_t key_ceiling, uint32_t max_volume_id);

/* argv: the backup directory. */
int backup_main(const struct file_tool_options *o, int argc, char **argv);
int restore_main(const struct file_tool_options *o, master_seed_fn *seed, int argc, char **argv);

/* argv: data directories or volume files. show takes one of them, followed by file ids. */
int check_main(const struct file_tool_options *o, bool fix, int argc, char **argv);
int export_main(const struct file_tool_options *o, int argc, char **argv);
int show_main(const struct file_tool_options *o, int argc, char **argv);

#endif
