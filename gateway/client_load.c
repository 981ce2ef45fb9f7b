/* Each view has a table of its own, so that many addresses cannot displace a tenant. */
#include "gateway/client_load.h"

#include "gateway/tenant_sizes.h"
#include "gateway/tenant_totals.h"
#include "needle/check.h"
#include "net/sys/clock.h"

#define VIEW_BYTES_MAX 6144u

int client_load_init(struct client_load *load)
{
    int rc = tenant_totals_new(&load->totals);

    if (rc == 0)
        rc = tenant_sizes_new(&load->sizes);
    for (enum load_view view = 0; view < LOAD_VIEWS && rc == 0; view++)
        rc = tenant_load_new(&load->views[view]);
    return rc;
}

void client_load_release(struct client_load *load)
{
    for (enum load_view view = 0; view < LOAD_VIEWS; view++)
        tenant_load_free(load->views[view]);
    tenant_totals_free(load->totals);
    tenant_sizes_free(load->sizes);
}

void client_load_add(struct client_load *load, struct requester who, const struct tenant_counts *counts, uint64_t now_ms)
{
    char name[TENANT_NAME_MAX];

    if (load == NULL)
        return;
    if (who.tenant != NULL && who.tenant[0] != '\0')
        tenant_load_add(load->views[LOAD_BY_TENANT], who.tenant, counts, now_ms);
    if (who.key != NULL && who.key[0] != '\0')
        tenant_load_add(load->views[LOAD_BY_KEY], tenant_name(TENANT_KEY, bytes_str(who.key), name), counts, now_ms);
    if (who.address != NULL && who.address[0] != '\0') {
        tenant_name(TENANT_CLIENT, bytes_str(who.address), name);
        tenant_load_add(load->views[LOAD_BY_CLIENT], name, counts, now_ms);
    }
}

void client_load_report(struct client_load *load, uint64_t now_ms, struct text_buffer *out)
{
    for (enum load_view view = 0; view < LOAD_VIEWS; view++)
        load_report_append(out, load->views[view], now_ms, VIEW_BYTES_MAX);
    tenant_totals_collect(load->totals, load->views[LOAD_BY_TENANT], now_ms); /* before busier tenants displace the counts */
}

void client_load_metrics(struct client_load *const *loads, size_t count, struct text_buffer *out)
{
    struct tenant_totals *totals[CLIENT_LOADS_MAX];
    struct tenant_sizes *sizes[CLIENT_LOADS_MAX];

    CHECK(count <= CLIENT_LOADS_MAX);
    if (count == 0)
        return;
    for (size_t i = 0; i < count; i++) {
        tenant_totals_collect(loads[i]->totals, loads[i]->views[LOAD_BY_TENANT], clock_mono_ms());
        totals[i] = loads[i]->totals;
        sizes[i] = loads[i]->sizes;
    }
    tenant_totals_write(totals, count, out);
    tenant_sizes_write(sizes, count, out);
}

struct tenant_sizes *client_load_sizes(const struct client_load *load)
{
    return load != NULL ? load->sizes : NULL;
}
