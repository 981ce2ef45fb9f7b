/* The lines of `dfs restore -list`, as text or as JSON.  Main thread. */
#ifndef DFS_CLI_RESTORE_LISTING_H
#define DFS_CLI_RESTORE_LISTING_H

#include "cli/restore/run.h"

enum listed_kind {
    LISTED_VOLUME,
    LISTED_BLOB,
    LISTED_BUCKET,
    LISTED_OBJECT,
    LISTED_VERSION,
    LISTED_DELETE_MARKER,
    LISTED_FILE_SYSTEM,
    LISTED_DIRECTORY,
    LISTED_FILE,
    LISTED_DISK,
    LISTED_SNAPSHOT,
};

struct listed_entry {
    enum listed_kind kind;
    int64_t time_s; /* Unix time, or 0 */
    uint64_t bytes;
    struct bytes detail; /* the collection of a volume or the file name of a blob; may be empty */
};

/* Prints one line.  The format gives the entry's address, as `dfs restore` takes it, and of any length.
 * A lack of memory is reported through the worker. */
void listing_print(struct worker *w, const struct listed_entry *e, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

#endif
