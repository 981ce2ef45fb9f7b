/* Moves a partition through the states of a file system.  Its row is never deleted, so a delayed call with an earlier id or
 * generation always finds that it is too late. */
#include "gateway/fs/store/system.h"

#include "gateway/fs/base/fs_tenant.h"
#include "gateway/fs/store/clients.h"
#include "gateway/fs/store/entries.h"
#include "gateway/fs/store/keys.h"
#include "gateway/fs/store/placement_rows.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "gateway/fs/store/subvolume_survey.h"
#include "gateway/fs/store/subvolumes.h"
#include "gateway/fs/store/trash.h"
#include "gateway/fs/store/undo.h"
#include "gateway/journal/pin_barrier.h"
#include "net/sys/clock.h"

#define ROOT_MODE (S_IFDIR | 0755)

/* The state of the file system that the call names.  FS_OCCUPIED. */
static int find_state(struct fs_txn *t, Fs__State *out)
{
    Fs__FileSystem *s = t->system;

    if (s == NULL || s->entry->id == t->call->file_system) {
        *out = s != NULL ? s->state : FS__STATE__NOT_CREATED;
        return 0;
    }
    *out = s->entry->id > t->call->file_system ? FS__STATE__SWEPT : FS__STATE__NOT_CREATED;
    if (s->state == FS__STATE__SWEPT)
        return 0;
    s->entry->removed_ms = s->removed_ms;
    t->result.file_system = s;
    return FS_OCCUPIED;
}

static int find_state_of_entry(struct fs_txn *t, const Fs__Entry *entry, Fs__State *out)
{
    if (!fs_is_valid_entry(entry) || entry->id != t->call->file_system || entry->partition != t->holder->index)
        return EINVAL;
    return find_state(t, out);
}

/* Sets the result's file system to a new one, which has the call's id. */
static int describe(struct fs_txn *t, Fs__State state)
{
    Fs__FileSystem *s = FS_NEW(t, file_system);
    Fs__Entry *entry = FS_NEW(t, entry);

    if (s == NULL || entry == NULL)
        return DFS_ENOMEM;
    t->result.file_system = s;
    s->entry = entry;
    s->state = state;
    s->entry->id = t->call->file_system;
    s->entry->partition = t->holder->index;
    return 0;
}

/* Makes a new file system that of the partition. */
static int adopt(struct fs_txn *t, const Fs__Entry *entry, Fs__State state)
{
    int rc = describe(t, state);

    if (rc != 0)
        return rc;
    t->system = t->result.file_system;
    t->system->entry->name = entry->name;
    t->system->entry->generation = entry->generation;
    t->system->created_ms = t->rows.now_ms;
    return 0;
}

/* The map gets the same number as its version, from the same record on, so no crash can separate the two. */
static void raise_format(struct fs_txn *t)
{
    t->system->format = FS_FORMAT_3;
    map_raise_version(t->rows.map, FS_FORMAT_3);
}

/* A transaction that is rejected or lost takes the new format with it, so each one begins here, until one has committed.  A call
 * that only reads must also work while nothing can be stored, and so only sees the new format. */
int fs_system_migrate(struct fs_txn *t)
{
    if (t->holder->is_snapshot || !fs_txn_has_system(t) || t->system->format >= FS_FORMAT_3)
        return 0;
    if (t->call != NULL && !fs_call_changes(t->call)) {
        t->system->format = FS_FORMAT_3;
        return 0;
    }
    int rc = fs_txn_load_counters(t);

    if (rc == 0 && t->system->format < FS_FORMAT_2)
        rc = fs_keys_count(t, &t->counters->keys);
    if (rc != 0)
        return rc;
    raise_format(t);
    return fs_txn_save_system(t);
}

static int create(struct fs_txn *t, const Fs__CreateFileSystem *wanted)
{
    struct fs_node *root;
    int rc = fs_txn_load_counters(t);

    if (rc != 0)
        return rc;
    if (wanted->format > FS_FORMAT_3)
        return EINVAL;
    rc = adopt(t, wanted->entry, FS__STATE__ACTIVE);
    if (rc != 0)
        return rc;
    rc = fs_node_create(t, FS_ROOT_ID, ROOT_MODE, &root);
    if (rc != 0)
        return rc;
    root->inode->uid = wanted->uid;
    root->inode->gid = wanted->gid;
    root->inode->links = 2;
    root->row->directory = FS_ROOT_ID;
    t->counters->last_number = fs_inode_number(FS_ROOT_ID);
    t->system->quota_bytes = wanted->quota_bytes;
    t->system->quota_files = wanted->quota_files;
    raise_format(t);
    rc = fs_placement_create(t, fs_normal_collection(wanted->collection), &t->system->placement);
    if (rc != 0)
        return rc;
    return fs_txn_save_system(t);
}

int fs_serve_create_file_system(struct fs_txn *t)
{
    const Fs__CreateFileSystem *wanted = t->call->create_file_system;
    Fs__FileSystem *s = t->system;
    Fs__State state;
    int rc = find_state_of_entry(t, wanted->entry, &state);

    if (rc != 0)
        return rc;
    if (state == FS__STATE__NOT_CREATED)
        return create(t, wanted);
    if (state != FS__STATE__ACTIVE && (state != FS__STATE__REMOVED || wanted->entry->generation <= s->entry->generation))
        return FS_REMOVED;
    t->result.existed = state == FS__STATE__ACTIVE;
    t->result.file_system = s;
    if (!t->result.existed && (rc = fs_note_undone(t, FS_ROOT_ID, s->removed_ms)) != 0)
        return rc;
    s->state = FS__STATE__ACTIVE;
    s->removed_ms = 0;
    s->entry->generation = max_u64(s->entry->generation, wanted->entry->generation);
    return fs_txn_save_system(t);
}

int fs_serve_get_file_system(struct fs_txn *t)
{
    const char *collection = t->call->get_file_system->collection;
    Fs__State state;
    int rc = find_state(t, &state);

    if (rc != 0)
        return rc;
    if (!fs_is_valid_collection(collection))
        return EINVAL;
    if (t->system != NULL && t->system->entry->id == t->call->file_system)
        t->result.file_system = t->system;
    else
        rc = describe(t, state);
    if (rc != 0)
        return rc;
    rc = fs_txn_respond_usage(t);
    if (rc != 0)
        return rc;
    if (collection[0] != '\0')
        fs_txn_describe_room(t, fs_normal_collection(collection), t->result.usage);
    t->result.counters = fs_txn_export_counters(t, t->counters, 0);
    return t->result.counters != NULL ? 0 : DFS_ENOMEM;
}

int fs_serve_await_pins(struct fs_txn *t)
{
    const Fs__AwaitPins *call = t->call->await_pins;
    struct pin_barrier barrier = {.epoch = call->epoch, .renewal = call->renewal};

    if (t->holder->is_snapshot || t->holder->map == NULL)
        return EINVAL;
    Fs__AwaitPins *next = FS_NEW(t, await_pins);
    if (next == NULL)
        return DFS_ENOMEM;
    t->result.has_more = !pin_barrier_poll(map_journal(t->holder->map), call->prefix, &barrier);
    next->prefix = call->prefix;
    next->epoch = barrier.epoch;
    next->renewal = barrier.renewal;
    t->result.await_pins = next;
    return 0;
}

int fs_serve_remove_file_system(struct fs_txn *t)
{
    const Fs__RemoveFileSystem *remove = t->call->remove_file_system;
    Fs__State state;
    uint32_t mounts = 0;
    int rc = find_state_of_entry(t, remove->entry, &state);

    if (rc != 0)
        return rc;
    if (state == FS__STATE__SWEEPING || state == FS__STATE__SWEPT)
        return describe(t, state);
    if (state == FS__STATE__NOT_CREATED) {
        rc = adopt(t, remove->entry, FS__STATE__SWEPT);
        if (rc != 0)
            return rc;
        return fs_txn_save_system(t);
    }

    Fs__FileSystem *s = t->system;
    t->result.file_system = s;
    if (remove->entry->generation < s->entry->generation)
        return EAGAIN;
    if (state == FS__STATE__ACTIVE && !remove->is_forced)
        rc = fs_clients_count_mounts(t, &mounts);
    if (rc != 0)
        return rc;
    if (mounts != 0)
        return EBUSY;
    if (state == FS__STATE__ACTIVE) {
        s->removed_ms = t->rows.date_ms;
        fs_directory_leases_revoke_subvolume(t, 0);
    }
    s->state = remove->purges ? FS__STATE__SWEEPING : FS__STATE__REMOVED;
    s->entry->generation = remove->entry->generation;
    sweep_wake(t->holder->sweep, FS_JOB_REMOVAL, 0);
    return fs_txn_save_system(t);
}

int fs_serve_enable_buckets(struct fs_txn *t)
{
    t->result.file_system = t->system;
    if (t->system->has_buckets)
        return 0;
    t->system->has_buckets = true;
    return fs_txn_save_system(t);
}

int fs_serve_set_quota(struct fs_txn *t)
{
    const Fs__SetQuota *set = t->call->set_quota;

    t->result.file_system = t->system;
    if (set->subvolume != 0)
        return fs_serve_set_subvolume_quota(t);
    if (set->sets_bytes)
        t->system->quota_bytes = set->bytes;
    if (set->sets_files)
        t->system->quota_files = set->files;
    return fs_txn_save_system(t);
}

int fs_serve_set_collection(struct fs_txn *t)
{
    const Fs__SetCollection *set = t->call->set_collection;
    struct fs_subvolume *s;

    t->result.file_system = t->system;
    if (set->subvolume == 0) {
        const char *name = fs_normal_collection(set->collection);

        fs_subvolume_survey_wake(t);
        return fs_placement_change(t, name, t->counters, &t->system->placement);
    }
    int rc = fs_subvolume_find(t, set->subvolume, FS__STATE__ACTIVE, &s);

    if (rc == 0)
        rc = fs_placement_change(t, set->collection, s->counters, &s->row->placement);
    if (rc != 0)
        return rc;
    return fs_subvolume_respond(t, set->subvolume);
}

/* Grants stay until they fall silent, because a mount may still be writing under them. */
static int delete_rows(struct fs_txn *t, struct sweep_step *step)
{
    static const enum fs_row_type types[] = {FS_ROW_NEEDLE,         FS_ROW_EXTENT,        FS_ROW_INODE,
                                             FS_ROW_NAME,           FS_ROW_XATTR,         FS_ROW_LOCKS,
                                             FS_ROW_LOCK_INDEX,     FS_ROW_CLIENT,        FS_ROW_GARBAGE,
                                             FS_ROW_COUNTERS,       FS_ROW_KEY,           FS_ROW_QUEUE,
                                             FS_ROW_DEFERRED,       FS_ROW_SUBVOLUME,     FS_ROW_SUBVOLUME_COUNTERS,
                                             FS_ROW_SUBVOLUME_NAME, FS_ROW_SUBVOLUME_KEY, FS_ROW_REMOVAL,
                                             FS_ROW_UPLOAD,         FS_ROW_PART};
    struct row_key k;
    uint32_t budget = step->limit;
    int rc = 0;

    for (size_t i = 0; i < sizeof types / sizeof *types && rc == 0; i++)
        rc = fs_rows_delete(t, row_begin(&k, types[i]), 0, &budget);
    step->continues = rc == FS_UNFINISHED;
    if (rc != 0)
        return step->continues ? 0 : rc;
    t->system->state = FS__STATE__SWEPT;
    return fs_txn_save_system(t);
}

int fs_system_sweep(struct fs_txn *t, struct sweep_step *step)
{
    if (t->system != NULL && t->system->state == FS__STATE__SWEEPING)
        return delete_rows(t, step);
    if (t->system == NULL || t->system->state != FS__STATE__REMOVED)
        return 0;
    uint64_t wait_ms = fs_trash_wait_ms(t, step, t->system->removed_ms);
    bool is_last_resort = false;
    int rc = wait_ms != 0 ? fs_search_removal(t, step, NULL, &is_last_resort) : 0;

    step->continues = rc == FS_UNFINISHED;
    if (rc != 0)
        return step->continues ? 0 : rc;
    if (wait_ms != 0 && !is_last_resort) {
        step->wait_ms = min_u64(step->wait_ms, min_u64(wait_ms, clock_interval_ms(SWEEP_POLL_MS)));
        return 0;
    }
    step->continues = true;
    t->system->state = FS__STATE__SWEEPING;
    return fs_txn_save_system(t);
}
