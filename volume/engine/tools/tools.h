/* The commands that work on volume files: backup, restore, check, fix, export and show. Used only by cli.
 *
 * Each blocks on the main thread, prints errors on standard error, and returns the exit status. Each can be killed safely. */
#ifndef DFS_VOLUME_ENGINE_TOOLS_TOOLS_H
#define DFS_VOLUME_ENGINE_TOOLS_TOOLS_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "needle/fid.h"
#include "needle/superblock.h"

struct file_tool_options {
    const char *masters;
    const char *dirs, *master_dir; /* for restore: a comma-separated list, and one directory or "" */
    const char *volumes;           /* "3,7-12"; "" = all */
    bool verify, prune, rows;
};

/* Returns NULL if the text is a valid list of volumes, or else the reason why not. */
const char *volume_choice_check(const char *text);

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

/* A volume of the backup that is being restored. */
struct restore_volume {
    uint32_t id;
    const char *collection;
    struct replica_placement placement;
    bool expires_soon; /* by its TTL, so that its server may never report it */
};

/* The backup that is being restored, with all its volumes, whatever -volumes selects.  Valid during a hook. */
struct restore_source {
    const char *dir, *cluster_id;
    uint64_t key_ceiling;
    uint32_t max_volume_id;
    struct restore_volume *volumes; /* by id */
    size_t count;

    /* private */
    const struct backup_dir *backup_dir;
    struct backup_index *indexes; /* of each volume, once it is needed */
};

/* Returns 0 if the backup has a live needle with that volume and key, or else DFS_ENOTFOUND or the error of reading the index. */
int restore_source_find(struct restore_source *s, const struct fid *fid);

/* Reads the data of such a needle, of at most max_bytes, without verifying its checksum.  The caller frees out->p.  The errors are
 * also DFS_ECORRUPT and DFS_ENOMEM. */
int restore_source_read_needle(struct restore_source *s, const struct fid *fid, uint32_t max_bytes, struct bytes *out);

/* Opens a backup directory as a restore does, and returns what use() returns for it.  Returns 1 after printing an error. */
int restore_source_use(const char *tool, const char *dir, int (*use)(void *arg, struct restore_source *s), void *arg);

struct restore_needle {
    struct fid fid;
    struct bytes content;
};

/* How a restore changes the volumes of one collection.  Every run on the same backup must ask for the same changes, because the
 * volumes may be restored on different machines. */
struct restore_changes {
    const char *collection;                  /* NULL: no volume is changed */
    bool (*is_obsolete)(struct bytes start); /* by the first RESTORE_START_BYTES of its data; such a needle is deleted */
    const struct restore_needle *added;
    size_t added_count;
};

#define RESTORE_START_BYTES 64u

/* How a restore includes the masters' state.  Each hook prints its own errors. */
struct restore_hooks {
    void *arg;
    /* Runs before anything is written.  What *changes points to stays the hook's.  Returns 0 if the restore can go on. */
    int (*prepare)(void *arg, struct restore_source *source, struct restore_changes *changes);
    /* Creates a master's directory, before the first volume is restored.  Returns 0 or an error code. */
    int (*seed)(void *arg, const struct restore_source *source, const char *master_dir);
};

/* Whether a restore has begun in that data or state directory and has not finished; logs it as an error if so. */
bool restore_is_unfinished(const char *dir);

/* argv: the backup directory. */
int backup_main(const struct file_tool_options *o, const struct backup_hooks *hooks, int argc, char **argv);
int restore_main(const struct file_tool_options *o, const struct restore_hooks *hooks, int argc, char **argv);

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
