/* The holder of a file system on memory_map.h: sends calls to it, runs its jobs, and checks the invariants of its rows.  The clock
 * stands still unless a test moves it.  Only one file of a program may include this. */
#ifndef DFS_TESTS_SUPPORT_FS_STORE_RIG_H
#define DFS_TESTS_SUPPORT_FS_STORE_RIG_H

#include "gateway/fs/base/acl.h"
#include "gateway/fs/store/clients.h"
#include "gateway/fs/store/holder.h"
#include "gateway/service/grants.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"
#include "net/version.h"
#include "tests/support/memory_map.h"

#define RIG_HOUR_MS UINT64_C(3600000)
#define RIG_DAY_MS  (24 * RIG_HOUR_MS)
#define RIG_SYSTEM  5u /* the id of the file system, which is in partition 1 */
#define RIG_VOLUME  7u
#define RIG_COOKIE  0xc00c1eu

static struct fs_rig {
    struct fs_store store;
    struct fs_holder holder;
    struct arena arena; /* has all messages; a test releases it when it needs none of them */
    uint64_t now_ms;
    uint64_t system, client, feed_id, feed_position; /* of the calls */
    uint64_t key;                                    /* with which they are sent, or 0 */
    uint64_t grant, next_key, end_key;               /* needles have the keys 0, 1, 2 and so on */
    struct fs_report report;
} rig;

/* The rig's holder has no map. */
struct journal *map_journal(const struct map *)
{
    abort();
}

static inline void *rig_alloc(size_t count, size_t size)
{
    void *p = arena_array(&rig.arena, count, size);

    CHECK(p != NULL);
    return p;
}

#define RIG_NEW(type) arena_message(&rig.arena, &fs__##type##__descriptor)

static inline ProtobufCBinaryData rig_text(const char *text)
{
    return fs_binary(bytes_str(text));
}

/* ---- calls ---- */

static inline int rig_serve(void *request, struct map_txn *t)
{
    if (rig.key != 0)
        return fs_store_service.serve_key(&rig.holder, t, rig.key, *(struct bytes *)request);
    return fs_store_service.serve(&rig.holder, t, *(struct bytes *)request);
}

/* Returns the transaction's code, and if that is 0 the result.  A rejection must have changed nothing. */
static inline int rig_send(int (*serve)(void *request, struct map_txn *t), struct bytes request, Fs__Result **out)
{
    size_t retired = memory_map.retired_count;
    int rc = memory_map_run(serve, &request);

    if (rc == 0) {
        *out = arena_unpack(&rig.arena, &fs__result__descriptor, bytes_of(memory_map.response, memory_map.response_bytes));
        CHECK(*out != NULL && ((*out)->error == 0 || (memory_map.writes == 0 && memory_map.retired_count == retired)));
    }
    return rc;
}

static inline struct bytes rig_encode(Fs__Call *call)
{
    call->file_system = rig.system;
    call->client = rig.client;
    if (call->release == NULL)
        call->release = (char *)DFS_VERSION;
    call->time_s = (int64_t)(rig.now_ms / 1000);
    call->time_ns = (uint32_t)(rig.now_ms % 1000 * NS_PER_MS);
    call->feed_id = rig.feed_id;
    call->feed_position = rig.feed_position;
    return arena_pack(&rig.arena, &call->base);
}

static inline Fs__Result *rig_call(Fs__Call *call)
{
    Fs__Result *result = NULL;

    CHECK(rig_send(rig_serve, rig_encode(call), &result) == 0);
    CHECK(memory_map.writes == 0 || fs_call_changes(call));
    return result;
}

/* RIG_CALL(GET_INODE, GetInode, get_inode, .inode = id) */
#define RIG_CALL(CASE, Type, type, ...) rig_call(FS_CALL(CASE, type, FS_MESSAGE(Type, type, __VA_ARGS__)))

static inline Fs__Entry *rig_entry(uint64_t generation)
{
    Fs__Entry *entry = RIG_NEW(entry);

    *entry = *FS_MESSAGE(Entry, entry, .name = (char *)"home", .id = rig.system, .partition = 1, .generation = generation);
    return entry;
}

static inline uint64_t rig_register(bool is_read_only)
{
    Fs__Register *r = FS_MESSAGE(Register, register, .host = (char *)"host", .is_read_only = is_read_only, .enforces_acls = true);

    return rig_call(FS_CALL(REGISTER_CLIENT, register_client, r))->client;
}

/* Adds a key, and makes the further calls with it, as a new client. */
static inline void rig_use_new_key(bool is_read_only)
{
    rig.key = rig.client = 0;
    rig.key = RIG_CALL(ADD_KEY, AddKey, add_key, .is_read_only = is_read_only)->keys[0]->id;
    rig.client = rig_register(false);
}

static inline Fs__Result *rig_create(uint64_t directory, const char *name, uint32_t mode)
{
    return RIG_CALL(CREATE, Create, create, .directory = directory, .name = rig_text(name), .mode = mode);
}

/* Returns the id. */
static inline uint64_t rig_make(uint64_t directory, const char *name, uint32_t type)
{
    const Fs__Result *r = rig_create(directory, name, type | 0644);

    CHECK(r->error == 0);
    return r->inodes[0]->id;
}

static inline Fs__Result *rig_unlink(uint64_t directory, const char *name, bool is_directory)
{
    return RIG_CALL(UNLINK, Unlink, unlink, .directory = directory, .name = rig_text(name), .is_directory = is_directory);
}

static inline Fs__Result *rig_rename(uint64_t directory, const char *name, uint64_t new_directory, const char *new_name)
{
    return RIG_CALL(RENAME, Rename, rename, .directory = directory, .name = rig_text(name), .new_directory = new_directory,
                    .new_name = rig_text(new_name));
}

static inline Fs__Result *rig_lookup(uint64_t directory, const char *name)
{
    return RIG_CALL(LOOKUP, Lookup, lookup, .directory = directory, .name = rig_text(name));
}

/* NULL: ESTALE. */
static inline Fs__Inode *rig_inode(uint64_t id)
{
    const Fs__Result *r = RIG_CALL(GET_INODE, GetInode, get_inode, .inode = id);

    CHECK(r->error == 0 || r->error == ESTALE);
    return r->error == 0 ? r->inodes[0] : NULL;
}

/* A needle under an id that is granted and unused. */
static inline Fs__Needle *rig_needle(uint32_t size)
{
    Fs__Needle *needle = RIG_NEW(needle);

    if (rig.next_key == rig.end_key) {
        Grants__Grant grant = GRANTS__GRANT__INIT;
        Grants__OpenGrant open = GRANTS__OPEN_GRANT__INIT;

        grant.volume = RIG_VOLUME;
        grant.cookie = RIG_COOKIE;
        grant.first_key = rig.next_key;
        grant.count = GRANT_IDS_MAX;
        open.grant = &grant;
        CHECK((rig.grant = rig_call(FS_CALL(OPEN_GRANT, open_grant, &open))->grant) != 0);
        rig.end_key += GRANT_IDS_MAX;
    }
    *needle = *FS_MESSAGE(Needle, needle, .volume = RIG_VOLUME, .key = rig.next_key++, .cookie = RIG_COOKIE, .size = size,
                          .grant = rig.grant);
    return needle;
}

/* Commits `count` extents of one new needle, which are `stride` apart. */
static inline Fs__Result *rig_write(uint64_t id, uint64_t offset, uint32_t length, uint32_t count, uint64_t stride)
{
    Fs__Needle *needle = rig_needle(length * count);
    Fs__Extent **extents = rig_alloc(count, sizeof(Fs__Extent *));

    for (uint32_t i = 0; i < count; i++)
        *(extents[i] = RIG_NEW(extent)) =
            *FS_MESSAGE(Extent, extent, .offset = offset + i * stride, .length = length, .needle = 1, .needle_offset = i * length);
    return RIG_CALL(COMMIT, Commit, commit, .inode = id, .n_needles = 1, .needles = &needle, .n_extents = count,
                    .extents = extents);
}

/* Repeats an Undo or a Purge until it ends.  The result has the changes of all calls. */
static inline Fs__Result *rig_repeat(Fs__Call *call, Fs__Position **position)
{
    struct txn t = {.arena = &rig.arena};
    Fs__Result *all = RIG_NEW(result);

    do {
        const Fs__Result *r = rig_call(call);

        CHECK(memory_map.response_bytes < (32u << 10));
        for (size_t i = 0; i < r->n_changes; i++)
            CHECK(txn_append(&t, &all->changes, &all->n_changes, r->changes[i]) == 0);
        all->error = r->error;
        all->is_undone = r->is_undone;
        all->undone_run = r->undone_run;
        *position = r->position;
        rig.now_ms += r->has_more ? FS_CENSUS_MS : 0;
    } while (*position != NULL);
    return all;
}

static inline Fs__Result *rig_undo(const char *path, uint64_t since_ms, bool is_dry)
{
    Fs__Undo *undo = FS_MESSAGE(Undo, undo, .path = rig_text(path), .since_ms = since_ms, .is_dry = is_dry, .overwrites = true);

    return rig_repeat(FS_CALL(UNDO, undo, undo), &undo->position);
}

static inline Fs__Result *rig_undo_removals(const char *path, uint64_t since_ms)
{
    Fs__Undo *undo = FS_MESSAGE(Undo, undo, .path = rig_text(path), .since_ms = since_ms);

    return rig_repeat(FS_CALL(UNDO, undo, undo), &undo->position);
}

static inline Fs__Result *rig_purge(const char *path, bool is_dry)
{
    Fs__Purge *purge = FS_MESSAGE(Purge, purge, .path = rig_text(path), .is_dry = is_dry);

    return rig_repeat(FS_CALL(PURGE, purge, purge), &purge->position);
}

/* ---- jobs ---- */

struct rig_step {
    enum fs_job job;
    struct sweep_step before, after;
};

static inline int rig_run_step(void *arg, struct map_txn *t)
{
    struct rig_step *s = arg;

    s->after = s->before;
    s->after.continues = false;
    if (s->job == FS_JOB_CLIENTS)
        rig.report = (struct fs_report){0};
    return fs_holder_step(&rig.holder, s->job, t, &s->after);
}

/* Makes one pass, and returns the number of its steps. */
static inline uint32_t rig_pass(enum fs_job job)
{
    struct rig_step s = {job, .after = {.limit = 512, .wait_ms = SWEEP_NEVER, .sums = &rig.report}};
    uint32_t steps = 0;

    do {
        s.before = s.after;
        CHECK(memory_map_run(rig_run_step, &s) == 0 && ++steps < 10000);
    } while (s.after.continues);
    return steps;
}

/* The second pass takes what the first has queued. */
static inline void rig_sweep(void)
{
    rig_pass(FS_JOB_GARBAGE);
    rig_pass(FS_JOB_GARBAGE);
}

/* Closes the grants, which must be silent by now. */
static inline void rig_close_grants(void)
{
    rig_pass(FS_JOB_GRANTS);
    rig.next_key = rig.end_key;
}

/* ---- starting and stopping ---- */

static inline uint64_t rig_clock_ns(void *)
{
    return rig.now_ms * NS_PER_MS;
}

/* An empty partition. */
static inline void rig_start_partition(uint32_t index)
{
    static const struct clock_ops clock = {.wall_ns = rig_clock_ns, .mono_ns = rig_clock_ns};

    CHECK(rand_init() == 0);
    rig = (struct fs_rig){.store.undo_days = 1, .now_ms = 20000 * RIG_DAY_MS, .system = RIG_SYSTEM};
    clock_set_ops(&clock);
    CHECK(fs_holder_init(&rig.holder, &rig.store, index) == 0);
}

/* An empty file system with one client. */
static inline void rig_start(void)
{
    rig_start_partition(1);
    CHECK(RIG_CALL(CREATE_FILE_SYSTEM, CreateFileSystem, create_file_system, .entry = rig_entry(0), .uid = 11, .gid = 12)->error ==
          0);
    rig.client = rig_register(false);
}

static inline void rig_take_over(void)
{
    fs_holder_release(&rig.holder);
    CHECK(fs_holder_init(&rig.holder, &rig.store, 1) == 0);
}

static inline void rig_stop(void)
{
    fs_holder_release(&rig.holder);
    clock_set_ops(NULL);
    arena_release(&rig.arena);
    memory_map_clear();
}

/* ---- the invariants of DESIGN.md ---- */

struct rig_rows {
    struct memory_row **first, **end;
};

#define ROWS_EACH(row, rows) for (struct memory_row **row = (rows).first; row < (rows).end; row++)

static inline struct rig_rows rig_rows_at(struct bytes prefix)
{
    struct row_key after;

    return (struct rig_rows){memory_map.rows + memory_map_find(prefix),
                             memory_map.rows + memory_map_find(row_after(&after, prefix))};
}

static inline struct rig_rows rig_rows(unsigned type)
{
    return rig_rows_at(row_begin(&(struct row_key){0}, type));
}

static inline struct rig_rows rig_rows_of(unsigned type, uint64_t number)
{
    struct row_key k;

    return rig_rows_at(row_of_number(&k, type, number));
}

static inline size_t rig_count(struct rig_rows rows)
{
    return (size_t)(rows.end - rows.first);
}

struct rig_audit {
    struct arena arena;
    uint64_t *named; /* the inode of each name, in order */
    size_t name_count, content_rows, inode_rows, queue_rows;
    Fs__Counters sums;
};

static inline Fs__InodeRow *rig_inode_row(struct rig_audit *a, uint64_t id)
{
    struct rig_rows rows = rig_rows_of(FS_ROW_INODE, id);
    Fs__InodeRow *row = NULL;

    CHECK(rig_count(rows) == 0 || fs_inode_decode(&a->arena, (*rows.first)->value, &row) == 0);
    return row;
}

static inline void rig_audit_deferred(struct rig_audit *a, const Fs__InodeRow *row)
{
    struct rig_rows extents = rig_rows_of(FS_ROW_EXTENT, row->content);
    uint64_t bytes = 0;
    struct fs_extent e;
    struct row_key k;

    ROWS_EACH (r, extents) {
        CHECK(fs_extent_decode(&a->arena, (*r)->key, (*r)->value, &e) == 0);
        if (!e.row->is_deferred)
            continue;
        const struct memory_row *queued = memory_map_row(row_of_pair(&k, FS_ROW_DEFERRED, e.content, e.end));

        CHECK(queued != NULL && be64_get(queued->value.p) == e.row->length);
        bytes += e.row->length;
        a->queue_rows++;
    }
    CHECK(bytes == row->deferred_bytes && rig_count(rig_rows_of(FS_ROW_QUEUE, row->content)) == (bytes != 0));
    a->queue_rows += bytes != 0;
    a->sums.deferred_bytes += bytes;
}

static inline void rig_audit_content(struct rig_audit *a, const Fs__InodeRow *row)
{
    struct rig_rows extents = rig_rows_of(FS_ROW_EXTENT, row->content), needles = rig_rows_of(FS_ROW_NEEDLE, row->content);
    uint64_t end = 0, live_bytes = 0, inline_bytes = 0, needle_bytes = 0;
    uint64_t *named = arena_array(&a->arena, rig_count(needles), sizeof *named);
    struct fs_extent e;
    struct fs_needle n;
    struct row_key k;

    ROWS_EACH (r, extents) {
        CHECK(fs_extent_decode(&a->arena, (*r)->key, (*r)->value, &e) == 0 && e.start >= end && e.end <= row->inode->size);
        end = e.end;
        live_bytes += e.row->length;
        inline_bytes += e.row->data.len;
        if (e.row->needle != NULL) {
            struct fid fid = fs_needle_fid(e.row->needle);
            struct rig_rows found = rig_rows_at(fs_needle_key(&k, row->content, &fid));

            CHECK(rig_count(found) == 1);
            named[found.first - needles.first] += e.row->length;
        }
    }
    ROWS_EACH (r, needles) {
        CHECK(fs_needle_decode(&a->arena, (*r)->key, (*r)->value, &n) == 0 && n.row->live_bytes == named[r - needles.first]);
        CHECK(n.row->born != 0);
        needle_bytes += n.row->size;
    }
    CHECK(live_bytes == row->inode->live_bytes && inline_bytes == row->inline_bytes && needle_bytes == row->needle_bytes);
    a->content_rows += rig_count(extents) + rig_count(needles);
    rig_audit_deferred(a, row);
}

static inline void rig_audit_directory(struct rig_audit *a, uint64_t id, const Fs__InodeRow *row)
{
    struct rig_rows names = rig_rows_of(FS_ROW_NAME, id);
    uint32_t links = 2;
    struct fs_name name;

    CHECK(rig_count(names) == row->entries && (row->entries == 0 || (S_ISDIR(row->inode->mode) && row->inode->links != 0)));
    ROWS_EACH (r, names) {
        CHECK(fs_name_decode((*r)->key, (*r)->value, &name) == 0);
        const Fs__InodeRow *child = rig_inode_row(a, name.id);

        CHECK(child != NULL && (child->inode->mode & S_IFMT) == name.type);
        CHECK(!S_ISDIR(name.type) || (child->directory == id && bytes_eq(fs_bytes(child->name), name.name)));
        links += S_ISDIR(name.type);
    }
    CHECK(!S_ISDIR(row->inode->mode) || row->inode->links == 0 || row->inode->links == links);
    a->inode_rows += rig_count(names);
}

static inline void rig_audit_acls(uint64_t id, const Fs__Inode *inode)
{
    struct row_key k;
    const struct memory_row *own = memory_map_row(row_of_key(&k, FS_ROW_XATTR, id, BYTES_LIT(FS_ACCESS_ACL_XATTR)));
    const struct memory_row *inherited = memory_map_row(row_of_key(&k, FS_ROW_XATTR, id, BYTES_LIT(FS_DEFAULT_ACL_XATTR)));

    CHECK(inode->has_access_acl == (own != NULL) && inode->has_default_acl == (inherited != NULL));
    CHECK(own == NULL || (fs_acl_is_valid(own->value) && !fs_acl_is_minimal(own->value) && !S_ISLNK(inode->mode)));
    CHECK(own == NULL || fs_acl_mode(own->value) == (inode->mode & ACCESSPERMS));
    CHECK(inherited == NULL || (fs_acl_is_valid(inherited->value) && S_ISDIR(inode->mode)));
}

static inline void rig_audit_inode(struct rig_audit *a, uint64_t id)
{
    const Fs__InodeRow *row = rig_inode_row(a, id);
    struct rig_rows xattrs = rig_rows_of(FS_ROW_XATTR, id);
    uint32_t first = lower_bound_u64(a->named, sizeof *a->named, (uint32_t)a->name_count, id), names = 0;
    size_t name_bytes = 0, value_bytes = 0;
    struct row_key k;

    while (first + names < a->name_count && a->named[first + names] == id)
        names++;
    CHECK(names == (S_ISDIR(row->inode->mode) ? row->inode->links != 0 && id != FS_ROOT_ID : row->inode->links));
    CHECK((row->inode->links == 0) == (memory_map_row(row_of_pair(&k, FS_ROW_GARBAGE, row->trash_ms, row->trash_number)) != NULL));
    ROWS_EACH (r, xattrs) {
        name_bytes += (*r)->key.n - ROW_HEAD_BYTES + 1;
        value_bytes += (*r)->value.n;
    }
    CHECK(rig_count(xattrs) == row->inode->xattrs && name_bytes == row->xattr_name_bytes && value_bytes == row->xattr_value_bytes);
    a->inode_rows += rig_count(xattrs) + rig_count(rig_rows_of(FS_ROW_LOCKS, id));
    rig_audit_acls(id, row->inode);
    rig_audit_directory(a, id, row);
    rig_audit_content(a, row);
    *(row->inode->links != 0 ? &a->sums.files : &a->sums.trash_files) += id != FS_ROOT_ID;
    *(row->inode->links != 0 ? &a->sums.bytes : &a->sums.trash_bytes) += row->inode->live_bytes;
    a->sums.last_number = fs_inode_number(id);
}

/* Returns the rows of the lock index that it accounts for. */
static inline size_t rig_audit_garbage(struct rig_audit *a, const struct memory_row *r)
{
    struct fs_garbage g;

    CHECK(fs_garbage_decode(&a->arena, r->key, r->value, &g) == 0);
    const Fs__InodeRow *row = rig_inode_row(a, g.row->inode);
    if (g.row->kind == FS__GARBAGE__KIND__INODE) {
        if (g.row->key != NULL)
            CHECK(row == NULL || (S_ISDIR(row->inode->mode) && row->trash_number != g.number));
        else if (row != NULL && (S_ISDIR(row->inode->mode) || row->trash_number == g.number))
            CHECK(row->inode->links == 0 && row->trash_number == g.number && row->directory == g.row->directory);
    } else if (g.row->kind == FS__GARBAGE__KIND__CONTENT) {
        rig_audit_content(a, g.row->truncated);
        a->sums.trash_files++;
        a->sums.trash_bytes += g.row->truncated->inode->live_bytes;
    } else {
        CHECK(row == NULL && rig_count(rig_rows_of(FS_ROW_CLIENT, g.row->client)) == 0);
        a->queue_rows += rig_count(rig_rows_of(FS_ROW_DEFERRED, g.row->content));
        a->content_rows +=
            rig_count(rig_rows_of(FS_ROW_EXTENT, g.row->content)) + rig_count(rig_rows_of(FS_ROW_NEEDLE, g.row->content));
        a->inode_rows += rig_count(rig_rows_of(FS_ROW_XATTR, g.row->inode)) + rig_count(rig_rows_of(FS_ROW_LOCKS, g.row->inode));
    }
    return rig_count(rig_rows_of(FS_ROW_LOCK_INDEX, g.row->client));
}

/* Each id that the rig was granted is unused in an open grant, named by one row, or retired once. */
static inline void rig_audit_needles(void)
{
    struct arena arena = {0};
    uint8_t *places = arena_alloc(&arena, rig.end_key);
    struct rig_rows needles = rig_rows(FS_ROW_NEEDLE), grants = rig_rows(GRANT_ROW);
    struct fs_needle n;

    ROWS_EACH (r, needles) {
        CHECK(fs_needle_decode(&arena, (*r)->key, (*r)->value, &n) == 0 && n.fid.key < rig.end_key);
        places[n.fid.key]++;
    }
    ROWS_EACH (r, grants) {
        const Grants__Grant *grant = arena_unpack(&arena, &grants__grant__descriptor, (*r)->value);

        for (uint32_t i = 0; i < grant->count; i++)
            if (!grant_is_used(grant, i))
                places[grant->first_key + i]++;
    }
    for (const struct memory_retired *r = memory_map.retired; r != NULL && r < memory_map.retired + memory_map.retired_count; r++) {
        CHECK(r->first.volume_id == RIG_VOLUME && r->first.cookie == RIG_COOKIE && r->first.key + r->count <= rig.end_key);
        for (uint32_t i = 0; i < r->count; i++)
            places[r->first.key + i]++;
    }
    for (uint64_t key = 0; key < rig.end_key; key++)
        CHECK(places[key] == 1);
    arena_release(&arena);
}

/* Every row is counted by its owner, so equal totals show that none is left over. */
static inline void rig_audit_rows(void)
{
    struct rig_rows names = rig_rows(FS_ROW_NAME), inodes = rig_rows(FS_ROW_INODE), garbage = rig_rows(FS_ROW_GARBAGE);
    struct rig_rows clients = rig_rows(FS_ROW_CLIENT), locks = rig_rows(FS_ROW_LOCKS), counters = rig_rows(FS_ROW_COUNTERS);
    struct rig_audit a = {0};
    struct row_key k;
    size_t index_rows = 0;

    a.named = arena_array(&a.arena, rig_count(names), sizeof *a.named);
    ROWS_EACH (r, names)
        a.named[a.name_count++] = be64_get((*r)->value.p);
    qsort(a.named, a.name_count, sizeof *a.named, order_by_u64);
    ROWS_EACH (r, inodes)
        rig_audit_inode(&a, be64_get((*r)->key.p + 1));
    ROWS_EACH (r, garbage)
        index_rows += rig_audit_garbage(&a, *r);
    ROWS_EACH (r, clients)
        index_rows += rig_count(rig_rows_of(FS_ROW_LOCK_INDEX, be64_get((*r)->key.p + 1)));
    ROWS_EACH (r, locks)
        CHECK(memory_map_row(
                  row_of_pair(&k, FS_ROW_LOCK_INDEX, be64_get((*r)->key.p + ROW_HEAD_BYTES), be64_get((*r)->key.p + 1))) != NULL);
    CHECK(index_rows == rig_count(locks) && index_rows == rig_count(rig_rows(FS_ROW_LOCK_INDEX)));
    CHECK(a.content_rows == rig_count(rig_rows(FS_ROW_EXTENT)) + rig_count(rig_rows(FS_ROW_NEEDLE)));
    CHECK(a.queue_rows == rig_count(rig_rows(FS_ROW_QUEUE)) + rig_count(rig_rows(FS_ROW_DEFERRED)));
    CHECK(a.inode_rows == rig_count(names) + rig_count(rig_rows(FS_ROW_XATTR)) + rig_count(locks));

    const Fs__Counters *c =
        arena_unpack(&a.arena, &fs__counters__descriptor, rig_count(counters) != 0 ? (*counters.first)->value : BYTES_NONE);
    CHECK(c->bytes == a.sums.bytes && c->files == a.sums.files && c->clients == rig_count(clients));
    CHECK(c->deferred_bytes == a.sums.deferred_bytes);
    CHECK(c->trash_bytes == a.sums.trash_bytes && c->trash_files == a.sums.trash_files && c->last_number >= a.sums.last_number);
    arena_release(&a.arena);
}

static inline void rig_audit(void)
{
    rig_audit_rows();
    rig_audit_needles();
}

#endif
