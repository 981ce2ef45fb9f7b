/* A request to bring the data directories of a running server in line with reloaded options. */
#ifndef DFS_VOLUME_BASE_DIR_RELOAD_H
#define DFS_VOLUME_BASE_DIR_RELOAD_H

#include "net/sys/work.h"
#include "volume/base/options.h"

struct dir_reload {
    const struct volume_options *options; /* borrowed until done() */
    struct loop *loop;                    /* on which done() runs */
    void (*done)(struct dir_reload *r);
    bool is_dry_run; /* it makes every check, and changes nothing */

    /* the result */
    char why[1024]; /* "" on success; else one line that says why the reload was rejected */
    /* A directory that was already in use keeps its value of that option until a restart, and the new value differs. */
    bool keeps_max, keeps_disk_type, keeps_min_free;

    /* private */
    struct work work;
    struct disks *disks;
};

#endif
