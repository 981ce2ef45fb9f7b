/* Finds file systems, paths and inodes in a backup, and lists them. */
#include "cli/restore/saved_tree.h"

#include <sys/stat.h>

#include "cli/fs/fs_address.h"
#include "cli/restore/listing.h"
#include "needle/array.h"
#include "needle/err.h"
#include "net/text/ascii.h"

/* DFS_ENOTFOUND: the file system was removed, or not yet created, when its partition was saved. */
static int open_entry(const struct restore_run *run, const Fs__Entry *entry, struct arena *a, struct saved_tree *out)
{
    struct row_key k;
    struct bytes value;
    int rc = saved_map_open(run->reader, run->journals, FS_SERVICE, entry->partition, &out->rows);

    if (rc == 0)
        rc = saved_map_get(out->rows, row_begin(&k, FS_ROW_SYSTEM), a, &value);
    if (rc == 0)
        rc = fs_system_decode(a, value, &out->system);
    if (rc == 0 && (out->system->entry->id != entry->id || out->system->state != FS__STATE__ACTIVE))
        return DFS_ENOTFOUND;
    return rc;
}

struct search {
    struct worker *worker;
    const char *name;
    struct saved_tree *found;
};

static int open_if_named(void *arg, struct arena *a, struct saved_row row)
{
    struct search *s = arg;
    Fs__Entry *entry;
    int rc = saved_value_decode(row.value, a, &fs__entry__descriptor, &entry);

    if (rc != 0 || entry->removed_ms != 0 || strcmp(entry->name, s->name) != 0 || s->found->rows != NULL)
        return rc;
    return open_entry(s->worker->run, entry, &s->worker->arena, s->found);
}

int saved_tree_open(struct worker *w, const char *name, struct saved_tree *out)
{
    struct search search = {.worker = w, .name = name, .found = out};
    int rc = restore_each_entry(w, FS_SERVICE, FS_ROW_ENTRY, open_if_named, &search);

    if (rc == DFS_ENOTFOUND || (rc == 0 && out->system == NULL))
        return worker_reject(w, "the backup has no such file system; -list shows what it has");
    return rc;
}

int saved_tree_inode(const struct saved_tree *t, uint64_t id, struct arena *a, Fs__InodeRow **out)
{
    struct row_key k;
    struct bytes value;
    int rc = saved_map_get(t->rows, row_of_number(&k, FS_ROW_INODE, id), a, &value);

    if (rc == 0)
        rc = fs_inode_decode(a, value, out);
    if (rc == 0)
        (*out)->inode->id = id;
    return rc == DFS_ENOTFOUND ? DFS_ECORRUPT : rc;
}

int saved_tree_follow(const struct saved_tree *t, const struct fs_name *name, struct arena *a, Fs__InodeRow **out)
{
    int rc = saved_tree_inode(t, name->id, a, out);

    if (rc == 0 && S_ISDIR((*out)->inode->mode) && (name->id == FS_ROOT_ID || (*out)->directory != name->directory))
        return DFS_ECORRUPT;
    return rc;
}

int saved_tree_resolve(struct worker *w, const struct saved_tree *t, uint64_t directory, struct bytes path, Fs__InodeRow **out)
{
    struct bytes component;
    int rc = saved_tree_inode(t, directory, &w->arena, out);

    while (rc == 0 && path.n != 0 && bytes_split(&path, '/', &component)) {
        struct row_key k;
        struct bytes key = row_of_key(&k, FS_ROW_NAME, (*out)->inode->id, component);
        struct bytes value;
        struct fs_name name;

        rc = saved_map_get(t->rows, key, &w->arena, &value);
        if (rc == 0)
            rc = fs_name_decode(key, value, &name);
        if (rc == 0)
            rc = saved_tree_follow(t, &name, &w->arena, out);
    }
    if (rc == DFS_ENOTFOUND)
        return worker_reject(w, "the backup has no such file or directory; -list shows what it has");
    return rc;
}

/* ---- listing ---- */

struct listed_directory {
    uint64_t id;
    char *address;
    uint32_t depth; /* below the address of the listing */
};

struct listing {
    struct worker *worker;
    struct saved_tree tree;
    struct listed_directory *directories; /* in the order in which they are listed */
    size_t count, cap, next;
    uint32_t depth_max; /* 0: there is no limit */
};

static int print_inode(struct listing *l, const Fs__Inode *inode, uint32_t depth, const char *address)
{
    struct listed_entry file = {.kind = LISTED_FILE, .time_s = inode->mtime_s, .bytes = inode->size};
    struct listed_entry directory = {.kind = LISTED_DIRECTORY, .time_s = inode->mtime_s};

    if (address == NULL)
        return DFS_ENOMEM;
    if (!S_ISDIR(inode->mode)) {
        listing_print(l->worker, &file, "%s", address);
        return 0;
    }
    listing_print(l->worker, &directory, "%s", address);
    if (l->depth_max != 0 && depth == l->depth_max)
        return 0;
    if (!ARRAY_RESERVE(l->directories, l->cap, l->count + 1))
        return DFS_ENOMEM;
    char *copy = strdup(address);
    if (copy == NULL)
        return DFS_ENOMEM;
    l->directories[l->count++] = (struct listed_directory){.id = inode->id, .address = copy, .depth = depth};
    return 0;
}

static int print_name(void *arg, struct arena *a, struct saved_row row)
{
    struct listing *l = arg;
    struct fs_name name;
    Fs__InodeRow *child;
    int rc = fs_name_decode(row.key, row.value, &name);

    if (rc == 0)
        rc = saved_tree_follow(&l->tree, &name, a, &child);
    if (rc != 0)
        return rc;
    const struct listed_directory *parent = &l->directories[l->next];

    return print_inode(l, child->inode, parent->depth + 1,
                       arena_printf(a, "%s/%.*s", parent->address, (int)name.name.n, name.name.p));
}

int saved_tree_list(struct worker *w)
{
    struct listing l = {.worker = w, .depth_max = w->run->options->list_depth};
    struct fs_address at;
    Fs__InodeRow *top;
    struct row_key k;

    (void)fs_address_parse(w->run->address, &at);
    int rc = saved_tree_open(w, at.name, &l.tree);
    if (rc == 0)
        rc = saved_tree_resolve(w, &l.tree, FS_ROOT_ID, bytes_str(at.path), &top);
    if (rc == 0)
        rc = print_inode(&l, top->inode, 0,
                         arena_printf(&w->arena, FS_SCHEME "%s%s%s", at.name, at.path[0] != '\0' ? "/" : "", at.path));
    for (; l.next < l.count; l.next++) {
        worker_set_name(w, "%s", l.directories[l.next].address);
        worker_report(w, saved_map_each(l.tree.rows, row_of_number(&k, FS_ROW_NAME, l.directories[l.next].id), print_name, &l));
        free(l.directories[l.next].address);
    }
    free(l.directories);
    saved_map_close(l.tree.rows);
    return rc;
}

static int print_file_system(void *arg, struct arena *a, struct saved_row row)
{
    struct worker *w = arg;
    struct saved_tree tree = {0};
    Fs__Counters *counters = NULL;
    Fs__Entry *entry;
    struct row_key k;
    int rc = saved_value_decode(row.value, a, &fs__entry__descriptor, &entry);

    if (rc != 0 || entry->removed_ms != 0)
        return rc;
    worker_set_name(w, FS_SCHEME "%s", entry->name);
    rc = open_entry(w->run, entry, a, &tree);
    if (rc == 0) {
        rc = saved_map_get_message(tree.rows, row_begin(&k, FS_ROW_COUNTERS), a, &fs__counters__descriptor, &counters);
        struct listed_entry e = {.kind = LISTED_FILE_SYSTEM, .time_s = (int64_t)(tree.system->created_ms / 1000)};

        e.bytes = counters != NULL ? counters->bytes : 0;
        listing_print(w, &e, "%s", w->name);
    }
    if (rc != DFS_ENOTFOUND)
        worker_report(w, rc);
    saved_map_close(tree.rows);
    return 0;
}

int saved_tree_list_all(struct worker *w)
{
    return restore_each_entry(w, FS_SERVICE, FS_ROW_ENTRY, print_file_system, w);
}
