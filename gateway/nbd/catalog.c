/* The registers name the disks, and each disk's root names its snapshots. */
#include "gateway/nbd/catalog.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/root_ops.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define RETRY_MS 250u
#define WAIT_LOG_INTERVAL_MS 10000u

struct catalog_query {
    const struct object_client *objects;
    struct loop_timer next;
    struct register_call call;
    struct root_read root;
    void *arg;

    struct disk_name name; /* in a listing, only a disk or "" */

    /* a lookup */
    catalog_found_fn *found;

    /* a listing */
    void (*each_name)(void *arg, const char *name);
    void (*listed)(void *arg, int rc, const char *error);
    uint64_t last_id; /* of the registers that have been passed */
    uint32_t at, count;
    bool is_last_page;
    struct journal_register page[];
};

bool export_name_parse(struct bytes text, struct export_name *out)
{
    struct export_name name = {0};

    if (text.n == 0 || text.n >= sizeof name.text || memchr(text.p, '\0', text.n) != NULL)
        return false;
    memcpy(name.text, text.p, text.n);
    if (!disk_name_parse(name.text, &name.parts))
        return false;
    *out = name;
    return true;
}

static struct catalog_query *query_new(const struct journal_client *client, uint32_t page_size, void (*step)(void *), void *arg)
{
    struct catalog_query *q = calloc(1, sizeof *q + page_size * sizeof *q->page);

    if (q == NULL)
        return NULL;
    q->objects = client->objects;
    q->arg = arg;
    loop_timer_init(&q->next, q->objects->loop, step, q);
    loop_timer_set(&q->next, 0);
    return q;
}

void catalog_query_free(struct catalog_query *q)
{
    if (q == NULL)
        return;
    register_call_cancel(&q->call);
    root_read_cancel(&q->root);
    root_read_release(&q->root);
    loop_timer_release(&q->next);
    free(q);
}

/* Repeats the step later, and returns true, if the error is an outage. */
static bool retry_later(struct catalog_query *q, int rc, const char *error)
{
    static struct log_gate gate;
    uint64_t more;

    if (rc != DFS_ETIMEOUT && rc != DFS_EUNAVAILABLE)
        return false;
    if (log_every(&gate, WAIT_LOG_INTERVAL_MS, &more))
        log_warning("an NBD client waits for the cluster: %s", error);
    loop_timer_set(&q->next, RETRY_MS);
    return true;
}

/* The gateway opens its client only when the masters' names resolve. */
static bool awaits_names(struct catalog_query *q)
{
    return q->objects->masters == NULL && retry_later(q, DFS_EUNAVAILABLE, "the names of the masters do not resolve");
}

static void call_register(struct catalog_query *q)
{
    int rc = register_call_start(q->objects, &q->call);

    if (rc != 0)
        q->call.done(&q->call, rc);
}

static void read_root(struct catalog_query *q, const char *name, uint64_t id, void (*done)(struct root_read *r, int rc))
{
    root_read_release(&q->root);
    q->root = (struct root_read){.name = name, .id = id, .arg = q, .done = done};
    int rc = root_read_start(q->objects, &q->root);
    if (rc != 0)
        done(&q->root, rc);
}

/* ---- lookup ---- */

static void fail_lookup(struct catalog_query *q, int rc, const char *error)
{
    if (!retry_later(q, rc, error))
        q->found(q->arg, rc, NULL, rc == DFS_ENOTFOUND ? "there is no such disk; `dfs nbd ls` lists the disks" : error);
}

static void on_disk_register(struct register_call *call, int rc)
{
    struct catalog_query *q = call->arg;
    const struct journal_register *reg = &call->reg;

    if (rc != 0 || reg->kind != JOURNAL_KIND_DISK) {
        fail_lookup(q, rc != 0 ? rc : DFS_ENOTFOUND, call->error);
        return;
    }
    const struct catalog_entry entry = {
        .id = reg->id,
        .size_bytes = reg->usage.size_bytes,
        .epoch = reg->epoch,
        .holder = reg->holder,
        .holder_address = reg->address,
        .attachment = &reg->attachment,
    };
    q->found(q->arg, 0, &entry, "");
}

static void on_snapshot_root(struct root_read *r, int rc)
{
    struct catalog_query *q = r->arg;

    if (rc != 0 || r->reg.kind != JOURNAL_KIND_DISK) {
        fail_lookup(q, rc != 0 ? rc : DFS_ENOTFOUND, r->error);
        return;
    }
    const struct journal_pin *pin = journal_pins_find(&r->root.pins, q->name.snapshot);
    if (pin == NULL) {
        q->found(q->arg, DFS_ENOTFOUND, NULL, "the disk has no such snapshot; `dfs nbd info` lists its snapshots");
        return;
    }
    const struct catalog_entry entry = {.id = r->reg.id, .checkpoint = pin->checkpoint, .size_bytes = pin->size_bytes};
    q->found(q->arg, 0, &entry, "");
}

static void lookup_step(void *arg)
{
    struct catalog_query *q = arg;

    if (awaits_names(q))
        return;
    if (q->name.snapshot[0] != '\0') {
        read_root(q, q->name.disk, 0, on_snapshot_root);
        return;
    }
    q->call = (struct register_call){.op = REGISTER_GET, .arg = q, .done = on_disk_register};
    memcpy(q->call.reg.name, q->name.disk, sizeof q->call.reg.name);
    call_register(q);
}

struct catalog_query *catalog_lookup(const struct journal_client *client, const struct export_name *name, catalog_found_fn *done,
                                     void *arg)
{
    struct catalog_query *q = query_new(client, 0, lookup_step, arg);

    if (q != NULL) {
        q->name = name->parts;
        q->found = done;
    }
    return q;
}

/* ---- listing ---- */

static void on_page(struct register_call *call, int rc)
{
    struct catalog_query *q = call->arg;

    if (rc != 0) {
        if (!retry_later(q, rc, call->error))
            q->listed(q->arg, rc, call->error);
        return;
    }
    q->at = 0;
    q->count = call->page_count;
    q->is_last_page = q->count < REGISTER_PAGE_MAX;
    catalog_list_more(q);
}

/* A root that cannot be read hides only the snapshots of its own disk. */
static void on_listed_root(struct root_read *r, int rc)
{
    struct catalog_query *q = r->arg;
    const char *disk = q->name.disk[0] != '\0' ? q->name.disk : q->page[q->at - 1].name;
    char name[EXPORT_NAME_MAX];

    if (rc != 0 && rc != DFS_ENOTFOUND)
        log_warning("cannot list the snapshots of '%s': %s", disk, r->error);
    for (uint32_t i = 0; rc == 0 && i < r->root.pins.count; i++) {
        snprintf(name, sizeof name, "%s@%s", disk, r->root.pins.v[i].name);
        if (pin_is_snapshot(r->root.pins.v[i].name))
            q->each_name(q->arg, name);
    }
    q->listed(q->arg, DFS_EAGAIN, "");
}

static void list_step(void *arg)
{
    struct catalog_query *q = arg;

    if (q->name.disk[0] != '\0' && !q->is_last_page) {
        q->is_last_page = !awaits_names(q);
        if (q->is_last_page)
            read_root(q, q->name.disk, 0, on_listed_root);
        return;
    }
    while (q->at < q->count) {
        const struct journal_register *reg = &q->page[q->at++];

        q->last_id = reg->id;
        if (reg->kind != JOURNAL_KIND_DISK || reg->name[0] == '\0' || disk_is_import(reg->name))
            continue;
        q->each_name(q->arg, reg->name);
        if (reg->usage.pins != 0)
            read_root(q, NULL, reg->id, on_listed_root);
        else
            q->listed(q->arg, DFS_EAGAIN, "");
        return;
    }
    if (q->is_last_page) {
        q->listed(q->arg, 0, "");
    } else if (!awaits_names(q)) {
        q->call = (struct register_call){.op = REGISTER_LIST, .reg.id = q->last_id, .page = q->page, .arg = q, .done = on_page};
        call_register(q);
    }
}

struct catalog_query *catalog_list(const struct journal_client *client, const char *disk,
                                   void (*each_name)(void *arg, const char *name),
                                   void (*done)(void *arg, int rc, const char *error), void *arg)
{
    struct catalog_query *q = query_new(client, REGISTER_PAGE_MAX, list_step, arg);

    if (q != NULL) {
        snprintf(q->name.disk, sizeof q->name.disk, "%s", disk != NULL ? disk : "");
        q->each_name = each_name;
        q->listed = done;
    }
    return q;
}

void catalog_list_more(struct catalog_query *q)
{
    loop_timer_set(&q->next, 0);
}
