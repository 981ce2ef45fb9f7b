/* Reads, probes, writes and deletes the needles of journals, one blocking call at a time. */
#include "gateway/tools/journal/needles.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/writer.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_util.h"
#include "net/text/reporter.h"

#define NEEDLE_BYTES_MAX (512u << 20)
#define PROBES_AT_ONCE   16u

bool journal_is_partition(const char *name)
{
    return strchr(name, '/') != NULL;
}

struct partition_name partition_name(const char *service, uint32_t index)
{
    struct partition_name name;

    snprintf(name.text, sizeof name.text, "%s/%" PRIu32, service, index);
    return name;
}

const char *journal_service(enum journal_kind kind)
{
    return kind == JOURNAL_KIND_FS ? "fs" : "s3";
}

void journal_counts_add(struct journal_counts *counts, enum journal_kind kind)
{
    ++*(kind == JOURNAL_KIND_MAP ? &counts->s3_partitions : kind == JOURNAL_KIND_FS ? &counts->fs_partitions : &counts->disks);
}

uint32_t journal_counts_sum(struct journal_counts counts)
{
    return counts.disks + counts.s3_partitions + counts.fs_partitions;
}

struct journal_label journal_phrase(struct journal_counts n)
{
    struct journal_label label;

    snprintf(label.text, sizeof label.text, "%.40s%s%.40s%s%.48s",
             n.disks > 0 || journal_counts_sum(n) == 0 ? phrase_count(n.disks, "virtual disk", "virtual disks").text : "",
             n.disks == 0 || n.s3_partitions == 0 ? "" : n.fs_partitions > 0 ? ", " : " and ",
             n.s3_partitions > 0 ? phrase_count(n.s3_partitions, "S3 partition", "S3 partitions").text : "",
             n.disks + n.s3_partitions > 0 && n.fs_partitions > 0 ? " and " : "",
             n.fs_partitions > 0 ? phrase_count(n.fs_partitions, "file system partition", "file system partitions").text : "");
    return label;
}

struct journal_label journal_label(const char *name, uint64_t id)
{
    struct journal_label label;

    if (name[0] != '\0')
        snprintf(label.text, sizeof label.text, "%s '%s'", journal_is_partition(name) ? "partition" : "disk", name);
    else
        snprintf(label.text, sizeof label.text, "the disk with id %016" PRIx64, id);
    return label;
}

int journal_collections_get(struct journal_admin *a, struct journal_collections *out)
{
    struct journal_register page[REGISTER_PAGE_MAX];
    struct register_call call = {.op = REGISTER_LIST, .page = page};
    int rc = journal_admin_call(a, &call);

    if (rc != 0)
        return rc;
    *out = call.collections;
    /* During a rebuild the masters list their outdated registers, but reject this call, which otherwise changes nothing. */
    return out->log[0] != '\0' ? journal_admin_call(a, &(struct register_call){.op = REGISTER_ENABLE}) : 0;
}

/* ---- single needles ---- */

void needle_bytes_free(struct bytes *b)
{
    free((void *)(uintptr_t)b->p);
    *b = BYTES_NONE;
}

static int outcome_of(struct journal_admin *a, const struct object_op *op, int rc)
{
    if (rc != 0)
        journal_admin_fail(a, rc, "%s", op->error);
    return rc == DFS_ENOTFOUND && !op->is_gone ? DFS_EUNAVAILABLE : rc;
}

static int take_bytes(struct object_op *op, uint64_t at, struct bytes in)
{
    struct bytes *out = op->req.arg;

    if (at + in.n > NEEDLE_BYTES_MAX)
        return DFS_ETOOBIG;
    char *more = realloc((void *)(uintptr_t)out->p, at + in.n + 1);
    if (more == NULL)
        return DFS_ENOMEM;
    if (in.n > 0)
        memcpy(more + at, in.p, in.n);
    *out = bytes_of(more, at + in.n);
    return 0;
}

int needle_fetch(struct journal_admin *a, const struct fid *fid, struct bytes *out)
{
    struct object_op op = {.req = {.kind = OBJECT_READ, .fid = *fid, .is_of_gateway = true, .take = take_bytes, .arg = out}};

    *out = BYTES_NONE;
    int rc = outcome_of(a, &op, sync_object(a->sync, &op));
    if (rc != 0)
        needle_bytes_free(out);
    return rc;
}

int needle_probe(struct journal_admin *a, const struct fid *fid)
{
    struct object_op op = {.req = {.kind = OBJECT_HEAD, .fid = *fid, .is_of_gateway = true}};

    return outcome_of(a, &op, sync_object(a->sync, &op));
}

int needle_discard(struct journal_admin *a, const struct fid *fid)
{
    struct object_op op = {
        .req = {.kind = OBJECT_DELETE, .fid = *fid, .is_of_gateway = true, .query = BYTES_LIT("?cm=false&fsync=true")}};
    int rc = outcome_of(a, &op, sync_object(a->sync, &op));

    return rc == DFS_ENOTFOUND ? 0 : rc;
}

struct put {
    struct writer writer;
    struct writer_put put;
    struct sync_wait outcome;
};

/* The cleanup deletes what a failed attempt leaves. */
static void on_abandoned(struct writer_put *, const struct fid *)
{
}

static void on_put(struct writer_put *p, int rc)
{
    sync_finish(&CONTAINER_OF(p, struct put, put)->outcome, rc);
}

int needle_store(struct journal_admin *a, const struct journal_collections *collections, const struct journal_root *owner,
                 struct bytes *content, struct fid *out)
{
    struct put p = {
        .writer = {.client = a->client.objects, .collections = *collections},
        .put =
            {.needle = *content, .fails_if_denied = true, .patience_ms = a->timeout_ms, .abandoned = on_abandoned, .done = on_put},
    };

    *content = BYTES_NONE;
    memcpy(p.writer.replication, owner->replication, sizeof p.writer.replication);
    writer_put_start(&p.writer, &p.put);
    if (sync_await(a->sync, &p.outcome, 0) != 0)
        return journal_admin_fail(a, p.outcome.rc, "%s", p.writer.trouble);
    *out = p.put.fid;
    return 0;
}

/* ---- probing many ---- */

struct probes {
    struct journal_admin *admin;
    const struct object_client *client;
    const struct fid_list *list;
    struct fid_list *missing, *unreadable, *dated; /* the last may be NULL */
    uint64_t date_s;
    size_t next;
    uint32_t running;
    uint32_t failed_volume; /* its other needles are not tried, because each would wait for the outage */
    int rc;
    struct object_op ops[PROBES_AT_ONCE];
};

static void on_probed(struct object_op *op, int rc);

static void note_failure(struct probes *p, const struct fid *fid, int rc)
{
    if (fid_list_add(rc == DFS_ENOTFOUND ? p->missing : p->unreadable, *fid, 1) != 0)
        p->rc = DFS_ENOMEM;
}

static int on_probe_head(struct object_op *op, const struct http_head *head)
{
    struct probes *p = op->req.arg;
    uint64_t date_s;

    if (p->dated != NULL && http_date_parse(http_header_get(head, "Last-Modified"), &date_s) == 0 && date_s == p->date_s &&
        fid_list_add(p->dated, op->req.fid, 1) != 0)
        p->rc = DFS_ENOMEM;
    return 0;
}

static void start_probe(struct probes *p, struct object_op *op)
{
    while (p->next < p->list->count && p->rc == 0) {
        const struct fid *fid = &p->list->v[p->next++];

        op->req = (struct object_request){.kind = OBJECT_HEAD, .fid = *fid, .is_of_gateway = true, .arg = p,
                                          .head = on_probe_head, .done = on_probed};
        if (fid->volume_id != p->failed_volume && object_start(p->client, op) == 0) {
            p->running++;
            return;
        }
        note_failure(p, fid, DFS_EUNAVAILABLE);
    }
}

static void on_probed(struct object_op *op, int rc)
{
    struct probes *p = op->req.arg;

    if (rc != 0)
        note_failure(p, &op->req.fid, outcome_of(p->admin, op, rc));
    if (rc != 0 && op->status == 0)
        p->failed_volume = op->req.fid.volume_id;
    p->running--;
    start_probe(p, op);
    if (p->running == 0)
        loop_stop(p->client->loop);
}

int needles_probe(struct journal_admin *a, const struct fid_list *list, struct fid_list *missing, struct fid_list *unreadable)
{
    return needles_probe_date(a, list, missing, unreadable, 0, NULL);
}

int needles_probe_date(struct journal_admin *a, const struct fid_list *list, struct fid_list *missing, struct fid_list *unreadable,
                       uint64_t date_s, struct fid_list *dated)
{
    struct probes *p = calloc(1, sizeof *p);

    if (p == NULL)
        return DFS_ENOMEM;
    p->admin = a;
    p->client = a->client.objects;
    p->list = list;
    p->missing = missing;
    p->unreadable = unreadable;
    p->dated = dated;
    p->date_s = date_s;
    for (uint32_t i = 0; i < PROBES_AT_ONCE; i++)
        start_probe(p, &p->ops[i]);
    while (p->running > 0)
        loop_run(p->client->loop);
    int rc = p->rc;
    free(p);
    return rc;
}

/* ---- dead lists ---- */

static int load_dead_list(struct journal_admin *a, struct journal_root *root, const struct fid *fid)
{
    struct dead_runs runs = {0};
    struct bytes needle;
    int rc = needle_fetch(a, fid, &needle);

    if (rc == 0 && (rc = dead_list_decode(root, needle, &runs)) != 0)
        journal_admin_fail(a, rc, "cannot decode a dead list: %s", dfs_err_text(rc));
    for (uint32_t i = 0; i < runs.count && rc == 0; i++)
        rc = dead_runs_add(&root->dead, &runs.v[i]);
    free(runs.v);
    needle_bytes_free(&needle);
    return rc;
}

int root_load_dead_lists(struct journal_admin *a, struct journal_root *root)
{
    int result = 0;

    for (; root->lists.count > 0; root->lists.count--) {
        int rc = load_dead_list(a, root, &root->lists.v[root->lists.count - 1].fid);

        if (rc != 0 && rc != DFS_ENOTFOUND)
            return rc;
        result = rc != 0 ? rc : result;
    }
    return result;
}

int root_list_pinned(const struct journal_root *root, const struct journal_pins *pins, struct fid_list *out)
{
    int rc = 0;

    for (uint32_t i = 0; i < root->dead.count && rc == 0; i++)
        if (journal_pins_keep(pins, &root->dead.v[i]))
            rc = fid_list_add(out, root->dead.v[i].first, root->dead.v[i].count);
    return rc;
}

int root_list_snapshots(const struct journal_root *root, struct fid_list *out)
{
    struct journal_pins snapshots = {.v = calloc(root->pins.count + 1, sizeof *snapshots.v)};

    if (snapshots.v == NULL)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < root->pins.count; i++)
        if (pin_is_snapshot(root->pins.v[i].name))
            snapshots.v[snapshots.count++] = root->pins.v[i];
    int rc = root_list_pinned(root, &snapshots, out);
    free(snapshots.v);
    return rc;
}
