/* A file system has an entry in the first partition, and a partition of its own.  The entry is added first and removed last. */
#include "gateway/fs/admin/file_systems.h"

#define CREATE_ATTEMPTS 3u

int fs_find_entry(struct fs_caller c, const char *name, Fs__Entry **out)
{
    Fs__Result *result;
    int rc = fs_caller_call(c, NULL, FS_CALL(GET_ENTRY, get_entry, FS_MESSAGE(GetEntry, get_entry, .name = (char *)name)), &result);

    if (rc == 0)
        *out = result->entry;
    return rc == ENOENT ? error_line_set(c.error, rc, "there is no file system '%s'; `dfs fs ls` lists them", name) : rc;
}

int fs_list_entries(struct fs_caller c, Fs__Result **out)
{
    return fs_caller_call(c, NULL, FS_CALL(LIST_ENTRIES, list_entries, FS_MESSAGE(ListEntries, list_entries)), out);
}

int fs_read_file_system(struct fs_caller c, const Fs__Entry *entry, Fs__Result **out)
{
    static Fs__Counters none = FS__COUNTERS__INIT;
    int rc = fs_caller_call(c, entry, FS_CALL(GET_FILE_SYSTEM, get_file_system, FS_MESSAGE(GetFileSystem, get_file_system)), out);

    if (rc == 0 && (*out)->counters == NULL)
        (*out)->counters = &none;
    return rc;
}

int fs_find_subvolume(struct fs_caller c, const Fs__Entry *entry, const char *name, Fs__Subvolume **out)
{
    Fs__GetSubvolume *get = FS_MESSAGE(GetSubvolume, get_subvolume, .name = (char *)name);
    Fs__Result *result;
    int rc = fs_caller_call(c, entry, FS_CALL(GET_SUBVOLUME, get_subvolume, get), &result);

    if (rc == ENOENT)
        return error_line_set(c.error, rc, "there is no subvolume '%s/%s'; `dfs fs ls %s` lists them", entry->name, name,
                              entry->name);
    if (rc == 0)
        *out = result->subvolumes[0];
    return rc;
}

int fs_enable_buckets(struct fs_caller c, const Fs__Entry *entry)
{
    return fs_caller_call(c, entry, FS_CALL(ENABLE_BUCKETS, enable_buckets, FS_MESSAGE(EnableBuckets, enable_buckets)), NULL);
}

int fs_free_name(struct fs_caller c, Fs__Entry *entry)
{
    Fs__RemoveEntry *remove = FS_MESSAGE(RemoveEntry, remove_entry, .entry = entry);

    return fs_caller_call(c, NULL, FS_CALL(REMOVE_ENTRY, remove_entry, remove), NULL);
}

/* FS_REMOVED or FS_OCCUPIED: the list was outdated and is corrected, so another attempt may succeed. */
static int try_to_create(struct fs_caller c, const char *name, Fs__CreateFileSystem *create)
{
    Fs__AddEntry *add = FS_MESSAGE(AddEntry, add_entry, .name = (char *)name);
    Fs__Result *result;
    int rc = fs_caller_call(c, NULL, FS_CALL(ADD_ENTRY, add_entry, add), &result);

    if (rc == EMFILE)
        return error_line_set(c.error, rc,
                              "the cluster has %u file systems, which is the limit. Removed ones count until they "
                              "are deleted, which `dfs purge fs://NAME` begins at once",
                              PARTITIONS_MAX - 1);
    if (rc != 0 && rc != EEXIST)
        return rc;
    create->entry = result->entry;
    rc = fs_caller_call(c, create->entry, FS_CALL(CREATE_FILE_SYSTEM, create_file_system, create), &result);
    if (rc == FS_REMOVED && (rc = fs_free_name(c, create->entry)) == 0)
        return FS_REMOVED;
    if (rc == 0 && (result->existed || create->entry->generation != 0)) /* the latter has completed an interrupted undo */
        return error_line_set(c.error, EEXIST, "the file system '%s' already exists", name);
    return rc;
}

int fs_create_file_system(struct fs_caller c, const char *name, Fs__CreateFileSystem *create)
{
    uint32_t attempts = 0;
    int rc;

    create->format = FS_FORMAT_3;
    do
        rc = try_to_create(c, name, create);
    while ((rc == FS_REMOVED || rc == FS_OCCUPIED) && ++attempts < CREATE_ATTEMPTS + PARTITIONS_MAX * (rc == FS_OCCUPIED));
    return rc;
}
