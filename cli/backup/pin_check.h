/* Verifies that a backup has every needle that a pinned journal names: blocks, tables, and the content of objects and files.  It
 * reads what is new in the checkpoint from the cluster, and only indexes from the backup.  Blocks; main thread. */
#ifndef DFS_CLI_BACKUP_PIN_CHECK_H
#define DFS_CLI_BACKUP_PIN_CHECK_H

#include "cli/backup/check_cache.h"
#include "gateway/tools/journal/journal_admin.h"
#include "volume/tools/tools.h"

/* The state is unusable, because a block or a table is missing, or the checkpoint cannot be read.  The value is stored. */
#define LOST_STATE UINT32_MAX

/* Returns LOST_STATE, or the number of needles that the cluster has lost.  Unless that is 0, a->error has one line.  The needles
 * of `checked` count as present, and it gets those of this state, or is cleared after a loss. */
uint32_t pin_check(struct journal_admin *a, const struct journal_root *root, const char *pin, struct backup_lookup *lookup,
                   struct checked_journal *checked);

struct needle_visitor {
    int (*visit)(void *arg, const struct fid *fid);
    void *arg;
};

/* What a row of the type FS_ROW_NEEDLE says. */
struct content_needle {
    bool is_valid; /* false: the row cannot be decoded, which `dfs fs check` reports */
    uint64_t content;
    struct fid fid;
};

/* Sets *out after any outcome.  DFS_ENOMEM. */
int content_needle_decode(struct bytes key, struct bytes value, struct content_needle *out);

/* Passes the content that any row of S3 names to a struct needle_visitor, and stops with its first error. */
int visit_s3_row(void *visitor, struct bytes key, struct bytes value);
/* The same for a row of the type FS_ROW_NEEDLE. */
int visit_fs_row(void *visitor, struct bytes key, struct bytes value);

#endif
