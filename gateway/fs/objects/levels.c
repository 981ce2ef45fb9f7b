/* A directory is postponed until the cursor has passed its name with the slash.  The names of those that wait at one time are
 * prefixes of each other, so they form a stack. */
#include "gateway/fs/objects/levels.h"

#include "gateway/fs/store/lease_checks.h"
#include "gateway/s3/base/object_key.h"

struct postponed {
    struct fs_name name;
    struct postponed *next;
};

/* The part of a key that decides where it lies among the names of a directory. */
static struct bytes first_component(struct bytes key)
{
    size_t n = min_u64(key.n, FS_NAME_MAX + 1);
    const char *slash = n != 0 ? memchr(key.p, '/', n) : NULL;

    return bytes_of(key.p, slash != NULL ? (size_t)(slash - key.p) + 1 : n);
}

static int advance(struct level *l)
{
    struct bytes key, value;
    int rc = map_next(l->cursor, &key, &value);

    l->ahead.id = 0;
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    return fs_name_decode(key, value, &l->ahead);
}

static int postpone(struct level *l, const struct fs_name *name)
{
    struct postponed *p = arena_alloc(&l->objects->txn->arena, sizeof *p);

    if (p == NULL)
        return DFS_ENOMEM;
    *p = (struct postponed){.name = *name, .next = l->postponed};
    l->postponed = p;
    return 0;
}

/* Looks up the directories whose rows lie before `start`, but whose keys do not. */
static int postpone_prefixes(struct level *l, struct bytes start)
{
    int rc = 0;

    for (size_t n = 1; n < start.n && rc == 0; n++) {
        struct fs_name name;

        if ((uint8_t)start.p[n] > '/')
            continue;
        rc = object_read_name(l->objects, l->directory, bytes_of(start.p, n), &name);
        if (rc == 0 && name.id != 0 && S_ISDIR(name.type))
            rc = postpone(l, &name);
    }
    return rc;
}

int level_open(struct object_txn *o, uint64_t directory, struct bytes low, struct level **out)
{
    struct fs_txn *t = o->txn;
    struct row_key from, prefix, to;
    struct bytes start = first_component(low);
    struct level *l = arena_alloc(&t->arena, sizeof *l);

    start.p = arena_text(&t->arena, start);
    if (l == NULL || start.p == NULL)
        return DFS_ENOMEM;
    l->objects = o;
    l->directory = directory;
    *out = l;
    int rc = fs_leases_admit_directory(t, directory, o->call->subvolume);

    if (rc == 0)
        rc = postpone_prefixes(l, start);
    if (rc != 0)
        return rc;
    struct bytes end = row_after(&to, row_of_number(&prefix, FS_ROW_NAME, directory));

    rc = map_scan(t->rows.map, row_of_key(&from, FS_ROW_NAME, directory, start), end, &l->cursor);
    if (rc != 0)
        return rc;
    return advance(l);
}

/* Whether the key of a directory comes before a name whose row follows its own. */
static bool is_due(struct bytes directory, struct bytes name)
{
    if (name.n <= directory.n || memcmp(name.p, directory.p, directory.n) != 0)
        return true;
    return (uint8_t)name.p[directory.n] > '/';
}

int level_next(struct level *l, struct fs_name *out)
{
    for (;;) {
        if (l->postponed != NULL && (l->ahead.id == 0 || is_due(l->postponed->name.name, l->ahead.name))) {
            *out = l->postponed->name;
            l->postponed = l->postponed->next;
            return 0;
        }
        if (l->ahead.id == 0)
            return DFS_ENOTFOUND;
        *out = l->ahead;
        int rc = advance(l);

        if (rc != 0 || !S_ISDIR(out->type))
            return rc;
        rc = postpone(l, out);
        if (rc != 0)
            return rc;
    }
}

/* Each proper prefix of `low` is a prefix of the last entry too, so a directory with such a name has been read already. */
int level_skip(struct level *l, struct bytes low)
{
    struct bytes start = first_component(low);
    struct row_key k;

    if (l->ahead.id == 0 || s3_key_order(l->ahead.name, start) >= 0)
        return 0;
    int rc = map_seek(l->cursor, row_of_key(&k, FS_ROW_NAME, l->directory, start));

    if (rc != 0)
        return rc;
    return advance(l);
}
