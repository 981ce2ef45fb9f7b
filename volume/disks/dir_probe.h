/* Reads what is at a path, without changing anything, and without waiting for ever if its disk hangs. */
#ifndef DFS_VOLUME_DISKS_DIR_PROBE_H
#define DFS_VOLUME_DISKS_DIR_PROBE_H

#include "volume/disks/dir_record.h"

#define DIR_PROBE_TIMEOUT_S 30u

struct dir_probe {
    int error;             /* an errno value; ENOENT if the directory does not exist, and ETIMEDOUT if its disk hangs */
    bool can_be_created;   /* with ENOENT */
    bool parent_is_empty;  /* with ENOENT: the parent has no files, and is not a mount point */
    bool is_used;          /* it has the marker file, or without a marker an id or a volume */
    bool has_volumes;      /* some file has the suffix of a volume */
    bool has_id_file;      /* vol_dir.uuid, which may be empty */
    bool has_lock_file;    /* dfs has opened it as a data directory */
    struct dir_record now; /* its paths and its uuid */
    char *list;            /* the contents of dfs.directories, or NULL */
    size_t list_bytes;

    struct cluster_mark cluster; /* its id is "" if the directory has no readable mark */
};

/* Returns NULL if there is no memory.  `marker` is the name of a file, or NULL for a data directory.  With `is_guarded` it blocks
 * for at most DIR_PROBE_TIMEOUT_S, and not at all while an earlier probe of that path still hangs.  Any thread but a loop. */
struct dir_probe *dir_probe_run(const char *path, const char *marker, bool is_guarded);
/* Returns the result for a path that is known to hang, or NULL if there is no memory. */
struct dir_probe *dir_probe_of_hanging(const char *path);
/* NULL is allowed. */
void dir_probe_free(struct dir_probe *p);

#endif
