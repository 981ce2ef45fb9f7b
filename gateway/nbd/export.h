/* One export: a disk or snapshot with its users.  Private to export.c, which runs its life, and exports.c, which finds it for a
 * user.  The export's loop only. */
#ifndef DFS_GATEWAY_NBD_EXPORT_H
#define DFS_GATEWAY_NBD_EXPORT_H

#include "gateway/journal/report.h"
#include "gateway/nbd/exports.h"
#include "net/cluster/attachment.h"
#include "net/load/tenant.h"

enum export_state {
    EXPORT_OPENING,
    EXPORT_OPEN,
    EXPORT_SUSPENDING, /* the disk is being closed, but its users stay */
    EXPORT_SUSPENDED,  /* another process may hold the disk, and requests wait */
    EXPORT_MOVED,      /* a migration has left the disk to another gateway, and requests get an error */
    EXPORT_CLOSING,
    EXPORT_DETACHING, /* the disk is closed and has no users; the masters may still have to learn that */
    EXPORT_ENDED,
};

struct export
{
    struct exports *exports;
    struct journal_client client; /* the loop's, but with the newest name of the named client if the export has one */
    bool is_reconnect;            /* that client had the disk before this export */
    LIST_ENTRY(export) entry;
    struct export_name name;
    char tenant[TENANT_NAME_MAX];
    struct loop_claim claim;
    uint64_t id, checkpoint;
    enum export_state state;
    struct vdisk *disk; /* NULL from closed() until the next opening */
    LIST_HEAD(, export_user) users;
    uint32_t user_count;
    struct writers writers;
    TAILQ_HEAD(, export_request) waiting;
    struct snapshot_use *use; /* of a snapshot, or NULL */
    struct loop_timer step;
    struct token_bucket tokens;
    uint64_t unused_ms, active_ms; /* when the last user left; when the last request came, or the disk was opened */

    struct attachment attachment; /* the latest that is known */
    enum attachment_role role;    /* that the connections rely on */
    bool has_served, has_moved, is_deposed, is_aborted;
    bool is_release_wanted, is_yield_wanted; /* by anybody; by the other gateway of a migration */
    bool expects_client; /* the last connection broke without the client's doing, or was one of an earlier process */
    /* The gateway from which this export takes the disk, and the serial after that; 0 once a client was more than a probe. */
    uint64_t previous_gateway_id, takeover_serial;

    struct register_call call;
    bool is_calling;
    bool has_register;     /* call.reg was read after the disk was closed */
    uint64_t next_call_ms; /* the earliest time for the next call or opening */
};

/* Starts to open the export for the user, and lists it.  DFS_ENOMEM, DFS_EINVAL. */
int export_open(const struct export_user *u, const struct export_name *name, const struct catalog_entry *found,
                struct export **out);
/* Takes note of the attachment in a register that was just read.  That may end the export's service. */
void export_learn(struct export *e, const struct attachment *attachment);
/* Whether the export takes new users, and whether they may be served now.  attempt_ms: when the user began to attach. */
bool export_is_joinable(const struct export *e);
bool export_is_ready(const struct export *e, uint64_t attempt_ms);
bool export_has_lease(const struct export *e);
/* Zeroed while the disk is closed. */
struct journal_stall export_stall(const struct export *e);
/* Whether the user may share the export: both have the same named client, or none. */
bool export_is_for(const struct export *e, const struct export_user *u);
/* A named client's user supersedes the earlier ones. */
void export_join(struct export *e, struct export_user *u);
void export_leave(struct export_user *u);
/* Ends the export as a crash would. */
void export_abort(struct export *e);
/* Has the export look at its state again. */
void export_wake(struct export *e);

/* In exports.c, for a user that is still attaching: its export is ready, or has ended with this error and the user has left it. */
void export_attempt_continue(struct export_user *u);
void export_attempt_fail(struct export_user *u, int rc, const char *error);

#endif
