/* Walks the block map of a saved disk, or the rows of a saved partition. */
#include "cli/restore/saved_check.h"

#include "cli/nbd/disk_copy.h"
#include "gateway/fs/store/rows.h"

static int find_needle(void *source, const struct fid *fid)
{
    return restore_source_find(source, fid);
}

int saved_row_visit_content(enum journal_kind kind, struct saved_row row, struct needle_visitor *visitor)
{
    if (kind != JOURNAL_KIND_FS)
        return visit_s3_row(visitor, row.key, row.value);
    return row.key.p[0] == FS_ROW_NEEDLE ? visit_fs_row(visitor, row.key, row.value) : 0;
}

struct content_visit {
    enum journal_kind kind;
    struct needle_visitor *visitor;
};

static int visit_row(void *visit, struct arena *, struct saved_row row)
{
    const struct content_visit *v = visit;

    return saved_row_visit_content(v->kind, row, v->visitor);
}

int saved_map_visit_content(struct saved_map *map, enum journal_kind kind, struct needle_visitor *visitor)
{
    return saved_map_each(map, BYTES_LIT(""), visit_row, &(struct content_visit){kind, visitor});
}

static int check_partition(struct restore_source *source, struct backup_reader *reader, const struct journal_root *root)
{
    struct needle_visitor visitor = {.visit = find_needle, .arg = source};
    struct saved_map *map = NULL;
    int rc = saved_map_open_at(reader, &root->manifest, &map);

    if (rc == 0)
        rc = saved_map_visit_content(map, root->kind, &visitor);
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
