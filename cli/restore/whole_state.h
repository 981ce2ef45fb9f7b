/* Chooses the state from which an address is restored, if a run has kept earlier states for the tenants that it could not save
 * (cli/backup/backup_pins.h).  Blocks; main thread. */
#ifndef DFS_CLI_RESTORE_WHOLE_STATE_H
#define DFS_CLI_RESTORE_WHOLE_STATE_H

#include "cli/backup/saved.h"
#include "cli/backup/tenants.h"

struct whole_state {
    struct journal_root *root;     /* NULL: the address is restored from the newest state */
    const struct journal_pin *pin; /* of that root */
};

/* Fills an empty list with the tenants of the partition's state that has this manifest.  Their damage is the content that `content`
 * lacks, or 0 if that is NULL.  The errors are those of saved_map.h. */
int whole_state_survey(struct backup_reader *tables, enum journal_kind kind, const struct journal_needle *manifest,
                       struct backup_reader *content, struct tenants *out);
/* If the tenant of the address is damaged in the newest state, finds its last whole one, or else the last in which it is least
 * damaged.  A state that cannot be read is skipped.  The result points into `journals`. */
struct whole_state whole_state_find(struct backup_reader *reader, const struct saved_journals *journals, const char *address);

#endif
