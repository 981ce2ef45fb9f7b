/* Opens offline volumes one after the other. The engine opens them, so a tool sees what a server would serve. Main thread. */
#ifndef DFS_VOLUME_TOOLS_VISIT_H
#define DFS_VOLUME_TOOLS_VISIT_H

#include "needle/fid.h"
#include "volume/engine/core/volume.h"
#include "volume/tools/console.h"

struct visit {
    /* in */
    struct console console;
    const char *volumes;         /* choice.h */
    bool repairs;                /* repair as a starting server does; otherwise nothing is changed */
    int (*use)(struct visit *v); /* an error is printed, and the next volume follows */

    /* during use() */
    struct volume *volume;
    struct volume_gen *gen;
    struct volume_info info;
};

/* path is a data directory, or any file of one volume. Prints an error for whatever cannot be opened. */
void visit_path(struct visit *v, const char *path);

/* Returns what opening the volume found wrong or repaired, or "". */
const char *visit_load_warning(const struct visit *v);
/* Calls fn for each live file, in .dat order. A nonzero result of fn stops the iteration and is returned. */
int visit_each_file(struct visit *v, int (*fn)(struct visit *v, const struct idx_row *row));

struct record {
    char *bytes; /* malloc'd; the others point into it */
    struct needle needle;
    struct bytes data;
};
/* Reads the record of an entry without verifying its checksum. Always free out->bytes. DFS_ECORRUPT, DFS_ENOMEM, DFS_EIO. */
int visit_read(const struct visit *v, const struct idx_row *row, struct record *out);
/* Formats the file id of an entry, with the cookie found at its offset, or zeros. */
void visit_fid_of(const struct visit *v, const struct idx_row *row, char out[FID_TEXT_MAX]);
/* Prints an error that the entry's file cannot be read because of rc. */
void visit_report_unreadable(struct visit *v, const struct idx_row *row, int rc);

#endif
