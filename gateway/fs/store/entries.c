/* Maps the names of file systems to partitions.  The list is short, so every call reads all of it. */
#include "gateway/fs/store/entries.h"

struct list {
    Fs__Entry *of[PARTITIONS_MAX];
};

bool fs_is_valid_entry(const Fs__Entry *entry)
{
    return entry != NULL && entry->id != 0 && entry->partition != 0 && entry->partition < PARTITIONS_MAX &&
           fs_is_valid_name(entry->name);
}

static int load(struct fs_txn *t, struct list *list)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes key, value;
    int rc = txn_scan(&t->rows, row_begin(&k, FS_ROW_ENTRY), &cursor);

    *list = (struct list){0};
    while (rc == 0) {
        rc = map_next(cursor, &key, &value);
        if (rc != 0)
            break;
        Fs__Entry *entry;
        rc = txn_decode(&t->rows, value, &fs__entry__descriptor, &entry);
        if (rc != 0)
            return rc;
        if (!fs_is_valid_entry(entry) || !bytes_eq(key, row_of_number(&k, FS_ROW_ENTRY, entry->partition)))
            return DFS_ECORRUPT;
        list->of[entry->partition] = entry;
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* *out is the entry that the partition of `wanted` has, if that has this id, and otherwise NULL. */
static int load_with(struct fs_txn *t, const Fs__Entry *wanted, uint64_t id, struct list *list, Fs__Entry **out)
{
    if (!fs_is_valid_entry(wanted))
        return EINVAL;
    int rc = load(t, list);
    if (rc != 0)
        return rc;
    Fs__Entry *entry = list->of[wanted->partition];
    *out = entry != NULL && entry->id == id ? entry : NULL;
    return 0;
}

static Fs__Entry *find_name(const struct list *list, const char *name)
{
    for (uint32_t i = 1; i < PARTITIONS_MAX; i++)
        if (list->of[i] != NULL && list->of[i]->removed_ms == 0 && strcmp(list->of[i]->name, name) == 0)
            return list->of[i];
    return NULL;
}

static int save(struct fs_txn *t, Fs__Entry *entry)
{
    struct row_key k;

    t->result.entry = entry;
    return txn_put(&t->rows, row_of_number(&k, FS_ROW_ENTRY, entry->partition), &entry->base);
}

int fs_serve_get_entry(struct fs_txn *t)
{
    struct list list;
    int rc = load(t, &list);

    if (rc != 0)
        return rc;
    t->result.entry = find_name(&list, t->call->get_entry->name);
    return t->result.entry != NULL ? 0 : ENOENT;
}

int fs_serve_list_entries(struct fs_txn *t)
{
    struct list list;
    int rc = load(t, &list);

    for (uint32_t i = 1; i < PARTITIONS_MAX && rc == 0; i++)
        if (list.of[i] != NULL)
            rc = txn_append(&t->rows, &t->result.file_systems, &t->result.n_file_systems, list.of[i]);
    return rc;
}

int fs_serve_add_entry(struct fs_txn *t)
{
    struct list list;
    char *name = t->call->add_entry->name;
    uint32_t partition = 1;

    if (!fs_is_valid_name(name))
        return EINVAL;
    int rc = load(t, &list);
    if (rc != 0)
        return rc;
    t->result.entry = find_name(&list, name);
    if (t->result.entry != NULL)
        return EEXIST;
    while (partition < PARTITIONS_MAX && list.of[partition] != NULL)
        partition++;
    if (partition == PARTITIONS_MAX)
        return EMFILE;
    if (map_is_full(t->rows.map))
        return ENOSPC;
    Fs__Entry *entry = FS_NEW(t, entry);
    if (entry == NULL)
        return DFS_ENOMEM;
    entry->name = name;
    entry->id = map_unique(t->rows.map);
    entry->partition = partition;
    return save(t, entry);
}

int fs_serve_remove_entry(struct fs_txn *t)
{
    const Fs__RemoveEntry *remove = t->call->remove_entry;
    struct list list;
    struct row_key k;
    Fs__Entry *entry;

    if (remove->entry == NULL)
        return EINVAL;
    int rc = load_with(t, remove->entry, remove->entry->id, &list, &entry);
    if (rc != 0)
        return rc;
    if (entry == NULL || entry->generation != remove->entry->generation)
        return 0;
    if (remove->frees_partition) {
        map_delete(t->rows.map, row_of_number(&k, FS_ROW_ENTRY, entry->partition));
        return 0;
    }
    if (entry->removed_ms == 0)
        entry->removed_ms = t->rows.date_ms;
    return save(t, entry);
}

int fs_serve_restore_entry(struct fs_txn *t)
{
    const Fs__Entry *wanted = t->call->restore_entry->entry;
    struct list list;
    Fs__Entry *entry;

    if (wanted == NULL)
        return EINVAL;
    int rc = load_with(t, wanted, wanted->id, &list, &entry);
    if (rc != 0)
        return rc;
    if (entry == NULL)
        return ENOENT;
    if (entry->removed_ms != 0 && find_name(&list, entry->name) != NULL)
        return EEXIST;
    entry->removed_ms = 0;
    entry->generation++;
    return save(t, entry);
}

int fs_serve_relist_entry(struct fs_txn *t)
{
    const Fs__RelistEntry *relist = t->call->relist_entry;
    struct list list;
    Fs__Entry *replaced;
    int rc = load_with(t, relist->entry, relist->replaced_id, &list, &replaced);

    if (rc != 0)
        return rc;
    if (relist->replaced_id == 0 && list.of[relist->entry->partition] == NULL)
        replaced = relist->entry;
    if (replaced == NULL)
        return 0;
    list.of[replaced->partition] = NULL;
    if (relist->entry->removed_ms == 0 && find_name(&list, relist->entry->name) != NULL)
        relist->entry->removed_ms = t->rows.date_ms;
    replaced->name = relist->entry->name;
    replaced->id = relist->entry->id;
    replaced->generation = relist->entry->generation;
    replaced->removed_ms = relist->entry->removed_ms;
    return save(t, replaced);
}
