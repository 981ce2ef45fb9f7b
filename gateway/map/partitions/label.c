/* Reads the label of partition 0, which has the number of partitions and the secret.  The first gateway creates it. */
#include "gateway/map/partitions/state.h"

#include <stdio.h>

#include "gateway/journal/generation.h"
#include "needle/err.h"

#define POLL_MS 10u
#define RETRY_MS 100u
#define SLOW_RETRY_MS 500u
#define STARTUP_MS 5000u /* a cluster that has just started rejects calls, so failures are expected for this long */

int label_first_manifest(const struct partitions *p, char **out, size_t *bytes)
{
    struct peer_secrets secrets = p->keyring.secrets;
    uint8_t label[LABEL_BYTES_MAX];

    if (p->count == 0)
        secrets_init(&secrets, NULL);
    return map_first_manifest(secrets_to_label(&secrets, p->count != 0 ? p->count : p->options.count, label), out, bytes);
}

uint32_t partitions_generation(const struct partitions *p)
{
    return p->generation;
}

static int adopt(struct partitions *p, const struct root_read *r)
{
    struct peer_secrets secrets;
    int rc = r->reg.kind == partitions_kind(p) ? partitions_read_label(r->manifest, &p->count, &secrets) : DFS_ECORRUPT;

    if (rc != 0)
        return rc;
    peer_keyring_set(p, &secrets);
    p->collections = r->collections;
    p->generation = journal_generation(r->reg.epoch);
    return 0;
}

static void fail_tool(struct partitions *p, int rc)
{
    if (rc == DFS_ENOTFOUND)
        partition_set_trouble(p->all[0], "no gateway has ever run in this cluster: start `dfs %s` or `dfs server -%s` first",
                              p->name, p->name);
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++)
        if (p->all[i] != NULL)
            calls_fail(p->all[i], rc);
}

static bool is_late(const struct partitions *p)
{
    return loop_now_ms(p->loop) >= p->label_wanted_ms + STARTUP_MS;
}

static void retry(struct partitions *p)
{
    struct partition *first = p->all[0];
    uint64_t suppressed;

    if (is_late(p) && first->trouble[0] != '\0' && log_every(&first->trouble_gate, TROUBLE_LOG_MS, &suppressed))
        log_warning("the gateway cannot serve yet: %s", first->trouble);
    loop_timer_set(&p->label_timer, first->tenure == TENURE_CREATING ? POLL_MS : is_late(p) ? SLOW_RETRY_MS : RETRY_MS);
}

/* Partition 1 is created after partition 0, so if it exists, partition 0 has been lost or has just been created. */
static void on_second_partition(struct register_call *lookup, int rc)
{
    struct partitions *p = lookup->arg;
    struct partition *first = p->all[0];

    if (p->is_stopping)
        return;
    if (rc == 0)
        partition_set_lost(first);
    else if (rc == DFS_ENOTFOUND && first->tenure == TENURE_NONE)
        holder_create(first);
    retry(p);
}

static bool look_up_second_partition(struct partitions *p)
{
    struct register_call *lookup = &p->second_lookup;

    *lookup = (struct register_call){.op = REGISTER_GET, .arg = p, .done = on_second_partition};
    snprintf(lookup->reg.name, sizeof lookup->reg.name, "%s/1", p->name);
    return register_call_start(p->objects, lookup) == 0;
}

/* Without the label this gateway takes no partition, so the masters would conclude that none is running. */
static void report_trouble(struct partitions *p, struct journal_register reg)
{
    memcpy(reg.address, p->options.client->address, sizeof reg.address);
    (void)failure_report_start(p->objects, &p->label_report, &reg, OPEN_FAILURE_OTHER, p->all[0]->trouble);
}

static void on_read(struct root_read *r, int rc)
{
    struct partitions *p = r->arg;
    struct partition *first = p->all[0];
    bool is_reported = rc == DFS_ECORRUPT; /* by the reader of the root */

    if (rc == 0 && (rc = adopt(p, r)) != 0)
        partition_set_trouble(first, "cannot read the label of '%s': %s", first->name, dfs_err_text(rc));
    else if (rc != 0 && rc != DFS_ENOTFOUND)
        partition_set_trouble(first, "%s", r->error);
    root_read_release(r);
    if (rc == 0) {
        p->label_known(p);
    } else if (!is_gateway(p)) {
        fail_tool(p, rc);
    } else if (!p->is_stopping) {
        if (!is_reported && r->reg.id != 0 && is_late(p))
            report_trouble(p, r->reg);
        if (rc != DFS_ENOTFOUND || partition_now_ms(first) < first->next_open_ms || !look_up_second_partition(p))
            retry(p);
    }
}

static void read_label(void *arg)
{
    struct partitions *p = arg;

    if (p->label_wanted_ms == 0)
        p->label_wanted_ms = loop_now_ms(p->loop);
    if (p->objects->masters == NULL || p->all[0]->tenure == TENURE_CREATING) {
        loop_timer_set(&p->label_timer, POLL_MS);
        return;
    }
    p->label_read = (struct root_read){.name = p->all[0]->name, .wants_manifest = true, .arg = p, .done = on_read};
    int rc = root_read_start(p->objects, &p->label_read);
    if (rc != 0)
        on_read(&p->label_read, rc);
}

void label_want(struct partitions *p)
{
    if (p->label_read.state == NULL && p->second_lookup.exchange == NULL && !loop_timer_pending(&p->label_timer))
        loop_timer_set(&p->label_timer, 0);
}

void label_init(struct partitions *p, void (*known)(struct partitions *p))
{
    p->label_known = known;
    loop_timer_init(&p->label_timer, p->loop, read_label, p);
}

void label_release(struct partitions *p)
{
    register_call_cancel(&p->second_lookup);
    failure_report_cancel(&p->label_report);
    root_read_cancel(&p->label_read);
    root_read_release(&p->label_read);
    loop_timer_release(&p->label_timer);
}
