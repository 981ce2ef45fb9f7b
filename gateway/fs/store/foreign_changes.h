/* What other clients have done to inodes since a period has lapsed, so that its late changes conflict with no more than they must.
 * It is kept in memory.  Without it, the rows still show that an inode has changed, and every doubt counts as a conflict.
 * ../LEASES.md explains the rules.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_FOREIGN_CHANGES_H
#define DFS_GATEWAY_FS_STORE_FOREIGN_CHANGES_H

#include <stdint.h>
#include <stdlib.h>

struct fs_node;
struct fs_txn;

enum fs_foreign_kind {
    FS_FOREIGN_CHANGE = 1 << 0,     /* any; the next nine may say which */
    FS_FOREIGN_GROWTH = 1 << 1,     /* of a file, or any change of a directory's entries */
    FS_FOREIGN_OVERWRITE = 1 << 2,  /* within the size */
    FS_FOREIGN_TRUNCATION = 1 << 3, /* also another content, as after an undo */
    FS_FOREIGN_TIMES = 1 << 4,
    FS_FOREIGN_PLACE = 1 << 5, /* it was linked, removed, or moved to another directory */
    FS_FOREIGN_MODE = 1 << 6,  /* or an ACL */
    FS_FOREIGN_OWNER = 1 << 7,
    FS_FOREIGN_READERS = 1 << 8,    /* one of those two, after which further users may be able to read it */
    FS_FOREIGN_PRIVILEGES = 1 << 9, /* a file has got a set-ID bit, or has capabilities */
    FS_FOREIGN_USE = 1 << 10,       /* a file was locked, or opened for writing */
    FS_FOREIGN_BELOW = 1 << 11,     /* any of these kinds, at any depth in a directory */
    /* A late change of its owner or its directory was skipped, so users may reach it whom the late client has shut out. */
    FS_FOREIGN_EXPOSURE = 1 << 12,
    FS_FOREIGN_UNKNOWN = 1 << 13, /* the holder has no notes, and takes the client to believe that only root may use it */

    FS_FOREIGN_ACCESS = FS_FOREIGN_MODE | FS_FOREIGN_OWNER,
    FS_FOREIGN_CONTENT = FS_FOREIGN_GROWTH | FS_FOREIGN_OVERWRITE | FS_FOREIGN_TRUNCATION,
};

/* How an inode differs from what the client of a period believes. */
struct fs_divergence {
    uint64_t inode;
    uint32_t kinds;
    uint32_t mode, uid, gid; /* as that client believes them to be */
    uint64_t directory;      /* the same for its home, or 0 if that client has just created it */
    uint64_t copy;           /* that has got the late writes to an inode that is purged, or 0 */

    /* private */
    uint64_t since_version; /* a call that expects an earlier one has missed changes that `kinds` does not have */
    uint64_t data_version;  /* the inode's, before the changes that `kinds` has */
};

/* Of one period.  Zeroed, it is empty. */
struct fs_foreign_changes {
    bool is_incomplete;   /* the period has lapsed at an earlier holder, or the table was full */
    bool lacks_exposures; /* for one of those reasons, so every inode counts as exposed */

    /* private */
    struct fs_divergence *v; /* in the order of their inodes */
    uint32_t count, cap;
};

/* Leaves it empty. */
static inline void fs_foreign_changes_release(struct fs_foreign_changes *f)
{
    free(f->v);
    *f = (struct fs_foreign_changes){0};
}

/* ---- the calls of others ---- */

/* After fs_txn_finish() has succeeded for a call.  Notes its changes for the lapsed periods of other clients.  If it is a Batch,
 * it also keeps the divergences that it has found. */
int fs_foreign_note_changes(struct fs_txn *t);
/* The same for a file that the call locks, or opens for writing. */
int fs_foreign_note_use(struct fs_txn *t, struct fs_node *n);
/* Whether a further client in that subvolume has a period for which such uses are noted. */
bool fs_foreign_are_watched(const struct fs_txn *t, uint64_t subvolume);

/* ---- the calls of a Batch ---- */

/* Sets *out to the divergence of an inode, which the call has not changed yet.  The caller keeps it up to date.  `n` is NULL if the
 * inode with that id is gone.  DFS_ENOMEM. */
int fs_divergence_find(struct fs_txn *t, uint64_t id, struct fs_node *n, struct fs_divergence **out);
/* The same for a call that expects that version.  What the rows show beyond the holder's notes is added. */
int fs_divergence_since(struct fs_txn *t, struct fs_node *n, uint64_t version, struct fs_divergence **out);
/* Whether the holder may have missed something that others have done. */
bool fs_divergence_is_in_doubt(const struct fs_txn *t);
/* Notes that a late change was skipped, so that the inode stays where it is.  `exposes` adds FS_FOREIGN_EXPOSURE. */
int fs_divergence_note_skip(struct fs_txn *t, struct fs_node *n, bool exposes);
/* Sets *out to whether the inode or a directory above it has FS_FOREIGN_EXPOSURE. */
int fs_divergence_is_exposed(struct fs_txn *t, struct fs_node *n, bool *out);
/* Sets *out to whether others may have let further users reach the inode, by a change of it or of a directory above it. */
int fs_divergence_is_opened_up(struct fs_txn *t, struct fs_node *n, bool *out);

#endif
