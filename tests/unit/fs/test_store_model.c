/* Random calls on one file system, compared with a plain tree in memory whose files are arrays of bytes.  Reads miss blocks at
 * random, and the trash is swept in between.  A failure prints its seed, and SEED=N repeats that run alone. */
#include "tests/unit/bench/unit.h"

#include <inttypes.h>

#include "net/sys/rand.h"
#include "tests/support/fs_store_rig.h"

#define SEEDS      12u
#define STEPS      1000u
#define NODES      40u
#define FILE_BYTES 400u
#define LOCK_BYTES 8u /* the last one stands for all up to the end of the file */
#define OWNERS     4u /* two of each client */
#define ROOT       (&m.tree.nodes[0])

static const char *const NAMES[] = {"a", "a\x01", "b", "\xff"}; /* in the order of their bytes */
#define NAME_COUNT (sizeof NAMES / sizeof *NAMES)

struct node {
    uint64_t id; /* 0: the slot is free */
    uint64_t trash_ms;
    uint32_t type, names, size;
    struct node *parent, *children[NAME_COUNT];
    uint8_t data[FILE_BYTES];   /* 0 in a hole, and only there */
    uint8_t xattrs[NAME_COUNT]; /* 1 + the length of the value, or 0 */
};

struct tree {
    struct node nodes[NODES];
};

/* What a cleaner has read. */
struct reading {
    uint64_t id, version;
    uint8_t data[FILE_BYTES];
};

static struct model {
    uint64_t random, quota_bytes, quota_files, clients[2];
    struct tree tree;
    struct reading readings[3];
    Fs__LockType locks[2][OWNERS][LOCK_BYTES]; /* on the root: those of fcntl(), and of flock() */
    uint8_t needles[32 * STEPS][FILE_BYTES];
} m;

static uint32_t pick(size_t n)
{
    return (uint32_t)(rand_mix64(m.random++) % n);
}

/* Of any type if that is 0.  The root if there is none. */
static struct node *pick_node(uint32_t type)
{
    for (uint32_t tries = 0; tries < 200; tries++) {
        struct node *n = &m.tree.nodes[pick(NODES)];

        if (n->id != 0 && (type == 0 || n->type == type) && (n->names != 0 || pick(8) == 0))
            return n;
    }
    return ROOT;
}

static struct node *pick_directory(void)
{
    return pick_node(pick(30) != 0 ? S_IFDIR : 0);
}

/* ---- the tree ---- */

static uint64_t live_bytes(const uint8_t *data)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < FILE_BYTES; i++)
        bytes += data[i] != 0;
    return bytes;
}

static Fs__Usage usage(void)
{
    Fs__Usage u = FS__USAGE__INIT;

    for (const struct node *n = ROOT + 1; n < ROOT + NODES; n++) {
        u.files += n->names != 0;
        u.bytes += n->names != 0 && n->size != 0 ? live_bytes(n->data) : 0;
    }
    return u;
}

static uint32_t count_children(const struct node *n, uint32_t type)
{
    uint32_t count = 0;

    for (size_t i = 0; i < NAME_COUNT; i++)
        count += n->children[i] != NULL && (type == 0 || n->children[i]->type == type);
    return count;
}

static bool is_above(const struct node *n, const struct node *directory)
{
    while (directory != n && directory != ROOT)
        directory = directory->parent;
    return directory == n;
}

static int directory_error(const struct node *d)
{
    return d->type != S_IFDIR ? ENOTDIR : d->names == 0 ? ENOENT : 0;
}

static int removal_error(const struct node *n, bool is_directory)
{
    if (n == NULL || (n->type == S_IFDIR) != is_directory)
        return n == NULL ? ENOENT : is_directory ? ENOTDIR : EISDIR;
    return count_children(n, 0) != 0 ? ENOTEMPTY : 0;
}

static int file_error(const struct node *n)
{
    return n->type == S_IFREG ? 0 : n->type == S_IFDIR ? EISDIR : EINVAL;
}

static void set_child(struct node *d, size_t name, struct node *n)
{
    if (d->children[name] != NULL && --d->children[name]->names == 0)
        d->children[name]->trash_ms = rig.now_ms;
    d->children[name] = n;
    if (n != NULL) {
        n->names++;
        n->parent = d;
    }
}

static struct node *free_slot(void)
{
    for (struct node *n = ROOT; n < ROOT + NODES; n++)
        if (n->id == 0)
            return n;
    return NULL;
}

/* Returns whether the call has succeeded. */
static bool expect(const Fs__Result *r, int error)
{
    assert_int_equal(r->error, error);
    return error == 0;
}

/* ---- comparing ---- */

/* Reads the file in layouts of a few extents, and returns how many it has. */
static size_t read_file(uint64_t id, struct reading *out)
{
    size_t count = 0;

    *out = (struct reading){.id = id};
    for (uint64_t offset = 0; offset != FS_FILE_BYTES_MAX;) {
        uint32_t limit = 1 + pick(20);
        const Fs__Result *r = RIG_CALL(GET_INODE, GetInode, get_inode, .inode = id, .offset = offset, .extent_limit = limit);
        const Fs__Layout *l = r->layout;

        assert_true(l->start == offset && l->end > offset && l->n_extents <= limit);
        for (size_t i = 0; i < l->n_extents; i++) {
            const Fs__Extent *e = l->extents[i];

            assert_true(e->offset >= offset && e->offset + e->length <= min_u64(l->end, FILE_BYTES));
            memcpy(out->data + e->offset,
                   e->needle != 0 ? m.needles[l->needles[e->needle - 1]->key] + e->needle_offset : e->data.data, e->length);
        }
        out->version = r->inodes[0]->version;
        count += l->n_extents;
        offset = l->end;
    }
    return count;
}

static void compare_directory(const struct node *d)
{
    ProtobufCBinaryData after = {0};
    size_t name = 0;

    for (bool has_more = true; has_more;) {
        const Fs__Result *r =
            RIG_CALL(LIST, List, list, .directory = d->id, .after = after, .limit = 1 + pick(3), .wants_inodes = true);

        for (size_t i = 0; i < r->n_entries; i++, name++) {
            while (name < NAME_COUNT && d->children[name] == NULL)
                name++;
            assert_true(name < NAME_COUNT && bytes_eq(fs_bytes(after = r->entries[i]->name), bytes_str(NAMES[name])));
            assert_true(r->entries[i]->id == d->children[name]->id && r->entries[i]->inode->id == d->children[name]->id);
            assert_int_equal(r->entries[i]->type, d->children[name]->type);
        }
        has_more = r->has_more;
    }
    for (; name < NAME_COUNT; name++)
        assert_null(d->children[name]);
}

static void compare(const struct node *n)
{
    const Fs__Inode *inode = rig_inode(n->id);
    struct reading reading;

    assert_non_null(inode);
    assert_int_equal(inode->mode & S_IFMT, n->type);
    assert_int_equal(inode->links, n->type == S_IFDIR && n->names != 0 ? 2 + count_children(n, S_IFDIR) : n->names);
    if (n->type == S_IFDIR) {
        assert_true(n->names == 0 || inode->parent == n->parent->id);
        compare_directory(n);
    } else if (n->type == S_IFREG) {
        read_file(n->id, &reading);
        assert_int_equal(inode->size, n->size);
        assert_memory_equal(reading.data, n->data, FILE_BYTES);
    }
}

static void compare_all(void)
{
    const Fs__Usage *u = RIG_CALL(POLL, Poll, poll, .n_open_inodes = 0)->usage;

    assert_true(u->bytes == usage().bytes && u->files == usage().files);
    for (const struct node *n = ROOT; n < ROOT + NODES; n++)
        if (n->id != 0)
            compare(n);
    rig_audit();
}

/* ---- names ---- */

static void create(void)
{
    static const uint32_t types[] = {S_IFREG, S_IFREG, S_IFREG, S_IFDIR, S_IFDIR, S_IFIFO};
    struct node *d = pick_directory(), *n = free_slot();
    uint32_t name = pick(NAME_COUNT), type = types[pick(6)];
    int error = directory_error(d);

    if (n == NULL)
        return;
    if (error == 0)
        error = d->children[name] != NULL ? EEXIST : m.quota_files != 0 && usage().files >= m.quota_files ? EDQUOT : 0;
    const Fs__Result *r = rig_create(d->id, NAMES[name], type);
    if (expect(r, error)) {
        *n = (struct node){.id = r->inodes[0]->id, .type = type};
        set_child(d, name, n);
    }
    if (error == EEXIST)
        assert_int_equal(r->inodes[0]->id, d->children[name]->id);
}

static void add_link(void)
{
    struct node *d = pick_directory(), *n = pick_node(0);
    uint32_t name = pick(NAME_COUNT);
    int error = directory_error(d);

    if (error == 0)
        error = d->children[name] != NULL ? EEXIST : n->type == S_IFDIR ? EPERM : n->names == 0 ? ENOENT : 0;
    if (expect(RIG_CALL(LINK, Link, link, .inode = n->id, .directory = d->id, .name = rig_text(NAMES[name])), error))
        set_child(d, name, n);
}

static void remove_name(void)
{
    struct node *d = pick_directory();
    uint32_t name = pick(NAME_COUNT);
    bool is_directory = pick(2);
    int error = directory_error(d);

    if (expect(rig_lookup(d->id, NAMES[name]), error != 0 ? error : d->children[name] != NULL ? 0 : ENOENT))
        compare(d->children[name]);
    if (expect(rig_unlink(d->id, NAMES[name], is_directory), error != 0 ? error : removal_error(d->children[name], is_directory)))
        set_child(d, name, NULL);
}

static int rename_error(const Fs__Rename *r, const struct node *d, const struct node *n, const struct node *to,
                        const struct node *old)
{
    if (directory_error(d) != 0 || directory_error(to) != 0)
        return directory_error(d) != 0 ? directory_error(d) : directory_error(to);
    if (n == NULL || (r->exchanges && old == NULL))
        return ENOENT;
    if (r->no_replace && old != NULL)
        return EEXIST;
    if (is_above(n, to) || (r->exchanges && is_above(old, d)))
        return EINVAL;
    return old == NULL || old == n || r->exchanges ? 0 : removal_error(old, n->type == S_IFDIR);
}

static void move_name(void)
{
    struct node *d = pick_directory(), *to = pick(3) == 0 ? d : pick_directory();
    uint32_t name = pick(NAME_COUNT), new_name = pick(NAME_COUNT), kind = pick(5);
    struct node *n = d->children[name], *old = to->children[new_name];
    Fs__Rename *rename = FS_MESSAGE(Rename, rename, .directory = d->id, .name = rig_text(NAMES[name]), .new_directory = to->id,
                                    .new_name = rig_text(NAMES[new_name]), .no_replace = kind == 0, .exchanges = kind == 1);
    const Fs__Result *r = rig_call(FS_CALL(RENAME, rename, rename));

    if (!expect(r, rename_error(rename, d, n, to, old)) || n == old)
        return;
    assert_true(r->inodes[0]->id == n->id && r->n_inodes == 2u + (d != to) + (old != NULL));
    set_child(d, name, rename->exchanges ? old : NULL);
    set_child(to, new_name, n);
}

static void change_xattr(void)
{
    struct node *n = pick_node(0);
    uint32_t name = pick(NAME_COUNT), kind = pick(4), length = pick(3);
    Fs__Result *r = RIG_CALL(GET_XATTR, GetXattr, get_xattr, .inode = n->id, .name = rig_text(NAMES[name]));
    bool exists = expect(r, n->xattrs[name] != 0 ? 0 : ENODATA);

    assert_int_equal(r->value.len + exists, n->xattrs[name]);
    r = RIG_CALL(SET_XATTR, SetXattr, set_xattr, .inode = n->id, .name = rig_text(NAMES[name]), .value = {length, (uint8_t *)"xy"},
                 .removes = kind == 0, .must_exist = kind == 1, .must_be_new = kind == 2);
    if (expect(r, exists && kind == 2 ? EEXIST : !exists && kind < 2 ? ENODATA : 0))
        n->xattrs[name] = kind == 0 ? 0 : (uint8_t)(1 + length);
}

/* ---- content ---- */

/* The extent gets these bytes, in a row or at the end of a needle. */
static Fs__Extent *new_extent(uint32_t offset, const uint8_t *data, uint32_t length, Fs__Needle *needle, uint32_t number)
{
    Fs__Extent *e = RIG_NEW(extent);

    e->offset = offset;
    e->length = length;
    if (needle == NULL) {
        e->data = (ProtobufCBinaryData){length, memcpy(rig_alloc(length, 1), data, length)};
        return e;
    }
    e->needle = number;
    e->needle_offset = needle->size;
    memcpy(m.needles[needle->key] + needle->size, data, length);
    needle->size += length;
    return e;
}

static void write_to(struct node *n)
{
    struct node after = *n;
    Fs__Needle *needles[2];
    Fs__Extent *extents[4];
    Fs__Commit *commit = FS_MESSAGE(Commit, commit, .inode = n->id, .needles = needles, .extents = extents);

    for (uint32_t count = 1 + pick(4); commit->n_extents < count;) {
        uint32_t length = 1 + pick(pick(2) ? 8 : 90), number = pick(commit->n_needles < 2 ? commit->n_needles + 2 : 3);
        bool appends = pick(4) == 0 && after.size + length <= FILE_BYTES;
        uint32_t offset = appends ? after.size : pick(FILE_BYTES - length + 1);

        if (number > commit->n_needles)
            needles[commit->n_needles++] = rig_needle(0);
        for (uint32_t i = 0; i < length; i++)
            after.data[offset + i] = (uint8_t)(1 + pick(255));
        after.size = (uint32_t)max_u64(after.size, offset + length);
        extents[commit->n_extents] =
            new_extent(appends ? 0 : offset, after.data + offset, length, number != 0 ? needles[number - 1] : NULL, number);
        extents[commit->n_extents++]->appends = appends;
    }
    uint64_t growth = live_bytes(after.data) - live_bytes(n->data), in_trash = n->names == 0 ? live_bytes(n->data) : 0;
    bool exceeds = m.quota_bytes != 0 && growth != 0 && usage().bytes + in_trash + growth > m.quota_bytes;
    memory_map.miss_at = pick(16);
    if (expect(rig_call(FS_CALL(COMMIT, commit, commit)), file_error(n) != 0 ? file_error(n) : exceeds ? EDQUOT : 0))
        *n = after;
}

static void write_file(void)
{
    write_to(pick_node(pick(30) != 0 ? S_IFREG : 0));
}

static void resize_to(struct node *n, uint32_t size, bool only_grows)
{
    if (!expect(RIG_CALL(RESIZE, Resize, resize, .inode = n->id, .size = size, .only_grows = only_grows), file_error(n)))
        return;
    n->size = only_grows ? (uint32_t)max_u64(size, n->size) : size;
    memset(n->data + n->size, 0, FILE_BYTES - n->size);
}

static void resize(void)
{
    resize_to(pick_node(S_IFREG), pick(4) == 0 ? 0 : pick(FILE_BYTES), pick(4) == 0);
}

static void punch(void)
{
    struct node *n = pick_node(S_IFREG);
    uint32_t offset = pick(FILE_BYTES), length = 1 + pick(FILE_BYTES - offset);

    if (expect(RIG_CALL(PUNCH, Punch, punch, .inode = n->id, .offset = offset, .length = length), file_error(n)))
        memset(n->data + offset, 0, length);
}

/* Moves what was read, with its holes if `spans_holes`.  Returns the number of extents. */
static size_t move_reading(const struct reading *reading, bool spans_holes)
{
    Fs__Needle *needle = pick(4) != 0 ? rig_needle(0) : NULL;
    Fs__Extent *extents[FILE_BYTES];
    size_t count = 0;

    for (uint32_t start = 0, end; start < FILE_BYTES; start = end + 1) {
        for (end = start; end < FILE_BYTES && (spans_holes || reading->data[end] != 0);)
            end++;
        if (end != start)
            extents[count++] = new_extent(start, reading->data + start, end - start, needle, 1);
    }
    const Fs__Inode *before = rig_inode(reading->id);
    memory_map.miss_at = pick(16);
    const Fs__Result *r =
        RIG_CALL(MOVE, Move, move, .inode = reading->id, .version = reading->version, .n_needles = needle != NULL && count != 0,
                 .needles = &needle, .n_extents = count, .extents = extents);
    if (expect(r, before != NULL ? 0 : ESTALE))
        assert_true(r->inodes[0]->version == before->version && r->inodes[0]->ctime_s == before->ctime_s);
    return count;
}

/* A cleaner moves what it has read some steps ago, and reads the next file.  Sometimes it moves that at once. */
static void clean(void)
{
    struct reading *reading = &m.readings[pick(3)];
    struct node *n = pick_node(S_IFREG);

    if (reading->id != 0)
        move_reading(reading, pick(4) == 0);
    if (n == ROOT)
        return;
    read_file(n->id, reading);
    if (pick(4) == 0) {
        size_t count = move_reading(reading, false);

        assert_int_equal(read_file(n->id, reading), count);
    }
}

/* ---- locks ---- */

static bool has_conflict(const Fs__Lock *lock, uint32_t owner, uint32_t first, uint32_t last)
{
    for (uint32_t other = 0; other < OWNERS && lock->type != FS__LOCK_TYPE__UNLOCKED; other++) {
        for (uint32_t i = first; i <= last && other != owner; i++) {
            Fs__LockType held = m.locks[lock->is_flock][other][i];

            if (held == FS__LOCK_TYPE__EXCLUSIVE || (held == FS__LOCK_TYPE__SHARED && lock->type == FS__LOCK_TYPE__EXCLUSIVE))
                return true;
        }
    }
    return false;
}

static void lock_root(void)
{
    bool is_flock = pick(4) == 0, has_any = false;
    uint32_t owner = pick(OWNERS), first = is_flock ? 0 : pick(LOCK_BYTES);
    uint32_t last = is_flock ? LOCK_BYTES - 1 : first + pick(LOCK_BYTES - first);
    Fs__Lock *lock = FS_MESSAGE(Lock, lock, .type = pick(3), .is_flock = is_flock, .owner = owner % 2, .first = first,
                                .last = last == LOCK_BYTES - 1 ? INT64_MAX : last);
    bool conflicts = has_conflict(lock, owner, first, last);

    rig.client = m.clients[owner / 2];
    assert_int_equal(RIG_CALL(TEST_LOCK, TestLock, test_lock, .inode = FS_ROOT_ID, .lock = lock)->conflict != NULL, conflicts);
    memory_map.miss_at = pick(8);
    const Fs__Result *r = RIG_CALL(SET_LOCK, SetLock, set_lock, .inode = FS_ROOT_ID, .lock = lock);
    if (!expect(r, conflicts ? EAGAIN : 0))
        return;
    for (uint32_t i = 0; i < LOCK_BYTES; i++) {
        if (i >= first && i <= last)
            m.locks[is_flock][owner][i] = lock->type;
        has_any |= m.locks[is_flock][owner][i] != FS__LOCK_TYPE__UNLOCKED;
    }
    assert_int_equal(r->has_more, has_any);
}

static void replace_client(void)
{
    uint32_t i = pick(2);

    expect(RIG_CALL(EVICT, Evict, evict, .client = m.clients[i]), 0);
    rig.client = m.clients[i] = rig_register(false);
    for (size_t kind = 0; kind < 2; kind++)
        memset(m.locks[kind][2 * i], 0, 2 * sizeof m.locks[kind][0]);
}

/* ---- the trash ---- */

static void set_quotas(uint64_t bytes, uint64_t files)
{
    m.quota_bytes = bytes;
    m.quota_files = files;
    expect(RIG_CALL(SET_QUOTA, SetQuota, set_quota, .sets_bytes = true, .bytes = bytes, .sets_files = true, .files = files), 0);
}

/* Truncates, replaces and removes what is below a directory, several times over. */
static void destroy(struct node *d)
{
    for (size_t name = 0; name < NAME_COUNT; name++) {
        struct node *n = d->children[name];

        if (n == NULL || pick(8) == 0)
            continue;
        if (n->type == S_IFDIR)
            destroy(n);
        while (n->type == S_IFREG && live_bytes(n->data) != 0 && pick(2) == 0) {
            resize_to(n, 0, false);
            write_to(n);
        }
        if (pick(4) == 0 && n->type == S_IFREG)
            read_file(n->id, &m.readings[pick(3)]);
        while (n->type != S_IFDIR && pick(3) == 0) {
            rig_make(d->id, "new", S_IFREG);
            expect(rig_rename(d->id, "new", d->id, NAMES[name]), 0);
        }
        rig.now_ms += pick(2);
        if (pick(4) != 0 && expect(rig_unlink(d->id, NAMES[name], n->type == S_IFDIR), removal_error(n, n->type == S_IFDIR)))
            set_child(d, name, NULL);
    }
}

static void undo_an_accident(void)
{
    struct tree before = m.tree;
    uint64_t since_ms = ++rig.now_ms;

    set_quotas(0, 0);
    destroy(ROOT);
    m.tree = before;
    expect(rig_undo("", since_ms, true), 0);
    memory_map.miss_at = pick(40);
    const Fs__Result *r = rig_undo("", since_ms, false);
    for (size_t i = 0; expect(r, 0) && i < r->n_changes; i++)
        assert_int_equal(r->changes[i]->error, 0);
    compare_all();
    assert_int_equal(rig_undo("", since_ms, false)->n_changes, 0);
    rig.now_ms++;
}

static void empty_trash(void)
{
    bool purges = pick(4) == 0;

    memory_map.miss_at = pick(40);
    if (purges)
        expect(rig_purge("", false), 0);
    rig_sweep();
    for (struct node *n = ROOT; n < ROOT + NODES; n++) {
        if (n->id != 0 && n->names == 0 && (purges || rig.now_ms - n->trash_ms >= RIG_DAY_MS)) {
            assert_null(rig_inode(n->id));
            *n = (struct node){0};
        }
    }
}

/* ---- running ---- */

static void interrupt(void)
{
    compare_all();
    if (pick(2) == 0)
        undo_an_accident();
    if (pick(3) == 0)
        replace_client();
    if (pick(4) == 0)
        rig_take_over();
    if (pick(4) == 0) {
        rig.now_ms += RIG_HOUR_MS;
        rig_close_grants();
    }
    empty_trash();
    set_quotas(pick(2) * (usage().bytes + pick(400)), pick(2) * (usage().files + pick(4)));
}

static void run_seed(uint64_t seed)
{
    static void (*const steps[])(void) = {create,    create,    create,       add_link,   remove_name, remove_name,
                                          move_name, move_name, change_xattr, write_file, write_file,  write_file,
                                          resize,    punch,     clean,        clean,      lock_root,   lock_root};

    memset(&m, 0, offsetof(struct model, needles));
    m.random = seed << 32;
    rig_start();
    m.clients[0] = rig.client;
    m.clients[1] = rig_register(false);
    *ROOT = (struct node){.id = FS_ROOT_ID, .type = S_IFDIR, .names = 1, .parent = ROOT};
    for (uint32_t i = 1; i <= STEPS; i++) {
        memory_map.miss_at = pick(16);
        steps[pick(sizeof steps / sizeof *steps)]();
        rig.now_ms += pick(RIG_DAY_MS / 50);
        if (i % 40 == 0)
            interrupt();
        arena_release(&rig.arena);
    }
    compare_all();
    rig_stop();
}

static void random_calls_agree_with_the_model(void **)
{
    const char *chosen = getenv("SEED"), *rounds = getenv("DFS_TEST_ROUNDS");
    uint64_t first = chosen != NULL ? strtoull(chosen, NULL, 10) : 1;
    uint64_t count = chosen != NULL ? 1 : rounds != NULL ? strtoull(rounds, NULL, 10) : SEEDS;

    for (uint64_t seed = first; seed < first + count; seed++) {
        print_message("seed %" PRIu64 "\n", seed);
        run_seed(seed);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(random_calls_agree_with_the_model)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
