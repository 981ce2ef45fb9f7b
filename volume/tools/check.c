/* dfs check and dfs fix: open each volume, without or with the repairs of a start, and verify each live file. */
#include "needle/check.h"
#include "needle/err.h"
#include "net/text/reporter.h"
#include "volume/engine/open/dat_scan.h"
#include "volume/engine/records/stub_table.h"
#include "volume/tools/tools.h"
#include "volume/tools/visit.h"

struct checking {
    struct visit visit;
    struct dat_scan scan;
    uint64_t volumes, intact, stubs, corrupt;
};

static int check_record(struct dat_scan *scan, const struct idx_row *row)
{
    struct needle_scan_item item;
    uint64_t pos = needle_offset_bytes(row->offset);
    int rc = pos < scan->file_bytes ? dat_scan_step(scan, pos, scan->file_bytes, &item) : DFS_ECORRUPT;

    return rc == 0 && (item.kind != NEEDLE_SCAN_RECORD || !idx_row_agrees(row, &item.header)) ? DFS_ECORRUPT : rc;
}

static int check_file(struct visit *v, const struct idx_row *row)
{
    struct checking *k = CONTAINER_OF(v, struct checking, visit);
    bool is_stub = volume_gen_has_stub(v->gen, row->offset);
    int rc = is_stub ? stub_read_entry(v->gen->fd, v->gen->shard_set, row, &(struct stub){0}) : check_record(&k->scan, row);

    if (rc == 0) {
        k->intact++;
        k->stubs += is_stub;
        return 0;
    }
    k->corrupt++;
    visit_report_unreadable(v, row, rc);
    return 0;
}

static int check_volume(struct visit *v)
{
    struct checking *k = CONTAINER_OF(v, struct checking, visit);
    const char *warning = visit_load_warning(v);
    uint64_t bytes;

    if (warning[0] != '\0' && !v->repairs)
        console_error(&v->console, "volume %u needs `dfs fix`: %s", v->info.id, warning);
    else if (warning[0] != '\0' && v->info.no_write != 0)
        console_error(&v->console, "volume %u cannot be repaired and is served read-only: %s", v->info.id, warning);
    int rc = disk_size(v->gen->fd, &bytes);
    if (rc != 0)
        return rc;
    disk_drop_cache(v->gen->fd, 0, bytes);
    rc = dat_scan_init(&k->scan, v->gen->fd, v->info.version, bytes);
    k->scan.deferred = v->gen->deferred;
    if (rc == 0)
        rc = visit_each_file(v, check_file);
    dat_scan_release(&k->scan);
    k->volumes++;
    return rc;
}

int check_main(const struct file_tool_options *o, bool fix, int argc, char **argv)
{
    struct checking k = {.visit = {.volumes = o->volumes, .repairs = fix, .use = check_volume}};
    struct console *c = &k.visit.console;

    if (console_start(c, fix ? "fix" : "check") != 0)
        return 1;
    if (argc == 0)
        return console_usage(c->tool, "specify data directories or volume files");
    for (int i = 0; i < argc; i++)
        visit_path(&k.visit, argv[i]);
    if (k.volumes > 0)
        console_say(c, "In %s, %s intact.", phrase_count(k.volumes, "volume", "volumes").text,
                    phrase_count(k.intact, "file is", "files are").text);
    if (k.stubs > 0)
        console_say(c, "%s erasure-coded, so only the stubs were checked. The servers that hold the shards scrub the data.",
                    phrase_count(k.stubs, "of them is", "of them are").text);
    if (k.corrupt > 0)
        console_say(c, "%s corrupt. A running server repairs such files from other replicas; otherwise upload them again.",
                    phrase_count(k.corrupt, "file is", "files are").text);
    return console_clear(c);
}
