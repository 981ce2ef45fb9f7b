/* Compares two pinned states of a file system.  Its gateway moves the data of unchanged files to new needles, so the loss of a
 * volume can damage a file that an earlier state has whole.  It reads a checkpoint from the cluster.  Blocks; main thread. */
#ifndef DFS_CLI_BACKUP_PIN_COMPARE_H
#define DFS_CLI_BACKUP_PIN_COMPARE_H

#include "cli/journal/journal_admin.h"
#include "volume/tools/tools.h"

/* The contents of which a backup lacks a needle, with 16 bytes for each.  Zeroed, it is empty.  The owner frees `v`. */
struct damaged_contents {
    struct damaged_content *v;
    size_t count, cap;
};

/* The ids must come in ascending order, as their rows do, and may repeat.  DFS_ENOMEM. */
int damaged_contents_add(struct damaged_contents *list, uint64_t id);

struct pin_comparison {
    uint64_t journal_id; /* of a file system's partition */
    const char *earlier_pin;
    struct damaged_contents *damaged; /* in the later state, from pin_check(); not empty */
    struct backup_lookup *lookup;
};

/* Counts the files of which the backup has all needles in the earlier state, but not in the later one.  A file that was replaced or
 * truncated to nothing in between is another file.  Returns 0, or a code with one line in the admin's `error`. */
int pin_compare(struct journal_admin *a, const struct pin_comparison *c, uint64_t *count);

/* What a row of the type FS_ROW_NEEDLE says. */
struct content_needle {
    bool is_valid; /* false: the row cannot be decoded, which `dfs fs check` reports */
    uint64_t content;
    struct fid fid;
};

/* Sets *out after any outcome.  DFS_ENOMEM. */
int content_needle_decode(struct bytes key, struct bytes value, struct content_needle *out);

#endif
