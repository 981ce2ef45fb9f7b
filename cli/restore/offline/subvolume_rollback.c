/* The rows of a subvolume are those of its inodes and their contents, which never leave it, and whose ids are never used again.
 * The id 0 stands for the files outside all subvolumes.  Keys, clients and locks stay the newest. */
#include <inttypes.h>
#include <sys/stat.h>

#include "cli/admin/tool_run.h"
#include "cli/restore/offline/rollback.h"
#include "cli/restore/offline/subvolume_counts.h"
#include "gateway/fs/base/inode_acls.h"
#include "gateway/fs/store/upload_rows.h"
#include "gateway/map/manifest.h"

struct selection {
    struct map_edit *edit;
    struct id_set subvolumes; /* all of whose rows are chosen */
    struct id_set settings;   /* those of them whose own row is chosen too */
    struct id_set inodes, contents;
    bool keeps_roots; /* the subvolumes become empty */
    struct subvolume_counts counts;
};

static uint64_t first_number(struct saved_row row)
{
    return row.key.n >= ROW_HEAD_BYTES ? be64_get(row.key.p + 1) : 0;
}

static uint64_t content_of(const Fs__Garbage *g)
{
    return g->kind == FS__GARBAGE__KIND__CONTENT ? g->truncated->content : g->content;
}

static int add_ids(struct selection *s, uint64_t inode, uint64_t content)
{
    int rc = inode != 0 ? id_set_add(&s->inodes, inode) : 0;

    return rc == 0 && content != 0 ? id_set_add(&s->contents, content) : rc;
}

static int add_ids_of_garbage(struct selection *s, const Fs__Garbage *g)
{
    return add_ids(s, g->kind == FS__GARBAGE__KIND__REMAINS ? g->inode : 0, content_of(g));
}

/* ---- which rows are chosen ---- */

/* An entry of the kind REMAINS has the id of the root instead of 0, which there means unknown. */
static bool is_garbage_of_subvolumes(const struct selection *s, const Fs__Garbage *g)
{
    if (g->kind == FS__GARBAGE__KIND__LOCKS || (g->kind == FS__GARBAGE__KIND__REMAINS && g->subvolume == 0))
        return false;
    return id_set_has(&s->subvolumes, g->subvolume == FS_ROOT_ID ? 0 : g->subvolume);
}

static int has_garbage(const struct selection *s, struct arena *a, struct saved_row row)
{
    struct fs_garbage g;
    int rc = fs_garbage_decode(a, row.key, row.value, &g);

    if (rc != 0)
        return rc;
    if (is_garbage_of_subvolumes(s, g.row) || id_set_has(&s->contents, content_of(g.row)))
        return 1;
    return g.row->kind != FS__GARBAGE__KIND__CONTENT && id_set_has(&s->inodes, g.row->inode);
}

/* The names of subvolumes are in the root too, and belong to no tenant. */
static bool is_own_name(const struct selection *s, const struct fs_name *name)
{
    return id_set_has(&s->inodes, name->directory) && id_set_has(&s->inodes, name->id) && !id_set_has(&s->subvolumes, name->id);
}

/* Returns 1 if a subvolume has this key of an FS_ROW_NAME in the edited state, 0 if none has, or an error. */
static int is_taken(const struct selection *s, struct arena *a, struct bytes key)
{
    struct fs_name present;
    struct bytes value;
    int rc = saved_map_get(s->edit->map, key, a, &value);

    if (rc == 0)
        rc = fs_name_decode(key, value, &present);
    return rc == 0 ? !is_own_name(s, &present) : rc == DFS_ENOTFOUND ? 0 : rc;
}

/* A name that is taken is left to rename_if_taken(). */
static int has_name(const struct selection *s, struct arena *a, struct saved_row row)
{
    struct fs_name name;
    int rc = fs_name_decode(row.key, row.value, &name);

    if (rc != 0 || !is_own_name(s, &name))
        return rc;
    rc = name.directory == FS_ROOT_ID ? is_taken(s, a, row.key) : 0;
    return rc < 0 ? rc : !rc;
}

static bool has_inode(const struct selection *s, uint64_t id)
{
    if (s->keeps_roots && id_set_has(&s->subvolumes, id == FS_ROOT_ID ? 0 : id))
        return false;
    return id_set_has(&s->inodes, id);
}

static int has_row(void *selection, struct arena *a, struct saved_row row)
{
    const struct selection *s = selection;
    struct fs_upload_name upload;

    switch (row.key.p[0]) {
    case FS_ROW_INODE:
    case FS_ROW_XATTR:
        return has_inode(s, first_number(row));
    case FS_ROW_NAME:
        return has_name(s, a, row);
    case FS_ROW_EXTENT:
    case FS_ROW_NEEDLE:
    case FS_ROW_QUEUE:
    case FS_ROW_DEFERRED:
    case FS_ROW_PART:
        return id_set_has(&s->contents, first_number(row));
    case FS_ROW_UPLOAD:
        return fs_upload_key_decode(row.key, &upload) != 0 ? DFS_ECORRUPT : id_set_has(&s->contents, upload.id);
    case FS_ROW_GARBAGE:
        return has_garbage(s, a, row);
    case FS_ROW_SUBVOLUME:
        return id_set_has(&s->settings, first_number(row));
    default:
        return 0;
    }
}

static int count_row(void *selection, struct arena *a, struct saved_row row, int sign)
{
    struct selection *s = selection;

    return subvolume_counts_add(&s->counts, a, row.key, row.value, sign);
}

/* ---- the exchange ---- */

struct entry_count {
    uint64_t entries;
    uint32_t links;
};

static int count_entry(void *count, struct arena *, struct saved_row row)
{
    struct entry_count *c = count;
    struct fs_name name;
    int rc = fs_name_decode(row.key, row.value, &name);

    c->entries++;
    c->links += rc == 0 && S_ISDIR(name.type);
    return rc;
}

/* A root has entries of another state if it was emptied, or has the names of subvolumes. */
static int recount_root(struct selection *s, uint64_t id)
{
    struct entry_count count = {.links = 2};
    struct arena arena = {0};
    struct row_key names, k;
    struct saved_row row = {.key = row_of_number(&k, FS_ROW_INODE, id)};
    Fs__InodeRow *root;
    int rc = saved_map_each(s->edit->map, row_of_number(&names, FS_ROW_NAME, id), count_entry, &count);

    if (rc == 0)
        rc = saved_map_get(s->edit->map, row.key, &arena, &row.value);
    if (rc == 0)
        rc = fs_inode_decode(&arena, row.value, &root);
    if (rc == 0)
        rc = count_row(s, &arena, row, -1);
    if (rc == 0) {
        root->entries = count.entries;
        root->inode->links = count.links;
        row.value = arena_pack(&arena, &root->base);
        rc = arena.failed ? DFS_ENOMEM : count_row(s, &arena, row, 1);
    }
    if (rc == 0)
        rc = map_edit_put(s->edit, row.key, &root->base);
    arena_release(&arena);
    return rc;
}

/* The move gets a version above all that the newest state has given out. */
static int note_move(const struct saved_map *newest, struct arena *a, Fs__InodeRow *directory)
{
    struct lsm_buffer encoded = {0};
    struct lsm_manifest manifest;
    int rc = saved_map_encode_manifest(newest, &encoded);

    if (rc == 0)
        rc = lsm_manifest_decode(bytes_of(encoded.p, encoded.n), &manifest);
    lsm_buffer_release(&encoded);
    if (rc != 0)
        return rc;
    rc = inode_acls_note_move(a, directory, manifest.unique + 1);
    lsm_manifest_release(&manifest);
    return rc;
}

static int note_names(struct arena *a, Fs__InodeRow *file, struct bytes lost, struct bytes gained)
{
    struct inode_acls acls;
    int rc = inode_acls_read(a, file, &acls);

    if (rc != 0 || acls.untied == NULL)
        return rc;
    rc = inode_acls_note_name(a, &acls, FS_ROOT_ID, lost);
    if (rc == 0 && acls.untied != NULL)
        rc = inode_acls_note_name(a, &acls, FS_ROOT_ID, gained);
    return rc != 0 ? rc : inode_acls_write(a, &acls, file->info, &file->info);
}

/* The rename is recorded, so that no untied ACL has effect under the new name. */
static int rename_inode(struct selection *s, struct arena *a, const struct fs_name *old, struct bytes name)
{
    struct row_key k;
    struct saved_row row = {.key = row_of_number(&k, FS_ROW_INODE, old->id)};
    Fs__InodeRow *inode;
    int rc = saved_map_get(s->edit->map, row.key, a, &row.value);

    if (rc == 0)
        rc = fs_inode_decode(a, row.value, &inode);
    if (rc == 0)
        rc = count_row(s, a, row, -1);
    if (rc == 0)
        rc = S_ISDIR(inode->inode->mode) ? note_move(s->edit->map, a, inode) : note_names(a, inode, old->name, name);
    if (rc != 0)
        return rc;
    inode->directory = FS_ROOT_ID;
    inode->name = fs_binary(name);
    row.value = arena_pack(a, &inode->base);
    rc = a->failed ? DFS_ENOMEM : count_row(s, a, row, 1);
    return rc != 0 ? rc : map_edit_put(s->edit, row.key, &inode->base);
}

/* Takes an earlier entry of the root. */
static int rename_if_taken(void *selection, struct arena *a, struct saved_row row)
{
    struct selection *s = selection;
    struct fs_name name;
    struct row_key k;
    int rc = fs_name_decode(row.key, row.value, &name);

    if (rc == 0 && is_own_name(s, &name))
        rc = is_taken(s, a, row.key);
    if (rc != 1)
        return rc;
    const char *other = arena_printf(a, "%.*s.restored-%" PRIu64, (int)name.name.n, name.name.p, name.id);

    if (other == NULL || fs_check_name(bytes_str(other)) != 0)
        return other == NULL ? DFS_ENOMEM : DFS_ECORRUPT;
    row.key = row_of_key(&k, FS_ROW_NAME, FS_ROOT_ID, bytes_str(other));
    rc = count_row(s, a, row, 1);
    if (rc == 0)
        rc = map_edit_add(s->edit, row);
    if (rc == 0)
        rc = rename_inode(s, a, &name, bytes_str(other));
    if (rc == 0)
        tool_complain("restore", "warning: a subvolume of %s has taken the name of an earlier file or directory, which is now '%s'",
                      journal_label(s->edit->root->name, s->edit->root->id).text, other);
    return rc != 0 ? rc : map_edit_flush(s->edit);
}

static int load_counters(void *counts, struct arena *a, struct saved_row row)
{
    return subvolume_counts_load(counts, a, row.key, row.value);
}

static int put_counters(void *edit, struct bytes key, const ProtobufCMessage *value)
{
    return map_edit_put(edit, key, value);
}

static int exchange_rows(struct selection *s, struct saved_map *source)
{
    static const char counted_types[] = {FS_ROW_COUNTERS, FS_ROW_SUBVOLUME, FS_ROW_SUBVOLUME_COUNTERS};
    struct row_key k;
    int rc = 0;

    fs__counters__init(&s->counts.total);
    for (size_t i = 0; i < sizeof counted_types && rc == 0; i++)
        rc = saved_map_each(s->edit->map, bytes_of(&counted_types[i], 1), load_counters, &s->counts);
    id_set_sort(&s->inodes);
    id_set_sort(&s->contents);
    if (rc == 0)
        rc = map_edit_replace(s->edit, source, &(struct row_choice){s, has_row, count_row});
    if (rc == 0 && source != NULL && id_set_has(&s->subvolumes, 0))
        rc = saved_map_each(source, row_of_number(&k, FS_ROW_NAME, FS_ROOT_ID), rename_if_taken, s);
    for (size_t i = 0; i < s->subvolumes.count && rc == 0; i++)
        rc = recount_root(s, s->subvolumes.v[i] != 0 ? s->subvolumes.v[i] : FS_ROOT_ID);
    if (rc == 0)
        rc = subvolume_counts_store(&s->counts, put_counters, s->edit);
    return rc != 0 ? rc : map_edit_flush(s->edit);
}

static void release_selection(struct selection *s)
{
    free(s->settings.v);
    free(s->inodes.v);
    free(s->contents.v);
    free(s->counts.v);
}

/* ---- whole subvolumes ---- */

static int select_inode(void *selection, struct arena *a, struct saved_row row)
{
    struct selection *s = selection;
    Fs__InodeRow *inode;
    int rc = fs_inode_decode(a, row.value, &inode);

    if (rc != 0 || !id_set_has(&s->subvolumes, inode->inode->subvolume))
        return rc;
    return add_ids(s, first_number(row), inode->content);
}

static int select_garbage(void *selection, struct arena *a, struct saved_row row)
{
    struct selection *s = selection;
    struct fs_garbage g;
    int rc = fs_garbage_decode(a, row.key, row.value, &g);

    if (rc != 0 || !is_garbage_of_subvolumes(s, g.row))
        return rc;
    return add_ids_of_garbage(s, g.row);
}

static int select_upload(void *selection, struct arena *, struct saved_row row)
{
    struct selection *s = selection;
    struct fs_upload_name name;
    int rc = fs_upload_key_decode(row.key, &name);

    if (rc != 0 || !id_set_has(&s->subvolumes, name.subvolume))
        return rc;
    return add_ids(s, 0, name.id);
}

static int select_ids(struct selection *s, struct saved_map *map)
{
    struct row_key k;
    int rc = saved_map_each(map, row_begin(&k, FS_ROW_INODE), select_inode, s);

    if (rc == 0)
        rc = saved_map_each(map, row_begin(&k, FS_ROW_GARBAGE), select_garbage, s);
    if (rc == 0)
        rc = saved_map_each(map, row_begin(&k, FS_ROW_UPLOAD), select_upload, s);
    return rc;
}

/* Returns 1 if the subvolume has a name in that state, 0 if it is removed, or an error. */
static int is_active(struct saved_map *map, uint64_t id)
{
    struct arena arena = {0};
    struct row_key k;
    const Fs__Subvolume *row;
    int rc = saved_map_get_message(map, row_of_number(&k, FS_ROW_SUBVOLUME, id), &arena, &fs__subvolume__descriptor, &row);

    if (rc == 0)
        rc = row->state == FS__STATE__ACTIVE;
    arena_release(&arena);
    return rc;
}

/* The row of a subvolume also says whether it is removed, which must agree with the names. */
static int select_settings(struct selection *s, struct saved_map *source, uint64_t id)
{
    int rc = id != 0 ? is_active(s->edit->map, id) : 0;

    if (rc == 1)
        rc = is_active(source, id);
    return rc == 1 ? id_set_add(&s->settings, id) : rc;
}

static int roll_back(struct map_edit *e, struct saved_map *source, const struct id_set *subvolumes)
{
    struct selection s = {.edit = e, .subvolumes = *subvolumes, .keeps_roots = source == NULL};
    int rc = select_ids(&s, e->map);

    if (rc == 0 && source != NULL)
        rc = select_ids(&s, source);
    for (size_t i = 0; source != NULL && i < subvolumes->count && rc == 0; i++)
        rc = select_settings(&s, source, subvolumes->v[i]);
    if (rc == 0)
        rc = exchange_rows(&s, source);
    release_selection(&s);
    return rc;
}

/* ---- the trash ---- */

struct trash_scan {
    struct selection dropped;
    struct id_set lacking;            /* contents */
    struct id_set removed_subvolumes; /* that have a file with such a content */
};

static int note_lacking_content(void *scan, struct arena *a, struct saved_row row)
{
    struct trash_scan *s = scan;
    const struct needle_visitor *find = &s->dropped.edit->find;
    struct fs_needle needle;
    int rc = fs_needle_decode(a, row.key, row.value, &needle);

    if (rc == 0)
        rc = find->visit(find->arg, &needle.fid);
    return rc == DFS_ENOTFOUND ? id_set_add(&s->lacking, needle.content) : rc;
}

static int note_lacking_inode(void *scan, struct arena *a, struct saved_row row)
{
    struct trash_scan *s = scan;
    Fs__InodeRow *inode;
    int rc = fs_inode_decode(a, row.value, &inode);

    if (rc != 0 || !id_set_has(&s->lacking, inode->content))
        return rc;
    if (inode->inode->links != 0)
        return id_set_add(&s->removed_subvolumes, inode->inode->subvolume);
    return add_ids(&s->dropped, first_number(row), inode->content);
}

static int note_lacking_garbage(void *scan, struct arena *a, struct saved_row row)
{
    struct trash_scan *s = scan;
    struct fs_garbage g;
    int rc = fs_garbage_decode(a, row.key, row.value, &g);

    if (rc != 0 || !id_set_has(&s->lacking, content_of(g.row)))
        return rc;
    return add_ids_of_garbage(&s->dropped, g.row);
}

static int note_lacking_upload(void *scan, struct arena *, struct saved_row row)
{
    struct trash_scan *s = scan;
    struct fs_upload_name name;
    int rc = fs_upload_key_decode(row.key, &name);

    if (rc != 0 || !id_set_has(&s->lacking, name.id))
        return rc;
    return add_ids(&s->dropped, 0, name.id);
}

static int drop_lacking_owners(struct trash_scan *s)
{
    struct map_edit *e = s->dropped.edit;
    struct row_key k;
    int rc = saved_map_each(e->map, row_begin(&k, FS_ROW_INODE), note_lacking_inode, s);

    if (rc == 0)
        rc = saved_map_each(e->map, row_begin(&k, FS_ROW_GARBAGE), note_lacking_garbage, s);
    if (rc == 0)
        rc = saved_map_each(e->map, row_begin(&k, FS_ROW_UPLOAD), note_lacking_upload, s);
    if (rc == 0)
        rc = exchange_rows(&s->dropped, NULL);
    if (rc != 0 || s->removed_subvolumes.count == 0)
        return rc;
    id_set_sort(&s->removed_subvolumes);
    return roll_back(e, NULL, &s->removed_subvolumes);
}

static int drop_lacking_trash(struct map_edit *e, bool *has_dropped)
{
    struct trash_scan scan = {.dropped.edit = e};
    struct row_key k;
    int rc = saved_map_each(e->map, row_begin(&k, FS_ROW_NEEDLE), note_lacking_content, &scan);

    *has_dropped = scan.lacking.count > 0;
    if (rc == 0 && *has_dropped)
        rc = drop_lacking_owners(&scan);
    release_selection(&scan.dropped);
    free(scan.lacking.v);
    free(scan.removed_subvolumes.v);
    return rc;
}

const struct rollback subvolume_rollback = {.roll_back = roll_back, .drop_lacking_trash = drop_lacking_trash};
