/* Surveys the tenants of the new state, and compares the keys and rights of both states by their checksums. */
#include "cli/backup/partition_choice.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/backup/backup_pins.h"
#include "gateway/fs/store/rows.h"
#include "gateway/s3/base/binding_rules.h"
#include "gateway/s3/store/rows.h"
#include "gateway/service/arena.h"
#include "gateway/tools/journal/needles.h"
#include "gateway/tools/journal/pinned_map.h"
#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "needle/label.h"
#include "needle/order.h"
#include "net/text/reporter.h"

#define TENANTS_SHOWN_MAX 10u

static int scan_pin(void *map, char type, row_taker *take, void *arg)
{
    return pinned_map_scan_type(map, type, take, arg);
}

/* A needle that only the backup still has can be restored. */
static int find_in_backup(void *lookup, const struct fid *fid)
{
    int rc = backup_lookup_find(lookup, fid);

    return rc == DFS_ENOVOLUME ? 0 : rc;
}

static int survey_next(const struct partition_choice *c, struct tenants *out)
{
    struct pinned_map map = {.admin = c->admin, .journal_id = c->next->id};
    const struct tenant_source source = {c->next->kind, &map, scan_pin, {find_in_backup, c->lookup}};

    snprintf(map.pin, sizeof map.pin, "%s", c->pin);
    return tenants_survey(&source, out);
}

static void name_damaged(struct console *console, const struct tenants *list)
{
    char address[TENANT_ADDRESS_MAX];
    size_t count = 0;

    for (size_t i = 0; i < list->count; i++) {
        if (list->v[i].damage == 0 || ++count > TENANTS_SHOWN_MAX)
            continue;
        label_text(bytes_str(list->v[i].address), address, sizeof address);
        console_error(console, "%s is not up to date: the backup lacks some of its data", address);
    }
    if (count > TENANTS_SHOWN_MAX)
        console_error(console, "%s not up to date",
                      phrase_count(count - TENANTS_SHOWN_MAX, "more tenant is", "more tenants are").text);
}

static int add_to_crc(void *sum, struct bytes key, struct bytes value)
{
    uint32_t *crc = sum;

    *crc = crc32c(crc32c(*crc, key.p, key.n), value.p, value.n);
    return 0;
}

static int sum_keys(const struct partition_choice *c, const char *pin, uint32_t *crc)
{
    static const char of_fs[] = {FS_ROW_KEY, '\0'}, of_s3[] = {ROW_ACCESS_KEY, ROW_PERMIT, '\0'};
    struct pinned_map map = {.admin = c->admin, .journal_id = c->next->id};
    int rc = 0;

    snprintf(map.pin, sizeof map.pin, "%s", pin);
    for (const char *type = c->next->kind == JOURNAL_KIND_FS ? of_fs : of_s3; *type != '\0' && rc == 0; type++)
        rc = pinned_map_scan_type(&map, *type, add_to_crc, crc);
    return rc;
}

/* A removed key must stay removed, even if no tenant gains anything from the next state. */
static bool keys_have_changed(const struct partition_choice *c)
{
    const struct journal_pin *previous = backup_pin_of_state(c->previous);
    uint32_t before = 0, now = 0;

    return previous != NULL && sum_keys(c, previous->name, &before) == 0 && sum_keys(c, c->pin, &now) == 0 && before != now;
}

bool partition_advances(const struct partition_choice *c)
{
    struct tenants list = {0};
    int rc = survey_next(c, &list);
    bool has_whole_tenant = false;

    for (size_t i = 0; i < list.count; i++)
        has_whole_tenant |= list.v[i].damage == 0 && !list.v[i].is_removed;
    if (rc == 0)
        name_damaged(c->console, &list);
    else
        console_error(c->console, "%s is not up to date: %s", journal_label(c->next->name, c->next->id).text, c->admin->error);
    free(list.v);
    return rc == 0 && (has_whole_tenant || c->must_advance || c->previous == NULL || keys_have_changed(c));
}

/* ---- a partition that does not advance ---- */

/* A checksum for each key and each right of a state, and for each file bucket over its id and its settings of access. */
struct access_sums {
    uint32_t *v;
    size_t count, cap;
};

static int add_access_sum(void *list, struct bytes key, struct bytes value)
{
    struct access_sums *sums = list;
    struct arena arena = {0};
    bool is_bucket = key.p[0] == ROW_BUCKET;
    const S3__Bucket *bucket = is_bucket ? arena_unpack(&arena, &s3__bucket__descriptor, value) : NULL;
    int rc = arena.failed || !ARRAY_RESERVE(sums->v, sums->cap, sums->count + 1) ? DFS_ENOMEM : 0;

    if (rc == 0 && (!is_bucket || (bucket != NULL && bucket->binding != NULL)))
        sums->v[sums->count++] = crc32c(is_bucket ? s3_access_crc(bucket) : crc32c(0, value.p, value.n), key.p, key.n);
    arena_release(&arena);
    return rc;
}

static int sum_access(struct journal_admin *a, uint64_t journal_id, const char *pin, struct access_sums *out)
{
    static const char types[] = {ROW_BUCKET, ROW_ACCESS_KEY, ROW_PERMIT};
    struct pinned_map map = {.admin = a, .journal_id = journal_id};
    int rc = 0;

    snprintf(map.pin, sizeof map.pin, "%s", pin);
    for (size_t i = 0; i < sizeof types && rc == 0; i++)
        rc = pinned_map_scan_type(&map, types[i], add_access_sum, out);
    if (out->count > 1)
        qsort(out->v, out->count, sizeof *out->v, order_by_u32);
    return rc;
}

void partition_compare_access(struct journal_admin *a, const struct journal_root *previous, const char *pin)
{
    struct journal_pin *state = previous->kind == JOURNAL_KIND_MAP ? backup_pin_of_state(previous) : NULL;
    struct access_sums before = {0}, now = {0};

    if (state == NULL)
        return;
    bool is_same = sum_access(a, previous->id, state->name, &before) == 0 &&
                   (before.count == 0 || (sum_access(a, previous->id, pin, &now) == 0 && now.count > 0));

    for (size_t i = 0; i < before.count && is_same; i++)
        is_same = bsearch(&before.v[i], now.v, now.count, sizeof *now.v, order_by_u32) != NULL;
    if (!is_same)
        state->tag |= BACKUP_TAG_OLD_ACCESS;
    free(before.v);
    free(now.v);
}
