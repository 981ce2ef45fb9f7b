/* The commands that work on volume files: backup, restore, check, fix, export and show. Used only by cli.
 *
 * Each blocks on the main thread, prints errors on standard error, and returns the exit status. Each can be killed safely. */
#ifndef DFS_VOLUME_ENGINE_TOOLS_TOOLS_H
#define DFS_VOLUME_ENGINE_TOOLS_TOOLS_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "needle/fid.h"

struct file_tool_options {
    const char *masters;
    const char *dirs, *master_dir; /* for restore: a comma-separated list, and one directory or "" */
    const char *volumes;           /* "3,7-12"; "" = all */
    bool verify, prune, rows;
};

/* Returns NULL if the text is a valid list of volumes, or else the reason why not. */
const char *volume_choice_check(const char *text);

/* Creates a master's directory whose ids continue after these, with the policies of the backup. Reports any failure. */
typedef int master_seed_fn(const char *backup_dir, const char *dir, const char *cluster_id, uint64_t key_ceiling,
                           uint32_t max_volume_id);

/* How a backup includes journals, whose needles change while the volumes are copied.  Each hook runs while the backup directory is
 * locked, prints its own errors, and returns an exit status. */
struct backup_hooks {
    void *arg;
    /* Runs before the volumes are listed.  `id` identifies the backup directory.  Sets *has_journals if end() must follow. */
    int (*begin)(void *arg, const char *dir, const char *id, bool masters_have_journals, bool *has_journals);
    /* Whether the journals need the volumes of this collection. */
    bool (*needs)(void *arg, const char *collection);
    /* is_copied: every volume that they need is up to date in the backup. */
    int (*end)(void *arg, bool is_copied);
    /* Runs before the volumes are copied, and saves the collections' policies. */
    int (*save_policies)(const char *masters, const char *dir, bool masters_have_policies);
};

/* A needle that a restore adds to every volume of one collection. */
struct restore_needle {
    char *collection; /* NULL: there is no such needle */
    struct bytes content;
};

/* Reads that needle from the backup directory; the caller frees both members.  Prints any error, and returns an exit status. */
typedef int restore_needle_fn(const char *dir, struct restore_needle *out);

/* argv: the backup directory. */
int backup_main(const struct file_tool_options *o, const struct backup_hooks *hooks, int argc, char **argv);
int restore_main(const struct file_tool_options *o, master_seed_fn *seed, restore_needle_fn *load, int argc, char **argv);

#define COLLECTION_SCAN_WHY_MAX 800u

/* The start of a needle, valid during the call that receives it. */
struct scanned_needle {
    struct fid fid;
    uint64_t modified_s;
    struct bytes prefix;
    bool is_verified; /* false: the needle is corrupt on this replica, or very large */
};

/* Reads the start of every live needle of a collection in a running cluster, from one up-to-date replica of each volume. */
struct collection_scan {
    const char *masters;
    const char *collection; /* NULL: only set `incomplete` */
    uint32_t prefix_bytes;
    bool skips_content; /* only the ids are wanted, so a server need not read and verify the needles */
    void *arg;
    /* A needle may come more than once.  DFS_ECORRUPT: the volume is also read from another replica.  DFS_ENOMEM ends the scan. */
    int (*take)(void *arg, const struct scanned_needle *needle);

    /* Why a volume may have been missed, or "".  The masters do not report the collection of a volume that is offline. */
    char incomplete[COLLECTION_SCAN_WHY_MAX];
};

/* Prints nothing.  After an error, `incomplete` describes it. */
int collection_scan_run(struct collection_scan *scan);

/* argv: data directories or volume files. show takes one of them, followed by file ids. */
int check_main(const struct file_tool_options *o, bool fix, int argc, char **argv);
int export_main(const struct file_tool_options *o, int argc, char **argv);
int show_main(const struct file_tool_options *o, int argc, char **argv);
/* argv: shard files of one shard set.  o->dirs: the directory for the new volume. */
int join_main(const struct file_tool_options *o, int argc, char **argv);

#endif
