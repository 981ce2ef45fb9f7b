/* Knows the names and the locked bytes of SQLite and LMDB. */
#include "gateway/fs/store/databases.h"

#include <stdio.h>

#include "gateway/fs/base/lmdb.h"
#include "gateway/fs/store/extents.h"
#include "gateway/fs/store/names.h"

#define SQLITE_WAL_USER_BYTE 128u
#define LMDB_USER_BYTE       0u
#define LMDB_DATA_NAME       "data.mdb"
#define LMDB_LOCK_NAME       "lock.mdb"
#define LMDB_LOCK_SUFFIX     "-lock" /* with MDB_NOSUBDIR */

/* Empty if no lock file of LMDB has that name. */
static struct bytes database_name(struct bytes lock_name)
{
    if (bytes_eq(lock_name, bytes_str(LMDB_LOCK_NAME)))
        return bytes_str(LMDB_DATA_NAME);
    if (fs_name_ends_with(lock_name, LMDB_LOCK_SUFFIX))
        return bytes_of(lock_name.p, lock_name.n - strlen(LMDB_LOCK_SUFFIX));
    return BYTES_NONE;
}

enum fs_marker fs_marker_of(const struct fs_node *file, const Fs__Lock *lock)
{
    struct bytes name = fs_bytes(file->row->name);

    if (lock->first != lock->last)
        return FS_MARKER_NONE;
    if (lock->first == SQLITE_WAL_USER_BYTE && fs_name_ends_with(name, "-shm"))
        return FS_MARKER_OF_WRITER;
    if (lock->first == LMDB_USER_BYTE && database_name(name).n != 0)
        return FS_MARKER_OF_USER;
    return FS_MARKER_NONE;
}

/* Sets *out to the extent that begins a file with the name of a lock file of LMDB, or to NULL. */
static int find_beginning(struct fs_txn *t, const struct fs_node *file, const Fs__Extent **out)
{
    Fs__Layout *layout;

    *out = NULL;
    if (!S_ISREG(file->inode->mode) || fs_check_name(database_name(fs_bytes(file->row->name))) != 0)
        return 0;
    int rc = fs_content_layout(t, file, 0, 1, &layout);

    if (rc == 0 && layout->n_extents != 0 && layout->extents[0]->offset == 0)
        *out = layout->extents[0];
    return rc;
}

/* Other programs may use the same name.  The holder reads no needle, so a beginning that has moved into one counts as a match. */
int fs_database_check_lock_file(struct fs_txn *t, const struct fs_node *file, bool *out)
{
    const Fs__Extent *first;
    int rc = find_beginning(t, file, &first);

    *out = first != NULL && (first->needle != 0 || lmdb_has_magic(fs_bytes(first->data)));
    return rc;
}

int fs_database_check_data_file(struct fs_txn *t, const struct fs_node *file, bool *out)
{
    struct bytes name = fs_bytes(file->row->name);
    char lock_name[FS_NAME_MAX + sizeof LMDB_LOCK_SUFFIX];
    struct fs_node *lock_file;

    *out = false;
    if (name.n == 0 || name.n > FS_NAME_MAX - strlen(LMDB_LOCK_SUFFIX))
        return 0;
    snprintf(lock_name, sizeof lock_name, "%.*s" LMDB_LOCK_SUFFIX, (int)name.n, name.p);
    int rc = fs_name_find(t, file->row->directory, bytes_str(lock_name), &lock_file);

    if (rc == 0 && lock_file == NULL && bytes_eq(name, bytes_str(LMDB_DATA_NAME)))
        rc = fs_name_find(t, file->row->directory, bytes_str(LMDB_LOCK_NAME), &lock_file);
    return rc != 0 || lock_file == NULL ? rc : fs_database_check_lock_file(t, lock_file, out);
}

int fs_database_check_file(struct fs_txn *t, const struct fs_node *file, bool *out)
{
    int rc = fs_database_check_lock_file(t, file, out);

    return rc != 0 || *out ? rc : fs_database_check_data_file(t, file, out);
}

/* A mistake would end the mutual exclusion of another program, so here only the magic itself counts. */
int fs_database_check_pid_lock(struct fs_txn *t, const struct fs_node *file, const Fs__Lock *lock, bool *out)
{
    const Fs__Extent *first = NULL;
    int rc = 0;

    if (lock->first == lock->last && lock->first != LMDB_USER_BYTE)
        rc = find_beginning(t, file, &first);
    *out = first != NULL && lmdb_has_magic(fs_bytes(first->data));
    return rc;
}

int fs_database_find(struct fs_txn *t, const struct fs_node *file, uint64_t *out)
{
    struct fs_node *database;
    bool is_lock_file;
    int rc = fs_database_check_lock_file(t, file, &is_lock_file);

    *out = 0;
    if (rc != 0 || !is_lock_file)
        return rc;
    rc = fs_name_find(t, file->row->directory, database_name(fs_bytes(file->row->name)), &database);
    if (rc == 0 && database != NULL && S_ISREG(database->inode->mode))
        *out = database->id;
    return rc;
}

Fs__Lock fs_database_marker(void)
{
    return *FS_MESSAGE(Lock, lock, .type = FS__LOCK_TYPE__SHARED, .first = LMDB_USER_BYTE, .last = LMDB_USER_BYTE);
}
