/* Walks the tree in the order of its keys.  A common prefix is listed when the walk reaches the first key that it stands for, and
 * its other names are skipped, so a page costs a few rows for each item. */
#include "gateway/fs/objects/lists.h"

#include "gateway/fs/objects/attributes.h"
#include "gateway/fs/objects/levels.h"
#include "gateway/fs/objects/object_acls.h"
#include "gateway/s3/base/object_key.h"

/* Hidden names and directories that are no keys give no item, so a call also ends after this many steps.  A name is one, and
 * a directory's cursor costs more. */
#define STEPS_MAX   4096u
#define LEVEL_STEPS 4u

#define PATH_BYTES_MAX (S3_KEY_MAX + FS_NAME_MAX + 1) /* of a name in a directory that has a key, with its slash */

struct path {
    size_t n;
    char p[PATH_BYTES_MAX];
};

struct walk {
    struct object_txn *objects;
    struct bytes prefix, delimiter;
    bool lists_versions, lists_older_acls;
    uint32_t room; /* for further items */
    uint32_t steps;
    struct level *level; /* the deepest; NULL at the end of the page */
    struct path key;     /* of the present entry; it begins with the path of each level */
    struct path low;     /* all keys before it are done */
    S3__Result page;     /* has only the items */
};

static struct bytes view(const struct path *path)
{
    return bytes_of(path->p, path->n);
}

/* Replaces what follows the first `kept` bytes. */
static void set_path(struct path *path, size_t kept, struct bytes rest)
{
    if (rest.n != 0)
        memcpy(path->p + kept, rest.p, rest.n);
    path->n = kept + rest.n;
}

/* ---- the position ---- */

/* Makes `low` the lowest text above all that begin with it.  False: there is none. */
static bool pass_prefix(struct path *low)
{
    while (low->n != 0 && (uint8_t)low->p[low->n - 1] == UINT8_MAX)
        low->n--;
    if (low->n == 0)
        return false;
    low->p[low->n - 1] = (char)((uint8_t)low->p[low->n - 1] + 1);
    return true;
}

/* Sets the lowest key that the first call may list.  False: there is none. */
static bool begin_after(struct walk *w, const char *after_key)
{
    struct bytes after = bytes_of(after_key, strnlen(after_key, S3_KEY_MAX)); /* the same keys follow a longer text */

    if (after.n == 0 || s3_key_order(after, w->prefix) < 0) {
        set_path(&w->low, 0, w->prefix);
        return true;
    }
    if (!s3_key_begins_with(after, w->prefix))
        return false;
    struct bytes listed = common_prefix_of(after, w->prefix.n, w->delimiter);

    set_path(&w->low, 0, listed.n != 0 ? listed : after);
    if (listed.n != 0)
        return pass_prefix(&w->low);
    w->low.p[w->low.n++] = 1; /* no key has a lower byte */
    return true;
}

static struct bytes rest_of_low(const struct walk *w, size_t path_bytes)
{
    return bytes_of(w->low.p + path_bytes, w->low.n - path_bytes);
}

/* Enters the directory that has the present key, with which `low` begins. */
static int descend(struct walk *w, uint64_t directory)
{
    struct level *level;
    int rc = level_open(w->objects, directory, rest_of_low(w, w->key.n), &level);

    if (rc != 0)
        return rc;
    level->parent = w->level;
    level->path_bytes = w->key.n;
    w->level = level;
    return 0;
}

/* ---- items ---- */

/* The object is NULL for a common prefix. */
static int add_item(struct walk *w, struct bytes key, S3__Object *object)
{
    struct fs_txn *t = w->objects->txn;
    S3__Item *item = arena_message(&t->arena, &s3__item__descriptor);
    char *text = arena_text(&t->arena, key);

    if (item == NULL || text == NULL)
        return DFS_ENOMEM;
    item->key = text;
    item->object = object;
    item->is_latest = w->lists_versions && object != NULL;
    return txn_append(&t->rows, &w->page.items, &w->page.n_items, item);
}

static int add_object(struct walk *w, const struct fs_name *name)
{
    struct fs_node *n;
    int rc = object_load(w->objects, name, &n);

    if (rc != 0) /* the walk needs no inode, so their blocks are fetched together */
        return fs_txn_defer(w->objects->txn, rc);
    S3__Object *object = object_describe(w->objects, n);

    if (object == NULL)
        return DFS_ENOMEM;
    if (w->lists_older_acls)
        rc = object_read_older_acl(w->objects, &(struct object_name){view(&w->key), name->directory, n}, &object->acl);
    if (rc != 0)
        return fs_txn_defer(w->objects->txn, rc);
    return add_item(w, view(&w->key), object);
}

/* It leaves the directories that the prefix stands for.  The prefix is a view of the present key. */
static int add_common_prefix(struct walk *w, struct bytes prefix)
{
    int rc = add_item(w, prefix, NULL);

    if (rc != 0)
        return rc;
    while (w->level->path_bytes >= prefix.n)
        w->level = w->level->parent;
    set_path(&w->low, 0, prefix);
    if (!pass_prefix(&w->low)) /* UTF-8 has no such byte */
        return DFS_ECORRUPT;
    return level_skip(w->level, rest_of_low(w, w->level->path_bytes));
}

/* For a further item.  False: the page is full, and has ended. */
static bool take_room(struct walk *w)
{
    if (w->room == 0) {
        w->objects->result.is_truncated = true;
        w->level = NULL;
        return false;
    }
    w->room--;
    return true;
}

/* Takes the outcome of a read below a common prefix, which may be empty for none.  A damaged block does not prove that the prefix
 * has no key, and must not hide its neighbors.  After a missing block the walk goes on too, so that all are fetched together. */
static int assume_key_if_unread(struct walk *w, struct bytes prefix, int rc)
{
    if (prefix.n == 0 || (rc != DFS_EAGAIN && rc != DFS_ECORRUPT))
        return rc;
    (void)fs_txn_defer(w->objects->txn, rc);
    return take_room(w) ? add_common_prefix(w, prefix) : 0;
}

/* ---- the walk ---- */

static int is_visible(struct walk *w, const struct fs_name *name, bool *out)
{
    *out = false;
    if (w->key.n > S3_KEY_MAX)
        return 0;
    return fs_txn_defer(w->objects->txn, object_name_is_visible(w->objects, name, out));
}

/* The one that stands for so many bytes of the present key, or nothing. */
static struct bytes common_prefix(const struct walk *w, size_t key_bytes)
{
    struct bytes key = bytes_of(w->key.p, key_bytes);

    return s3_key_begins_with(key, w->prefix) ? common_prefix_of(key, w->prefix.n, w->delimiter) : BYTES_NONE;
}

/* For an entry whose own key is done.  The keys below a directory may not be. */
static int visit_earlier(struct walk *w, const struct fs_name *name)
{
    bool enters = S_ISDIR(name->type) && s3_key_begins_with(view(&w->low), view(&w->key));
    int rc = enters ? is_visible(w, name, &enters) : 0;

    if (rc != 0 || !enters)
        return rc;
    return descend(w, name->id);
}

static int enter(struct walk *w, const struct fs_name *name)
{
    w->steps += LEVEL_STEPS;
    return descend(w, name->id);
}

/* Without the bucket's setting, no buffered change takes the key from a directory, so a common prefix needs no recall. */
static int is_key(struct walk *w, const struct fs_name *name, struct bytes prefix, bool *out)
{
    struct object_txn *o = w->objects;
    struct fs_node *n;

    *out = true;
    if (!S_ISDIR(name->type))
        return 0;
    o->ignores_leases = prefix.n != 0 && !o->call->has_implicit_dirs;
    int rc = object_load(o, name, &n);

    o->ignores_leases = false;
    if (rc == 0)
        *out = object_is_key(o, n);
    return fs_txn_defer(o->txn, rc);
}

/* For an entry whose key is `low`.  After FS_LEASED it has added no item. */
static int visit(struct walk *w, const struct fs_name *name)
{
    bool is_listed;
    int rc = is_visible(w, name, &is_listed);

    w->steps++;
    if (rc != 0 || !is_listed)
        return rc;
    struct bytes prefix = common_prefix(w, w->key.n);

    rc = is_key(w, name, prefix, &is_listed);
    if (rc == 0 && !is_listed)
        rc = enter(w, name);
    if (rc != 0 || !is_listed)
        return assume_key_if_unread(w, prefix, rc);
    if (!take_room(w))
        return 0;
    if (prefix.n != 0)
        return add_common_prefix(w, prefix);
    if (S_ISDIR(name->type))
        rc = enter(w, name);
    if (rc != 0)
        return rc;
    return add_object(w, name);
}

static int take_step(struct walk *w)
{
    struct fs_name name;
    int rc = level_next(w->level, &name);

    if (rc == DFS_ENOTFOUND) {
        w->level = w->level->parent;
        return 0;
    }
    if (rc != 0)
        return assume_key_if_unread(w, common_prefix(w, w->level->path_bytes), rc);
    set_path(&w->key, w->level->path_bytes, name.name);
    if (S_ISDIR(name.type))
        w->key.p[w->key.n++] = '/';
    if (s3_key_order(view(&w->key), view(&w->low)) < 0)
        return visit_earlier(w, &name);
    if (!s3_key_begins_with(view(&w->key), w->prefix)) {
        w->level = NULL;
        return 0;
    }
    set_path(&w->low, 0, view(&w->key));
    if (w->steps < STEPS_MAX)
        return visit(w, &name);
    w->objects->response->has_more = true;
    w->level = NULL;
    return 0;
}

/* A lease ends the call, but what it has listed counts.  Otherwise a mount that keeps creating directories would starve it. */
static int walk_page(struct walk *w)
{
    int rc = descend(w, object_root(w->objects));

    while (rc == 0 && w->level != NULL)
        rc = take_step(w);
    if (rc != FS_LEASED || w->page.n_items == 0)
        return rc;
    w->objects->response->has_more = true;
    return 0;
}

static int respond(const struct walk *w)
{
    struct arena *arena = &w->objects->txn->arena;
    Fs__ObjectResult *response = w->objects->response;

    response->items = fs_binary(arena_pack(arena, &w->page.base));
    response->listed = w->objects->call->listed + (uint32_t)w->page.n_items;
    if (response->has_more)
        response->position = fs_binary(bytes_of(arena_text(arena, view(&w->low)), w->low.n));
    return arena->failed ? DFS_ENOMEM : 0;
}

int object_serve_list(struct object_txn *o, const S3__List *list)
{
    struct bytes position = fs_bytes(o->call->position);
    uint32_t limit = (uint32_t)min_u64(list->limit, S3_PAGE_MAX);
    struct walk w = {.objects = o,
                     .prefix = bytes_str(list->prefix),
                     .delimiter = bytes_str(list->delimiter),
                     .lists_versions = list->listing == S3__LISTING__VERSIONS,
                     .lists_older_acls = list->listing == S3__LISTING__OLDER_ACLS,
                     .page = S3__RESULT__INIT};

    if (position.n > PATH_BYTES_MAX || o->call->listed > limit || (position.n != 0 && s3_key_order(position, w.prefix) < 0))
        return EINVAL;
    if (limit == 0 || w.prefix.n > S3_KEY_MAX)
        return 0;
    w.room = limit - o->call->listed;
    if (position.n != 0)
        set_path(&w.low, 0, position);
    else if (!begin_after(&w, list->after_key))
        return 0;
    int rc = walk_page(&w);

    if (rc != 0)
        return rc;
    return respond(&w);
}
