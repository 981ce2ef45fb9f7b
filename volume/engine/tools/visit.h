/* Volumes that no server has open, one after the other.  The engine opens them, so a tool sees what a server would serve.
 * Main thread. */
#ifndef DFS_VOLUME_ENGINE_TOOLS_VISIT_H
#define DFS_VOLUME_ENGINE_TOOLS_VISIT_H

#include "needle/fid.h"
#include "volume/engine/tools/console.h"
#include "volume/engine/volume.h"

struct visit {
    /* in */
    struct console console;
    const char *volumes;         /* choice.h */
    bool repairs;                /* as at a server's start; else nothing is changed */
    int (*use)(struct visit *v); /* an error is told, and the next volume follows */

    /* during use() */
    struct volume *volume;
    struct volume_gen *gen;
    struct volume_info info;
};

/* path: a data folder, or any file of one volume.  Complains of what cannot be opened. */
void visit_path(struct visit *v, const char *path);

/* What the opening has found wrong, or has mended; else "". */
const char *visit_load_warning(const struct visit *v);
/* Calls fn for each live file, in the order of the .dat.  What it returns other than 0 ends the walk, and is returned. */
int visit_each_file(struct visit *v, int (*fn)(struct visit *v, const struct idx_row *row));

struct record {
    char *bytes; /* malloc'd; the others point into it */
    struct needle needle;
    struct bytes data;
};
/* Reads the record of a row, without comparing its checksum.  Free out->bytes in any case.  DFS_ECORRUPT, DFS_ENOMEM, DFS_EIO. */
int visit_read(const struct visit *v, const struct idx_row *row, struct record *out);
/* With the cookie that stands where the row points, or with zeros. */
void visit_fid_of(const struct visit *v, const struct idx_row *row, char out[FID_TEXT_MAX]);
/* Names the file of a row that cannot be read for that reason. */
void visit_report_unreadable(struct visit *v, const struct idx_row *row, int rc);

#endif
