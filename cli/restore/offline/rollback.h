/* Takes some tenants of a saved partition back to an earlier state, and leaves the others as they are.  Each service knows which
 * rows belong to a tenant.  The errors are those of map_edit.h.  Blocks; main thread. */
#ifndef DFS_CLI_RESTORE_OFFLINE_ROLLBACK_H
#define DFS_CLI_RESTORE_OFFLINE_ROLLBACK_H

#include "cli/restore/offline/id_set.h"
#include "cli/restore/offline/map_edit.h"

struct rollback {
    /* Gives the tenants with these ids, which are sorted, their state in `source`.  If that is NULL, they become empty. */
    int (*roll_back)(struct map_edit *e, struct saved_map *source, const struct id_set *tenants);
    /* Removes what was deleted or never completed, if the backup lacks its content.  Sets *has_dropped if there is any.  The
     * tenants are whole. */
    int (*drop_lacking_trash)(struct map_edit *e, bool *has_dropped);
};

extern const struct rollback bucket_rollback, subvolume_rollback;

/* Lowers *out_ms to the Unix time at which a bucket lost the first object that it has in `earlier` and lacks in `newest`, or to 0
 * if the trash no longer tells. */
int bucket_first_removal(struct saved_map *earlier, struct saved_map *newest, uint64_t bucket, uint64_t *out_ms);

#endif
