/* Goes back through the saved states, and keeps each one in which a damaged tenant lacks less than in all later ones.  That is
 * its last whole state, unless it has also lost data permanently. */
#include "cli/backup/earlier_states.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/backup/backup_pins.h"
#include "cli/journal/needles.h"
#include "cli/journal/pinned_map.h"
#include "gateway/fs/store/rows.h"
#include "gateway/s3/base/binding_rules.h"
#include "gateway/s3/store/rows.h"
#include "gateway/service/arena.h"
#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "needle/label.h"
#include "needle/order.h"
#include "net/text/reporter.h"

#define TENANTS_SHOWN_MAX 10u

struct search {
    const struct state_choice *choice;
    struct tenants lacking; /* each with its least damage so far */
    size_t named;
};

static uint32_t count_backup_pins(const struct journal_root *root)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < root->pins.count; i++)
        count += backup_pin_owner(&root->pins.v[i]) != NULL;
    return count;
}

bool earlier_states_exist(const struct journal_root *root)
{
    return count_backup_pins(root) > 1;
}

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

static int survey_pin(const struct state_choice *c, const char *pin, struct tenants *out)
{
    struct pinned_map map = {.admin = c->admin, .journal_id = c->next->id};
    const struct tenant_source source = {c->next->kind, &map, scan_pin, {find_in_backup, c->lookup}};

    snprintf(map.pin, sizeof map.pin, "%s", pin);
    return tenants_survey(&source, out);
}

/* `whole` is NULL if the backup has no whole state of the tenant. */
static void name_tenant(struct search *s, const struct tenant *t, const struct journal_pin *whole)
{
    char address[TENANT_ADDRESS_MAX];

    s->named++;
    if (s->named > TENANTS_SHOWN_MAX)
        return;
    label_text(bytes_str(t->address), address, sizeof address);
    if (whole == NULL)
        console_error(s->choice->console, "%s is not up to date: the backup lacks some of its data", address);
    else
        console_error(s->choice->console, "%s is not up to date: it can be restored as it was at %s", address,
                      phrase_time(whole->created_s).text);
}

/* Returns whether any tenant is less damaged here than in the later states. */
static bool settle_tenants(struct search *s, const struct tenants *earlier, const struct journal_pin *pin)
{
    bool is_needed = false;

    for (struct tenant *t = s->lacking.v; t < s->lacking.v + s->lacking.count; t++) {
        uint64_t damage = tenants_damage_of(earlier, t->id);

        if (damage >= t->damage)
            continue;
        t->damage = damage;
        is_needed = true;
        if (damage == 0)
            name_tenant(s, t, pin);
    }
    return is_needed;
}

/* It goes before the pins of the same checkpoint, so that the run's own pin stays the backup's last. */
static int keep_pin(struct journal_root *root, const struct journal_pin *pin)
{
    struct journal_pins *pins = &root->pins;
    struct journal_pin *grown = reallocarray(pins->v, pins->count + 1u, sizeof *grown);
    uint32_t at = 0;

    if (grown == NULL)
        return DFS_ENOMEM;
    pins->v = grown;
    while (at < pins->count && pins->v[at].checkpoint < pin->checkpoint)
        at++;
    ARRAY_INSERT(pins->v, pins->count, at, *pin);
    return 0;
}

/* The backup follows the cluster's deletes, so a state whose pin was dropped there is lost. */
static int try_state(struct search *s, const struct journal_pin *pin, const struct journal_pins *in_cluster)
{
    const struct state_choice *c = s->choice;
    struct tenants earlier = {0};

    if (journal_pins_find(in_cluster, pin->name) == NULL)
        return 0;
    int rc = survey_pin(c, pin->name, &earlier);

    if (rc == 0 && settle_tenants(s, &earlier, pin) && keep_pin(c->next, pin) != 0)
        rc = journal_admin_fail(c->admin, DFS_ENOMEM, "out of memory");
    free(earlier.v);
    return rc;
}

static int find_whole_states(struct search *s)
{
    const struct state_choice *c = s->choice;
    struct root_read present = {.id = c->next->id};

    if (c->previous == NULL)
        return 0;
    uint32_t left = count_backup_pins(c->previous);
    int rc = journal_admin_read(c->admin, &present);

    for (uint32_t i = c->previous->pins.count; i-- > 0 && rc == 0 && tenants_count_damaged(&s->lacking) > 0;) {
        const struct journal_pin *pin = &c->previous->pins.v[i];

        if (!backup_pin_belongs_to(pin, c->backup_id))
            continue;
        if (left <= EARLIER_STATES_MAX)
            rc = try_state(s, pin, &present.root.pins);
        left--;
    }
    root_read_release(&present);
    return rc;
}

static int add_to_crc(void *sum, struct bytes key, struct bytes value)
{
    uint32_t *crc = sum;

    *crc = crc32c(crc32c(*crc, key.p, key.n), value.p, value.n);
    return 0;
}

static int sum_keys(const struct state_choice *c, const char *pin, uint32_t *crc)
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
static bool keys_have_changed(const struct state_choice *c)
{
    const struct journal_pin *previous = backup_pin_of_state(c->previous);
    uint32_t before = 0, now = 0;

    return previous != NULL && sum_keys(c, previous->name, &before) == 0 && sum_keys(c, c->pin, &now) == 0 && before != now;
}

bool earlier_states_advance(const struct state_choice *c)
{
    struct search s = {.choice = c};
    int rc = survey_pin(c, c->pin, &s.lacking);
    bool has_whole_tenant = false;

    for (size_t i = 0; i < s.lacking.count; i++)
        has_whole_tenant |= s.lacking.v[i].damage == 0 && !s.lacking.v[i].is_removed;
    if (rc == 0)
        rc = find_whole_states(&s);
    for (const struct tenant *t = s.lacking.v; rc == 0 && t < s.lacking.v + s.lacking.count; t++)
        if (t->damage != 0)
            name_tenant(&s, t, NULL);
    if (s.named > TENANTS_SHOWN_MAX)
        console_error(c->console, "%s not up to date",
                      phrase_count(s.named - TENANTS_SHOWN_MAX, "more tenant is", "more tenants are").text);
    if (rc != 0)
        console_error(c->console, "%s is not up to date: %s", journal_label(c->next->name, c->next->id).text, c->admin->error);
    free(s.lacking.v);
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

void earlier_states_compare_access(struct journal_admin *a, const struct journal_root *previous, const char *pin)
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
