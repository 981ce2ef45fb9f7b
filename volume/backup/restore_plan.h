/* What a restore or a promotion is to bring, and what of that it cannot.  Each loss has a name: the id of a volume, the name of a
 * journal, or one of the words in tools.h.  The restore finishes only if -acceptLoss has all these names.  Main thread. */
#ifndef DFS_VOLUME_BACKUP_RESTORE_PLAN_H
#define DFS_VOLUME_BACKUP_RESTORE_PLAN_H

#include "net/text/text_buffer.h"
#include "volume/backup/backup_dir.h"

struct restore_plan {
    /* The caller sets these; all are borrowed.  The backup is open, and its point is selected. */
    const struct file_tool_options *options;
    const struct restore_hooks *hooks;
    struct console *console;
    const struct backup_dir *backup;

    struct restore_source source;
    struct restore_changes changes;
    /* Of the new cluster.  It differs between the states of a backup, so the masters reject a directory with another state. */
    char cluster_id[UUID_BYTES + 1];
    bool is_doubtful;              /* nobody can tell what the backup lacks */
    struct text_buffer unaccepted; /* the names of the losses, separated by commas */
};

/* Reads the backup, and prints the losses that show without copying it.  Blocks.  Returns 1 after printing an error that no option
 * can accept.  Always release the plan. */
int restore_plan_make(struct restore_plan *p);
void restore_plan_release(struct restore_plan *p);
/* Whether -acceptLoss has the name. */
bool restore_plan_accepts(const struct restore_plan *p, const char *name);
/* restore_note_loss() for a volume.  `what` continues the sentence "volume 7". */
bool restore_plan_lose_volume(struct restore_plan *p, uint32_t id, const char *what);
/* Returns 1 after printing how to go on if a loss has not been accepted, and otherwise 0. */
int restore_plan_reject_losses(const struct restore_plan *p);

#endif
