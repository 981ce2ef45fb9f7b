/* Compares the new state of a partition that lacks data with its previous one.  Both are read from pins in the cluster.  Blocks;
 * main thread. */
#ifndef DFS_CLI_BACKUP_PARTITION_CHOICE_H
#define DFS_CLI_BACKUP_PARTITION_CHOICE_H

#include "cli/backup/tenants.h"

struct partition_choice {
    struct journal_admin *admin;
    struct console *console;
    struct backup_lookup *lookup;
    const struct journal_root *previous; /* or NULL */
    const struct journal_root *next;     /* its checkpoint is that of `pin` */
    const char *pin;
    bool must_advance; /* others depend on it, even if all its own tenants are damaged */
};

/* Names the damaged tenants on the console.  Returns whether the next state is to be saved: false if the previous state serves all
 * tenants better, or after an error, which it prints. */
bool partition_advances(const struct partition_choice *c);
/* For a journal that stays in its previous state.  Marks that state with BACKUP_TAG_OLD_ACCESS if one of its keys, rights or file
 * buckets is gone or gives other access in the named pin, or if the two cannot be compared. */
void partition_compare_access(struct journal_admin *a, const struct journal_root *previous, const char *pin);

#endif
