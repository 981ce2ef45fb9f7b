/* Walks the block map of a saved disk, or the rows of a saved partition. */
#include "cli/restore/saved_check.h"

#include "cli/backup/pin_check.h"
#include "cli/nbd/disk_copy.h"
#include "cli/restore/saved_map.h"
#include "gateway/fs/store/rows.h"

static int find_needle(void *source, const struct fid *fid)
{
    return restore_source_find(source, fid);
}

static int check_s3_row(void *visitor, struct arena *a, struct saved_row row)
{
    (void)a;
    return visit_s3_row(visitor, row.key, row.value);
}

static int check_fs_row(void *visitor, struct arena *a, struct saved_row row)
{
    (void)a;
    if (row.key.p[0] != FS_ROW_NEEDLE)
        return 0;
    return visit_fs_row(visitor, row.key, row.value);
}

/* A scan of all rows also reads every table. */
static int check_partition(struct restore_source *source, struct backup_reader *reader, const struct journal_root *root)
{
    struct needle_visitor visitor = {.visit = find_needle, .arg = source};
    struct saved_map *map = NULL;
    int rc = saved_map_open_root(reader, root, &map);

    if (rc == 0)
        rc = saved_map_each(map, BYTES_LIT(""), root->kind == JOURNAL_KIND_FS ? check_fs_row : check_s3_row, &visitor);
    saved_map_close(map);
    return rc;
}

int saved_check(struct restore_source *source, const struct journal_root *root)
{
    struct backup_reader *reader;
    int rc = backup_reader_of_source(source, &reader);

    if (rc != 0)
        return rc;
    if (journal_kind_is_map(root->kind))
        rc = check_partition(source, reader, root);
    else
        rc = disk_each_saved_segment(reader, &root->manifest.fid, find_needle, source);
    backup_reader_close(reader);
    return rc;
}
