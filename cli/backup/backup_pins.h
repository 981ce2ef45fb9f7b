/* The pins of a backup, in the cluster and in the saved roots.  One thread. */
#ifndef DFS_CLI_BACKUP_BACKUP_PINS_H
#define DFS_CLI_BACKUP_BACKUP_PINS_H

#include "cli/backup/saved.h"
#include "gateway/journal/backup_pin.h"
#include "gateway/tools/journal/journal_admin.h"

/* The id of the backup directory that owns the pin; not NUL-terminated.  NULL for other pins. */
const char *backup_pin_owner(const struct journal_pin *pin);
/* Whether that is this id. */
bool backup_pin_belongs_to(const struct journal_pin *pin, const char *id);
/* The pin of the run that has saved this root, or NULL. */
struct journal_pin *backup_pin_of_state(const struct journal_root *root);
/* Whether the saved root also has pins of earlier runs, for the sake of tenants that were offline. */
bool backup_pins_have_earlier(const struct journal_root *root);
/* Gives a root that a run is about to save the earlier pins of the previous one, and if `takes_state` the pin of that state too.
 * It leaves out those that the cluster no longer has, because the backup follows its deletes.  DFS_ENOMEM. */
int backup_pins_inherit(struct journal_root *root, const struct journal_root *previous, bool takes_state,
                        const struct journal_pins *in_cluster);
/* Marks the states of a set as earlier ones, before a later run or a restore takes some of them over.  The tag of such a pin, which
 * is 0 in the cluster, becomes the Unix time at which its state was last the newest.  That is the time of the set's newest pin, so
 * it is by the cluster's clock, and is the same for the states of one run although an idle journal keeps its pin. */
void backup_pins_mark_earlier(struct saved_journals *s);
/* Is added to such a tag if the keys, rights or file buckets of that state may give access that has since been taken away. */
#define BACKUP_TAG_OLD_ACCESS (UINT64_C(1) << 63)
/* The time in the tag, or else that of the pin itself. */
uint64_t backup_pin_state_s(const struct journal_pin *pin);
/* Reads a root together with its dead lists.  Blocks.  The caller releases the read after any outcome. */
int backup_pin_read_root(struct journal_admin *a, uint64_t id, struct root_read *read);
/* Rolls such a root back to the named pin, and drops all other backups' pins from it.  *partition_runs counts the dead runs that a
 * run has kept of partitions.  DFS_ESTALE, with a line in a->error. */
int backup_pin_trim_root(struct journal_admin *a, struct journal_root *root, const char *name, uint32_t *partition_runs);
/* Prints the clones whose parents are not saved.  Returns the exit status. */
int backup_report_orphans(const struct saved_journals *s);

#endif
