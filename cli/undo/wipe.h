/* The second half of `dfs purge` for objects, files and disks.  The first only makes a journal give up needles, whose bytes would
 * stay in their volumes and in the servers' trash.  One thread; the calls block, and print their own errors. */
#ifndef DFS_CLI_UNDO_WIPE_H
#define DFS_CLI_UNDO_WIPE_H

#include "cli/admin/tool.h"
#include "gateway/tools/journal/journal_admin.h"

/* What the first half has done for one address. */
struct wipe_target {
    bool has_freed;
    bool is_known;                    /* it is no typing mistake, as for a bucket or a file system that exists */
    uint64_t oldest_content;          /* of a map: the lowest body or content number that it has purged, or 0 */
    uint64_t first_state, last_state; /* of a disk: the checkpoints of the purged undo pins */
};

struct wipe {
    /* Set by the command. */
    const struct tool_options *o;
    struct journal_admin *admin;
    enum journal_kind kind;
    struct wipe_target target; /* the present one */
    bool leaves_content;       /* something that was named is current, kept by a copy or a link, or unknown */
    int (*rewrite_released)(const struct wipe *w, struct root_read *r, uint64_t *clean); /* for a disk without a holder */

    int status; /* of the calls so far, without that */

    /* private */
    uint64_t since_ms;                      /* as in struct purge_choice */
    struct journal_collections collections; /* empty until a journal was awaited */
    char pins[1024];                        /* the value of -pins for a repetition, after a comma */
    bool lacks_pins;                        /* that value is incomplete */
};

/* Whether something that was named is not erased, be it only because a pin may keep it. */
static inline bool wipe_leaves_content(const struct wipe *w)
{
    return w->leaves_content || w->pins[0] != '\0';
}

/* Says why something is not erased. */
#define WIPE_LEAVE(w, ...) ((void)((w)->leaves_content = tool_complain("purge", __VA_ARGS__)))

/* Call it before the first change. */
void wipe_begin(struct wipe *w, const struct tool_options *o, struct journal_admin *admin, enum journal_kind kind);
/* Notes the body or content number of something that was purged.  0 is ignored. */
void wipe_note_content(struct wipe *w, uint64_t number);
/* Waits until the journal of that id, or of that name if the id is 0, has deleted all needles with what it has given up so far.
 * Names the pins that may keep it.  It only complains if the address may be a typing mistake.  subject: that, or a disk's name. */
void wipe_await_deletes(struct wipe *w, uint64_t id, const char *name, const char *subject);
/* With -force, the same for all journals that may have had a bucket, a file system or a disk that is no longer listed. */
void wipe_await_former(struct wipe *w, const char *subject);
/* Has the holder rewrite the needles with deleted data.  *clean: a checkpoint without any, or 0 if the holder has changed. */
int wipe_await_rewrite(const struct wipe *w, struct root_read *r, uint64_t *clean);
/* Erases the deleted needles from all volumes of that kind.  If objects were freed without -force, it takes only the volumes that
 * have changed since the beginning, because an object's content is in no other needles than its own.  It does nothing if no journal
 * was awaited, and does not use `admin`.  Returns the exit status, which includes that of the first half. */
int wipe_finish(struct wipe *w, int status);

#endif
