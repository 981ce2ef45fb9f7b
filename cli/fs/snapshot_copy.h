/* Copies a file or a tree out of a snapshot, with the rights of a struct user_access.  The functions block, print their errors, and
 * return the exit status.  Main thread. */
#ifndef DFS_CLI_FS_SNAPSHOT_COPY_H
#define DFS_CLI_FS_SNAPSHOT_COPY_H

#include "cli/fs/user_access.h"

/* The caller zeroes it, opens `access`, and sets the next two fields. */
struct snapshot_copy {
    struct user_access access; /* whose path is that of the entry being copied */
    const char *text;          /* the source, as the user has typed it */
    bool overwrites;           /* otherwise a different file that has a name is kept under another */

    uint64_t written_bytes; /* of the last file, with its holes */
    bool has_written;       /* also if only the beginning of a part has reached the descriptor */
    bool is_stopped;        /* by a failure that other copies would have too */

    /* private */
    const char *destination;
    size_t top_length; /* of the path in `access` */
    uint64_t tag;
    bool is_tree;
    int top_fd;   /* of the tree's copy */
    void *linked; /* a tsearch() tree of the files that have several names */
};

/* Writes a regular file to the descriptor.  Here and below, `destination` is for messages. */
int snapshot_copy_to_stream(struct snapshot_copy *c, int fd, const char *destination);
/* Gives the copy that name in the directory.  A directory is merged into one that exists, and no symbolic link is followed.  It
 * goes on after an entry that fails, unless the others would fail too. */
int snapshot_copy_to_name(struct snapshot_copy *c, int dir_fd, const char *name, const char *destination);

#endif
