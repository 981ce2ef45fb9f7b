/* Adds up the versions below a prefix, by the next part of their keys.  It asks for one page at a time, so the holder serves its
 * other calls between two pages. */
#include "cli/admin/tool_run.h"
#include "cli/du/du.h"
#include "cli/du/report.h"
#include "cli/s3/address.h"
#include "cli/s3/holder_call.h"

enum { CURRENT, OLD, UPLOADS, OBJECTS };

static const struct du_column columns[] = {{.heading = "CURRENT", .json_name = "Bytes", .ranks = true},
                                           {.heading = "OLD", .json_name = "OldVersionBytes", .ranks = true},
                                           {.heading = "UPLOADS", .json_name = "UploadBytes", .ranks = true},
                                           {.heading = "OBJECTS", .json_name = "Objects", .is_count = true},
                                           {0}};

struct scan {
    struct du_report report;
    size_t prefix_bytes;
    struct du_row row; /* that the keys are in now; it has no kind before the first */
    char name[S3_KEY_MAX + sizeof "*"];
};

static void end_row(struct scan *s)
{
    if (s->row.kind != NULL)
        du_report_add(&s->report, s->row, bytes_str(s->name));
    s->row = (struct du_row){0};
}

static int add_version(void *arg, const S3__Item *item)
{
    struct scan *s = arg;
    const char *end = strchrnul(item->key + strnlen(item->key, s->prefix_bytes), '/');
    struct bytes name = bytes_of(item->key, (size_t)(end - item->key) + (*end == '/'));

    if (!bytes_eq(name, bytes_str(s->name))) {
        end_row(s);
        snprintf(s->name, sizeof s->name, "%.*s", (int)name.n, name.p);
    }
    s->row.kind = *end == '/' ? "prefix" : "object";
    s->row.values[item->is_latest ? CURRENT : OLD] += item->object->size;
    s->row.values[OBJECTS] += item->is_latest && !item->object->is_marker;
    du_report_progress(&s->report);
    return 0;
}

static int add_upload(void *arg, const S3__Item *item)
{
    struct scan *s = arg;

    s->row.kind = "uploads";
    s->row.values[UPLOADS] += item->object->size;
    return 0;
}

int du_objects(const struct tool_options *o, const char *text)
{
    struct scan s = {.report = {.columns = columns, .is_scan = true, .total.kind = "total"}};
    struct partition_client client;
    struct bucket_client bucket;
    struct s3_address address;
    struct arena arena = {0};
    S3__BucketEntry *entry = NULL;
    const char *why = s3_address_parse(text, true, &address);

    if (why != NULL)
        return tool_usage(DU_TOOL, why);
    if (partition_client_open(&client, "s3", DU_TOOL, o->server, o->timeout_ms) != 0)
        return tool_complain(DU_TOOL, "%s", client.admin.error);
    int rc = s3_admin_get_entry(holder_caller(&client, &arena), address.bucket, &entry);

    bucket_client_init(&bucket, &client, &arena, entry);
    s.prefix_bytes = strlen(address.key);
    if (rc == 0)
        rc = bucket_client_each(&bucket, S3__LISTING__VERSIONS, address.key, add_version, &s);
    end_row(&s);
    snprintf(s.name, sizeof s.name, "%s*", address.key);
    if (rc == 0)
        rc = bucket_client_each(&bucket, S3__LISTING__UPLOADS, address.key, add_upload, &s);
    end_row(&s);
    if (rc != 0)
        du_report_fail(&s.report, text,
                       rc == S3_NO_SUCH_BUCKET ? "there is no such bucket; `dfs du s3://` lists them" : client.admin.error);
    arena_release(&arena);
    partition_client_close(&client);
    return du_report_end(&s.report, &s.report.total, rc == 0, o->json);
}
