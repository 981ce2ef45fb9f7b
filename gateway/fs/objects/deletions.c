#include "gateway/fs/objects/deletions.h"

#include "gateway/fs/base/injected_bugs.h"
#include "gateway/fs/objects/attributes.h"
#include "gateway/fs/objects/object_acls.h"
#include "gateway/fs/store/directory_keys.h"
#include "gateway/fs/store/names.h"
#include "gateway/s3/base/etag.h"
#include "gateway/s3/base/gateway.h"

#define DELETION_RESULT_BYTES 16u  /* the most that one deletion adds to the result */
#define NAME_REMOVAL_BYTES    384u /* the most that the removal of a name writes, apart from three copies of that name */
#define PREFETCHED_MAX        256u /* about as many keys as one transaction deletes */

/* Removes the name, and the directories that this empties, unless they were keys.  So a deletion never makes a new key appear.
 * A directory has only one name, which its row records. */
static int remove_with_parents(struct object_txn *o, const struct object_place *place)
{
    struct bytes rest = place->rest, name;
    struct fs_node *n = place->node;
    uint64_t parent = place->directory;

    object_take_name(&rest, &name);
    for (;;) {
        struct fs_node *directory;
        int rc = fs_node_follow(o->txn, parent, &directory);

        if (rc == 0)
            rc = fs_name_remove(o->txn, directory, name, n, false);
        if (rc != 0 || parent == object_root(o) || directory->row->entries != 0 || !object_is_only_parent(o, directory))
            return rc;
        if (INJECTED(FS_BUG_KEEPS_EMPTY_PARENTS))
            return 0;
        n = directory;
        name = fs_bytes(n->row->name);
        parent = n->row->directory;
    }
}

/* Sets the item's error, or what it says about a deleted object. */
static int check_conditions(struct object_txn *o, const S3__Deletion *deletion, const struct fs_node *n, S3__Item *item)
{
    S3__Object *object = object_describe(o, n);

    if (object == NULL)
        return DFS_ENOMEM;
    if (s3_check_conditions(deletion->conditions, object) != S3_OK) {
        item->error = S3_PRECONDITION_FAILED;
        return 0;
    }
    s3__object__init(object);
    object->is_null = true;
    item->object = object;
    return 0;
}

/* After FS_LEASED it has changed nothing. */
static int delete_key(struct object_txn *o, const S3__Deletion *deletion, S3__Item *item)
{
    struct object_place place;

    item->error = object_key_error(deletion->key);
    if (item->error != S3_OK || (deletion->version != NULL && !deletion->version->is_null))
        return 0;
    int rc = object_walk(o, bytes_str(deletion->key), &place);

    if (rc != 0 || place.node == NULL)
        return rc;
    bool is_object = object_at(&place) != NULL;

    if (is_object)
        rc = check_conditions(o, deletion, place.node, item);
    if (rc != 0 || item->error != S3_OK)
        return rc;
    if (place.node->row->entries != 0)
        return is_object ? fs_directory_key_delete(o->txn, place.node) : 0; /* the directory goes with its last entry */
    rc = object_drop_acls(o, &(struct object_name){bytes_str(deletion->key), place.directory, place.node});
    return rc != 0 ? rc : remove_with_parents(o, &place);
}

/* The key may take all its parents along. */
static bool has_room(const struct object_txn *o, const S3__DeleteObjects *d, const char *key)
{
    size_t bytes = d->n_deletions * DELETION_RESULT_BYTES + NAME_REMOVAL_BYTES;

    if (fs_name_ends_with(bytes_str(key), "/"))
        bytes += FS_DIRECTORY_KEY_BYTES_MAX;
    for (; *key != '\0'; key++)
        bytes += *key == '/' ? NAME_REMOVAL_BYTES : 3;
    return fs_txn_has_room_for(o->txn, bytes);
}

/* Asks for the blocks of further keys, so that they are fetched together. */
static void prefetch(struct object_txn *o, const S3__DeleteObjects *d, size_t first)
{
    struct object_place unused;

    o->ignores_leases = true;
    for (size_t i = first; i < d->n_deletions && i < first + PREFETCHED_MAX && fs_txn_has_room(o->txn); i++)
        if (object_key_error(d->deletions[i]->key) == S3_OK)
            (void)object_walk(o, bytes_str(d->deletions[i]->key), &unused);
}

int object_serve_delete(struct object_txn *o, const S3__DeleteObjects *d)
{
    S3__Result *result = &o->result;
    int rc;

    if (d->n_deletions == 0 || d->n_deletions > S3_PAGE_MAX)
        return object_reject(o, S3_INVALID_ARGUMENT, "");
    do {
        S3__Item *item = arena_message(&o->txn->arena, &s3__item__descriptor);

        rc = item != NULL ? delete_key(o, d->deletions[result->n_items], item) : DFS_ENOMEM;
        if (rc == 0)
            rc = txn_append(&o->txn->rows, &result->items, &result->n_items, item);
    } while (rc == 0 && result->n_items < d->n_deletions && has_room(o, d, d->deletions[result->n_items]->key));
    if (rc == DFS_EAGAIN)
        prefetch(o, d, result->n_items + 1);
    /* The earlier deletions count.  Otherwise a mount that keeps taking leases on other directories would starve the call. */
    return rc == FS_LEASED && result->n_items != 0 ? 0 : rc;
}
