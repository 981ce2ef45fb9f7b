#include "cli/s3/import/import.h"

#include <malloc.h>
#include <stdarg.h>
#include <stdio.h>

#include "cli/admin/tool_run.h"
#include "cli/s3/import/accounts.h"
#include "cli/s3/import/bucket_settings.h"
#include "cli/s3/import/buckets.h"
#include "conf/option.h"
#include "needle/check.h"
#include "needle/label.h"

#define HEAP_MAX        (768u << 20)
#define HEAP_CHECK_STEP (4u << 20)

static const char tool[] = "s3 import";

struct parts {
    struct import im;
    struct imported_buckets buckets;
    struct imported_accounts accounts;
};

int import_damaged(struct import *im, const struct minio_export *e, const char *dir, const char *name, const char *fmt, ...)
{
    char fault[EXPORT_WHY_MAX], text[2 * EXPORT_WHY_MAX], shown[JOURNAL_ADMIN_ERROR_MAX];
    va_list args;

    va_start(args, fmt);
    vsnprintf(fault, sizeof fault, fmt, args);
    va_end(args);
    snprintf(text, sizeof text, "'%.200s' is damaged: %.80s/%.80s %s", e->path, dir, name, fault);
    label_text(bytes_str(text), shown, sizeof shown);
    return command_fail(&im->run, DFS_ECORRUPT, "%s", shown);
}

/* ---- reading ---- */

static bool has_buckets(const struct minio_export *e)
{
    for (size_t i = 0; i < e->count; i++)
        if (bucket_settings_always_have(e->files[i].name))
            return true;
    return false;
}

/* Moves `found` to `place`. */
static int keep_export(struct import *im, struct minio_export *found, struct minio_export *place, const char *kind)
{
    if (place->path != NULL)
        return command_fail(&im->run, DFS_EINVAL, "'%s' and '%s' are both exports of %s; import one after the other", place->path,
                            found->path, kind);
    *place = *found;
    *found = (struct minio_export){0};
    return 0;
}

/* The kind of an export follows from its content. */
static int read_export(struct import *im, const char *path)
{
    struct minio_export rest = {0}, iam = {0};
    char why[EXPORT_WHY_MAX];
    int rc = export_read(&rest, path, why);

    if (rc != 0)
        rc = command_fail(&im->run, rc, "%s", why);
    else if (export_take_iam(&rest, &iam) != 0)
        rc = import_out_of_memory(im);
    else if (iam.path == NULL && !has_buckets(&rest))
        rc = command_fail(&im->run, DFS_EINVAL,
                          "'%s' is not an export of MinIO, or has no buckets: it has neither " EXPORT_IAM_DIR
                          "/users.json nor BUCKET/quota.json",
                          path);
    if (rc == 0 && iam.path != NULL)
        rc = keep_export(im, &iam, &im->iam, "accounts");
    if (rc == 0 && has_buckets(&rest))
        rc = keep_export(im, &rest, &im->buckets, "buckets");
    export_release(&rest);
    export_release(&iam);
    return rc;
}

static struct {
    size_t unchecked_bytes;
    bool is_exhausted;
} heap;

/* Three bytes of JSON can take hundreds in memory, and a policy is copied for each of its users.  So the size of an export is no
 * bound.  Every step of the reading allocates JSON values, and fails once the whole heap has reached its limit. */
static void *allocate_within_limit(size_t bytes)
{
    heap.unchecked_bytes += bytes;
    if (heap.unchecked_bytes >= HEAP_CHECK_STEP) {
        struct mallinfo2 used = mallinfo2();

        heap.unchecked_bytes = 0;
        heap.is_exhausted |= used.uordblks + used.hblkhd + bytes > HEAP_MAX;
    }
    void *p = heap.is_exhausted ? NULL : malloc(bytes);

    heap.is_exhausted = p == NULL;
    return p;
}

static int read_all(struct parts *p, int count, char **paths)
{
    int rc = 0;

    json_set_alloc_funcs(allocate_within_limit, free);
    for (int i = 0; i < count && rc == 0; i++)
        rc = read_export(&p->im, paths[i]);
    if (rc == 0)
        rc = buckets_read(&p->im, &p->buckets);
    if (rc == 0)
        rc = accounts_read(&p->im, &p->accounts);
    json_set_alloc_funcs(malloc, free);
    if (heap.is_exhausted) /* the parser reports that as invalid JSON */
        return command_fail(&p->im.run, DFS_ETOOBIG,
                            "the exports do not fit into the memory, of which an import takes at most %u MiB", HEAP_MAX >> 20);
    return rc;
}

/* ---- with the cluster ---- */

static int plan_all(struct parts *p)
{
    int rc = buckets_plan(&p->im, &p->buckets);

    if (rc == 0)
        rc = accounts_plan(&p->im, &p->accounts);
    return rc == 0 && p->im.report.failed ? import_out_of_memory(&p->im) : rc;
}

/* The buckets come first, because a key could otherwise create one of them without its settings. */
static int apply_all(struct parts *p)
{
    int rc = buckets_apply(&p->im, &p->buckets);

    return rc == 0 ? accounts_apply(&p->im, &p->accounts) : rc;
}

static int run_import(struct command_run *run)
{
    struct parts *p = CONTAINER_OF(run, struct parts, im.run);
    const struct tool_options *o = run->options;

    run->client.admin.first_contact_ms = o->timeout_ms; /* the cluster may have been started just now */
    int rc = plan_all(p);
    if (rc != 0)
        return command_fail(run, rc, "%s; nothing was changed", run->client.admin.error);
    if (!o->dry_run && (rc = apply_all(p)) != 0)
        return command_fail(run, rc, "%s; the import is incomplete, and the same command continues it", run->client.admin.error);
    jsonw_put_bool(&run->json, "DryRun", o->dry_run);
    if (o->json)
        report_put(&p->im.report, &run->json);
    else
        report_print(&p->im.report, o->dry_run);
    return 0;
}

int tool_s3_import(const struct tool_options *o, int argc, char **argv)
{
    struct parts p = {.im.run.options = o};

    if (argc < 1 || argc > 2)
        return tool_usage(tool,
                          "expected the file of `mc admin cluster iam export`, that of `mc admin cluster bucket export`, or both");
    if (o->expires_existing && !o->overwrite)
        return tool_usage(tool, "-expireExisting needs -overwrite, without which no bucket that exists is changed");
    int status = read_all(&p, argc, argv) == 0 ? command_run_step(tool, &p.im.run, run_import)
                                               : tool_complain(tool, "%s; nothing was changed", p.im.run.client.admin.error);

    accounts_release(&p.accounts);
    buckets_release(&p.buckets);
    report_release(&p.im.report);
    export_release(&p.im.iam);
    export_release(&p.im.buckets);
    arena_release(&p.im.run.arena);
    return status;
}
