/* Object info is never copied as it is: its ACLs belong to names, and the ETag of a file that a mount has written to an inode. */
#include "cli/restore/info_copy.h"

#include <stdio.h>
#include <sys/stat.h>

#include "cli/restore/saved_bindings.h"
#include "gateway/fs/base/info_xattr.h"
#include "gateway/fs/base/inode_acls.h"
#include "gateway/fs/store/upload_rows.h"
#include "gateway/s3/base/gateway.h"
#include "gateway/s3/base/part_list.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/pb/s3.pb-c.h"

static Fs__GetXattr call_to_read(uint64_t id)
{
    return *FS_MESSAGE(GetXattr, get_xattr, .inode = id, .name = fs_binary(FS_INFO_XATTR));
}

/* ---- the target ---- */

static int prepare_target(struct worker *w, struct tree_copy *t)
{
    Fs__GetXattr get = call_to_read(FS_ROOT_ID);

    if (!t->source.system->has_buckets)
        return 0;
    int rc = fs_admin_call(&w->cluster, &t->target, FS_CALL(GET_XATTR, get_xattr, &get), NULL);

    if (rc == EOPNOTSUPP && w->run->options->dry_run)
        return 0;
    if (rc == EOPNOTSUPP)
        rc = fs_enable_buckets(fs_admin_caller(&w->cluster), &t->target);
    t->keeps_info = rc == 0;
    return rc == 0 ? 0 : worker_call_failed(w);
}

/* Damage to the rows of S3 must not keep the files from being restored. */
int info_copy_prepare(struct worker *w, struct tree_copy *t)
{
    int rc = prepare_target(w, t);

    if (rc != 0 || !t->keeps_info)
        return rc;
    rc = saved_bindings_list(w, t->source.system->entry->id, &t->bindings);
    if (rc != 0 && rc != DFS_ENOMEM)
        printf("cannot read all buckets in the backup (%s), so older S3 ACLs may have no effect in a bucket that is bound again\n",
               dfs_err_text(rc));
    return rc == DFS_ENOMEM ? rc : 0;
}

/* ---- keys ---- */

/* The key of a saved name.  It must not move. */
struct saved_key {
    struct bytes text; /* empty: the name is no key */
    const Fs__InodeRow *directories[S3_KEY_MAX / 2 + 1];
    size_t depth;
    char room[S3_KEY_MAX];
};

/* The key is built from its end, and a longer path is no key. */
static int find_key(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, struct saved_name name,
                    struct saved_key *out)
{
    uint64_t root = saved->inode->subvolume != 0 ? saved->inode->subvolume : FS_ROOT_ID;
    char *end = out->room + sizeof out->room, *start = end;
    struct bytes component = bytes_str(name.text);

    out->text = BYTES_NONE;
    out->depth = 0;
    if (saved->inode->id == root)
        return 0;
    if (S_ISDIR(saved->inode->mode)) {
        out->directories[out->depth++] = saved;
        *--start = '/';
    }
    for (uint64_t id = name.directory;;) {
        Fs__InodeRow *above;

        if (component.n == 0 || component.n + (id != root) > (size_t)(start - out->room))
            return 0;
        start = memcpy(start - component.n, component.p, component.n);
        if (id == root)
            break;
        *--start = '/';
        int rc = saved_tree_inode(&t->source, id, &w->arena, &above);

        if (rc != 0)
            return rc;
        out->directories[out->depth++] = above;
        component = fs_bytes(above->name);
        id = above->directory;
    }
    out->text = bytes_of(start, (size_t)(end - start));
    return 0;
}

/* ---- the object info ---- */

/* Damaged object info counts as absent, as it does for the holder.  NULL: memory has run out. */
static S3__Object *decode_info(struct arena *a, struct bytes info)
{
    S3__Object *object = info.n != 0 && info.n <= FS_INFO_BYTES_MAX ? arena_unpack(a, &s3__object__descriptor, info) : NULL;

    return object != NULL ? object : arena_message(a, &s3__object__descriptor);
}

static bool is_implicit(const Fs__InodeRow *row)
{
    return S_ISDIR(row->inode->mode) && row->implicit_version != 0 && row->implicit_version == row->inode->version;
}

static bool has_older_acl(const struct inode_acls *acls)
{
    for (size_t i = 0; i < acls->count; i++)
        if (acls->named[i]->bucket == 0)
            return true;
    return acls->untied != NULL;
}

/* Ties the ACL that release 0.7.0 has stored to the key of this name, if it had effect there.  It also names the buckets in which
 * it had, because those get a new bound_ms if they are bound to a restored subvolume.  DFS_ETOOBIG. */
static int keep_older_acl(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, struct saved_name name,
                          struct inode_acls *acls)
{
    struct saved_key key;
    int rc = find_key(w, t, saved, name, &key);

    if (rc != 0 || key.text.n == 0)
        return rc;
    rc = inode_acls_keep_older(&w->arena, acls, name.directory, key.text, key.directories, key.depth);
    for (const struct saved_binding *b = t->bindings; b != NULL && rc == 0; b = b->next) {
        uint32_t acl = b->subvolume == saved->inode->subvolume ? inode_acls_find(acls, b->bucket, key.text) : 0;

        if (acl != 0)
            rc = inode_acls_set(&w->arena, acls, b->bucket, key.text, acl);
    }
    return rc;
}

/* The names for which the object info has no room become private. */
static int keep_older_acls(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, const struct saved_name *names,
                           size_t count, struct inode_acls *acls)
{
    char example[S3_KEY_MAX];
    size_t lost = 0;

    for (size_t i = 0; i < count && has_older_acl(acls); i++) {
        int rc = keep_older_acl(w, t, saved, names[i], acls);

        if (rc != 0 && rc != DFS_ETOOBIG)
            return rc;
        if (rc != 0 && lost++ == 0)
            label_text(bytes_str(names[i].text), example, sizeof example);
    }
    if (lost != 0)
        printf("warning: a file keeps at most %u S3 ACLs, so %zu of the links of '%s' may be private; a bucket policy can publish "
               "them\n",
               INODE_ACLS_MAX, lost, example);
    return 0;
}

int info_copy_plan(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, const struct saved_name *names,
                   size_t count, struct info_state *out)
{
    const Fs__Inode *inode = saved->inode;

    *out = (struct info_state){.is_implicit = t->keeps_info && is_implicit(saved)};
    if (!t->keeps_info || out->is_implicit || !(S_ISREG(inode->mode) || S_ISDIR(inode->mode)))
        return 0;
    S3__Object *info = decode_info(&w->arena, fs_bytes(saved->info));

    if (info == NULL)
        return DFS_ENOMEM;
    if (S_ISREG(inode->mode) && info->md5.len == 0 && info->body == 0) {
        info->born = t->source.system->entry->id;
        info->body = inode->id;
        info->version = saved->data_version_as_of == inode->version ? saved->data_version : inode->version;
    }
    ProtobufCBinaryData packed = fs_binary(arena_pack(&w->arena, &info->base));
    struct inode_acls acls = {0};
    int rc = count != 0 ? inode_acls_read(&w->arena, saved, &acls) : 0;

    if (rc == 0)
        rc = keep_older_acls(w, t, saved, names, count, &acls);
    inode_acls_drop_untied(&acls);
    if (rc == 0)
        rc = inode_acls_write(&w->arena, &acls, packed, &packed);
    out->info = fs_bytes(packed);
    return w->arena.failed ? DFS_ENOMEM : rc;
}

int info_copy_read(struct worker *w, const struct tree_copy *t, uint64_t id, struct info_state *out)
{
    Fs__GetXattr get = call_to_read(id);
    Fs__Result *result;
    int rc = tree_call(w, t, FS_CALL(GET_XATTR, get_xattr, &get), 0, &result);

    if (rc != 0)
        return rc;
    const ObjectInfo__State *state = arena_unpack(&w->arena, &object_info__state__descriptor, fs_bytes(result->value));

    if (state == NULL)
        return worker_fail(w, "the gateway's response is incomplete");
    *out = (struct info_state){.info = fs_bytes(state->info), .is_implicit = state->is_implicit};
    return 0;
}

/* ---- comparing ---- */

struct acl_comparison {
    const struct saved_binding *bindings;
    uint64_t subvolume;
    struct inode_acls planned, present;
    struct saved_key key;
    uint64_t unknown_bound_ms; /* for a bucket that did not serve the saved files */
};

static bool agree_in_bucket(const struct acl_comparison *c, uint64_t id)
{
    struct acl_scope bucket = {.id = id, .bound_ms = c->unknown_bound_ms};

    for (const struct saved_binding *b = c->bindings; b != NULL; b = b->next)
        if (b->bucket.id == id && b->subvolume == c->subvolume)
            bucket = b->bucket;
    return inode_acls_find(&c->planned, bucket, c->key.text) == inode_acls_find(&c->present, bucket, c->key.text);
}

static bool agree_in_buckets_of(const struct acl_comparison *c, const struct inode_acls *acls)
{
    for (size_t i = 0; i < acls->count; i++)
        if (acls->named[i]->bucket != 0 && !agree_in_bucket(c, acls->named[i]->bucket))
            return false;
    return true;
}

/* It compares effects and not entries, so a tie changes nothing. */
static bool agree_in_all_buckets(const struct acl_comparison *c)
{
    const struct acl_scope any_older = {.id = UINT64_MAX};
    bool has_buckets = false;

    for (const struct saved_binding *b = c->bindings; b != NULL; b = b->next) {
        if (b->subvolume != c->subvolume)
            continue;
        if (!agree_in_bucket(c, b->bucket.id))
            return false;
        has_buckets = true;
    }
    if (!has_buckets &&
        inode_acls_find(&c->planned, any_older, c->key.text) != inode_acls_find(&c->present, any_older, c->key.text))
        return false;
    return agree_in_buckets_of(c, &c->planned) && agree_in_buckets_of(c, &c->present);
}

static int read_acls(struct worker *w, const Fs__InodeRow *saved, struct info_state state, struct inode_acls *out)
{
    Fs__InodeRow row = *saved;

    row.info = fs_binary(state.info);
    return inode_acls_read(&w->arena, &row, out);
}

/* The target does not tell which of its directories have moved, or when a later bucket was bound.  For a name that exists, the
 * backup decides.  For a new link, a doubt counts as a difference. */
static int compare_acls(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, struct copied_name name,
                        struct info_state planned, struct info_state present, bool is_new_link, bool *is_same)
{
    struct acl_comparison c = {
        .bindings = t->bindings, .subvolume = saved->inode->subvolume, .unknown_bound_ms = is_new_link ? UINT64_MAX : 0};
    int rc = read_acls(w, saved, planned, &c.planned);

    if (rc == 0)
        rc = read_acls(w, saved, present, &c.present);
    *is_same = rc == 0 && c.planned.count == 0 && c.present.count == 0 && c.present.untied == NULL;
    if (rc != 0 || *is_same || name.saved.directory == 0)
        return rc;
    rc = find_key(w, t, saved, name.saved, &c.key);
    *is_same = rc == 0 && c.key.text.n == 0;
    if (rc != 0 || *is_same)
        return rc;
    if (is_new_link && c.present.untied != NULL)
        rc = inode_acls_note_name(&w->arena, &c.present, name.directory, bytes_str(name.saved.text));
    if (rc == 0)
        rc = inode_acls_keep_older(&w->arena, &c.present, name.directory, c.key.text, c.key.directories,
                                   is_new_link ? 0 : c.key.depth);
    *is_same = rc == 0 && agree_in_all_buckets(&c);
    return rc == DFS_ETOOBIG ? 0 : rc;
}

/* A file that a mount has written counts as the same under another ETag, as it does under another inode number.  A file without
 * object info is what a restore of release 0.7.0 has left. */
int info_copy_is_same(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, struct copied_name name,
                      struct info_state planned, struct info_state present, bool *out)
{
    *out = planned.is_implicit == present.is_implicit;
    if (!*out || bytes_eq(present.info, fs_bytes(saved->info)) || (S_ISREG(saved->inode->mode) && present.info.n == 0))
        return 0;
    const S3__Object *a = decode_info(&w->arena, planned.info), *b = decode_info(&w->arena, present.info);

    if (a == NULL || b == NULL)
        return DFS_ENOMEM;
    *out = bytes_eq(fs_bytes(a->md5), fs_bytes(b->md5)) && a->storage_class == b->storage_class;
    return *out ? compare_acls(w, t, saved, name, planned, present, false, out) : 0;
}

int info_copy_may_link(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, struct copied_name name,
                       struct info_state planned, struct info_state present, bool *out)
{
    return compare_acls(w, t, saved, name, planned, present, true, out);
}

/* ---- writing ---- */

static int send_state(struct worker *w, const struct tree_copy *t, uint64_t id, const ObjectInfo__State *state, struct arena *a)
{
    Fs__SetXattr *set = FS_MESSAGE(SetXattr, set_xattr, .inode = id, .name = fs_binary(FS_INFO_XATTR),
                                   .value = fs_binary(arena_pack(a, &state->base)));

    return a->failed ? DFS_ENOMEM : tree_call(w, t, FS_CALL(SET_XATTR, set_xattr, set), 0, NULL);
}

/* For the parts from `first` on, as many as one call takes. */
static int copy_some_parts(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, struct part_list list,
                           uint32_t first, uint64_t id)
{
    ProtobufCBinaryData summaries[FS_INFO_PARTS_MAX];
    ObjectInfo__State state = OBJECT_INFO__STATE__INIT;
    struct arena arena = {0};
    int rc = 0;

    state.part_summaries = summaries;
    state.n_part_summaries = min_u64(list.count - first, FS_INFO_PARTS_MAX);
    state.part_list = fs_binary(bytes_of(list.p, (first + state.n_part_summaries) * PART_LIST_ENTRY_BYTES));
    for (uint32_t i = 0; i < state.n_part_summaries && rc == 0; i++) {
        struct bytes value = BYTES_NONE;
        struct row_key k;

        rc = saved_map_get(t->source.rows, fs_part_key(&k, saved->content, FS_PART_SUMMARY, part_list_number(list, first + i)),
                           &arena, &value);
        summaries[i] = fs_binary(value);
    }
    if (rc == 0)
        rc = send_state(w, t, id, &state, &arena);
    arena_release(&arena);
    return rc;
}

static int copy_parts(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, uint64_t id)
{
    struct part_list list = {0};
    struct bytes value;
    struct row_key k;
    int rc = saved_map_get(t->source.rows, fs_part_key(&k, saved->content, FS_PART_LIST, 0), &w->arena, &value);

    if (rc == 0)
        rc = part_list_open(value, &list);
    for (uint32_t first = 0; first < list.count && rc == 0; first += FS_INFO_PARTS_MAX)
        rc = copy_some_parts(w, t, saved, list, first, id);
    return rc == DFS_ENOTFOUND ? DFS_ECORRUPT : rc;
}

int info_copy_write(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, struct info_state state, uint64_t id)
{
    const S3__Object *info = decode_info(&w->arena, state.info);
    ObjectInfo__State message = OBJECT_INFO__STATE__INIT;

    if (info == NULL)
        return DFS_ENOMEM;
    int rc = S_ISREG(saved->inode->mode) && info->parts != 0 ? copy_parts(w, t, saved, id) : 0;

    message.info = fs_binary(state.info);
    message.is_implicit = state.is_implicit;
    return rc != 0 ? rc : send_state(w, t, id, &message, &w->arena);
}
