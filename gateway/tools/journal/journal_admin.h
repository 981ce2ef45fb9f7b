/* Blocking operations on the journals of virtual disks and partitions, for commands and for backups.
 *
 * An operation on a journal that a gateway holds is sent to that gateway through the masters.  Otherwise this process takes the
 * journal for a moment.  Every function returns 0, or a code with one line in `error`.  It waits out outages and the lease of a
 * silent holder, and fails with DFS_ETIMEOUT when a step has made no progress for the timeout; the step may then still take
 * effect.  A process that is killed leaves every journal intact.  One thread. */
#ifndef DFS_GATEWAY_TOOLS_JOURNAL_JOURNAL_ADMIN_H
#define DFS_GATEWAY_TOOLS_JOURNAL_JOURNAL_ADMIN_H

#include <stdint.h>

#include "gateway/journal/root_ops.h"
#include "gateway/map/map.h"
#include "net/client/sync_client.h"
#include "net/text/error_line.h"

#define JOURNAL_ADMIN_ERROR_MAX ERROR_LINE_MAX

struct journal_admin {
    struct sync_client *sync;
    struct journal_client client;
    uint32_t timeout_ms;
    /* Replaces the timeout until a master has responded once, so that a wrong address is reported soon.  It may be raised. */
    uint32_t first_contact_ms;
    /* Lets a removal leave behind the needles that it cannot find or delete.  The caller may set it. */
    bool removes_damaged;
    bool overrides_attachment; /* -force of a removal, rollback, rename, RELEASE or CANCEL; see journal_admin_require_detached() */
    bool skips_trash;          /* makes a removal permanent, as removes_damaged and a cluster that is low on space do */
    bool needs_trash;          /* makes a removal fail that would be permanent */
    char error[JOURNAL_ADMIN_ERROR_MAX];

    /* private */
    const char *tool, *masters;
    bool has_contact, has_announced_wait;
    uint64_t first_wait_ms, gateway_waited_ms;
};

/* tool: such as "nbd rm".  It and `masters` are borrowed until the close.  After a failure there is nothing to close. */
int journal_admin_open(struct journal_admin *a, const char *tool, const char *masters, uint32_t timeout_ms);
void journal_admin_close(struct journal_admin *a);
/* Sets `error` and returns rc. */
#define journal_admin_fail(a, rc, ...) error_line_set((a)->error, rc, __VA_ARGS__)
/* Pauses between two attempts, because a script may have started the first gateway just now.  Returns false once all pauses add
 * up to the timeout or to 10 s.  Says once `why`, to a terminal after 2 s and to a log after 5 s. */
bool journal_admin_wait_for_gateway(struct journal_admin *a, const char *why);

/* Runs the call, and repeats it while its outcome is unknown.  Sets call->done and call->arg. */
int journal_admin_call(struct journal_admin *a, struct register_call *call);
/* Checks the value of -collection for a disk, a bucket (JOURNAL_KIND_MAP) or a file system; "" and `none` are always valid.
 * DFS_ENOTFOUND: the error lists the valid names.  DFS_EUNSUPPORTED. */
int journal_admin_check_collection(struct journal_admin *a, enum journal_kind kind, const char *collection);
/* Fills `call` with the register of that id, or of that name if the id is 0.  DFS_ENOTFOUND. */
int journal_admin_get(struct journal_admin *a, uint64_t id, const char *name, struct register_call *call);
/* All registers, those of removed journals included, in the order of their ids.  The caller frees *out. */
int journal_admin_list(struct journal_admin *a, struct journal_register **out, uint32_t *count);
/* Fills an empty table with the keys of disks.  The caller releases it after any outcome. */
int journal_admin_list_keys(struct journal_admin *a, struct disk_keys *out);
/* Run these operations of root_ops.h, and set their `done` and `arg`.  The caller releases the read after any outcome. */
int journal_admin_read(struct journal_admin *a, struct root_read *r);
int journal_admin_create(struct journal_admin *a, struct journal_create *create);

/* Repeats a request about a pin, the size or the collection until the committed root shows its effect.  It is no error
 * if it already does, or if the journal of a pin to be dropped is gone.  When a removed journal loses its last pin,
 * its register and its pin in its parent go too.  DFS_ENOTFOUND: there is no such journal or source.  DFS_ETOOBIG: the
 * journal has too many pins. */
int journal_admin_apply(struct journal_admin *a, uint64_t id, const struct journal_request *request);
/* The same for JOURNAL_REQUEST_UNPIN. */
int journal_admin_unpin(struct journal_admin *a, uint64_t id, const char *pin);
/* Runs the operation of plan_change.h, and sets its `done` and `arg`. */
struct plan_change;
int journal_admin_change_plan(struct journal_admin *a, struct plan_change *change);
/* Keeps a plan from removing the snapshot until snapshot_use_free(*out), which comes before the close.  DFS_ENOMEM.  A mark that
 * cannot be set now is set later, so that a snapshot can be read also while nothing can be written. */
struct snapshot_use;
int journal_admin_use_snapshot(struct journal_admin *a, uint64_t id, const char *pin, struct snapshot_use **out);
/* Takes and recovers the disk or map, applies the requests, and releases it.  The errors are those of journal_ops.closed(). */
int journal_admin_hold(struct journal_admin *a, const struct journal_open_options *options, const struct journal_request *requests,
                       uint32_t count);
/* The same for a map and one transaction, which has had its done() if the result is 0. */
int journal_admin_transact(struct journal_admin *a, uint64_t id, struct map_call *call);
/* Returns 0 if no guest has the disk; call it before destroying or replacing the disk's data.  `force` overrides the attachment of
 * a gateway that is dead or has no clients, and fences that gateway.  DFS_EBUSY: the error is a clause that names the gateway. */
int journal_admin_require_detached(struct journal_admin *a, uint64_t id, bool force);
/* The part of that which changes nothing: it waits a moment for the attachment to end.  *now has the register.  DFS_EBUSY. */
int journal_admin_await_detached(struct journal_admin *a, uint64_t id, struct register_call *now);
/* Sends an operator's event, and fills *out with the register.  gateway: as the operator has named it, or "". */
int journal_admin_change_attachment(struct journal_admin *a, uint64_t id, enum attachment_event event, const char *gateway,
                                    struct journal_register *out);
/* Tells the holder whether another of its clients may take the place of the disk's writer.  DFS_EINVAL: the disk has no holder. */
int journal_admin_admit_successor(struct journal_admin *a, uint64_t id, bool is_admitted);
/* Asks the holder to release the disk, and waits until it has or its lease has ended; *now has the register then.  With
 * `or_stalled`, the wait also ends if a gateway has no clients but cannot make progress.  DFS_EBUSY: it has clients. */
int journal_admin_await_free(struct journal_admin *a, uint64_t id, bool or_stalled, struct register_call *now);
/* Tries once to take the register that *now shows, by force if it is held, without reading the journal.  DFS_EBUSY, DFS_ESTALE. */
int journal_admin_take_register(struct journal_admin *a, const struct register_call *now, enum attachment_event event,
                                struct journal_register *out);
/* Ends when nobody holds the disk, and no gateway is attached.  DFS_EBUSY: it has clients, and `force` is not set. */
int journal_admin_release(struct journal_admin *a, uint64_t id, bool force);
/* Waits until nobody holds the disk and it has no tail.  *next_epoch lets an opening fail if that has changed.  DFS_EBUSY: it is in
 * use. */
int journal_admin_settle(struct journal_admin *a, uint64_t id, uint64_t *next_epoch);
/* Asks the masters whether a disk could get that name.  DFS_EEXIST: the name is in use. */
int journal_admin_prepare_name(struct journal_admin *a, const char *name);
/* DFS_EBUSY: the disk is in use.  DFS_EEXIST. */
int journal_admin_rename(struct journal_admin *a, uint64_t id, const char *name);
/* Runs the rollback, and sets its `done` and `arg`.  DFS_ESTALE: another process has taken the journal, so start over. */
int journal_admin_roll_back(struct journal_admin *a, struct journal_rollback *r);
/* Whether the removal of the disk that *now shows could be undone. */
bool journal_admin_uses_trash(const struct journal_admin *a, const struct register_call *now);
/* Moves a disk to the trash.  DFS_EBUSY: it has clients.  DFS_EEXIST: it has snapshots, and with_snapshots is not set. */
int journal_admin_remove(struct journal_admin *a, uint64_t id, bool with_snapshots);
/* Takes a journal without its disk, deletes its garbage, and releases it.  This completes an interrupted removal as far as the
 * journal's pins allow.  It is no error if the journal is gone.  DFS_EBUSY: a live process holds it. */
int journal_admin_finish_removal(struct journal_admin *a, uint64_t id);
/* Permanently removes a disk if it is an unfinished import.  DFS_EBUSY: its command is still running. */
int journal_admin_remove_import(struct journal_admin *a, uint64_t id);
/* Does these two for all removed disks without pins, and for all imports whose commands were killed. */
int journal_admin_finish_removals(struct journal_admin *a);

/* Whether the register's holder is a process like this one, and not a gateway. */
bool journal_admin_is_holder(const struct journal_register *reg);

#endif
