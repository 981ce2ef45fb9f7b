/* Serves the requests of users for the trash and for snapshots.  The mount only says who the caller is, and the code of the holder
 * applies the permissions.  The calls name no client, so the mount learns of an undo as it does of another host's change, and what
 * a snapshot returns stays out of its caches. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/fs/base/snapshot_list.h"
#include "gateway/fs/base/task.h"
#include "gateway/fs/mount/needle_read.h"
#include "gateway/fs/mount/permissions.h"
#include "gateway/fs/store/store.h"
#include "gateway/journal/root_ops.h"
#include "needle/check.h"

#define SNAPSHOT_CACHE_BYTES (1u << 20) /* for the blocks of one call */
#define READING_CALLS_MAX    32u        /* each may have a snapshot open, and a part of a file in memory */
#define VALUE_BYTES_MAX      (2u << 20) /* of the files in one response */
#define PAUSE_MS             50u

struct user_call;
typedef void user_step(struct user_call *u, Fs__Result *result);

struct user_call {
    struct operation op;
    struct arena arena;
    Fs__UserRequest *request;
    Fs__Viewpoint viewpoint;
    Fs__Caller caller;
    uint32_t groups[MOUNT_GROUPS_MAX + 1];
    user_step *next;
    bool is_counted;

    uint64_t subvolume; /* in which the path is now, or 0 */
    Fs__Snapshot *snapshot;
    char task[FS_TASK_HEAD_MAX];
    /* Without a key, the mount opens the snapshot itself. */
    char journal[JOURNAL_NAME_MAX];
    struct root_read root;
    struct map_cache *cache;
    struct map *map;
    struct bytes map_request, map_response;
    int map_rc;

    Fs__Result *result; /* of the snapshot, which waits for the present permissions and for the bytes of files */
    struct file_layout **layouts;
    size_t layout_count;
    Fs__Layout hole;           /* that follows the bytes of a file */
    char *contents, *response; /* from the mount's pool */
    uint32_t response_bytes;
    struct assembly assembly;
};

static struct user_call *user_call_of(struct operation *op)
{
    return CONTAINER_OF(op, struct user_call, op);
}

static void release(struct operation *op)
{
    struct user_call *u = user_call_of(op);

    op->mount->user_reads -= u->is_counted;
    assembly_reset(&u->assembly);
    buffer_pool_put(&op->mount->buffers, u->contents, VALUE_BYTES_MAX);
    buffer_pool_put(&op->mount->buffers, u->response, u->response_bytes + 1);
    for (size_t i = 0; i < u->layout_count; i++)
        free(u->layouts[i]);
    root_read_cancel(&u->root);
    root_read_release(&u->root);
    map_free(u->map);
    map_cache_free(u->cache);
    arena_release(&u->arena);
}

/* The feed and the usage are about more than the user may know. */
static void respond(struct user_call *u, Fs__Result *result)
{
    result->feed = NULL;
    result->usage = NULL;
    result->subvolume_usage = NULL;
    result->layout = u->hole.start < u->hole.end ? &u->hole : NULL;
    result->n_way = 0;
    for (size_t i = 0; i < result->n_entries; i++)
        result->entries[i]->layout = NULL;
    u->response_bytes = (uint32_t)fs__result__get_packed_size(result);
    u->response = buffer_pool_get(&u->op.mount->buffers, u->response_bytes + 1);
    if (u->response != NULL)
        u->op.request->data = bytes_of(u->response, fs__result__pack(result, (uint8_t *)u->response));
    operation_end(&u->op, u->response != NULL ? 0 : ENOMEM);
}

/* ---- calls ---- */

static void send_call(struct operation *op)
{
    int rc = partition_start(op->mount->options.partitions, &op->call);

    op->sent_ms = mount_now_ms(op->mount);
    op->is_calling = rc == 0;
    if (rc != 0)
        operation_end(op, errno_of(rc));
}

static int errno_of_task(int rc)
{
    return rc == DFS_ENOTFOUND ? ENXIO : errno_of(rc);
}

static void take_response(struct user_call *u, int rc, struct bytes response)
{
    Fs__Result *result = rc == 0 ? arena_unpack(&u->arena, &fs__result__descriptor, response) : NULL;

    if (rc != 0)
        operation_end(&u->op, errno_of_task(rc));
    else if (result == NULL || result->error > EHWPOISON)
        operation_end(&u->op, EIO);
    else if (result->error == FS_LEASED && !u->op.request->is_abandoned)
        operation_pause(&u->op, result->wait_ms, send_call);
    else if (result->error == ENOSYS) /* after that error, the kernel would send no further xattr to the mount */
        operation_end(&u->op, EPROTONOSUPPORT);
    else if (result->error != 0)
        operation_end(&u->op, (int)result->error);
    else
        u->next(u, result);
}

static void on_response(struct partition_call *call, int rc, struct bytes response)
{
    struct user_call *u = user_call_of(CONTAINER_OF(call, struct operation, call));

    u->op.is_calling = false;
    take_response(u, rc, response);
}

/* It is empty if memory has run out. */
static struct bytes pack_call(struct user_call *u, Fs__Call *call)
{
    call->file_system = u->op.mount->options.file_system;
    call->time_s = u->op.time.tv_sec;
    call->time_ns = (uint32_t)u->op.time.tv_nsec;
    call->uses_leases = true;
    call->obeys_limit = u->op.mount->options.obeys_limit;
    call->user = operation_user(&u->op);
    return arena_pack(&u->arena, &call->base);
}

static void start_call(struct user_call *u, struct partition_call call, user_step *next)
{
    u->op.call = call;
    u->op.call.index = u->op.mount->options.partition;
    u->op.call.done = on_response;
    u->next = next;
    if (u->arena.failed)
        operation_end(&u->op, ENOMEM);
    else
        send_call(&u->op);
}

static void call_holder(struct user_call *u, Fs__Call *call, user_step *next)
{
    u->op.changes_files = fs_call_changes(call);
    start_call(u, (struct partition_call){.request = pack_call(u, call), .changes = u->op.changes_files}, next);
}

static void send_task(struct user_call *u, const Fs__Task *task, struct bytes data, user_step *next)
{
    struct bytes request = fs_task_encode(task, u->task, sizeof u->task);

    start_call(u, (struct partition_call){.kind = PARTITION_TASK, .request = request, .data = data}, next);
}

/* ---- reading a snapshot ---- */

/* One damaged file must not hide its directory, so that page goes without contents, and the command reads each file alone. */
static void end_reading(struct operation *op)
{
    struct user_call *u = user_call_of(op);

    for (size_t i = 0; u->assembly.rc != 0 && i < u->result->n_entries; i++) {
        u->result->entries[i]->has_content = false;
        u->result->value.len = 0;
    }
    if (u->assembly.rc != 0 && u->result->n_entries == 0)
        operation_end(op, u->assembly.rc == DFS_ENOTFOUND ? ENXIO : errno_of(u->assembly.rc));
    else
        respond(u, u->result);
}

static void on_assembled(struct assembly *a)
{
    operation_pause(&CONTAINER_OF(a, struct user_call, assembly)->op, 0, end_reading);
}

/* Appends a file from `offset` on to the value, as far as the layout and the buffer reach.  DFS_EPROTO, DFS_ENOMEM. */
static int append_content(struct user_call *u, const Fs__Layout *layout, uint64_t offset, uint64_t size)
{
    ProtobufCBinaryData *value = &u->result->value;
    int rc = file_layout_decode(layout, offset, &u->layouts[u->layout_count]);

    if (rc != 0)
        return rc;
    const struct file_layout *l = u->layouts[u->layout_count++];
    uint64_t end = min_u64(min_u64(l->end, size), offset + VALUE_BYTES_MAX - value->len);

    u->assembly.buffer = (char *)value->data + value->len;
    u->assembly.offset = offset;
    assembly_add(u->op.mount, &u->assembly, l, offset, end, NULL);
    value->len += end - offset;
    return 0;
}

/* Notes the hole that follows the next part of a file.  The response names it as a layout without extents, so that the command can
 * skip it.  The part itself keeps its zeros, so a command that ignores the layout needs no more calls than for a dense file. */
static int append_and_note_hole(struct user_call *u, const Fs__Layout *l, uint64_t offset, uint64_t size)
{
    uint64_t part_end = offset + VALUE_BYTES_MAX;
    size_t i = 0;

    while (i < l->n_extents && l->extents[i]->offset + l->extents[i]->length <= part_end)
        i++;
    u->hole =
        *FS_MESSAGE(Layout, layout, .start = part_end, .end = min_u64(size, i < l->n_extents ? l->extents[i]->offset : l->end));
    return append_content(u, l, offset, size);
}

static void read_contents(struct user_call *u)
{
    Fs__Result *result = u->result;
    uint64_t offset = u->request->browse->offset;

    u->contents = buffer_pool_get(&u->op.mount->buffers, VALUE_BYTES_MAX);
    u->layouts = arena_array(&u->arena, result->n_entries + 1, sizeof(struct file_layout *));
    u->assembly.done = on_assembled;
    result->value = (ProtobufCBinaryData){.data = (uint8_t *)u->contents};
    int rc = u->contents != NULL && u->layouts != NULL ? 0 : DFS_ENOMEM;

    if (rc == 0 && result->layout != NULL && result->n_inodes != 0 && offset < result->inodes[0]->size)
        rc = append_and_note_hole(u, result->layout, offset, result->inodes[0]->size);
    for (size_t i = 0; rc == 0 && i < result->n_entries; i++) {
        Fs__DirectoryEntry *e = result->entries[i];

        e->has_content =
            e->layout != NULL && e->inode != NULL && e->inode->size <= min_u64(e->layout->end, VALUE_BYTES_MAX - result->value.len);
        if (e->has_content)
            rc = append_content(u, e->layout, 0, e->inode->size);
    }
    if (rc != 0)
        operation_end(&u->op, errno_of(rc));
    else if (LIST_EMPTY(&u->assembly.pieces))
        end_reading(&u->op);
}

static void on_present_checked(struct user_call *u, Fs__Result *present)
{
    for (size_t i = 0; i < present->n_closed_files; i++)
        if (present->closed_files[i] < u->result->n_entries)
            u->result->entries[present->closed_files[i]]->layout = NULL;
    read_contents(u);
}

/* Only the snapshot knows which inodes had the names, so the holder is asked about those afterwards. */
static void on_browsed(struct user_call *u, Fs__Result *result)
{
    Fs__Browse *browse = u->request->browse;

    u->result = result;
    result->snapshots = &u->snapshot;
    result->n_snapshots = 1;
    if (result->n_way == 0) {
        read_contents(u);
        return;
    }
    browse->way = result->way;
    browse->n_way = result->n_way;
    browse->files = arena_array(&u->arena, result->n_entries + 1, sizeof(Fs__DirectoryEntry *));
    for (size_t i = 0; browse->wants_layout && i < result->n_entries; i++) {
        Fs__DirectoryEntry *file = arena_message(&u->arena, &fs__directory_entry__descriptor);

        if (u->arena.failed)
            break;
        file->name = result->entries[i]->name;
        file->id = result->entries[i]->id;
        browse->files[browse->n_files++] = file;
    }
    call_holder(u, FS_CALL(BROWSE, browse, browse), on_present_checked);
}

static int run_on_map(struct map_call *call, struct map_txn *t)
{
    struct user_call *u = user_call_of(CONTAINER_OF(call, struct operation, snapshot_call));

    return fs_store_serve_snapshot(t, NULL, u->snapshot->subvolume, u->map_request);
}

/* The end of the operation frees the map, which a callback of that map must not do. */
static void leave_map(struct operation *op)
{
    struct user_call *u = user_call_of(op);

    take_response(u, u->map_rc, u->map_response);
}

static void on_map_response(struct map_call *call, int rc, struct bytes response)
{
    struct user_call *u = user_call_of(CONTAINER_OF(call, struct operation, snapshot_call));

    if (rc == DFS_ESTALE) /* the map is being freed, and so is the operation */
        return;
    u->map_response = bytes_of(rc == 0 ? arena_text(&u->arena, response) : NULL, response.n);
    u->map_rc = u->arena.failed ? DFS_ENOMEM : rc;
    operation_pause(&u->op, 0, leave_map);
}

static void on_marked(struct pin_change *, int)
{
}

/* So that a plan does not remove the snapshot in the middle of a copy.  The call does not wait, and the next one repeats a request
 * that has failed. */
static void mark_use(struct mount *m, const struct root_read *root)
{
    if (m->use_mark.state != NULL || !plan_snapshot_needs_mark(&root->root, root->pin))
        return;
    m->use_mark = (struct pin_change){.journal_id = root->reg.id, .request.kind = JOURNAL_REQUEST_USE, .done = on_marked};
    snprintf(m->use_mark.request.name, sizeof m->use_mark.request.name, "%s", root->pin);
    (void)pin_change_start(m->options.journals, &m->use_mark);
}

static void on_manifest_read(struct root_read *root, int rc)
{
    struct user_call *u = root->arg;

    if (rc == 0 && journal_pins_find(&root->root.pins, root->pin)->tag != u->snapshot->tag)
        rc = DFS_ENOTFOUND;
    if (rc == 0 && u->request->browse->wants_layout)
        mark_use(u->op.mount, root);
    if (rc == 0)
        rc = map_cache_new(SNAPSHOT_CACHE_BYTES, &u->cache);
    if (rc == 0)
        rc = map_open_checkpoint(u->op.mount->options.journals, root->manifest, u->cache, &u->map);
    u->op.snapshot_call = (struct map_call){.run = run_on_map, .done = on_map_response};
    if (rc == 0)
        rc = map_start(u->map, &u->op.snapshot_call);
    if (rc != 0)
        operation_end(&u->op, errno_of_task(rc));
}

/* With a pin, it also reads the manifest of that. */
static void read_root(struct user_call *u, const char *pin, void (*done)(struct root_read *root, int rc))
{
    snprintf(u->journal, sizeof u->journal, FS_SERVICE "/%u", (unsigned)u->op.mount->options.partition);
    root_read_release(&u->root);
    u->root = (struct root_read){.name = u->journal, .wants_manifest = pin != NULL, .pin = pin, .arg = u, .done = done};
    int rc = u->arena.failed ? DFS_ENOMEM : root_read_start(u->op.mount->options.objects, &u->root);

    if (rc != 0)
        operation_end(&u->op, errno_of(rc));
}

/* The snapshot of a subvolume does not admit the root of the file system, so a path from there loses its first name. */
static void enter_subvolume(struct user_call *u)
{
    ProtobufCBinaryData *path = &u->request->browse->path;

    if (u->snapshot->subvolume == 0 || u->viewpoint.directory != FS_ROOT_ID || path->len == 0)
        return;
    const uint8_t *slash = memchr(path->data, '/', path->len);
    size_t skipped = slash != NULL ? (size_t)(slash + 1 - path->data) : path->len;

    u->viewpoint.directory = u->snapshot->subvolume;
    path->data += skipped;
    path->len -= skipped;
}

static void browse_snapshot(struct user_call *u)
{
    const struct mount_options *o = &u->op.mount->options;
    const Fs__Snapshot *s = u->snapshot;

    enter_subvolume(u);
    struct bytes call = pack_call(u, FS_CALL(BROWSE, browse, u->request->browse));

    if (o->has_key) {
        send_task(u,
                  FS_MESSAGE(Task, task, .kind = FS__TASK__KIND__SNAPSHOT_CALL, .snapshot = s->name, .snapshot_tag = s->tag,
                             .mounted_subvolume = o->mounted_subvolume, .obeys_limit = o->obeys_limit,
                             .only_looks = !u->request->browse->wants_layout),
                  call, on_browsed);
        return;
    }
    u->map_request = call;
    u->next = on_browsed;
    read_root(u, s->subvolume != 0 ? arena_printf(&u->arena, "%s%c%" PRIu64, s->name, PIN_SCOPE_MARK, s->subvolume) : s->name,
              on_manifest_read);
}

/* ---- finding a snapshot ---- */

/* Of two with the same name, that of the subvolume counts. */
static void on_snapshots(struct user_call *u, Fs__Result *result)
{
    if (u->request->snapshot[0] == '\0') {
        respond(u, result);
        return;
    }
    for (size_t i = 0; i < result->n_snapshots; i++) {
        Fs__Snapshot *s = result->snapshots[i];
        bool has_tag = u->request->snapshot_tag == 0 || u->request->snapshot_tag == s->tag;

        if (has_tag && strcmp(s->name, u->request->snapshot) == 0 && (u->snapshot == NULL || u->snapshot->subvolume == 0))
            u->snapshot = s;
    }
    if (u->snapshot != NULL)
        browse_snapshot(u);
    else
        operation_end(&u->op, ENXIO);
}

static void on_pins_read(struct root_read *root, int rc)
{
    struct user_call *u = root->arg;
    Fs__Result result = FS__RESULT__INIT;

    if (rc == 0)
        rc = fs_snapshot_list(&root->root.pins, u->subvolume, 0, &u->arena, &result);
    if (rc == 0)
        on_snapshots(u, &result);
    else
        operation_end(&u->op, errno_of(rc));
}

static void on_subvolume(struct user_call *u, Fs__Result *result)
{
    u->subvolume = result->n_subvolumes != 0 ? result->subvolumes[0]->id : 0;
    if (u->op.mount->options.has_key)
        send_task(u, FS_MESSAGE(Task, task, .kind = FS__TASK__KIND__LIST_SNAPSHOTS, .subvolume = u->subvolume), BYTES_NONE,
                  on_snapshots);
    else
        read_root(u, NULL, on_pins_read);
}

static void start_browsing(struct operation *op)
{
    struct user_call *u = user_call_of(op);

    if (op->request->is_abandoned) {
        operation_end(op, EINTR);
    } else if (op->mount->user_reads == READING_CALLS_MAX) {
        operation_pause(op, PAUSE_MS, start_browsing);
    } else {
        op->mount->user_reads++;
        u->is_counted = true;
        call_holder(u, FS_CALL(BROWSE, browse, u->request->browse), on_subvolume);
    }
}

/* ---- requests ---- */

static bool is_root(const struct mount *m, struct mount_request *r)
{
    return r->is_privileged || (r->uid == 0 && permissions_have_capability(m, r, CAP_DAC_OVERRIDE));
}

static Fs__Caller *describe_user(struct user_call *u)
{
    const struct mount *m = u->op.mount;
    struct mount_request *r = u->op.request;
    int count = m->options.callers != NULL && !r->is_squashed ? m->options.callers->list_groups(r->thread, u->groups) : 0;

    if (is_root(m, r))
        return NULL;
    u->caller = *FS_MESSAGE(Caller, caller, .uid = r->uid, .groups = u->groups);
    u->caller.may_have_other_groups = count < 0 || count > (int)MOUNT_GROUPS_MAX;
    u->caller.n_groups = count < 0 ? 0 : min_u64((uint64_t)count, MOUNT_GROUPS_MAX);
    u->groups[u->caller.n_groups++] = r->gid;
    return &u->caller;
}

static int check_request(const struct user_call *u, bool may_change)
{
    const Fs__UserRequest *request = u->request;

    if (u->op.mount->is_snapshot || u->op.request->uid == MOUNT_UID_UNKNOWN)
        return EOPNOTSUPP;
    if (request == NULL || (request->undo == NULL) == (request->browse == NULL) || strlen(request->snapshot) >= JOURNAL_NAME_MAX)
        return EINVAL;
    return request->undo != NULL && !request->undo->is_dry && !may_change ? EROFS : 0;
}

void mount_serve_user(struct mount *m, struct mount_request *r, uint64_t root, uint64_t directory, struct bytes request,
                      bool may_change)
{
    struct user_call *u = operation_new(m, r, sizeof *u);

    if (u == NULL)
        return;
    u->op.release = release;
    u->request = arena_unpack(&u->arena, &fs__user_request__descriptor, request);
    int error = check_request(u, may_change);

    if (error != 0) {
        operation_end(&u->op, error);
        return;
    }
    u->viewpoint = *FS_MESSAGE(Viewpoint, viewpoint, .directory = directory, .mount_root = root, .user = describe_user(u));
    if (u->request->undo != NULL) {
        u->request->undo->viewpoint = &u->viewpoint;
        call_holder(u, FS_CALL(USER_UNDO, user_undo, u->request->undo), respond);
    } else {
        u->request->browse->viewpoint = &u->viewpoint;
        u->request->browse->n_way = u->request->browse->n_files = 0;
        start_browsing(&u->op);
    }
}
