/* Lets a partition advance in a backup without recovery points although some of its tenants are damaged.  Their last whole states
 * stay in the saved root as earlier pins of this backup, which the cluster keeps too.  Blocks; main thread. */
#ifndef DFS_CLI_BACKUP_EARLIER_STATES_H
#define DFS_CLI_BACKUP_EARLIER_STATES_H

#include "cli/backup/tenants.h"

/* Each state costs a scan in every run.  Beyond this number, the oldest ones stay. */
#define EARLIER_STATES_MAX 8u

struct state_choice {
    struct journal_admin *admin;
    struct console *console;
    struct backup_lookup *lookup;
    const char *backup_id;
    const struct journal_root *previous; /* or NULL */
    struct journal_root *next;           /* its checkpoint is that of `pin` */
    const char *pin;
    bool must_advance; /* others depend on it, even if all its own tenants are damaged */
};

/* Whether the saved root has such pins. */
bool earlier_states_exist(const struct journal_root *root);
/* Names the damaged tenants on the console.  Returns whether the next state is to be saved; it then has the earlier pins that they
 * need.  Returns false if the previous state serves all tenants better, or after an error, which it prints. */
bool earlier_states_advance(const struct state_choice *c);
/* For a journal that stays in its previous state, in any backup.  Marks that state with BACKUP_TAG_OLD_ACCESS if one of its keys,
 * rights or file buckets is gone or gives other access in the named pin, or if the two cannot be compared. */
void earlier_states_compare_access(struct journal_admin *a, const struct journal_root *previous, const char *pin);

#endif
