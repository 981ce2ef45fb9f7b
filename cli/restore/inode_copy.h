/* Copies single inodes from a file system in the backup to one in the cluster, with the calls that a mount uses.  An inode gets its
 * name by a rename, once it is complete, except in a clone.  The functions block, and fail as run.h describes; any thread. */
#ifndef DFS_CLI_RESTORE_INODE_COPY_H
#define DFS_CLI_RESTORE_INODE_COPY_H

#include "cli/restore/saved_tree.h"

struct saved_binding;

/* The workers only read it. */
struct tree_copy {
    struct saved_tree source;
    Fs__Entry target;
    const char *collection; /* for all needles, in its normal form; NULL: those that the target names */
    bool keeps_info;        /* see info_copy.h */

    const struct saved_binding *bindings; /* of the source, if object info is kept */
};

/* What S3 has said about an inode, as in net/pb/object_info.proto.  Zeroed, it is that of a new one. */
struct info_state {
    struct bytes info;
    bool is_implicit;
};

/* A name in a directory of the target.  The directory is 0 if a dry run has not created it. */
struct place {
    uint64_t directory;
    struct bytes name;
    bool is_free;            /* as far as the run knows */
    struct info_state state; /* for a new inode */
};

/* Calls the target, which ignores its quotas; see quota_plan.h.  `expected` is an errno that is returned without a cause, or 0. The
 * result is valid until the next call. */
int tree_call(struct worker *w, const struct tree_copy *t, Fs__Call *call, int expected, Fs__Result **out);
/* The same for a call whose result begins with an inode. */
int tree_call_for_inode(struct worker *w, const struct tree_copy *t, Fs__Call *call, int expected, Fs__Inode **out);

/* Copies an inode, and returns its new id.  A directory is empty and marked as unfinished.  With -overwrite any other inode
 * replaces what has the name.  EEXIST, without a cause: the name is taken. */
int inode_copy(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, struct place to, uint64_t *id);
/* The same for a further name of an inode of the target. */
int inode_link(struct worker *w, const struct tree_copy *t, uint64_t id, struct place to);

/* Whether an inode of the target has all the saved xattrs with their values.  It may have others too. */
int inode_has_saved_xattrs(struct worker *w, const struct tree_copy *t, const Fs__Inode *saved, uint64_t id, bool *out);
/* Whether a regular file of the target has the saved one's bytes outside its holes.  A file that cannot be read differs. */
int inode_has_saved_data(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, uint64_t id, bool *out);

/* Marks a directory of the target as unfinished, and gives it the saved attributes and xattrs. */
int directory_adopt(struct worker *w, const struct tree_copy *t, const Fs__Inode *saved, uint64_t id);
/* Gives it the saved attributes, and removes the xattrs that the saved one lacks, ACLs included, but not the mark. */
int directory_remove_other_xattrs(struct worker *w, const struct tree_copy *t, const Fs__Inode *saved, uint64_t id);
/* Gives an implicit one the headers and tags of the saved one's key, and adds their number to *xattrs. */
int directory_copy_key_xattrs(struct worker *w, const struct tree_copy *t, const Fs__Inode *saved, uint64_t id, uint32_t *xattrs);
/* Whether a restore has marked it, and has yet to finish it. */
int directory_is_unfinished(struct worker *w, const struct tree_copy *t, uint64_t id, bool *out);
/* Sets its times again, which its new entries have changed, and removes the mark. */
int directory_finish(struct worker *w, const struct tree_copy *t, const Fs__Inode *saved, uint64_t id);

/* Whether a restore uses this name for an incomplete inode. */
bool is_temporary_name(struct bytes name);
/* Removes the incomplete inodes that earlier runs have left for this name, or for all names if it is empty. */
int remove_temporary_names(struct worker *w, const struct tree_copy *t, struct place at);

#endif
