/* Turns the roots that a restore or a rebuild has chosen into needles and registers.  A restore works on the files of a backup, and
 * a rebuild on a running cluster, so each brings its own access to needles.  Omissions and renames are printed.  One thread. */
#ifndef DFS_CLI_JOURNAL_NEW_ROOTS_H
#define DFS_CLI_JOURNAL_NEW_ROOTS_H

#include "cli/backup/saved.h"
#include "gateway/tools/journal/needles.h"

struct needle_access {
    void *arg;
    /* Sets *is_whole to false if one of these needles of the journal does not exist. */
    int (*probe)(void *arg, const struct journal_root *owner, const struct fid_list *needles, bool *is_whole);
    /* Stores a needle in the log collection, under a new id.  Takes *content. */
    int (*store)(void *arg, const struct journal_root *owner, struct bytes *content, struct fid *out);
};

/* How many restores a journal has gone through. */
static inline uint64_t epoch_restores(uint64_t epoch)
{
    return epoch >> 32;
}

/* The epoch in which a saved root is restored.  It is far above every epoch of the original cluster. */
static inline uint64_t restored_epoch(const struct journal_root *saved)
{
    return (epoch_restores(saved->epoch) + 1) << 32;
}

/* Drops the clones whose parent is not among the roots; after a rebuild, only those that were never used. */
void new_roots_drop_orphans(struct saved_journals *roots, bool is_restore);
/* Renames each root whose name another one with more commits has. */
void new_roots_make_names_unique(struct saved_journals *roots);
/* Gives a saved root its restored epoch, and keeps only the pins of restored clones and of complete snapshots.  DFS_ENOMEM, or the
 * error of probe(). */
int new_root_restore(const struct saved_journals *roots, struct journal_root *root, const struct needle_access *access);
/* Stores the root, after its dead lists and pin table if it is a saved one, and sets *out to its register.  DFS_ENOMEM, or the
 * error of store(). */
int new_root_store(struct journal_root *root, bool is_saved, const struct needle_access *access, struct journal_register *out);

#endif
