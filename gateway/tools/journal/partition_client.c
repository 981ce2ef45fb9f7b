/* Runs one call to a partition at a time, and turns the client's loop while it waits. */
#include "gateway/tools/journal/partition_client.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "gateway/map/partitions/partition_await.h"
#include "gateway/tools/journal/empty_partition.h"
#include "gateway/tools/journal/needles.h"
#include "needle/check.h"
#include "needle/err.h"

#define SLOW_CALL_MS 3000u

int partition_client_open(struct partition_client *c, const char *service, const char *tool, const char *masters,
                          uint32_t timeout_ms)
{
    *c = (struct partition_client){.service = service};
    int rc = journal_admin_open(&c->admin, tool, masters, timeout_ms);

    if (rc != 0)
        return rc;
    rc = partitions_new(&(struct partitions_options){.client = &c->admin.client, .name = service}, &c->partitions);
    if (rc == 0)
        return 0;
    journal_admin_close(&c->admin);
    return journal_admin_fail(&c->admin, rc, "%s", dfs_err_text(rc));
}

void partition_client_close(struct partition_client *c)
{
    partitions_free(c->file_systems);
    partitions_free(c->partitions);
    free(c->response);
    c->partitions = c->file_systems = NULL;
    c->response = NULL;
    journal_admin_close(&c->admin);
}

/* The request may be a view of the previous response, so that is freed only now. */
static int keep_response(struct partition_client *c, struct bytes response, struct bytes *out)
{
    char *copy = malloc(response.n + 1);

    if (copy == NULL)
        return journal_admin_fail(&c->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    if (response.n > 0)
        memcpy(copy, response.p, response.n);
    free(c->response);
    c->response = copy;
    *out = bytes_of(copy, response.n);
    return 0;
}

/* Reports a wrong address of the masters soon, and finds their admin port if they have one. */
static int reach_masters(struct partition_client *c)
{
    struct register_call get;
    int rc = c->admin.has_contact ? 0 : journal_admin_get(&c->admin, 0, partition_name(c->service, 0).text, &get);

    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static void announce(void *arg)
{
    const struct wait_notice *n = arg;

    if (isatty(STDERR_FILENO))
        fprintf(stderr, "dfs: waiting for %s '%s'; `dfs status` shows why\n", n->what, n->name);
}

void wait_notice_begin(struct wait_notice *n, struct loop *loop, uint32_t timeout_ms)
{
    loop_timer_init(&n->timer, loop, announce, n);
    if (timeout_ms > SLOW_CALL_MS)
        loop_timer_set(&n->timer, SLOW_CALL_MS);
}

void wait_notice_end(struct wait_notice *n)
{
    loop_timer_release(&n->timer);
}

int partition_client_send(struct partition_client *c, struct partitions *partitions, const struct partition_call *call,
                          struct bytes *response)
{
    struct partition_name name = partition_name(c->service, call->index);
    struct wait_notice notice = {.what = "the gateway of the partition", .name = name.text};
    struct loop *loop = c->admin.client.objects->loop;
    struct partition_call limited = *call;

    limited.timeout_ms = c->admin.timeout_ms;
    wait_notice_begin(&notice, loop, limited.timeout_ms);
    int rc = partition_await(loop, partitions, &limited, response, c->admin.error);

    wait_notice_end(&notice);
    if (rc == 0) {
        free(c->response);
        c->response = (char *)response->p;
    }
    return rc;
}

static int call_holder(struct partition_client *c, uint32_t index, struct bytes request, bool changes, struct bytes *response)
{
    const struct partition_call call = {.index = index, .request = request, .changes = changes};
    int rc = reach_masters(c);

    return rc != 0 ? rc : partition_client_send(c, c->partitions, &call, response);
}

/* ---- without a gateway ---- */

struct own_call {
    struct map_call call;
    struct partition_client *client;
    uint32_t index;
    struct bytes request, *response;
    int rc;
};

static int run_own(struct map_call *call, struct map_txn *t)
{
    struct own_call *own = CONTAINER_OF(call, struct own_call, call);

    return own->client->serve_vacant(own->index, t, own->request);
}

static void on_own_done(struct map_call *call, int rc, struct bytes response)
{
    struct own_call *own = CONTAINER_OF(call, struct own_call, call);
    struct partition_client *c = own->client;

    own->rc = rc == 0 ? keep_response(c, response, own->response) : journal_admin_fail(&c->admin, rc, "%s", dfs_err_text(rc));
}

int partition_client_read_label(struct partition_client *c, uint32_t *count, struct journal_collections *collections)
{
    struct partition_name first = partition_name(c->service, 0);
    struct root_read read = {.name = first.text, .wants_manifest = true};
    int rc = journal_admin_read(&c->admin, &read);

    if (rc == 0 && (rc = partitions_read_label(read.manifest, count, NULL)) != 0)
        journal_admin_fail(&c->admin, rc, "cannot read the label of '%s': %s", first.text, dfs_err_text(rc));
    *collections = read.collections;
    root_read_release(&read);
    return rc;
}

/* DFS_EBUSY or DFS_ESTALE: the partition has another holder. */
static int call_vacant(struct partition_client *c, uint32_t index, struct bytes request, struct bytes *response)
{
    struct own_call own = {{.run = run_own, .done = on_own_done}, c, index, request, response, 0};
    struct register_call found;
    struct partition_name name = partition_name(c->service, index);
    int rc = journal_admin_get(&c->admin, 0, name.text, &found);
    if (rc == DFS_ENOTFOUND && (rc = partition_create_empty(&c->admin, c->service, index)) == 0)
        rc = journal_admin_get(&c->admin, 0, name.text, &found);
    if (rc == 0)
        rc = found.lease_left_ms != 0 ? DFS_EBUSY : journal_admin_transact(&c->admin, found.reg.id, &own.call);
    return rc != 0 ? rc : own.rc;
}

int partition_client_call(struct partition_client *c, uint32_t index, struct bytes request, bool changes, struct bytes *response)
{
    int rc = c->takes_vacant ? call_vacant(c, index, request, response) : DFS_EBUSY;

    return rc == DFS_EBUSY || rc == DFS_ESTALE ? call_holder(c, index, request, changes, response) : rc;
}
