/* Builds an inode under a temporary name, which has a checksum of the final one and a random number.  The first lets a later run
 * find it.  The second keeps two runs from ever renaming each other's incomplete files. */
#include "cli/restore/inode_copy.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cli/restore/cluster_range.h"
#include "cli/restore/info_copy.h"
#include "gateway/fs/base/conflict_name.h"
#include "gateway/fs/base/id_source.h"
#include "gateway/fs/mount/layout.h"
#include "gateway/fs/store/xattr_rows.h"
#include "gateway/service/outcome.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"

#define TEMPORARY_PREFIX ".dfs-restore-"
#define PREFIX_BYTES     (sizeof TEMPORARY_PREFIX - 1)
#define CHECKSUM_DIGITS  8u
#define TEMPORARY_BYTES  (PREFIX_BYTES + CHECKSUM_DIGITS + 16u)
#define UNFINISHED_XATTR "trusted.dfs.restoring"
#define ROOM_PAUSE_MS    500u
#define BATCH_EXTENTS    256u

int tree_call(struct worker *w, const struct tree_copy *t, Fs__Call *call, int expected, Fs__Result **out)
{
    Fs__Result *result;
    int rc;

    call->ignores_quotas = true;
    for (uint64_t waited_ms = 0;; waited_ms += ROOM_PAUSE_MS) {
        rc = w->run->before_call != NULL ? w->run->before_call(w) : 0;
        if (rc != 0)
            return rc;
        arena_release(&w->cluster.arena);
        rc = fs_admin_call(&w->cluster, &t->target, call, &result);
        if (rc != ENOSPC || !result->awaits_room || waited_ms >= w->run->options->timeout_ms)
            break;
        sync_wait_for(w->cluster.client.admin.sync, &(struct sync_wait){0}, ROOM_PAUSE_MS);
    }
    if (out != NULL)
        *out = result;
    if (rc == 0 || rc == expected)
        return rc;
    w->lacks_space = rc == EDQUOT || rc == ENOSPC;
    if (outcome_is_failure(rc) || w->lacks_space || rc == FS_REMOVED)
        return worker_call_failed(w);
    return worker_reject(w, "%s", w->cluster.client.admin.error);
}

/* The result has at least one. */
static int call_for_inodes(struct worker *w, const struct tree_copy *t, Fs__Call *call, int expected, Fs__Result **out)
{
    int rc = tree_call(w, t, call, expected, out);

    if (rc == 0 && (*out)->n_inodes == 0)
        return worker_fail(w, "the gateway's response is incomplete");
    return rc;
}

int tree_call_for_inode(struct worker *w, const struct tree_copy *t, Fs__Call *call, int expected, Fs__Inode **out)
{
    Fs__Result *result;
    int rc = call_for_inodes(w, t, call, expected, &result);

    if (rc == 0)
        *out = result->inodes[0];
    return rc;
}

/* ---- attributes ---- */

/* An inode of the target, and the one in the backup that it is to equal. */
struct inode_pair {
    struct worker *worker;
    const struct tree_copy *tree;
    const Fs__Inode *saved;
    uint64_t id;
    char collection[JOURNAL_NAME_MAX]; /* for the needles of a new file */
};

static Fs__Attributes attributes_of(const Fs__Inode *n)
{
    return *FS_MESSAGE(Attributes, attributes, .mask = FS_SET_ALL, .mode = n->mode & ALLPERMS, .uid = n->uid, .gid = n->gid,
                       .atime_s = n->atime_s, .atime_ns = n->atime_ns, .mtime_s = n->mtime_s, .mtime_ns = n->mtime_ns);
}

static int copy_attributes(const struct inode_pair *p)
{
    Fs__Attributes attributes = attributes_of(p->saved);
    Fs__Commit *commit = FS_MESSAGE(Commit, commit, .inode = p->id, .attributes = &attributes);

    return tree_call(p->worker, p->tree, FS_CALL(COMMIT, commit, commit), 0, NULL);
}

static int copy_xattr(void *arg, struct arena *, struct saved_row row)
{
    const struct inode_pair *p = arg;
    struct bytes name = bytes_of(row.key.p + ROW_HEAD_BYTES, row.key.n - ROW_HEAD_BYTES);
    Fs__SetXattr *set = FS_MESSAGE(SetXattr, set_xattr, .inode = p->id, .name = fs_binary(name), .value = fs_binary(row.value));

    return tree_call(p->worker, p->tree, FS_CALL(SET_XATTR, set_xattr, set), 0, NULL);
}

static int copy_xattrs(struct inode_pair *p)
{
    struct row_key k;

    if (p->saved->xattrs == 0)
        return 0;
    return saved_map_each(p->tree->source.rows, row_of_number(&k, FS_ROW_XATTR, p->saved->id), copy_xattr, p);
}

/* ENODATA: it differs. */
static int compare_xattr(void *arg, struct arena *, struct saved_row row)
{
    const struct inode_pair *p = arg;
    struct bytes name = bytes_of(row.key.p + ROW_HEAD_BYTES, row.key.n - ROW_HEAD_BYTES);
    Fs__GetXattr *get = FS_MESSAGE(GetXattr, get_xattr, .inode = p->id, .name = fs_binary(name));
    Fs__Result *result;
    int rc = tree_call(p->worker, p->tree, FS_CALL(GET_XATTR, get_xattr, get), ENODATA, &result);

    if (rc != 0)
        return rc;
    return bytes_eq(fs_bytes(result->value), row.value) ? 0 : ENODATA;
}

int inode_has_saved_xattrs(struct worker *w, const struct tree_copy *t, const Fs__Inode *saved, uint64_t id, bool *out)
{
    struct inode_pair p = {.worker = w, .tree = t, .saved = saved, .id = id};
    struct row_key k;
    int rc = 0;

    if (saved->xattrs != 0)
        rc = saved_map_each(t->source.rows, row_of_number(&k, FS_ROW_XATTR, saved->id), compare_xattr, &p);
    *out = rc == 0;
    return rc == ENODATA ? 0 : rc;
}

/* ---- directories ---- */

static int set_unfinished(const struct inode_pair *p, bool is_unfinished)
{
    Fs__SetXattr *set =
        FS_MESSAGE(SetXattr, set_xattr, .inode = p->id, .name = fs_binary(BYTES_LIT(UNFINISHED_XATTR)), .removes = !is_unfinished);

    if (p->worker->run->is_clone) /* the mark of its root covers all directories */
        return 0;
    int rc = tree_call(p->worker, p->tree, FS_CALL(SET_XATTR, set_xattr, set), ENODATA, NULL);

    return rc == ENODATA ? 0 : rc;
}

int directory_adopt(struct worker *w, const struct tree_copy *t, const Fs__Inode *saved, uint64_t id)
{
    struct inode_pair p = {.worker = w, .tree = t, .saved = saved, .id = id};
    int rc = set_unfinished(&p, true);

    if (rc == 0)
        rc = copy_xattrs(&p);
    if (rc == 0)
        rc = copy_attributes(&p);
    return rc;
}

static int remove_unless_saved(const struct inode_pair *p, struct bytes name)
{
    Fs__SetXattr *removal = FS_MESSAGE(SetXattr, set_xattr, .inode = p->id, .name = fs_binary(name), .removes = true);
    struct arena arena = {0};
    struct bytes value;
    struct row_key k;

    if (name.n == 0 || name.n > FS_NAME_MAX || bytes_eq(name, BYTES_LIT(UNFINISHED_XATTR)) ||
        bytes_eq(name, BYTES_LIT(FS_CONFLICT_XATTR)))
        return 0;
    int rc = saved_map_get(p->tree->source.rows, row_of_key(&k, FS_ROW_XATTR, p->saved->id, name), &arena, &value);

    arena_release(&arena);
    if (rc != DFS_ENOTFOUND)
        return rc;
    rc = tree_call(p->worker, p->tree, FS_CALL(SET_XATTR, set_xattr, removal), ENODATA, NULL);
    return rc == ENODATA ? 0 : rc;
}

/* The mode comes first, because without its ACL the owning group gets the rights of the mask. */
int directory_remove_other_xattrs(struct worker *w, const struct tree_copy *t, const Fs__Inode *saved, uint64_t id)
{
    const struct inode_pair p = {.worker = w, .tree = t, .saved = saved, .id = id};
    Fs__Result *result;
    int rc = copy_attributes(&p);

    if (rc == 0)
        rc = tree_call(w, t, FS_CALL(GET_XATTR, get_xattr, FS_MESSAGE(GetXattr, get_xattr, .inode = id)), 0, &result);
    if (rc != 0 || result->value.len == 0)
        return rc;
    struct bytes names = bytes_of(arena_text(&w->arena, fs_bytes(result->value)), result->value.len);

    if (names.p == NULL)
        return DFS_ENOMEM;
    for (struct bytes name; rc == 0 && bytes_split(&names, '\0', &name);)
        rc = remove_unless_saved(&p, name);
    return rc;
}

int directory_copy_key_xattrs(struct worker *w, const struct tree_copy *t, const Fs__Inode *saved, uint64_t id, uint32_t *xattrs)
{
    static const char *const names[] = {FS_S3_HEADERS_XATTR, FS_S3_TAGS_XATTR};
    struct inode_pair p = {.worker = w, .tree = t, .saved = saved, .id = id};
    int rc = 0;

    for (size_t i = 0; i < ARRAY_LEN(names) && (rc == 0 || rc == DFS_ENOTFOUND); i++) {
        struct row_key k;
        struct saved_row row = {.key = row_of_key(&k, FS_ROW_XATTR, saved->id, bytes_str(names[i]))};

        rc = saved_map_get(t->source.rows, row.key, &w->arena, &row.value);
        if (rc == 0)
            rc = copy_xattr(&p, &w->arena, row);
        *xattrs += rc == 0;
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int directory_is_unfinished(struct worker *w, const struct tree_copy *t, uint64_t id, bool *out)
{
    Fs__GetXattr *get = FS_MESSAGE(GetXattr, get_xattr, .inode = id, .name = fs_binary(BYTES_LIT(UNFINISHED_XATTR)));
    int rc = tree_call(w, t, FS_CALL(GET_XATTR, get_xattr, get), ENODATA, NULL);

    *out = rc == 0;
    return rc == ENODATA ? 0 : rc;
}

int directory_finish(struct worker *w, const struct tree_copy *t, const Fs__Inode *saved, uint64_t id)
{
    const struct inode_pair p = {.worker = w, .tree = t, .saved = saved, .id = id};
    int rc = copy_attributes(&p);

    if (rc != 0)
        return rc;
    return set_unfinished(&p, false);
}

/* ---- content ---- */

/* The live bytes of a file are packed into new needles, so the copy has its holes but none of its dead bytes. */
struct batch {
    struct inode_pair pair;
    uint64_t end; /* of the last extent so far */
    struct pending_put put;
    Fs__Extent extents[BATCH_EXTENTS];
    uint32_t extent_count;
    uint32_t used, capacity; /* bytes of content */
    char stored[];           /* the next needle */
};

/* While the needle of one batch is written, the batch before it is committed, and the next one is read. */
struct content_copy {
    struct batch *open;
    struct batch *sent;  /* NULL until the first is full */
    uint64_t live_bytes; /* so far */
};

static struct batch *batch_new(const struct inode_pair *p)
{
    uint32_t capacity = (uint32_t)min_u64(p->saved->size, FS_NEEDLE_BYTES);
    struct batch *b = calloc(1, sizeof *b + fs_stored_bytes(capacity));

    if (b == NULL)
        return NULL;
    b->pair = *p;
    b->capacity = capacity;
    return b;
}

static void batch_free(struct batch *b)
{
    if (b != NULL)
        worker_put_cancel(&b->put);
    free(b);
}

static bool needs_needle(const struct batch *b)
{
    return b->end > FS_INLINE_BYTES;
}

static void seal(struct chunk_put *put, const struct fid *fid)
{
    uint32_t stored_bytes = (uint32_t)put->needle.n;
    uint32_t blocks = (stored_bytes + FS_STORED_BLOCK_BYTES - 1) / FS_STORED_BLOCK_BYTES;

    fs_blocks_seal((char *)put->needle.p, stored_bytes - blocks * (FS_STORED_BLOCK_BYTES - FS_BLOCK_BYTES), fid->key);
}

static int start_needle(struct batch *b)
{
    struct worker *w = b->pair.worker;
    const struct chunk_put put = {.partition = b->pair.tree->target.partition,
                                  .collection = b->pair.collection,
                                  .needle = bytes_of(b->stored, fs_stored_bytes(b->used)),
                                  .date_s = FS_NEEDLE_DATE_S,
                                  .prepare = seal};

    if (w->grants == NULL) {
        struct fs_id_source *ids = calloc(1, sizeof *ids);

        if (ids == NULL)
            return DFS_ENOMEM;
        fs_id_source_init(ids, w->cluster.client.admin.client.objects, w->cluster.client.partitions, b->pair.tree->target.id);
        w->grants = &ids->pool;
        w->grants_owner = ids;
    }
    worker_put_start(w, &put, &b->put);
    return 0;
}

/* `attributes` may be NULL. */
static int commit_batch(struct batch *b, Fs__Attributes *attributes)
{
    bool has_needle = needs_needle(b);
    char inline_data[FS_INLINE_BYTES];
    Fs__Extent *extents[BATCH_EXTENTS];
    struct granted_id id = {0};
    int rc = 0;

    CHECK(b->used <= b->end);
    if (has_needle)
        rc = worker_put_await(b->pair.worker, &b->put, &id);
    else
        fs_blocks_read(b->stored, 0, inline_data, b->used);
    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < b->extent_count; i++) {
        Fs__Extent *e = &b->extents[i];

        extents[i] = e;
        if (has_needle) {
            e->needle = 1;
        } else {
            e->data = fs_binary(bytes_of(inline_data + e->needle_offset, e->length));
            e->needle_offset = 0;
        }
    }
    Fs__Needle *needle = FS_MESSAGE(Needle, needle, .volume = id.fid.volume_id, .key = id.fid.key, .cookie = id.fid.cookie,
                                    .size = b->used, .grant = id.grant_id);
    Fs__Commit *commit = FS_MESSAGE(Commit, commit, .inode = b->pair.id, .needles = &needle, .n_needles = has_needle ? 1 : 0,
                                    .extents = extents, .n_extents = b->extent_count, .attributes = attributes);
    rc = tree_call(b->pair.worker, b->pair.tree, FS_CALL(COMMIT, commit, commit), 0, NULL);
    granted_id_release(&id);
    b->extent_count = 0;
    b->used = 0;
    return rc;
}

/* Afterwards only the open batch has yet to be committed. */
static int send_open_batch(struct content_copy *c)
{
    int rc = needs_needle(c->open) ? start_needle(c->open) : 0;

    if (rc != 0 || c->sent == NULL)
        return rc;
    return commit_batch(c->sent, NULL);
}

static int open_next_batch(struct content_copy *c)
{
    int rc = send_open_batch(c);

    if (rc != 0)
        return rc;
    struct batch *next = c->sent != NULL ? c->sent : batch_new(&c->open->pair);

    if (next == NULL)
        return DFS_ENOMEM;
    c->sent = c->open;
    c->open = next;
    return 0;
}

static int add_bytes(struct content_copy *c, uint64_t offset, struct bytes data)
{
    while (data.n != 0) {
        if (c->open->used == c->open->capacity || c->open->extent_count == BATCH_EXTENTS) {
            int rc = open_next_batch(c);

            if (rc != 0)
                return rc;
        }
        struct batch *b = c->open;
        uint32_t n = (uint32_t)min_u64(data.n, b->capacity - b->used);
        if (b->extent_count == 0 || offset != b->end)
            b->extents[b->extent_count++] = *FS_MESSAGE(Extent, extent, .offset = offset, .needle_offset = b->used);
        b->extents[b->extent_count - 1].length += n;
        fs_blocks_write(b->stored, b->used, data.p, n);
        b->used += n;
        c->live_bytes += n;
        offset += n;
        b->end = offset;
        data = bytes_of(data.p + n, data.n - n);
    }
    return 0;
}

static bool blocks_are_intact(const struct backup_range *range)
{
    const uint32_t *content_bytes = range->arg;

    return fs_blocks_are_intact(range->buffer, *content_bytes, range->fid.key, range->offset / FS_STORED_BLOCK_BYTES);
}

/* Reads only the blocks that the extent uses.  ENODATA: the extent is the target's, and cannot be read. */
static int read_extent(struct worker *w, const Fs__ExtentRow *e, bool is_of_target, struct arena *a, struct bytes *out)
{
    *out = fs_bytes(e->data);
    if (e->needle == NULL)
        return 0;
    uint32_t start = e->needle_offset / FS_BLOCK_BYTES * FS_BLOCK_BYTES;
    uint32_t end = (e->needle_offset + e->length + FS_BLOCK_BYTES - 1) / FS_BLOCK_BYTES * FS_BLOCK_BYTES;
    uint32_t content_bytes = (uint32_t)min_u64(end, e->needle->size) - start;
    const struct backup_range range = {.fid = fs_needle_fid(e->needle),
                                       .offset = fs_stored_bytes(start),
                                       .length = fs_stored_bytes(content_bytes),
                                       .buffer = arena_alloc(a, fs_stored_bytes(content_bytes)),
                                       .is_intact = blocks_are_intact,
                                       .arg = &content_bytes};
    char *data = arena_alloc(a, e->length);

    if (range.buffer == NULL || data == NULL)
        return DFS_ENOMEM;
    int rc = is_of_target ? cluster_range_read(&w->cluster.client.admin, &range) : worker_read_range(w, &range);
    if (rc != 0)
        return is_of_target ? ENODATA : rc;
    fs_blocks_read(range.buffer, e->needle_offset - start, data, e->length);
    *out = bytes_of(data, e->length);
    return 0;
}

static int copy_extent(void *arg, struct arena *a, struct saved_row row)
{
    struct content_copy *c = arg;
    const struct batch *b = c->open;
    struct fs_extent e;
    int rc = fs_extent_decode(a, row.key, row.value, &e);

    if (rc != 0)
        return rc;
    if (e.start < b->end || e.end > b->pair.saved->size)
        return DFS_ECORRUPT;
    struct bytes data;
    rc = read_extent(b->pair.worker, e.row, false, a, &data);
    if (rc != 0)
        return rc;
    return add_bytes(c, e.start, data);
}

/* The last commit also sets the attributes. */
static int copy_content(const struct inode_pair *p, uint64_t content)
{
    struct content_copy c = {.open = batch_new(p)};
    Fs__Resize *resize = FS_MESSAGE(Resize, resize, .inode = p->id, .size = p->saved->size);
    Fs__Attributes attributes = attributes_of(p->saved);
    struct row_key k;

    if (c.open == NULL)
        return DFS_ENOMEM;
    int rc = saved_map_each(p->tree->source.rows, row_of_number(&k, FS_ROW_EXTENT, content), copy_extent, &c);
    if (rc == 0 && c.live_bytes != p->saved->live_bytes) /* a missing extent must not become a hole */
        rc = DFS_ECORRUPT;
    if (rc == 0)
        rc = send_open_batch(&c);
    if (rc == 0 && c.open->end < p->saved->size)
        rc = tree_call(p->worker, p->tree, FS_CALL(RESIZE, resize, resize), 0, NULL);
    if (rc == 0)
        rc = commit_batch(c.open, &attributes);
    batch_free(c.open);
    batch_free(c.sent);
    return rc;
}

/* Compares the beginning of `data` with the target's extent at that offset, and returns how much that was.  ENODATA: it differs. */
static int compare_part(const struct inode_pair *p, struct arena *a, uint64_t offset, struct bytes data, uint32_t *compared)
{
    Fs__GetInode *get = FS_MESSAGE(GetInode, get_inode, .inode = p->id, .offset = offset, .extent_limit = 1);
    struct file_layout *layout = NULL;
    struct bytes present;
    Fs__Result *result;
    int rc = tree_call(p->worker, p->tree, FS_CALL(GET_INODE, get_inode, get), 0, &result);

    if (rc == 0)
        rc = file_layout_decode(result->layout, offset, &layout); /* which validates it */
    free(layout);
    if (rc != 0)
        return rc;
    const Fs__Extent *e = result->layout->n_extents != 0 ? result->layout->extents[0] : NULL;

    if (e == NULL || e->offset > offset || offset - e->offset >= e->length)
        return ENODATA;
    uint32_t skipped = (uint32_t)(offset - e->offset);
    Fs__ExtentRow part = {.length = (uint32_t)min_u64(e->length - skipped, data.n), .needle_offset = e->needle_offset + skipped};

    if (e->needle != 0)
        part.needle = result->layout->needles[e->needle - 1];
    else
        part.data = (ProtobufCBinaryData){.data = e->data.data + skipped, .len = part.length};
    *compared = part.length;
    rc = read_extent(p->worker, &part, true, a, &present);
    return rc == 0 && memcmp(present.p, data.p, part.length) != 0 ? ENODATA : rc;
}

static int compare_extent(void *arg, struct arena *a, struct saved_row row)
{
    const struct inode_pair *p = arg;
    struct bytes data = {0};
    struct fs_extent e;
    int rc = fs_extent_decode(a, row.key, row.value, &e);

    if (rc == 0)
        rc = read_extent(p->worker, e.row, false, a, &data);
    for (uint32_t at = 0, n = 0; rc == 0 && at < data.n; at += n)
        rc = compare_part(p, a, e.start + at, bytes_of(data.p + at, data.n - at), &n);
    return rc;
}

int inode_has_saved_data(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, uint64_t id, bool *out)
{
    struct inode_pair p = {.worker = w, .tree = t, .saved = saved->inode, .id = id};
    struct row_key k;
    int rc = saved_map_each(t->source.rows, row_of_number(&k, FS_ROW_EXTENT, saved->content), compare_extent, &p);

    *out = rc == 0;
    return rc == ENODATA ? 0 : rc;
}

/* ---- names ---- */

static ProtobufCBinaryData temporary_name(struct bytes name, char out[TEMPORARY_BYTES + 1])
{
    snprintf(out, TEMPORARY_BYTES + 1, TEMPORARY_PREFIX "%08" PRIx32 "%016" PRIx64, crc32c(0, name.p, name.n), rand_u64());
    return fs_binary(bytes_str(out));
}

bool is_temporary_name(struct bytes name)
{
    if (name.n != TEMPORARY_BYTES || memcmp(name.p, TEMPORARY_PREFIX, PREFIX_BYTES) != 0)
        return false;
    for (size_t i = PREFIX_BYTES; i < name.n; i++)
        if (ascii_hex(name.p[i]) < 0)
            return false;
    return true;
}

/* After a failure the name stays for the next run.  The result of the previous call remains valid. */
static void try_to_unlink(struct worker *w, const struct tree_copy *t, uint64_t directory, ProtobufCBinaryData name, uint32_t mode)
{
    Fs__Unlink *unlink = FS_MESSAGE(Unlink, unlink, .directory = directory, .name = name, .is_directory = S_ISDIR(mode));
    Fs__Call *call = FS_CALL(UNLINK, unlink, unlink);

    call->ignores_quotas = true; /* so an implicit directory stays one */
    (void)fs_admin_call(&w->cluster, &t->target, call, NULL);
}

int remove_temporary_names(struct worker *w, const struct tree_copy *t, struct place at)
{
    size_t prefix_bytes = PREFIX_BYTES + (at.name.n != 0 ? CHECKSUM_DIGITS : 0);
    char after[FS_NAME_MAX + 1];
    Fs__List *list = FS_MESSAGE(List, list, .directory = at.directory, .after = temporary_name(at.name, after), .limit = 1);

    if (w->run->options->dry_run)
        return 0;
    list->after.len = prefix_bytes;
    for (;;) {
        Fs__Result *result;
        int rc = tree_call(w, t, FS_CALL(LIST, list, list), 0, &result);

        if (rc != 0 || result->n_entries == 0)
            return rc;
        const Fs__DirectoryEntry *e = result->entries[0];
        if (e->name.len < prefix_bytes || e->name.len > FS_NAME_MAX || memcmp(e->name.data, after, prefix_bytes) != 0)
            return 0;
        if (is_temporary_name(fs_bytes(e->name)))
            try_to_unlink(w, t, at.directory, e->name, e->type);
        memcpy(after, e->name.data, e->name.len);
        list->after.len = e->name.len;
    }
}

static int rename_into_place(struct worker *w, const struct tree_copy *t, ProtobufCBinaryData temporary, struct place to,
                             bool replaces)
{
    Fs__Rename *rename = FS_MESSAGE(Rename, rename, .directory = to.directory, .name = temporary, .new_directory = to.directory,
                                    .new_name = fs_binary(to.name), .no_replace = !replaces);

    return tree_call(w, t, FS_CALL(RENAME, rename, rename), EEXIST, NULL);
}

static int mark_conflict_copy(const struct inode_pair *p, struct bytes name)
{
    Fs__SetXattr *set = FS_MESSAGE(SetXattr, set_xattr, .inode = p->id, .name = fs_binary(BYTES_LIT(FS_CONFLICT_XATTR)));

    if (fs_conflict_number(name) != fs_inode_number(p->saved->id))
        return 0;
    return tree_call(p->worker, p->tree, FS_CALL(SET_XATTR, set_xattr, set), 0, NULL);
}

static int fill_inode(struct inode_pair *p, uint64_t content)
{
    if (S_ISDIR(p->saved->mode))
        return directory_adopt(p->worker, p->tree, p->saved, p->id);
    int rc = copy_xattrs(p);
    if (rc != 0)
        return rc;
    if (S_ISREG(p->saved->mode))
        return copy_content(p, content);
    return copy_attributes(p);
}

/* Until it is complete, the inode belongs to root and has no permissions.  Nobody uses an unfinished clone, so that needs no
 * temporary name: the next run sees by its attributes that the inode is incomplete, and replaces it. */
int inode_copy(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, struct place to, uint64_t *id)
{
    struct inode_pair p = {.worker = w, .tree = t, .saved = saved->inode};
    char name[TEMPORARY_BYTES + 1];
    Fs__Create *create = FS_MESSAGE(Create, create, .directory = to.directory, .name = temporary_name(to.name, name),
                                    .mode = p.saved->mode & S_IFMT, .device = p.saved->device, .target = p.saved->target);
    bool is_in_place = w->run->is_clone && to.is_free;
    Fs__Result *result;

    if (w->run->options->dry_run)
        return 0;
    if (is_in_place)
        create->name = fs_binary(to.name);
    int rc = call_for_inodes(w, t, FS_CALL(CREATE, create, create), 0, &result);
    if (rc != 0)
        return rc;
    p.id = result->inodes[0]->id;
    snprintf(p.collection, sizeof p.collection, "%s", t->collection != NULL ? t->collection : result->collection);
    rc = mark_conflict_copy(&p, to.name);
    if (rc == 0)
        rc = fill_inode(&p, saved->content);
    if (rc == 0 && (to.state.info.n != 0 || to.state.is_implicit))
        rc = info_copy_write(w, t, saved, to.state, p.id);
    if (rc == 0 && !is_in_place)
        rc = rename_into_place(w, t, create->name, to, w->run->options->overwrite && !S_ISDIR(create->mode));
    if (rc == 0)
        *id = p.id;
    else if (!is_in_place)
        try_to_unlink(w, t, to.directory, create->name, create->mode);
    return rc;
}

int inode_link(struct worker *w, const struct tree_copy *t, uint64_t id, struct place to)
{
    Fs__Link *link = FS_MESSAGE(Link, link, .inode = id, .directory = to.directory, .name = fs_binary(to.name));
    char name[TEMPORARY_BYTES + 1];

    if (w->run->options->dry_run)
        return 0;
    int rc = tree_call(w, t, FS_CALL(LINK, link, link), EEXIST, NULL);
    if (rc != EEXIST || !w->run->options->overwrite)
        return rc;
    link->name = temporary_name(to.name, name);
    rc = tree_call(w, t, FS_CALL(LINK, link, link), 0, NULL);
    if (rc != 0)
        return rc;
    rc = rename_into_place(w, t, link->name, to, true);
    if (rc != 0)
        try_to_unlink(w, t, to.directory, link->name, S_IFREG);
    return rc;
}
