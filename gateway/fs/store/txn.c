/* Keeps the inodes and counters that a transaction has read, and writes those that it has changed. */
#include "gateway/fs/store/txn.h"

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/base/inode_acls.h"
#include "gateway/fs/store/lease_checks.h"
#include "gateway/fs/store/placement.h"
#include "gateway/fs/store/quotas.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "gateway/fs/store/xattr_rows.h"
#include "gateway/journal/pin_scope.h"
#include "gateway/journal/space.h"
#include "needle/check.h"
#include "net/client/excluded_servers.h"
#include "net/clock/possible_times.h"
#include "net/sys/clock.h"

#define REPORT_MS           2000u /* the report is brought up to date at most this often */
#define STEP_BYTES          (64u << 10)
#define UNWRITTEN_BYTES_MAX (128u << 10)
#define NODE_GROWTH_BYTES   (FS_NAME_MAX + 208u) /* by which a change can lengthen a row, with the row's key */

void fs_txn_init(struct fs_txn *t, struct fs_holder *holder, struct map_txn *map)
{
    struct possible_times times = clock_possible_times();

    *t = (struct fs_txn){.rows = {.map = map, .arena = &t->arena}, .holder = holder, .result = FS__RESULT__INIT};
    t->rows.now_ms = times.cluster_ns / NS_PER_MS;
    t->rows.date_ms = times.latest_ns / NS_PER_MS;
}

void fs_txn_restart(struct fs_txn *t)
{
    const struct arena arena = t->arena;
    const Fs__Call *call = t->call;
    const Fs__Key *key = t->key;

    map_discard(t->rows.map);
    fs_txn_init(t, t->holder, t->rows.map);
    t->arena = arena;
    t->call = call;
    t->key = key;
}

int fs_txn_defer(struct fs_txn *t, int rc)
{
    t->has_missed |= rc == DFS_EAGAIN;
    return rc == DFS_EAGAIN ? 0 : rc;
}

int fs_both(int first, int second)
{
    return first == 0 || second == DFS_EAGAIN ? second : first;
}

bool fs_txn_can_write(const struct fs_txn *t, size_t bytes)
{
    return map_room(t->rows.map) >= t->unwritten_bytes + bytes;
}

bool fs_txn_has_room_for(const struct fs_txn *t, size_t bytes)
{
    return t->unwritten_bytes < UNWRITTEN_BYTES_MAX && fs_txn_can_write(t, STEP_BYTES + bytes) && t->arena.total < ARENA_MAX / 4;
}

bool fs_txn_has_room(const struct fs_txn *t)
{
    return fs_txn_has_room_for(t, 0);
}

uint64_t fs_txn_version(struct fs_txn *t)
{
    if (t->version == 0)
        t->version = map_unique(t->rows.map);
    return t->version;
}

uint64_t fs_txn_born(const struct fs_txn *t, uint64_t scope, const Fs__NeedleRow *row)
{
    if (t->holder->map == NULL || !t->system->has_subvolumes)
        return row->born;
    return journal_scoped_born(map_journal(t->holder->map), scope, row->born);
}

int fs_txn_queue(struct fs_txn *t, uint64_t time_ms, const Fs__Garbage *garbage, uint64_t *number)
{
    struct row_key k;
    uint64_t unique = map_unique(t->rows.map);

    if (number != NULL)
        *number = unique;
    sweep_note_garbage(t->holder->sweep, FS_JOB_GARBAGE, time_ms);
    return txn_put(&t->rows, row_of_pair(&k, FS_ROW_GARBAGE, time_ms, unique), &garbage->base);
}

/* ---- the file system and its counters ---- */

int fs_txn_load_system(struct fs_txn *t)
{
    struct row_key k;
    struct bytes value;
    int rc = map_get(t->rows.map, row_begin(&k, FS_ROW_SYSTEM), &value);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    return fs_system_decode(&t->arena, value, &t->system);
}

int fs_txn_save_system(struct fs_txn *t)
{
    struct row_key k;

    sweep_wake(t->holder->sweep, FS_JOB_CLIENTS, 0);
    sweep_wake(t->holder->sweep, FS_JOB_SPACE, 0);
    return txn_put(&t->rows, row_begin(&k, FS_ROW_SYSTEM), &t->system->base);
}

int fs_txn_load_counters(struct fs_txn *t)
{
    struct row_key k;

    if (t->counters != NULL)
        return 0;
    int rc = txn_get(&t->rows, row_begin(&k, FS_ROW_COUNTERS), &fs__counters__descriptor, &t->counters);
    if (rc != 0)
        return rc;
    if (t->counters == NULL)
        t->counters = FS_NEW(t, counters);
    if (t->counters == NULL)
        return DFS_ENOMEM;
    fs_counters_adopt(t->counters);
    t->stored_counters = *t->counters;
    return 0;
}

int fs_open_files_load(struct fs_txn *t)
{
    if (t->has_open_files)
        return 0;
    int rc = fs_txn_load_counters(t);

    return rc != 0 ? rc : fs_open_files_scan(t);
}

bool fs_txn_has_system(const struct fs_txn *t)
{
    return t->system != NULL && (t->system->state == FS__STATE__ACTIVE || t->system->state == FS__STATE__REMOVED);
}

/* The quota of a subvolume, or less if that of the file system would be reached first. */
static uint64_t effective_quota(uint64_t used, uint64_t quota, uint64_t total, uint64_t total_quota)
{
    if (total_quota == 0)
        return quota;
    uint64_t reachable = max_u64(used + (total_quota - min_u64(total_quota, total)), 1);

    return quota != 0 ? min_u64(quota, reachable) : reachable;
}

Fs__Counters *fs_txn_export_counters(struct fs_txn *t, const Fs__Counters *c, uint64_t subvolume)
{
    struct fs_unnamed_usage unnamed = fs_unnamed_usage_of(&t->holder->unnamed, subvolume);
    Fs__Counters *copy = FS_NEW(t, counters);

    if (copy == NULL)
        return NULL;
    *copy = *c;
    copy->unnamed_bytes = unnamed.bytes;
    copy->unnamed_files = unnamed.files;
    return copy;
}

static void set_used(const struct fs_txn *t, const Fs__Counters *c, Fs__Usage *usage)
{
    struct fs_unnamed_usage unnamed = fs_unnamed_usage_of(&t->holder->unnamed, usage->subvolume);

    usage->bytes = c->bytes + unnamed.bytes;
    usage->files = c->files + unnamed.files;
}

static int respond_subvolume_usage(struct fs_txn *t)
{
    const Fs__Usage *total = t->result.usage;
    Fs__Usage *usage = FS_NEW(t, usage);
    struct fs_subvolume *s;

    if (usage == NULL)
        return DFS_ENOMEM;
    int rc = fs_subvolume_follow(t, t->subvolume, &s);
    if (rc != 0)
        return rc;
    *usage = *total;
    usage->subvolume = t->subvolume;
    set_used(t, s->counters, usage);
    if (s->row->placement != NULL)
        fs_txn_describe_room(t, fs_current_collection(t->system, s->row), usage);
    usage->quota_bytes = effective_quota(usage->bytes, s->row->quota_bytes, total->bytes, total->quota_bytes);
    usage->quota_files = effective_quota(usage->files, s->row->quota_files, total->files, total->quota_files);
    if (fs_confinement(t) != 0)
        t->result.usage = usage;
    else
        t->result.subvolume_usage = usage;
    return 0;
}

/* Gateways give up their trash by the room without the garbage.  So a clone cannot count on the garbage that the
 * vacuum leaves at the target, or on any once the vacuum has fallen behind, until it has had that released. */
static uint64_t lasting_garbage_bytes(struct collection_room room)
{
    uint64_t target_bytes = space_target_bytes((struct space_state){.capacity_bytes = room.capacity_bytes});
    struct space_state at_target = {.room_bytes = target_bytes, .capacity_bytes = room.capacity_bytes};
    double tolerated_bytes = space_waste_per_room(at_target, room.capacity_bytes) * (double)target_bytes;
    uint64_t garbage_bytes = room.usable_bytes - min_u64(room.room_bytes, room.usable_bytes);

    if (room.room_bytes < target_bytes)
        return garbage_bytes;
    return min_u64(garbage_bytes, (uint64_t)tolerated_bytes);
}

/* A clone leaves the trash of the volume servers, and the target below which gateways give up their own.  If volume
 * slots end before the disks do, it also leaves the clients' share of what those take. */
static uint64_t kept_bytes(struct collection_room room)
{
    uint64_t target_bytes = space_target_bytes((struct space_state){.capacity_bytes = room.capacity_bytes});
    uint64_t prompt_bytes = min_u64(room.room_bytes, room.usable_bytes);
    uint64_t trash_bytes = prompt_bytes - min_u64(room.free_bytes, prompt_bytes);

    if (room.usable_bytes >= room.room_bytes)
        return trash_bytes + target_bytes + lasting_garbage_bytes(room);
    uint64_t unslotted_bytes = room.room_bytes - room.usable_bytes;
    uint64_t clients_bytes = space_target_bytes((struct space_state){.capacity_bytes = room.usable_bytes});

    return trash_bytes + max_u64(clients_bytes, target_bytes - min_u64(target_bytes, unslotted_bytes));
}

void fs_txn_describe_room(const struct fs_txn *t, const char *collection, Fs__Usage *usage)
{
    const struct fs_collection *c = fs_collection_get(t, collection);

    usage->collection = (char *)collection;
    usage->expects_room = fs_space_is_expected(t, c);
    usage->deferrable_bytes = fs_space_deferrable_bytes(t, c);
    usage->is_full = fs_space_is_full(t, c) && !usage->expects_room;
    usage->room_bytes = UINT64_MAX;
    if (t->holder->map == NULL)
        return;
    struct collection_room room = journal_room_in(map_journal(t->holder->map), collection);

    usage->room_bytes = room.usable_bytes;
    usage->kept_bytes = kept_bytes(room);
    usage->garbage_bytes = lasting_garbage_bytes(room);
}

int fs_txn_respond_usage(struct fs_txn *t)
{
    Fs__Usage *usage = FS_NEW(t, usage);

    if (usage == NULL)
        return DFS_ENOMEM;
    int rc = fs_txn_load_counters(t);
    if (rc != 0)
        return rc;
    t->result.usage = usage;
    set_used(t, t->counters, usage);
    usage->quota_bytes = t->system != NULL ? t->system->quota_bytes : 0;
    usage->quota_files = t->system != NULL ? t->system->quota_files : 0;
    usage->id_recall = excluded_servers_last_recall();
    fs_txn_describe_room(t, fs_current_collection(t->system, NULL), usage);
    if (t->subvolume == 0)
        return 0;
    return respond_subvolume_usage(t);
}

/* Only buckets and the mounts of keys are stopped, and not for the trash that removed subvolumes are.  EDQUOT. */
static int limit_trash(struct fs_txn *t, const struct fs_account *account)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes key, value;

    if (!fs_account_overruns_trash(t, account))
        return 0;
    bool is_stopped = t->key != NULL || fs_txn_is_for_bucket(t);
    int rc = 0;

    if (is_stopped)
        rc = txn_scan(&t->rows, row_begin(&k, FS_ROW_REMOVAL), &cursor);
    if (is_stopped && rc == 0)
        rc = map_next(cursor, &key, &value);
    if (rc == 0)
        t->result.awaits_room = false;
    return rc == DFS_ENOTFOUND ? EDQUOT : rc;
}

static int save_counters(struct fs_txn *t)
{
    const Fs__Counters *now = t->counters, *before = &t->stored_counters;
    struct fs_account account = {.before = before, .now = t->counters};
    struct row_key k;
    int rc = fs_subvolumes_save(t);

    if (rc != 0)
        return rc;
    fs_counters_seal(t->counters);
    if (!fs_account_has_changed(&account) && now->keys == before->keys && now->subvolumes == before->subvolumes &&
        now->full_subvolumes == before->full_subvolumes && now->clients == before->clients &&
        now->last_number == before->last_number && now->deferred_bytes == before->deferred_bytes)
        return 0;
    account.quota_bytes = t->system->quota_bytes;
    account.quota_files = t->system->quota_files;
    rc = fs_account_check(t, &account);
    if (rc == 0)
        rc = limit_trash(t, &account);
    if (rc != 0)
        return rc;
    sweep_wake(t->holder->sweep, FS_JOB_CLIENTS, REPORT_MS);
    return txn_put(&t->rows, row_begin(&k, FS_ROW_COUNTERS), &now->base);
}

/* ---- inodes ---- */

static struct fs_node **bucket_of(struct fs_txn *t, uint64_t id)
{
    return &t->buckets[fs_inode_number(id) % FS_NODE_BUCKETS];
}

static int add_node(struct fs_txn *t, uint64_t id, Fs__InodeRow *row, struct fs_node **out)
{
    struct fs_node *n = arena_alloc(&t->arena, sizeof *n);

    if (n == NULL)
        return DFS_ENOMEM;
    *n = (struct fs_node){.id = id, .row = row, .inode = row->inode, .next_in_bucket = *bucket_of(t, id)};
    n->stored_version = n->inode->version;
    n->stored_live_bytes = n->inode->live_bytes;
    n->stored_cost = fs_inode_cost(row);
    n->stored_links = n->inode->links;
    n->stored_mode = n->inode->mode;
    n->stored_uid = n->inode->uid;
    n->stored_gid = n->inode->gid;
    n->stored_directory = row->directory;
    n->stored_size = n->inode->size;
    n->stored_content = row->content;
    n->stored_writer = row->writer;
    n->stored_writer_since = row->writer_since;
    n->stored_data_version = row->data_version_as_of == n->inode->version ? row->data_version : n->inode->version;
    *bucket_of(t, id) = n;
    t->node_count++;
    *out = n;
    return 0;
}

static int read_node(struct fs_txn *t, uint64_t id, struct fs_node **out)
{
    struct row_key k;
    struct bytes value;
    Fs__InodeRow *row;

    for (*out = *bucket_of(t, id); *out != NULL; *out = (*out)->next_in_bucket)
        if ((*out)->id == id)
            return (*out)->is_removed ? ESTALE : 0;
    int rc = map_get(t->rows.map, row_of_number(&k, FS_ROW_INODE, id), &value);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? ESTALE : rc;
    rc = fs_inode_decode(&t->arena, value, &row);
    if (rc != 0)
        return rc;
    rc = add_node(t, id, row, out);
    if (rc != 0)
        return rc;
    (*out)->stored_bytes = (uint32_t)value.n;
    return 0;
}

static int check_subvolume(struct fs_txn *t, const struct fs_node *n)
{
    uint64_t id = n->inode->subvolume;
    struct fs_subvolume *s;

    if (fs_confinement(t) != 0 && id != fs_confinement(t))
        return ESTALE;
    if (id == 0 || (t->client == 0 && t->key == NULL))
        return 0;
    int rc = fs_subvolume_load(t, id, &s);
    if (rc != 0)
        return rc == ENOENT ? DFS_ECORRUPT : rc;
    t->subvolume = id;
    return s->row->state == FS__STATE__ACTIVE ? 0 : ESTALE;
}

int fs_node_admit(struct fs_txn *t, const struct fs_node *n)
{
    int rc = check_subvolume(t, n);

    if (rc != 0)
        return rc;
    return fs_leases_admit_inode(t, n);
}

int fs_node_load(struct fs_txn *t, uint64_t id, struct fs_node **out)
{
    int rc = read_node(t, id, out);

    if (rc != 0)
        return rc;
    return fs_node_admit(t, *out);
}

int fs_node_follow(struct fs_txn *t, uint64_t id, struct fs_node **out)
{
    int rc = read_node(t, id, out);

    return rc == ESTALE ? DFS_ECORRUPT : rc;
}

int fs_node_create(struct fs_txn *t, uint64_t id, uint32_t mode, struct fs_node **out)
{
    Fs__InodeRow *row = FS_NEW(t, inode_row);
    Fs__Inode *inode = FS_NEW(t, inode);

    if (row == NULL || inode == NULL)
        return DFS_ENOMEM;
    row->inode = inode;
    int rc = add_node(t, id, row, out);
    if (rc != 0)
        return rc;
    inode->mode = mode;
    inode->size = S_ISDIR(mode) ? FS_BLOCK_BYTES : 0;
    inode->atime_s = t->call->time_s;
    inode->atime_ns = t->call->time_ns;
    inode->mtime_s = t->call->time_s;
    inode->mtime_ns = t->call->time_ns;
    (*out)->is_new = true;
    fs_node_change(t, *out);
    return 0;
}

void fs_node_save(struct fs_txn *t, struct fs_node *n)
{
    if (n->is_changed)
        return;
    n->is_changed = true;
    if (t->last_changed != NULL)
        t->last_changed->next_changed = n;
    else
        t->first_changed = n;
    t->last_changed = n;
    t->unwritten_bytes += n->is_removed ? ROW_HEAD_BYTES + MAP_WRITE_OVERHEAD : n->stored_bytes + NODE_GROWTH_BYTES;
}

/* So a buffered change can tell the later versions of its own client from those of others. */
static void note_writer(const struct fs_txn *t, struct fs_node *n)
{
    bool buffers = t->client != 0 && t->client_row->buffers;
    uint64_t writer = buffers ? t->client : 0;

    if (n->row->writer == writer)
        return;
    n->row->writer = writer;
    n->row->writer_since = buffers ? n->inode->version : 0;
}

/* An undo or a restore brings back the keys that a bucket has had, and no others.  Only a restore or a clone ignores quotas. */
static bool keeps_directories_implicit(const struct fs_txn *t)
{
    if (t->call == NULL || fs_txn_is_for_bucket(t) || fs_call_is_undo(t->call))
        return true;
    return t->call->client == 0 && t->call->ignores_quotas;
}

/* An S3 ACL of release 0.7.0 keeps the version and the ctime that are about to change; see older_acls.h.  The caller may have
 * counted a new link already.  fs_txn_finish() notices a lack of memory. */
static void date_untied_acl(struct fs_txn *t, struct fs_node *n)
{
    if (n->row->info.len == 0 || n->inode->version != n->stored_version)
        return;
    Fs__Inode inode = *n->inode;
    Fs__InodeRow stored = *n->row;
    struct inode_acls acls;

    inode.links = n->stored_links;
    stored.inode = &inode;
    if (inode_acls_read(&t->arena, &stored, &acls) == 0 && acls.is_as_released)
        (void)inode_acls_write(&t->arena, &acls, n->row->info, &n->row->info);
}

void fs_node_change(struct fs_txn *t, struct fs_node *n)
{
    bool is_implicit = fs_node_is_implicit(n) && keeps_directories_implicit(t);

    fs_node_save(t, n);
    note_writer(t, n);
    date_untied_acl(t, n);
    n->inode->version = fs_txn_version(t);
    n->row->implicit_version = is_implicit ? n->inode->version : 0;
    if (t->call != NULL) {
        n->inode->ctime_s = t->call->time_s;
        n->inode->ctime_ns = t->call->time_ns;
    }
}

void fs_node_remove(struct fs_txn *t, struct fs_node *n)
{
    CHECK(!n->is_removed && n->inode->links == 0);
    n->is_removed = true;
    fs_node_change(t, n);
}

/* Only a regular file has pages that are worth keeping. */
static bool has_same_data(const struct fs_node *n)
{
    if (n->inode->version == n->stored_version)
        return true;
    if (!S_ISREG(n->inode->mode) || n->is_new || n->is_removed || n->has_changed_data)
        return false;
    return n->inode->size == n->stored_size && n->row->content == n->stored_content;
}

static uint64_t data_version_of(const struct fs_node *n)
{
    return has_same_data(n) ? n->stored_data_version : n->inode->version;
}

/* Most rows need neither field. */
static void store_data_version(const struct fs_node *n)
{
    bool differs = data_version_of(n) != n->inode->version;

    n->row->data_version = differs ? data_version_of(n) : 0;
    n->row->data_version_as_of = differs ? n->inode->version : 0;
}

/* A download of an S3 bucket goes on for as long as its file only grows. */
static void store_overwritten_version(const struct fs_txn *t, const struct fs_node *n)
{
    if (!S_ISREG(n->inode->mode) || n->stored_size == 0 || has_same_data(n) || !t->system->has_buckets)
        return;
    if (n->has_overwritten || n->row->content != n->stored_content || n->inode->size < n->stored_size)
        n->row->overwritten_version = n->inode->version;
}

/* A restore or a clone writes the xattrs of a new file before its content and its parts. */
static bool is_copying(const struct fs_txn *t)
{
    if (t->call == NULL || t->client != 0)
        return false;
    return t->call->op_case == FS__CALL__OP_COMMIT || t->call->op_case == FS__CALL__OP_RESIZE ||
           t->call->op_case == FS__CALL__OP_SET_XATTR;
}

/* The inode has its new version already, so only the row and its counts are left to change. */
static int remove_headers(struct fs_txn *t, const struct fs_node *n)
{
    struct fs_xattr_row x;
    int rc = fs_xattr_row_read(t->rows.map, n->id, n->row, BYTES_LIT(FS_S3_HEADERS_XATTR), &x);

    if (rc != 0 || !x.exists)
        return rc;
    return fs_xattr_row_store(t->rows.map, n->row, &x, NULL);
}

/* What S3 has said about a file does not hold for another content.  Clients would trust an old checksum or mtime in its headers. */
static int drop_info(struct fs_txn *t, struct fs_node *n)
{
    if (!S_ISREG(n->inode->mode) || n->is_new || n->is_removed || has_same_data(n) || !t->system->has_buckets)
        return 0;
    if (INJECTED(FS_BUG_KEEPS_INFO))
        return 0;
    n->row->info = (ProtobufCBinaryData){0};
    return is_copying(t) ? 0 : remove_headers(t, n);
}

Fs__Inode *fs_node_describe(struct fs_txn *t, const struct fs_node *n)
{
    Fs__Inode *inode = arena_alloc(&t->arena, sizeof *inode);

    if (inode == NULL)
        return NULL;
    *inode = *n->inode;
    inode->id = n->id;
    inode->previous_version = fs_call_changes(t->call) ? n->stored_version : 0;
    if (S_ISREG(inode->mode)) {
        inode->data_version = data_version_of(n);
        inode->previous_data_version = fs_call_changes(t->call) ? n->stored_data_version : 0;
    }
    inode->parent = S_ISDIR(inode->mode) ? n->row->directory : 0;
    if (n->id == fs_confinement(t))
        inode->parent = n->id;
    else if (t->call->uses_directory_leases)
        inode->home = n->row->directory;
    return inode;
}

Fs__Inode *fs_node_export(struct fs_txn *t, const struct fs_node *n)
{
    Fs__Inode *inode = fs_node_describe(t, n);

    if (inode != NULL)
        inode->lease_ms = fs_lease_grant_inode(t, n);
    return inode;
}

int fs_node_respond(struct fs_txn *t, const struct fs_node *n)
{
    Fs__Inode *inode = fs_node_export(t, n);

    if (inode == NULL)
        return DFS_ENOMEM;
    return txn_append(&t->rows, &t->result.inodes, &t->result.n_inodes, inode);
}

int fs_txn_respond_changed(struct fs_txn *t)
{
    int rc = 0;

    for (const struct fs_node *n = t->first_changed; n != NULL && rc == 0; n = n->next_changed)
        rc = fs_node_respond(t, n);
    return rc;
}

/* ---- the end ---- */

/* `times` is 1, or UINT64_MAX in order to subtract. */
static void count(Fs__Counters *c, uint32_t links, uint64_t live_bytes, uint64_t times)
{
    if (links != 0) {
        c->files += times;
        c->bytes += times * live_bytes;
    } else {
        c->trash_files += times;
        c->trash_bytes += times * live_bytes;
    }
}

static void count_change(Fs__Counters *c, const struct fs_node *n)
{
    if (!n->is_new)
        count(c, n->stored_links, n->stored_live_bytes, UINT64_MAX);
    if (!n->is_removed)
        count(c, n->inode->links, n->inode->live_bytes, 1);
}

Fs__Counters fs_txn_count_subvolume(const struct fs_txn *t, const struct fs_subvolume *s)
{
    Fs__Counters c = *s->counters;

    for (const struct fs_node *n = t->first_changed; n != NULL; n = n->next_changed)
        if (n->inode->subvolume == s->row->id && !fs_is_subvolume_root(n))
            count_change(&c, n);
    return c;
}

static void count_metadata(Fs__Counters *c, uint32_t links, int64_t bytes)
{
    if (links != 0)
        c->metadata_bytes += bytes;
    else
        c->trash_metadata_bytes += bytes;
}

/* `root` is that of the counters' owner.  It is no file of its own, but has metadata. */
static void count_node(Fs__Counters *c, const struct fs_node *n, uint64_t root)
{
    if (n->id != root)
        count_change(c, n);
    if (!n->is_new)
        count_metadata(c, n->stored_links, -(int64_t)n->stored_cost);
    if (!n->is_removed)
        count_metadata(c, n->inode->links, (int64_t)fs_inode_cost(n->row));
}

static int write_node(struct fs_txn *t, struct fs_node *n)
{
    struct row_key k;
    struct bytes key = row_of_number(&k, FS_ROW_INODE, n->id);
    int rc = fs_txn_load_counters(t);

    if (rc == 0)
        rc = drop_info(t, n);
    if (rc != 0)
        return rc;
    count_node(t->counters, n, FS_ROOT_ID);
    if (n->inode->subvolume != 0) {
        struct fs_subvolume *s;

        rc = fs_subvolume_follow(t, n->inode->subvolume, &s);
        if (rc != 0)
            return rc;
        count_node(s->counters, n, s->row->id);
    }
    store_data_version(n);
    store_overwritten_version(t, n);
    if (!n->is_removed)
        return txn_put(&t->rows, key, &n->row->base);
    map_delete(t->rows.map, key);
    return 0;
}

/* A call that frees space changes only one subvolume. */
static void account_space(const struct fs_txn *t)
{
    const Fs__Subvolume *row = fs_placement_peek(t, 0);

    FS_COLLECTIONS_EACH (t->holder, c) {
        if (t->dead_bytes + t->emptied_bytes == 0 || !fs_placement_uses(t, row, c->name))
            continue;
        c->dead_bytes += t->dead_bytes;
        c->dead_bytes -= min_u64(c->dead_bytes, t->emptied_bytes);
    }
    fs_space_expect(t, row, max_u64(t->dead_bytes, t->emptied_bytes));
    if (t->counters != NULL && t->counters->trash_bytes > t->stored_counters.trash_bytes)
        fs_space_expect(t, row, t->counters->trash_bytes - t->stored_counters.trash_bytes);
}

static void update_unnamed(const struct fs_txn *t)
{
    for (const struct fs_node *n = t->first_changed; n != NULL; n = n->next_changed) {
        if (fs_node_is_in_trash(n))
            fs_unnamed_resize(&t->holder->unnamed, n->id, n->inode->live_bytes);
        else
            fs_unnamed_forget(&t->holder->unnamed, n->id);
    }
}

int fs_txn_finish(struct fs_txn *t, int rc)
{
    if (t->has_missed)
        return DFS_EAGAIN;
    if (rc == 0 && t->arena.failed)
        return DFS_ENOMEM;
    for (struct fs_node *n = t->first_changed; n != NULL && rc == 0; n = n->next_changed)
        rc = write_node(t, n);
    if (rc == 0 && t->counters != NULL)
        rc = save_counters(t);
    if (rc == 0 && t->counters != NULL && t->call != NULL && fs_call_changes(t->call))
        rc = fs_leases_admit_change(t);
    if (rc != 0)
        return rc;
    for (const struct fs_node *n = t->first_changed; n != NULL; n = n->next_changed)
        if (!n->is_new && n->inode->version != n->stored_version) /* no mount has cached a new inode */
            fs_feed_add(&t->holder->feed, n->id, n->inode->subvolume, t->client, n->has_lost_name, has_same_data(n));
    account_space(t);
    update_unnamed(t);
    t->holder->reserve_bytes = map_is_full(t->rows.map) ? t->holder->reserve_bytes + t->reserve_bytes : 0;
    return 0;
}
