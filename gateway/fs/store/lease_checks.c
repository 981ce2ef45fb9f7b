/* Applies the leases on inodes (leases.h) and those on directories (directory_leases.h) to the inodes of a transaction. */
#include "gateway/fs/store/lease_checks.h"

#include "gateway/fs/base/injected_bugs.h"
#include "net/sys/clock.h"

static struct fs_lease_request request_for(const struct fs_txn *t, const struct fs_node *n, uint64_t directory)
{
    return (struct fs_lease_request){.inode = n->id,
                                     .directory = directory,
                                     .client = t->client,
                                     .subvolume = t->client_subvolume,
                                     .now_ms = clock_mono_ms(),
                                     .is_new = n->is_new};
}

int fs_leases_wait(struct fs_txn *t, uint32_t wait_ms)
{
    t->result.wait_ms = wait_ms;
    return t->call->uses_leases ? FS_LEASED : DFS_ESTALE;
}

/* ---- reads ---- */

/* The other calls only move bytes, or concern no inode that a backlog can change.  An Undo waits for whole periods. */
static bool must_see_backlogs(const Fs__Call *call)
{
    switch (call->op_case) {
    case FS__CALL__OP_LOOKUP:
    case FS__CALL__OP_GET_INODE:
    case FS__CALL__OP_LIST:
    case FS__CALL__OP_CREATE:
    case FS__CALL__OP_LINK:
    case FS__CALL__OP_UNLINK:
    case FS__CALL__OP_RENAME:
    case FS__CALL__OP_COMMIT:
    case FS__CALL__OP_RESIZE:
    case FS__CALL__OP_PUNCH:
    case FS__CALL__OP_GET_XATTR:
    case FS__CALL__OP_SET_XATTR:
    case FS__CALL__OP_TEST_LOCK:
    case FS__CALL__OP_SET_LOCK:
    case FS__CALL__OP_CREATE_SUBVOLUME:
    case FS__CALL__OP_RESTORE_SUBVOLUME:
    case FS__CALL__OP_OBJECT_CALL:
        return true;
    default:
        return false;
    }
}

int fs_leases_admit_directory(struct fs_txn *t, uint64_t directory, uint64_t subvolume)
{
    if (t->holder->periods.count == 0 || t->call == NULL || !must_see_backlogs(t->call))
        return 0;
    if (directory == FS_ROOT_ID && t->system->has_subvolumes) /* it is never exclusive */
        return 0;
    uint32_t wait_ms = INJECTED(FS_BUG_READS_PASS_TAKEOVER) ? 0 : fs_periods_await_subvolume(t, subvolume);

    if (wait_ms == 0 && !INJECTED(FS_BUG_READS_DO_NOT_RECALL))
        wait_ms = fs_directory_recall_exclusive(t, directory, subvolume);
    return wait_ms != 0 ? fs_leases_wait(t, wait_ms) : 0;
}

/* No change of a directory is buffered without a lease on the directory itself. */
int fs_leases_admit_inode(struct fs_txn *t, const struct fs_node *n)
{
    return fs_leases_admit_directory(t, S_ISDIR(n->inode->mode) ? n->id : n->row->directory, n->inode->subvolume);
}

/* ---- results ---- */

/* Whether a lease on a directory lets the caller cache all that a lease on the inode would.  A mount that asks for the attributes
 * of a directory may have forgotten its leases. */
static bool is_covered(const struct fs_txn *t, const struct fs_node *n)
{
    const Fs__Call *call = t->call;
    uint64_t home = n->row->directory;

    if (!call->uses_directory_leases)
        return false;
    if (t->result.directory_lease != NULL && t->result.directory_lease->directory->id == n->id)
        return call->op_case != FS__CALL__OP_CREATE || fs_directory_is_held(t, home);
    if (call->op_case == FS__CALL__OP_GET_INODE)
        return false;
    if (call->op_case == FS__CALL__OP_LOOKUP && call->lookup->directory != home)
        return false;
    if (call->op_case == FS__CALL__OP_LIST && call->list->directory != home && call->list->directory != n->id)
        return false;
    return fs_directory_is_held(t, home);
}

/* A mount needs a lease for a name that it is given, and for the permissions of a directory. */
uint32_t fs_lease_grant_inode(struct fs_txn *t, const struct fs_node *n)
{
    Fs__Call__OpCase op = t->call->op_case;
    bool gives_name = op == FS__CALL__OP_LOOKUP || op == FS__CALL__OP_LIST || op == FS__CALL__OP_CREATE || op == FS__CALL__OP_LINK;
    bool is_directory = S_ISDIR(n->inode->mode);

    if (!t->call->uses_leases || t->client == 0 || op == FS__CALL__OP_BATCH || (!gives_name && !is_directory) || is_covered(t, n))
        return 0;
    const struct fs_lease_request request = request_for(t, n, n->row->directory);
    /* An empty directory that is only looked up may serve as a lock, whose removal should not wait. */
    bool is_on_paths = is_directory && (!gives_name || n->row->entries > 0);

    return fs_leases_grant(&t->holder->leases, &request, is_on_paths ? FS_SHORT_LEASE_MS : 0);
}

/* ---- changes ---- */

static bool has_changed(const struct fs_node *n)
{
    return !n->is_new && n->inode->version != n->stored_version;
}

static bool has_changed_home(const struct fs_node *n)
{
    return n->row->directory != n->stored_directory;
}

bool fs_change_breaks_name(const struct fs_node *n)
{
    const Fs__Inode *inode = n->inode;

    if (n->has_lost_name || n->has_changed_acl)
        return true;
    return inode->mode != n->stored_mode || inode->uid != n->stored_uid || inode->gid != n->stored_gid;
}

/* An inode that leaves its home needs the names too, because its next change would not recall that lease. */
static uint32_t recall_directories(struct fs_txn *t, const struct fs_node *n)
{
    bool is_directory = S_ISDIR(n->inode->mode);
    bool needs_names = fs_change_breaks_name(n) || has_changed_home(n);
    uint32_t wait_ms = 0;

    if (INJECTED(FS_BUG_NO_DIRECTORY_RECALL))
        return 0;
    if (is_directory)
        wait_ms = fs_directory_recall(t, n->id, n->inode->subvolume, false);
    if (n->stored_links != 0 && (!is_directory || needs_names)) {
        uint64_t subvolume = fs_is_subvolume_root(n) ? 0 : n->inode->subvolume;

        wait_ms = (uint32_t)max_u64(wait_ms, fs_directory_recall(t, n->stored_directory, subvolume, needs_names));
    }
    return wait_ms;
}

/* Any change may break a lease on a directory that an earlier holder has granted, unless its own client is the only one. */
static bool may_break_inherited_lease(const struct fs_txn *t, const struct fs_node *n)
{
    if (fs_change_breaks_name(n))
        return true;
    if (t->client != 0 && t->stored_counters.clients == 1)
        return false;
    return n->stored_links != 0 || S_ISDIR(n->inode->mode);
}

static uint64_t recall(struct fs_txn *t, const struct fs_node *n)
{
    struct fs_leases *leases = &t->holder->leases;
    const struct fs_lease_request request = request_for(t, n, n->stored_directory);
    uint64_t wait_ms = recall_directories(t, n);

    if (fs_change_breaks_name(n) && !INJECTED(FS_BUG_NO_INODE_RECALL))
        wait_ms = max_u64(wait_ms, fs_leases_recall(leases, &request));
    if (request.now_ms < leases->inherited_until_ms && may_break_inherited_lease(t, n))
        wait_ms = max_u64(wait_ms, leases->inherited_until_ms - request.now_ms);
    return wait_ms;
}

/* The caller's own lease does not end, but the inode leaves its cover.  The mount may have opened it without a call, and its kernel
 * keeps the timeout of a name. */
static void leave_own_lease(struct fs_txn *t, const struct fs_node *n)
{
    if (!fs_directory_is_leased_to(&t->holder->directories, n->stored_directory, t->client))
        return;
    if (n->id != t->call->closed_inode && !n->is_closed)
        fs_open_files_note_inode(&t->holder->open_files, t->client, n->id);
    if (has_changed_home(n)) {
        const struct fs_lease_request request = request_for(t, n, n->row->directory);

        fs_leases_force(&t->holder->leases, &request);
    }
}

static void follow_change(struct fs_txn *t, const struct fs_node *n)
{
    if (n->has_lost_name || has_changed_home(n))
        leave_own_lease(t, n);
    if (has_changed_home(n))
        fs_open_files_note_move(&t->holder->open_files, n->id, n->stored_directory);
    if (S_ISDIR(n->inode->mode) && n->inode->links == 0)
        fs_directory_retire(t, n->id, n->inode->subvolume);
}

int fs_leases_admit_change(struct fs_txn *t)
{
    uint64_t wait_ms = 0;

    if (t->stored_counters.clients == 0) /* no mount is left of those that an earlier holder has served */
        t->holder->leases.inherited_until_ms = 0;
    for (const struct fs_node *n = t->first_changed; n != NULL; n = n->next_changed)
        if (has_changed(n))
            wait_ms = max_u64(wait_ms, recall(t, n));
    if (wait_ms != 0)
        return fs_leases_wait(t, (uint32_t)wait_ms);
    for (const struct fs_node *n = t->first_changed; n != NULL; n = n->next_changed)
        if (has_changed(n))
            follow_change(t, n);
    return 0;
}
