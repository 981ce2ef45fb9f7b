/* Each view has a table of its own, so that many addresses cannot displace a tenant. */
#include "gateway/client_load.h"

#define VIEW_BYTES_MAX 6144u

int client_load_init(struct client_load *load)
{
    int rc = 0;

    for (enum load_view view = 0; view < LOAD_VIEWS && rc == 0; view++)
        rc = tenant_load_new(&load->views[view]);
    return rc;
}

void client_load_release(struct client_load *load)
{
    for (enum load_view view = 0; view < LOAD_VIEWS; view++)
        tenant_load_free(load->views[view]);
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
}
