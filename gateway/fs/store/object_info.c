/* A file gets its parts in steps, after each of which its list agrees with its summaries.  The object info comes last. */
#include "gateway/fs/store/object_info.h"

#include "gateway/fs/store/open_uploads.h"
#include "gateway/fs/store/space.h"
#include "gateway/s3/base/part_list.h"

#define SUMMARY_BYTES_MAX 256u

static int load(struct fs_txn *t, uint64_t inode, struct fs_node **out)
{
    if (t->key != NULL || t->call->client != 0)
        return EPERM;
    if (!t->system->has_buckets)
        return EOPNOTSUPP;
    int rc = fs_node_load(t, inode, out);

    if (rc != 0)
        return rc;
    return S_ISREG((*out)->inode->mode) || S_ISDIR((*out)->inode->mode) ? 0 : EINVAL;
}

int fs_serve_get_info(struct fs_txn *t)
{
    ObjectInfo__State state = OBJECT_INFO__STATE__INIT;
    struct fs_node *n;
    int rc = load(t, t->call->get_xattr->inode, &n);

    if (rc != 0)
        return rc;
    state.info = n->row->info;
    state.is_implicit = fs_node_is_implicit(n);
    t->result.value = fs_binary(arena_pack(&t->arena, &state.base));
    return t->arena.failed ? DFS_ENOMEM : fs_node_respond(t, n);
}

/* EINVAL unless the list continues the file's present one by the summaries, and ends within the file. */
static int check_parts(struct fs_txn *t, const struct fs_node *n, const ObjectInfo__State *state, struct part_list *list)
{
    struct bytes wanted = fs_bytes(state->part_list), present = BYTES_NONE;
    struct row_key k;
    int rc = n->row->content != 0 ? map_get(t->rows.map, fs_part_key(&k, n->row->content, FS_PART_LIST, 0), &present) : 0;

    if (rc == DFS_ENOTFOUND)
        present = BYTES_NONE;
    else if (rc != 0)
        return rc;
    if (!S_ISREG(n->inode->mode) || state->n_part_summaries > FS_INFO_PARTS_MAX || part_list_open(wanted, list) != 0)
        return EINVAL;
    if (wanted.n != present.n + state->n_part_summaries * PART_LIST_ENTRY_BYTES ||
        !bytes_eq(bytes_of(wanted.p, present.n), present))
        return EINVAL;
    for (size_t i = 0; i < state->n_part_summaries; i++)
        if (state->part_summaries[i].len > SUMMARY_BYTES_MAX)
            return EINVAL;
    return part_list_offset(*list, list->count) <= n->inode->size ? 0 : EINVAL;
}

static int add_parts(struct fs_txn *t, struct fs_node *n, const ObjectInfo__State *state)
{
    struct part_list list;
    struct row_key k;
    int rc = check_parts(t, n, state, &list);

    if (rc != 0)
        return rc;
    uint32_t first = list.count - (uint32_t)state->n_part_summaries;

    fs_node_change(t, n);
    if (n->row->content == 0) /* the only part of an empty file */
        n->row->content = map_unique(t->rows.map);
    n->row->content_cost += state->n_part_summaries * FS_PART_SUMMARY_COST;
    map_put(t->rows.map, fs_part_key(&k, n->row->content, FS_PART_LIST, 0), fs_bytes(state->part_list));
    for (uint32_t i = first; i < list.count; i++)
        map_put(t->rows.map, fs_part_key(&k, n->row->content, FS_PART_SUMMARY, part_list_number(list, i)),
                fs_bytes(state->part_summaries[i - first]));
    return 0;
}

int fs_serve_set_info(struct fs_txn *t)
{
    const Fs__SetXattr *set = t->call->set_xattr;
    struct fs_node *n;
    int rc = load(t, set->inode, &n);

    if (rc != 0)
        return rc;
    const ObjectInfo__State *state = arena_unpack(&t->arena, &object_info__state__descriptor, fs_bytes(set->value));

    if (state == NULL)
        return t->arena.failed ? DFS_ENOMEM : EINVAL;
    if (fs_space_rejects_names(t))
        return ENOSPC;
    if (state->n_part_summaries != 0)
        return add_parts(t, n, state);
    if (state->info.len > FS_INFO_BYTES_MAX || (state->is_implicit && (!S_ISDIR(n->inode->mode) || state->info.len != 0)))
        return EINVAL;
    fs_node_change(t, n);
    n->row->info = state->info;
    n->row->implicit_version = state->is_implicit ? n->inode->version : 0;
    return 0;
}
