/* A removal deletes a journal's root last, and leaves its volume.  So a journal is lost if the volume of its registered root is
 * gone, or if it has data but no root. */
#include "cli/journal/lost_journals.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/err.h"

static bool has_root(const struct lost_journal_search *s, uint64_t id)
{
    return log_scan_find(s->scan, id).root_count > 0;
}

static void find_by_registers(const struct lost_journal_search *s)
{
    for (const struct journal_register *reg = s->registers; reg < s->registers + s->register_count; reg++) {
        if (reg->name[0] == '\0' || log_scan_has_volume(s->scan, reg->root.volume_id))
            continue;
        struct found_journal found = log_scan_find(s->scan, reg->id);
        if (found.root_count == 0 || found.needles[0].header.number < reg->version)
            s->found(s->arg, journal_label(reg->name, reg->id).text, "the volume with its root is lost or offline");
    }
}

/* ---- without registers ---- */

struct data_sample {
    struct fid_list needles;
    uint64_t *lost_ids;
    size_t lost_count, lost_cap;
};

static bool is_same_range(const struct fid *a, const struct fid *b)
{
    return a->volume_id == b->volume_id && a->cookie == b->cookie;
}

/* The ids of a range have one cookie and belong to one journal, so one needle of each range is enough. */
static int take_sample(void *needles, const struct scanned_needle *needle)
{
    struct fid_list *list = needles;

    if (list->count > 0 && is_same_range(&list->v[list->count - 1], &needle->fid))
        return 0;
    return fid_list_add(list, needle->fid, 1);
}

/* A needle that is unreadable or a user's shows nothing. */
static int check_owner(const struct lost_journal_search *s, struct data_sample *sample, const struct fid *fid)
{
    struct journal_header header;
    struct bytes content = BYTES_NONE;
    int rc = needle_fetch(s->admin, fid, &content);

    if (rc == 0)
        rc = journal_header_peek(content, &header);
    needle_bytes_free(&content);
    if (rc != 0 || has_root(s, header.journal_id))
        return 0;
    if (header.epoch == 0) /* its creation may have been interrupted */
        return 0;
    for (size_t i = 0; i < sample->lost_count; i++)
        if (sample->lost_ids[i] == header.journal_id)
            return 0;
    if (!ARRAY_RESERVE(sample->lost_ids, sample->lost_cap, sample->lost_count + 1))
        return journal_admin_fail(s->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    sample->lost_ids[sample->lost_count++] = header.journal_id;
    s->found(s->arg, journal_label("", header.journal_id).text, "the volumes hold its data, but no root");
    return 0;
}

static int find_by_data(const struct lost_journal_search *s)
{
    struct data_sample sample = {.lost_ids = NULL};
    struct collection_scan scan = {.masters = s->masters,
                                   .collection = s->collections->data,
                                   .prefix_bytes = JOURNAL_HEADER_BYTES,
                                   .skips_content = true,
                                   .arg = &sample.needles,
                                   .take = take_sample};
    int rc = collection_scan_run(&scan);

    if (rc != 0)
        journal_admin_fail(s->admin, rc, "%s", scan.incomplete);
    fid_list_sort(&sample.needles);
    for (size_t i = 0; i < sample.needles.count && rc == 0; i++)
        if (i == 0 || !is_same_range(&sample.needles.v[i - 1], &sample.needles.v[i]))
            rc = check_owner(s, &sample, &sample.needles.v[i]);
    free(sample.needles.v);
    free(sample.lost_ids);
    return rc;
}

int lost_journals_find(const struct lost_journal_search *s)
{
    if (s->register_count > 0) {
        find_by_registers(s);
        return 0;
    }
    if (s->masters_need_rebuild && s->scan->volume_count == 0) {
        s->found(s->arg, s->collections->log,
                 "this collection has no volume left, so the roots of all disks, S3 buckets and file systems are lost");
        return 0;
    }
    return find_by_data(s);
}
