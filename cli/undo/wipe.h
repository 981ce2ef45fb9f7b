/* The second half of `dfs purge` for objects, files and disks.  The first only makes a journal give up needles, whose bytes would
 * stay in their volumes and in the servers' trash.  One thread; the calls block, and print their own errors. */
#ifndef DFS_CLI_UNDO_WIPE_H
#define DFS_CLI_UNDO_WIPE_H

#include "cli/admin/tool.h"
#include "cli/journal/journal_admin.h"

struct wipe {
    /* Set by the command. */
    const struct tool_options *o;
    struct journal_admin *admin;
    enum journal_kind kind;
    bool has_freed;   /* this run has purged something */
    bool names_whole; /* it names a bucket or a file system that exists, so it has no typing mistake */

    int status; /* of the calls so far */

    /* private */
    uint64_t began_ms;
    struct journal_collections collections; /* empty until a journal was awaited */
};

/* Call it before the first change. */
void wipe_begin(struct wipe *w, const struct tool_options *o, struct journal_admin *admin, enum journal_kind kind);
/* Waits until the journal of that id, or of that name if the id is 0, has deleted the needles that it has given up so far.  Says
 * what its pins keep.  It does nothing if the address may be a typing mistake.  subject: the address, for messages. */
void wipe_await_deletes(struct wipe *w, uint64_t id, const char *name, const char *subject);
/* Erases the deleted needles from the volumes that have changed since the beginning.  A run that has freed nothing may be the
 * repetition of one that failed, so it takes all volumes of that kind which have any, as does -force.  It does nothing if no
 * journal was awaited, and does not use `admin`.  Returns the exit status. */
int wipe_finish(struct wipe *w);

#endif
