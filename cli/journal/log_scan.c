/* Scans the log collection, and sorts the roots and tables that it finds by journal. */
#include "cli/journal/log_scan.h"

#include <stdlib.h>

#include "cli/backup/saved.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"

/* A corrupt needle may have been the newest root, unless it still begins like a record. */
static int take_needle(void *arg, const struct scanned_needle *n)
{
    struct log_scan *scan = arg;
    struct found_needle found = {.fid = n->fid, .written_s = n->modified_s};
    int rc = journal_header_peek(n->prefix, &found.header);
    enum journal_needle_kind kind = found.header.kind;

    if (saved_journals_recognize(n->prefix))
        return fid_list_add(&scan->saved, n->fid, 1);
    if (rc == 0 && kind == JOURNAL_RECORD)
        return fid_list_add(&scan->records, n->fid, 1);
    if (!n->is_verified)
        return DFS_ECORRUPT;
    scan->has_newer |= rc == DFS_EVERSION;
    if (rc != 0 || (kind != JOURNAL_ROOT && kind != JOURNAL_PIN_TABLE && kind != JOURNAL_DEAD_LIST && kind != JOURNAL_PROBE))
        return 0;
    if (!ARRAY_RESERVE(scan->needles, scan->cap, scan->count + 1))
        return DFS_ENOMEM;
    scan->needles[scan->count++] = found;
    return 0;
}

static int compare_needles(const void *a, const void *b)
{
    const struct journal_header *x = &((const struct found_needle *)a)->header, *y = &((const struct found_needle *)b)->header;

    if (x->journal_id != y->journal_id)
        return x->journal_id < y->journal_id ? -1 : 1;
    if ((x->kind == JOURNAL_ROOT) != (y->kind == JOURNAL_ROOT))
        return x->kind == JOURNAL_ROOT ? -1 : 1;
    if (x->epoch != y->epoch)
        return x->epoch > y->epoch ? -1 : 1;
    return (x->number < y->number) - (x->number > y->number);
}

static int take_volume(void *arg, uint32_t id, const char *)
{
    struct log_scan *scan = arg;

    if (!ARRAY_RESERVE(scan->volumes, scan->volume_cap, scan->volume_count + 1))
        return DFS_ENOMEM;
    scan->volumes[scan->volume_count++] = id;
    return 0;
}

bool log_scan_has_volume(const struct log_scan *scan, uint32_t id)
{
    return scan->volume_count > 0 && bsearch(&id, scan->volumes, scan->volume_count, sizeof id, order_by_u32) != NULL;
}

int log_scan_run(const char *masters, const char *collection, struct log_scan *out)
{
    struct collection_scan scan = {.masters = masters,
                                   .collection = collection,
                                   .prefix_bytes = JOURNAL_HEADER_BYTES,
                                   .arg = out,
                                   .take_volume = take_volume,
                                   .take = take_needle};

    *out = (struct log_scan){0};
    int rc = collection_scan_run(&scan);
    memcpy(out->incomplete, scan.incomplete, sizeof out->incomplete);
    if (out->count > 0)
        qsort(out->needles, out->count, sizeof *out->needles, compare_needles);
    return rc;
}

void log_scan_release(struct log_scan *scan)
{
    free(scan->volumes);
    free(scan->needles);
    free(scan->saved.v);
    free(scan->records.v);
    *scan = (struct log_scan){0};
}

bool log_scan_next(const struct log_scan *scan, struct found_journal *journal)
{
    size_t at = journal->count > 0 ? (size_t)(journal->needles - scan->needles) + journal->count : 0;

    if (at == scan->count)
        return false;
    *journal = (struct found_journal){.id = scan->needles[at].header.journal_id, .needles = &scan->needles[at]};
    for (; at < scan->count && scan->needles[at].header.journal_id == journal->id; at++) {
        journal->count++;
        journal->root_count += scan->needles[at].header.kind == JOURNAL_ROOT;
    }
    return true;
}

struct found_journal log_scan_find(const struct log_scan *scan, uint64_t id)
{
    for (struct found_journal journal = {0}; log_scan_next(scan, &journal);)
        if (journal.id == id)
            return journal;
    return (struct found_journal){.id = id};
}

static int decoded(struct journal_admin *a, int rc, const char *what, const struct fid *fid)
{
    char text[FID_TEXT_MAX];

    fid_format(fid, text);
    if (rc != 0)
        journal_admin_fail(a, rc, "cannot decode the %s %s: %s", what, text, dfs_err_text(rc));
    return rc;
}

/* DFS_ENOTFOUND if no pin has its manifest any more. */
static int probe_pins(struct journal_admin *a, const struct journal_pins *pins)
{
    int rc = DFS_ENOTFOUND;

    for (uint32_t i = 0; i < pins->count && rc == DFS_ENOTFOUND; i++)
        rc = needle_probe(a, &pins->v[i].manifest.fid);
    return rc;
}

int found_root_read(struct journal_admin *a, const struct fid *fid, struct journal_root *out)
{
    struct bytes needle;
    int rc = needle_fetch(a, fid, &needle);

    *out = (struct journal_root){0};
    if (rc == 0)
        rc = decoded(a, journal_root_decode(needle, out), "root", fid);
    needle_bytes_free(&needle);
    if (rc != 0)
        return rc;
    int manifest_rc = out->is_removed ? 0 : needle_probe(a, &out->manifest.fid);
    if (manifest_rc != 0 && manifest_rc != DFS_ENOTFOUND)
        return manifest_rc;
    if (out->pin_table.volume_id != 0 && (rc = needle_fetch(a, &out->pin_table, &needle)) == 0)
        rc = decoded(a, journal_pins_decode(out, needle, &out->pins), "pin table", &out->pin_table);
    needle_bytes_free(&needle);
    if (rc == 0 && manifest_rc != 0)
        rc = probe_pins(a, &out->pins);
    return rc != DFS_ENOTFOUND ? rc : out->is_removed || manifest_rc != 0 ? DFS_ESTALE : DFS_ECORRUPT;
}

/* The register is read after the scan, so only one root of the scan can be ahead of it: the one that is being committed. */
static int check_is_unknown(struct journal_admin *a, const struct found_journal *found, struct journal_label *out)
{
    const struct journal_header *highest = &found->needles[0].header;
    struct register_call call;
    struct journal_root root;
    int rc = journal_admin_get(a, found->id, NULL, &call);

    if (rc == 0) {
        *out = journal_label(call.reg.name, found->id);
        return highest->epoch > call.reg.epoch || (highest->epoch == call.reg.epoch && highest->number > call.reg.version + 1)
                   ? 0
                   : DFS_ENOTFOUND;
    }
    if (rc != DFS_ENOTFOUND)
        return rc;
    rc = found_root_read(a, &found->needles[0].fid, &root);
    *out = journal_label(root.name, found->id);
    if (rc == DFS_ESTALE || (rc == 0 && (root.version == 0 || (root.is_removed && root.pins.count == 0))))
        rc = DFS_ENOTFOUND;
    journal_root_release(&root);
    return rc;
}

int log_scan_find_unknown(struct journal_admin *a, const struct log_scan *scan, struct journal_label *out)
{
    int rc = scan->saved.count > 0 ? 0 : DFS_ENOTFOUND;

    *out = (struct journal_label){"the journals of a restored backup"};
    for (struct found_journal found = {0}; rc == DFS_ENOTFOUND && log_scan_next(scan, &found);)
        if (found.root_count > 0)
            rc = check_is_unknown(a, &found, out);
    return rc;
}
