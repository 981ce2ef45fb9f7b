/* The inodes, the uploads and the garbage queue come first, and say what the other rows must add up to.  Each other row is
 * subtracted from such a balance, and all balances must be 0 in the end.
 *
 * The balances are in paged arrays.  A pointer to an inode is therefore valid only until the next one is looked up, which
 * add_finding() does too. */
#include "cli/fs/fs_audit.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cli/journal/content_check.h"
#include "gateway/fs/base/acl.h"
#include "gateway/fs/base/fs_collection.h"
#include "gateway/fs/store/upload_rows.h"
#include "gateway/s3/base/part_list.h"
#include "gateway/service/grants.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/label.h"
#include "needle/order.h"

#define APPEND(list, ...)                                                                                                          \
    (ARRAY_RESERVE((list).v, (list).cap, (list).count + 1) ? ((list).v[(list).count++] = (__VA_ARGS__), 0) : DFS_ENOMEM)
/* The element whose first member is that number, or NULL. */
#define FIND(list, number)                                                                                                         \
    ((list).count != 0 ? bsearch(&(uint64_t){number}, (list).v, (list).count, sizeof *(list).v, order_by_u64) : NULL)

#define PATH_BYTES       1024u /* a longer path loses its beginning */
#define NAME_PIECE_BYTES 32u

const struct fs_audit_range fs_audit_ranges[FS_AUDIT_RANGES] = {
    {"s", "t"}, {"v", "w"}, {"n", "p"}, {"g", "h"}, {"", "g"}, {"h", "n"}, {"p", "s"}, {"t", "v"}, {"w", ""},
};
static_assert(FS_ROW_SYSTEM == 's' && FS_ROW_SUBVOLUME == 'v' && FS_ROW_INODE == 'n' && FS_ROW_GARBAGE == 'g' &&
                  FS_ROW_UPLOAD == 'o' && FS_ROW_NEEDLE == 'd' && FS_ROW_PART == 'm' && FS_ROW_EXTENT == 'x',
              "the ranges give these rows in this order");

struct audit_inode {
    uint64_t id, subvolume;
    uint64_t parent;               /* by its row, and then by its first entry */
    uint64_t trash_number;         /* until its entry in the garbage queue is found */
    uint64_t entries, xattr_bytes; /* balances */
    uint64_t name_at;              /* its first piece in `names`, counted from 1; 0: it has no name yet */
    uint32_t type, links, counted_links, xattrs;
    uint16_t rights;                          /* of the mode */
    bool lacks_access_acl, lacks_default_acl; /* until its row is found */
    bool has_wrong_parent;
    enum { WALK_NOT_SEEN, WALK_ON_PATH, WALK_DONE } walk;
};

struct audit_content {
    uint64_t number, inode;
    uint64_t size, end;                              /* of the file, and of the last extent so far */
    uint64_t live_bytes, needle_bytes, inline_bytes; /* balances */
    uint64_t deferred_bytes, queued_bytes;           /* balances of the deferred extents, and of their rows in the queue */
    uint64_t queued_ends;                            /* the ends in those rows, less those of the extents */
    uint64_t trash_ms, trash_number;                 /* of a truncation */
    bool lacks_queue_row;
    enum { OF_FILE, OF_TRUNCATION, OF_UPLOAD, BEING_DELETED } use;
    bool has_wrong_extent; /* it overlaps another one, or contradicts the rows of the needles */
    bool has_part_list;
    int32_t parts; /* a balance: those that the list names, or else those that have extents, less their summaries */
};

struct audit_needle {
    uint64_t content, volume_id, key;
    uint32_t cookie, size;
    uint64_t live_bytes; /* a balance */
};

struct row {
    struct bytes key, value;
    struct arena arena;
};

/* ---- the balances; a lookup returns NULL if there is none ---- */

static const struct audit_inode *find_inode(struct fs_audit *a, uint64_t id)
{
    uint64_t index = paged_array_find(&a->inodes, id);

    return index < a->inodes.count ? paged_array_get(&a->inodes, index) : NULL;
}

static struct audit_inode *edit_inode(struct fs_audit *a, uint64_t id)
{
    uint64_t index = paged_array_find(&a->inodes, id);

    return index < a->inodes.count ? paged_array_edit(&a->inodes, index) : NULL;
}

static struct audit_content *edit_content(struct fs_audit *a, uint64_t number)
{
    uint64_t index = paged_array_find(&a->contents, number);

    return index < a->contents.count ? paged_array_edit(&a->contents, index) : NULL;
}

static struct audit_needle *edit_needle(struct fs_audit *a, uint64_t content, const struct fid *fid)
{
    uint64_t index = paged_array_lower_bound(&a->needles, (struct paged_key){{content, fid->volume_id, fid->key}});

    if (index == a->needles.count)
        return NULL;
    struct audit_needle *d = paged_array_edit(&a->needles, index);

    return d->content == content && d->volume_id == fid->volume_id && d->key == fid->key ? d : NULL;
}

static struct fid fid_of(const struct audit_needle *d)
{
    return (struct fid){.volume_id = (uint32_t)d->volume_id, .key = d->key, .cookie = d->cookie};
}

int fs_audit_error(const struct fs_audit *a)
{
    const struct paged_array *arrays[] = {&a->inodes, &a->contents, &a->needles, &a->names};

    for (size_t i = 0; i < ARRAY_LEN(arrays); i++)
        if (arrays[i]->rc != 0)
            return arrays[i]->rc;
    return 0;
}

/* The last piece of a name ends with a zero. */
static int set_name(struct fs_audit *a, struct audit_inode *n, struct bytes name)
{
    int rc = 0;

    n->name_at = a->names.count + 1;
    for (size_t at = 0; at <= name.n && rc == 0; at += NAME_PIECE_BYTES) {
        char piece[NAME_PIECE_BYTES] = {0};

        if (at < name.n)
            memcpy(piece, name.p + at, min_u64(name.n - at, sizeof piece));
        rc = paged_array_append(&a->names, piece, sizeof piece);
    }
    return rc;
}

/* Returns the length, which is 0 if the inode has no name. */
static size_t read_name(struct fs_audit *a, const struct audit_inode *n, char out[PATH_BYTES])
{
    size_t length = 0, part = NAME_PIECE_BYTES;

    if (n->name_at == 0)
        return 0;
    for (uint64_t i = n->name_at - 1; i < a->names.count && part == NAME_PIECE_BYTES && length < PATH_BYTES; i++) {
        const char *piece = paged_array_get(&a->names, i);

        part = strnlen(piece, NAME_PIECE_BYTES);
        memcpy(out + length, piece, part);
        length += part;
    }
    return length;
}

/* ---- findings ---- */

struct path {
    char text[PATH_BYTES];
    bool is_in_trash;
};

/* It begins with `?` if the way to the root is lost or too long. */
static struct path path_of(struct fs_audit *a, uint64_t id)
{
    char name[PATH_BYTES], raw[PATH_BYTES], *end = raw + sizeof raw, *start = end;
    struct path path = {0};

    while (id != FS_ROOT_ID) {
        const struct audit_inode *n = find_inode(a, id);
        size_t length = n != NULL ? read_name(a, n, name) : 0;

        path.is_in_trash |= n != NULL && (n->links == 0 || subvolume_audit_is_removed(&a->subvolumes, id));
        if (length == 0 || length + 2 > (size_t)(start - raw)) {
            *--start = '?';
            break;
        }
        start = memcpy(start - length, name, length);
        *--start = '/';
        id = n->parent;
    }
    label_text(start != end ? bytes_of(start, (size_t)(end - start)) : BYTES_LIT("/"), path.text, sizeof path.text);
    return path;
}

/* The text follows the name of the inode, or that of the file system if `inode` is 0. */
__attribute__((format(printf, 5, 6))) static void add_finding(struct fs_audit *a, enum check_fault kind, uint64_t inode,
                                                              const struct fid *fid, const char *fmt, ...)
{
    const char *name = a->system->entry->name;
    char text[512];
    va_list ap;

    if (fs_audit_error(a) != 0)
        return;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    if (inode == 0) {
        check_report_add(a->report, kind, (struct check_subject){.container = name, .fid = fid}, "the file system '%s' %s", name,
                         text);
        return;
    }
    struct path path = path_of(a, inode);
    check_report_add(a->report, kind, (struct check_subject){.container = name, .item = path.text, .fid = fid},
                     "fs://%s%s%s (inode %" PRIu64 "%s) %s", name, path.text[0] == '?' ? "/" : "", path.text,
                     fs_inode_number(inode), path.is_in_trash ? ", in the trash" : "", text);
}

/* The sweep deletes the rows of a removed file system in any order. */
static bool is_judged(const struct fs_audit *a)
{
    return a->report != NULL && a->system != NULL &&
           (a->system->state == FS__STATE__ACTIVE || a->system->state == FS__STATE__REMOVED);
}

/* ---- the rows that set balances ---- */

/* `truncation` is NULL for the content that the inode has now. */
static int add_content(struct fs_audit *a, uint64_t inode, const Fs__InodeRow *row, const struct fs_garbage *truncation)
{
    bool is_truncated = truncation != NULL;
    struct audit_content content = {.number = row->content,
                                    .inode = inode,
                                    .size = row->inode->size,
                                    .live_bytes = row->inode->live_bytes,
                                    .needle_bytes = row->needle_bytes,
                                    .inline_bytes = row->inline_bytes,
                                    .deferred_bytes = row->deferred_bytes,
                                    .queued_bytes = row->deferred_bytes,
                                    .trash_ms = is_truncated ? truncation->time_ms : 0,
                                    .trash_number = is_truncated ? truncation->number : 0,
                                    .lacks_queue_row = row->deferred_bytes != 0,
                                    .use = is_truncated ? OF_TRUNCATION : OF_FILE};

    a->counted.deferred_bytes += row->deferred_bytes;
    if (is_truncated || inode != FS_ROOT_ID) {
        bool is_trash = is_truncated || row->inode->links == 0;
        uint64_t subvolume = is_truncated ? truncation->row->subvolume : row->inode->subvolume;

        subvolume_audit_count(&a->subvolumes, subvolume, inode, row->inode->live_bytes, is_trash);
        is_trash |= subvolume_audit_is_removed(&a->subvolumes, subvolume);
        ++*(is_trash ? &a->counted.trash_files : &a->counted.files);
        *(is_trash ? &a->counted.trash_bytes : &a->counted.bytes) += row->inode->live_bytes;
    }
    if ((row->content | content.live_bytes | content.needle_bytes | content.inline_bytes) == 0)
        return 0;
    return paged_array_append(&a->contents, &content, sizeof content);
}

static int take_inode(struct fs_audit *a, struct row *r)
{
    Fs__InodeRow *row;
    int rc = r->key.n == ROW_HEAD_BYTES ? fs_inode_decode(&r->arena, r->value, &row) : DFS_ECORRUPT;

    if (rc != 0)
        return rc;
    struct audit_inode n = {.id = be64_get(r->key.p + 1),
                            .subvolume = row->inode->subvolume,
                            .parent = row->directory,
                            .trash_number = row->inode->links == 0 ? max_u64(row->trash_number, 1) : 0,
                            .entries = row->entries,
                            .xattr_bytes = (uint64_t)row->xattr_name_bytes + row->xattr_value_bytes,
                            .type = row->inode->mode & S_IFMT,
                            .links = row->inode->links,
                            .rights = (uint16_t)(row->inode->mode & ACCESSPERMS),
                            .lacks_access_acl = row->inode->has_access_acl,
                            .lacks_default_acl = row->inode->has_default_acl,
                            .xattrs = row->inode->xattrs};
    bool is_detached = subvolume_audit_is_removed(&a->subvolumes, n.id);

    n.counted_links = n.id == FS_ROOT_ID || is_detached ? 2 : 0;
    a->counted.last_number = fs_inode_number(n.id);
    if (n.links == 0 || is_detached)
        rc = set_name(a, &n, fs_bytes(row->name));
    if (rc == 0)
        rc = paged_array_append(&a->inodes, &n, sizeof n);
    if (rc != 0)
        return rc;
    return add_content(a, n.id, row, NULL);
}

static int take_upload(struct fs_audit *a, struct row *r)
{
    struct fs_upload_name name;
    Fs__UploadRow *row;
    int rc = fs_upload_key_decode(r->key, &name);

    if (rc == 0)
        rc = fs_upload_row_decode(&r->arena, name.id, r->value, &row);
    if (rc != 0)
        return rc;
    struct audit_content content = {.number = name.id,
                                    .size = row->content->inode->size,
                                    .live_bytes = row->bytes,
                                    .needle_bytes = row->content->needle_bytes,
                                    .inline_bytes = row->content->inline_bytes,
                                    .use = OF_UPLOAD};

    subvolume_audit_count_upload(&a->subvolumes, name.subvolume, row->bytes);
    if (subvolume_audit_is_removed(&a->subvolumes, name.subvolume))
        a->counted.trash_bytes += row->bytes;
    else
        a->counted.bytes += row->bytes;
    return paged_array_append(&a->contents, &content, sizeof content);
}

static int take_garbage(struct fs_audit *a, struct row *r)
{
    struct fs_garbage g;
    int rc = fs_garbage_decode(&r->arena, r->key, r->value, &g);

    if (rc != 0)
        return rc;
    struct audit_inode *n = edit_inode(a, g.row->inode);
    if (g.row->kind == FS__GARBAGE__KIND__CONTENT)
        return add_content(a, g.row->inode, g.row->truncated, &g);
    if (g.row->kind == FS__GARBAGE__KIND__INODE && n != NULL && n->trash_number == g.number)
        n->trash_number = 0;
    if (g.row->kind != FS__GARBAGE__KIND__REMAINS)
        return 0;
    struct audit_content remains = {.number = g.row->content, .use = BEING_DELETED};

    if (remains.number != 0)
        rc = paged_array_append(&a->contents, &remains, sizeof remains);
    return rc == 0 && g.row->inode != 0 ? APPEND(a->removed, g.row->inode) : rc;
}

static void sort_balances(struct fs_audit *a)
{
    if (!a->is_sorted)
        (void)paged_array_sort(&a->contents);
    if (!a->is_sorted && a->removed.count != 0)
        qsort(a->removed.v, a->removed.count, sizeof *a->removed.v, order_by_u64);
    a->is_sorted = true;
}

/* ---- the rows that reduce them ---- */

/* Returns false if the directory does not exist. */
static bool count_entry(struct fs_audit *a, const struct fs_name *e, uint64_t *subvolume)
{
    struct audit_inode *directory = edit_inode(a, e->directory);
    bool exists = directory != NULL;

    if (exists) {
        directory->entries--;
        directory->counted_links += S_ISDIR(e->type);
        *subvolume = directory->subvolume;
    }
    if (!exists || !S_ISDIR(directory->type) || directory->links == 0)
        add_finding(a, FAULT_ROWS, e->directory, NULL, "has the entry '%.*s', but is no directory in use",
                    BYTES_SHOWN(e->name, FS_NAME_MAX));
    return exists;
}

static int take_name(struct fs_audit *a, struct row *r)
{
    uint64_t subvolume = 0;
    struct fs_name e;
    int rc = fs_name_decode(r->key, r->value, &e);

    if (rc != 0)
        return rc;
    bool has_directory = count_entry(a, &e, &subvolume);
    struct audit_inode *n = edit_inode(a, e.id);

    if (n == NULL || n->type != e.type) {
        add_finding(a, FAULT_ROWS, e.directory, NULL, "has the entry '%.*s', whose inode %s", BYTES_SHOWN(e.name, FS_NAME_MAX),
                    n == NULL ? "does not exist" : "has another type");
        return 0;
    }
    n->counted_links += S_ISDIR(e.type) ? 2 : 1;
    n->has_wrong_parent |= S_ISDIR(e.type) && n->parent != e.directory;
    if (n->name_at == 0) {
        n->parent = e.directory;
        rc = set_name(a, n, e.name);
    }
    if (has_directory && n->subvolume != subvolume && (n->subvolume != n->id || e.directory != FS_ROOT_ID))
        add_finding(a, FAULT_ROWS, e.directory, NULL, "has the entry '%.*s', whose inode is in another subvolume",
                    BYTES_SHOWN(e.name, FS_NAME_MAX));
    return rc;
}

static void take_acl(struct fs_audit *a, struct audit_inode *n, enum fs_acl_type type, struct bytes acl)
{
    bool is_right = fs_acl_is_valid(acl);

    if (type == FS_ACL_ACCESS) {
        is_right = is_right && n->lacks_access_acl && fs_acl_mode(acl) == n->rights;
        n->lacks_access_acl = false;
    } else {
        is_right = is_right && n->lacks_default_acl && S_ISDIR(n->type);
        n->lacks_default_acl = false;
    }
    if (!is_right)
        add_finding(a, FAULT_ROWS, n->id, NULL, "has an ACL that is invalid, or contradicts its inode");
}

static int take_xattr(struct fs_audit *a, struct row *r)
{
    if (r->key.n <= ROW_HEAD_BYTES)
        return DFS_ECORRUPT;
    uint64_t id = be64_get(r->key.p + 1);
    struct audit_inode *n = edit_inode(a, id);
    enum fs_acl_type type = fs_acl_type_of(bytes_of(r->key.p + ROW_HEAD_BYTES, r->key.n - ROW_HEAD_BYTES));

    if (n != NULL) {
        n->xattrs--;
        n->xattr_bytes -= r->key.n - ROW_HEAD_BYTES + 1 + r->value.n;
        if (type != FS_ACL_NONE)
            take_acl(a, n, type, r->value);
    } else if (FIND(a->removed, id) == NULL) {
        add_finding(a, FAULT_ROWS, id, NULL, "does not exist, but has an xattr");
    }
    return 0;
}

static void note_collection(struct fs_audit *a, uint64_t inode, const struct fs_needle *d)
{
    const char *actual = needle_inventory_collection(a->inventory, d->fid.volume_id);
    const char *named = fs_current_collection(a->system, NULL);

    if (a->system->has_collections) {
        const struct audit_inode *n = find_inode(a, inode);

        if (n == NULL)
            return;
        named = subvolume_audit_collection(&a->subvolumes, n->subvolume, named);
    }
    if (strcmp(actual, named) == 0)
        return;
    a->misplaced_bytes += d->row->size;
    a->misplaced_in = actual;
}

static int take_needle(struct fs_audit *a, struct row *r)
{
    struct fs_needle d;
    int rc = fs_needle_decode(&r->arena, r->key, r->value, &d);

    if (rc != 0)
        return rc;
    bool is_listed = needle_inventory_mark(a->inventory, &d.fid, 1);
    struct audit_content *content = edit_content(a, d.content);
    if (content == NULL && is_judged(a))
        add_finding(a, FAULT_ROWS, 0, &d.fid, "keeps the needle %s for a file that does not exist", needle_name_of(&d.fid).text);
    if (content == NULL || content->use == BEING_DELETED)
        return 0;
    content->needle_bytes -= d.row->size;
    if (is_listed && is_judged(a))
        note_collection(a, content->inode, &d);
    if (!is_listed && (rc = fid_list_add(&a->unlisted, d.fid, 1)) != 0)
        return rc;
    struct audit_needle needle = {d.content, d.fid.volume_id, d.fid.key, d.fid.cookie, d.row->size, d.row->live_bytes};

    return paged_array_append(&a->needles, &needle, sizeof needle);
}

/* For an extent of a file or of a part.  A needle that it names is never an orphan, even if its own row is lost.  `content` may be
 * NULL. */
static void take_bytes(struct fs_audit *a, struct audit_content *content, const Fs__ExtentRow *row)
{
    struct fid fid = {0};

    if (row->needle != NULL) {
        fid = fs_needle_fid(row->needle);
        (void)needle_inventory_mark(a->inventory, &fid, 1);
    }
    if (content == NULL)
        return;
    content->live_bytes -= row->length;
    if (row->needle == NULL)
        return;
    struct audit_needle *needle = edit_needle(a, content->number, &fid);

    content->has_wrong_extent |= needle == NULL || needle->cookie != fid.cookie || needle->size != row->needle->size;
    if (needle != NULL)
        needle->live_bytes -= row->length;
}

static int take_extent(struct fs_audit *a, struct row *r)
{
    struct fs_extent e;
    int rc = fs_extent_decode(&r->arena, r->key, r->value, &e);

    if (rc != 0)
        return rc;
    struct audit_content *content = edit_content(a, e.content);

    take_bytes(a, content, e.row);
    if (content == NULL && is_judged(a))
        add_finding(a, FAULT_ROWS, 0, NULL, "has an extent of the content %" PRIu64 ", which no file has", e.content);
    if (content == NULL)
        return 0;
    content->has_wrong_extent |= e.start < content->end;
    content->end = e.end;
    content->inline_bytes -= e.row->data.len;
    if (e.row->is_deferred) {
        content->deferred_bytes -= e.row->length;
        content->queued_ends -= e.end;
    }
    return 0;
}

static int take_part_extents(struct fs_audit *a, struct audit_content *content, struct row *r)
{
    Fs__PartExtents *part;
    int rc = fs_part_extents_decode(&r->arena, r->value, &part);

    if (rc != 0)
        return rc;
    for (size_t i = 0; i < part->n_extents; i++)
        take_bytes(a, content, part->extents[i]);
    if (content != NULL && !content->has_part_list)
        content->parts++;
    return 0;
}

static int take_part_list(struct audit_content *content, struct bytes value)
{
    struct part_list list;
    int rc = part_list_open(value, &list);

    if (rc != 0)
        return rc;
    content->has_part_list = true;
    content->parts += (int32_t)list.count;
    return 0;
}

static int take_part(struct fs_audit *a, struct row *r)
{
    struct fs_part_name name;
    int rc = fs_part_key_decode(r->key, &name);

    if (rc != 0)
        return rc;
    struct audit_content *content = edit_content(a, name.content);

    if (content == NULL && is_judged(a))
        add_finding(a, FAULT_ROWS, 0, NULL, "has a part of the content %" PRIu64 ", which no file or upload has", name.content);
    if (name.kind == FS_PART_EXTENTS)
        return take_part_extents(a, content, r);
    if (content == NULL)
        return 0;
    if (name.kind == FS_PART_LIST)
        return take_part_list(content, r->value);
    content->parts--;
    return 0;
}

static int take_deferred_extent(struct fs_audit *a, const struct row *r)
{
    struct fs_deferred_extent e;
    int rc = fs_deferred_extent_decode(r->key, r->value, &e);

    if (rc != 0)
        return rc;
    struct audit_content *content = edit_content(a, e.content);
    if (content != NULL) {
        content->queued_bytes -= e.length;
        content->queued_ends += e.end;
    } else if (is_judged(a)) {
        add_finding(a, FAULT_ROWS, 0, NULL, "has a deferred write to the content %" PRIu64 ", which no file has", e.content);
    }
    return 0;
}

static bool is_owner(const struct audit_content *c, const Fs__DeferredContent *owner)
{
    if (c->use == OF_TRUNCATION && (owner->trash_ms != c->trash_ms || owner->trash_number != c->trash_number))
        return false;
    return owner->inode == c->inode;
}

static int take_queue_row(struct fs_audit *a, struct row *r)
{
    const Fs__DeferredContent *owner = arena_unpack(&r->arena, &fs__deferred_content__descriptor, r->value);

    if (r->key.n != ROW_HEAD_BYTES || owner == NULL)
        return DFS_ECORRUPT;
    uint64_t number = be64_get(r->key.p + 1);
    struct audit_content *content = edit_content(a, number);

    if (content != NULL && content->lacks_queue_row)
        content->lacks_queue_row = !is_owner(content, owner);
    else if (is_judged(a))
        add_finding(a, FAULT_ROWS, 0, NULL, "has queued the content %" PRIu64 ", which has no deferred write", number);
    return 0;
}

static int take_other_row(struct fs_audit *a, struct row *r)
{
    switch (r->key.p[0]) {
    case FS_ROW_NAME:
        return is_judged(a) ? take_name(a, r) : 0;
    case FS_ROW_XATTR:
        return is_judged(a) ? take_xattr(a, r) : 0;
    case FS_ROW_NEEDLE:
        return take_needle(a, r);
    case FS_ROW_EXTENT:
        return take_extent(a, r);
    case FS_ROW_PART:
        return take_part(a, r);
    case FS_ROW_DEFERRED:
        return take_deferred_extent(a, r);
    case FS_ROW_QUEUE:
        return take_queue_row(a, r);
    case GRANT_ROW:
        return needle_inventory_mark_grant(a->inventory, &r->arena, r->value);
    case FS_ROW_COUNTERS:
        return (a->stored = arena_unpack(&a->arena, &fs__counters__descriptor, r->value)) != NULL ? 0 : DFS_ECORRUPT;
    case FS_ROW_CLIENT:
        a->counted.clients++;
        return subvolume_audit_row(&a->subvolumes, &r->arena, r->key, r->value);
    case FS_ROW_KEY:
        a->counted.keys++;
        return subvolume_audit_row(&a->subvolumes, &r->arena, r->key, r->value);
    case FS_ROW_LOCKS:
        a->lock_rows++;
        return fs_locks_decode(&r->arena, r->key, r->value, &(struct fs_locks){0});
    case FS_ROW_LOCK_INDEX:
        a->lock_index_rows++;
        return 0;
    default:
        return DFS_ECORRUPT;
    }
}

static int take_row(struct fs_audit *a, struct row *r)
{
    Fs__FileSystem *system;

    switch (r->key.p[0]) {
    case FS_ROW_SYSTEM:
        if (fs_system_decode(&a->arena, r->value, &system) != 0)
            return DFS_ECORRUPT;
        a->system = system;
        return 0;
    case FS_ROW_SUBVOLUME:
    case FS_ROW_SUBVOLUME_COUNTERS:
    case FS_ROW_SUBVOLUME_NAME:
    case FS_ROW_SUBVOLUME_KEY:
    case FS_ROW_REMOVAL:
        return subvolume_audit_row(&a->subvolumes, &r->arena, r->key, r->value);
    case FS_ROW_INODE:
        return is_judged(a) ? take_inode(a, r) : a->system != NULL ? 0 : DFS_ECORRUPT;
    case FS_ROW_UPLOAD:
        return is_judged(a) ? take_upload(a, r) : 0;
    case FS_ROW_GARBAGE:
        return is_judged(a) ? take_garbage(a, r) : 0;
    default:
        sort_balances(a);
        return take_other_row(a, r);
    }
}

int fs_audit_row(struct fs_audit *a, struct bytes key, struct bytes value)
{
    struct row r = {.key = key, .value = value};
    int rc = key.n != 0 ? take_row(a, &r) : DFS_ECORRUPT;

    if (r.arena.failed || a->arena.failed)
        rc = DFS_ENOMEM;
    arena_release(&r.arena);
    a->corrupt_rows += rc == DFS_ECORRUPT;
    return rc == 0 || rc == DFS_ECORRUPT ? fs_audit_error(a) : rc;
}

/* ---- after the last row ---- */

/* Walks up until the root, or a directory that an earlier walk has passed.  A cycle is therefore reported once. */
static void find_cycle(struct fs_audit *a, uint64_t start)
{
    struct audit_inode *n = edit_inode(a, start);

    for (; n != NULL && n->walk == WALK_NOT_SEEN && n->id != FS_ROOT_ID && n->links != 0; n = edit_inode(a, n->parent))
        n->walk = WALK_ON_PATH;
    if (n != NULL && n->walk == WALK_ON_PATH)
        add_finding(a, FAULT_ROWS, n->id, NULL, "is a directory below itself");
    for (n = edit_inode(a, start); n != NULL && n->walk == WALK_ON_PATH; n = edit_inode(a, n->parent))
        n->walk = WALK_DONE;
}

/* `n` is a copy. */
static void judge_inode(struct fs_audit *a, const struct audit_inode *n)
{
    if (n->links != n->counted_links)
        add_finding(a, FAULT_REFERENCES, n->id, NULL, "has the link count %" PRIu32 ", but the entries make it %" PRIu32, n->links,
                    n->counted_links);
    if (n->entries != 0 || n->xattrs != 0 || n->xattr_bytes != 0)
        add_finding(a, FAULT_COUNTERS, n->id, NULL, "has a wrong count of its %s", n->entries != 0 ? "entries" : "xattrs");
    if (n->lacks_access_acl || n->lacks_default_acl)
        add_finding(a, FAULT_ROWS, n->id, NULL, "has lost an ACL");
    if (n->trash_number != 0)
        add_finding(a, FAULT_ROWS, n->id, NULL, "has no links, but the sweep does not know of it");
    if (n->has_wrong_parent)
        add_finding(a, FAULT_ROWS, n->id, NULL, "has an entry in another directory than its parent");
    if (S_ISDIR(n->type))
        find_cycle(a, n->id);
}

/* During a completion, the parts that it is about to drop still have their summaries. */
static bool has_wrong_parts(const struct audit_content *c)
{
    return c->use == OF_UPLOAD && c->has_part_list ? c->parts > 0 : c->parts != 0;
}

static void judge_content(struct fs_audit *a, const struct audit_content *c, const struct audit_content *previous)
{
    static const char *const verbs[] = {[OF_FILE] = "has",
                                        [OF_TRUNCATION] = "had, before a truncation,",
                                        [OF_UPLOAD] = "has a multipart upload with",
                                        [BEING_DELETED] = "had"};
    const char *which = verbs[c->use];

    if (c->number != 0 && previous->number == c->number)
        add_finding(a, FAULT_ROWS, max_u64(c->inode, previous->inode), NULL, "shares its content with another file");
    else if (c->use == BEING_DELETED)
        return;
    else if (c->has_wrong_extent || c->end > c->size)
        add_finding(a, FAULT_ROWS, c->inode, NULL, "%s extents that contradict each other, its size or its needles", which);
    else if (c->live_bytes != 0 || c->needle_bytes != 0 || c->inline_bytes != 0 || c->deferred_bytes != 0)
        add_finding(a, FAULT_COUNTERS, c->inode, NULL, "%s a wrong count of the bytes in its extents or needles", which);
    else if (c->queued_bytes != 0 || c->queued_ends != 0 || c->lacks_queue_row)
        add_finding(a, FAULT_ROWS, c->inode, NULL, "%s deferred writes that differ from their queue", which);
    else if (has_wrong_parts(c))
        add_finding(a, FAULT_ROWS, c->inode, NULL, "%s rows of parts that contradict each other", which);
}

struct counters_text {
    char text[200];
};

static struct counters_text describe(const Fs__Counters *c)
{
    struct counters_text out;

    snprintf(out.text, sizeof out.text, "files %" PRIu64 " (%" PRIu64 " B), trash %" PRIu64 " (%" PRIu64 " B), mounts %" PRIu32,
             c->files, c->bytes, c->trash_files, c->trash_bytes, c->clients);
    return out;
}

static void judge_totals(struct fs_audit *a)
{
    const Fs__Counters none = FS__COUNTERS__INIT, *stored = a->stored != NULL ? a->stored : &none;
    const struct audit_inode *root = find_inode(a, FS_ROOT_ID);

    if (root == NULL || !S_ISDIR(root->type))
        add_finding(a, FAULT_ROWS, 0, NULL, "has no root directory");
    if (strcmp(describe(stored).text, describe(&a->counted).text) != 0)
        add_finding(a, FAULT_COUNTERS, 0, NULL, "has %s, but its counters say %s", describe(&a->counted).text,
                    describe(stored).text);
    if (stored->deferred_bytes != a->counted.deferred_bytes)
        add_finding(a, FAULT_COUNTERS, 0, NULL, "has %" PRIu64 " B of deferred writes, but its counters say %" PRIu64 " B",
                    a->counted.deferred_bytes, stored->deferred_bytes);
    if (stored->last_number < a->counted.last_number)
        add_finding(a, FAULT_COUNTERS, 0, NULL, "would use the inode number %" PRIu64 " again", a->counted.last_number);
    if (stored->subvolumes != a->counted.subvolumes || stored->full_subvolumes != a->counted.full_subvolumes ||
        (a->system->format >= FS_FORMAT_2 && stored->keys != a->counted.keys))
        add_finding(a, FAULT_COUNTERS, 0, NULL, "has a wrong count of its subvolumes or keys");
    if (a->subvolumes.strays != 0)
        add_finding(a, FAULT_ROWS, 0, NULL, "has %" PRIu64 " rows of subvolumes that do not exist", a->subvolumes.strays);
    if (a->lock_rows != a->lock_index_rows)
        add_finding(a, FAULT_ROWS, 0, NULL, "has locks that differ from their index");
}

static void judge_balances(struct fs_audit *a)
{
    struct audit_content previous = {0};

    for (uint64_t i = 0; i < a->inodes.count; i++) {
        struct audit_inode n = *(const struct audit_inode *)paged_array_get(&a->inodes, i);

        judge_inode(a, &n);
    }
    for (uint64_t i = 0; i < a->contents.count; i++) {
        const struct audit_content *content = paged_array_get(&a->contents, i);

        judge_content(a, content, &previous);
        previous = *content;
    }
    for (uint64_t i = 0; i < a->needles.count; i++) {
        const struct audit_needle *d = paged_array_get(&a->needles, i);
        const struct audit_content *content = d->live_bytes != 0 ? edit_content(a, d->content) : NULL;
        struct fid fid = fid_of(d);

        if (content != NULL)
            add_finding(a, FAULT_REFERENCES, content->inode, &fid, "has a wrong count of the bytes that it uses of the needle %s",
                        needle_name_of(&fid).text);
    }
}

void fs_audit_finish(struct fs_audit *a)
{
    if (!is_judged(a))
        return;
    sort_balances(a);
    judge_balances(a);
    for (size_t i = 0; i < a->subvolumes.count; i++) {
        const char *fault;
        uint64_t id = subvolume_audit_judge(&a->subvolumes, i, &a->counted, &fault);

        if (fault != NULL)
            add_finding(a, FAULT_ROWS, id, NULL, "%s", fault);
    }
    judge_totals(a);
    if (a->misplaced_bytes != 0 && fs_audit_error(a) == 0)
        check_report_add_misplaced(a->report, a->system->entry->name, a->misplaced_bytes, a->misplaced_in);
}

void fs_audit_report_missing(struct fs_audit *a, const struct fid_list *missing)
{
    for (uint64_t i = 0; i < a->needles.count && missing->count != 0; i++) {
        const struct audit_needle *d = paged_array_get(&a->needles, i);
        struct fid fid = fid_of(d);
        const struct audit_content *content = fid_list_has(missing, &fid) ? edit_content(a, d->content) : NULL;

        if (content != NULL && content->use == OF_UPLOAD)
            add_finding(a, FAULT_MISSING, 0, &fid, "has lost the needle %s, of the multipart upload %016" PRIx64,
                        needle_name_of(&fid).text, content->number);
        else if (content != NULL)
            add_finding(a, FAULT_MISSING, content->inode, &fid, "has lost the needle %s%s", needle_name_of(&fid).text,
                        content->use == OF_TRUNCATION ? ", of its content from before a truncation" : "");
    }
}

void fs_audit_release(struct fs_audit *a)
{
    arena_release(&a->arena);
    free(a->unlisted.v);
    paged_array_release(&a->inodes);
    paged_array_release(&a->contents);
    paged_array_release(&a->needles);
    free(a->removed.v);
    paged_array_release(&a->names);
    free(a->subvolumes.v);
    *a = (struct fs_audit){0};
}
