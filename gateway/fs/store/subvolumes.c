/* Each call is one transaction, and may be repeated.  A change names a subvolume by its id, so a delayed one never reaches a later
 * subvolume of the same name. */
#include "gateway/fs/store/subvolumes.h"

#include "gateway/fs/store/clients.h"
#include "gateway/fs/store/keys.h"
#include "gateway/fs/store/limits.h"
#include "gateway/fs/store/names.h"
#include "gateway/fs/store/placement_rows.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "gateway/fs/store/undo.h"

int fs_subvolume_respond(struct fs_txn *t, uint64_t id)
{
    Fs__Subvolume *copy = FS_NEW(t, subvolume);
    struct fs_subvolume *s;

    if (copy == NULL)
        return DFS_ENOMEM;
    int rc = fs_subvolume_follow(t, id, &s);
    if (rc != 0)
        return rc;
    *copy = *s->row;
    copy->counters = fs_txn_export_counters(t, s->counters, id);
    if (copy->counters == NULL)
        return DFS_ENOMEM;
    return txn_append(&t->rows, &t->result.subvolumes, &t->result.n_subvolumes, copy);
}

static int create(struct fs_txn *t, const Fs__CreateSubvolume *wanted, struct fs_node *top)
{
    struct fs_subvolume *s;
    struct fs_node *root;
    int rc = fs_name_new_inode(t, S_IFDIR | wanted->mode, &root);

    if (rc == 0)
        rc = fs_subvolume_create(t, root->id, &s);
    if (rc != 0)
        return rc;
    root->inode->subvolume = root->id;
    root->inode->uid = wanted->uid;
    root->inode->gid = wanted->gid;
    s->row->name = wanted->name;
    s->row->quota_bytes = wanted->quota_bytes;
    s->row->quota_files = wanted->quota_files;
    s->row->rate_bytes = wanted->rate_bytes;
    s->row->iops = wanted->iops;
    s->row->origin = wanted->origin != 0 ? wanted->origin : FS__ORIGIN__ORIGIN_EMPTY;
    s->row->source = wanted->source;
    s->row->source_checkpoint = wanted->source_checkpoint;
    rc = fs_placement_create(t, wanted->collection, &s->row->placement);
    if (rc == 0)
        rc = fs_name_add(t, top, bytes_str(wanted->name), root);
    if (rc == 0 && !t->system->has_subvolumes) {
        t->system->has_subvolumes = true;
        rc = fs_txn_save_system(t);
    }
    if (rc != 0)
        return rc;
    return fs_subvolume_respond(t, root->id);
}

int fs_serve_create_subvolume(struct fs_txn *t)
{
    const Fs__CreateSubvolume *wanted = t->call->create_subvolume;
    struct fs_node *top, *present;

    if (!fs_is_valid_subvolume_name(wanted->name) || (wanted->mode & ~(uint32_t)ALLPERMS) != 0)
        return EINVAL;
    int rc = fs_both(fs_node_follow(t, FS_ROOT_ID, &top), fs_name_find(t, FS_ROOT_ID, bytes_str(wanted->name), &present));
    if (rc != 0)
        return rc;
    if (present == NULL)
        return create(t, wanted, top);
    if (!fs_is_subvolume_root(present))
        return EEXIST;
    t->result.existed = true;
    return fs_subvolume_respond(t, present->id);
}

static int get_by_name(struct fs_txn *t, const char *name)
{
    struct fs_node *n;

    if (!fs_is_valid_subvolume_name(name))
        return ENOENT;
    int rc = fs_name_find(t, FS_ROOT_ID, bytes_str(name), &n);
    if (rc != 0)
        return rc;
    if (n == NULL || !fs_is_subvolume_root(n))
        return ENOENT;
    return fs_subvolume_respond(t, n->id);
}

int fs_serve_get_subvolume(struct fs_txn *t)
{
    const Fs__GetSubvolume *get = t->call->get_subvolume;
    struct fs_subvolume *s;

    if (get->id == 0)
        return get_by_name(t, get->name);
    int rc = fs_subvolume_load(t, get->id, &s);
    if (rc != 0)
        return rc;
    if (get->omits_counters)
        return txn_append(&t->rows, &t->result.subvolumes, &t->result.n_subvolumes, s->row);
    return fs_subvolume_respond(t, get->id);
}

int fs_serve_list_subvolumes(struct fs_txn *t)
{
    const Fs__ListSubvolumes *list = t->call->list_subvolumes;
    uint64_t limit = list->limit != 0 ? min_u64(list->limit, FS_LIST_MAX) : FS_LIST_MAX;
    struct row_key from, prefix, to;
    struct map_cursor *cursor;
    struct bytes key, value;

    if (strlen(list->after_name) > FS_SUBVOLUME_NAME_MAX)
        return EINVAL;
    fs_subvolume_name_key(&from, list->after_name, list->after_id);
    int rc = map_scan(t->rows.map, row_add_byte(&from, 0), row_after(&to, row_begin(&prefix, FS_ROW_SUBVOLUME_NAME)), &cursor);
    for (uint64_t visited = 0; rc == 0; visited++) {
        rc = map_next(cursor, &key, &value);
        t->result.has_more = rc == 0 && visited == limit;
        if (rc != 0 || t->result.has_more)
            break;
        if (key.n <= ROW_HEAD_BYTES)
            return DFS_ECORRUPT;
        rc = fs_txn_defer(t, fs_subvolume_respond(t, be64_get(key.p + key.n - sizeof(uint64_t))));
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int fs_serve_set_subvolume_quota(struct fs_txn *t)
{
    const Fs__SetQuota *set = t->call->set_quota;
    struct fs_subvolume *s;
    int rc = fs_subvolume_find(t, set->subvolume, FS__STATE__ACTIVE, &s);

    if (rc != 0)
        return rc;
    if (set->sets_bytes)
        s->row->quota_bytes = set->bytes;
    if (set->sets_files)
        s->row->quota_files = set->files;
    if (set->sets_rate)
        s->row->rate_bytes = set->rate_bytes;
    if (set->sets_iops)
        s->row->iops = set->iops;
    fs_limit_apply(t, s->row); /* a mount whose tasks all wait asks for no permit */
    return fs_subvolume_respond(t, set->subvolume);
}

/* The tree stays as it is, and its root keeps its links. */
static int detach(struct fs_txn *t, struct fs_subvolume *s, bool is_forced)
{
    struct fs_node *top, *root;
    int rc = fs_both(fs_node_follow(t, FS_ROOT_ID, &top), fs_node_follow(t, s->row->id, &root));

    if (rc == 0 && s->counters->clients != 0)
        rc = fs_clients_remove(t, (struct fs_client_rights){.key = 0, .subvolume = s->row->id}, is_forced);
    if (rc == 0)
        rc = fs_keys_remove_of_subvolume(t, s);
    if (rc != 0)
        return rc;
    fs_name_detach(t, top, bytes_str(s->row->name), root);
    fs_directory_leases_revoke_subvolume(t, s->row->id);
    s->row->state = FS__STATE__REMOVED;
    s->row->removed_ms = t->rows.date_ms;
    return 0;
}

int fs_serve_remove_subvolume(struct fs_txn *t)
{
    const Fs__RemoveSubvolume *remove = t->call->remove_subvolume;
    struct fs_subvolume *s;
    int rc = fs_subvolume_find(t, remove->id, FS__STATE__SWEEPING, &s);

    if (rc == 0 && s->row->state == FS__STATE__ACTIVE && remove->purges && !remove->is_forced)
        return EAGAIN;
    if (rc == 0 && s->row->state == FS__STATE__ACTIVE)
        rc = detach(t, s, remove->is_forced);
    if (rc != 0)
        return rc;
    if (remove->purges)
        s->row->state = FS__STATE__SWEEPING;
    return fs_subvolume_respond(t, remove->id);
}

static int attach(struct fs_txn *t, struct fs_subvolume *s)
{
    struct bytes name = bytes_str(s->row->name);
    struct fs_node *top, *root, *present;
    int rc = fs_both(fs_node_follow(t, FS_ROOT_ID, &top), fs_node_follow(t, s->row->id, &root));

    rc = fs_both(rc, fs_name_find(t, FS_ROOT_ID, name, &present));
    if (rc != 0)
        return rc;
    if (present != NULL)
        return EEXIST;
    uint64_t removed_ms = s->row->removed_ms;

    s->row->state = FS__STATE__ACTIVE;
    s->row->removed_ms = 0;
    rc = fs_name_attach(t, top, name, root);
    return rc != 0 || removed_ms == 0 ? rc : fs_note_undone(t, root->id, removed_ms);
}

int fs_serve_restore_subvolume(struct fs_txn *t)
{
    struct fs_subvolume *s;
    int rc = fs_subvolume_find(t, t->call->restore_subvolume->id, FS__STATE__REMOVED, &s);

    if (rc != 0)
        return rc;
    t->result.existed = s->row->state == FS__STATE__ACTIVE;
    if (!t->result.existed)
        rc = attach(t, s);
    if (rc != 0)
        return rc;
    return fs_subvolume_respond(t, s->row->id);
}
