/* Runs one call to a partition at a time, and turns the client's loop while it waits. */
#include "cli/s3/partition_client.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"

struct blocking_call {
    struct partition_call call;
    struct partition_client *client;
    struct bytes *response;
    bool is_done;
    int rc;
};

int partition_client_open(struct partition_client *c, const char *tool, const char *masters, uint32_t timeout_ms)
{
    *c = (struct partition_client){0};
    int rc = journal_admin_open(&c->admin, tool, masters, timeout_ms);

    if (rc != 0)
        return rc;
    rc = partitions_new(&(struct partitions_options){.client = &c->admin.client, .name = "s3"}, &c->partitions);
    if (rc == 0)
        return 0;
    journal_admin_close(&c->admin);
    return journal_admin_fail(&c->admin, rc, "%s", dfs_err_text(rc));
}

void partition_client_close(struct partition_client *c)
{
    partitions_free(c->partitions);
    free(c->response);
    c->partitions = NULL;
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

static void on_done(struct partition_call *call, int rc, struct bytes response)
{
    struct blocking_call *b = CONTAINER_OF(call, struct blocking_call, call);
    struct partition_client *c = b->client;

    b->rc = rc == 0 ? keep_response(c, response, b->response) : journal_admin_fail(&c->admin, rc, "%s", call->error);
    b->is_done = true;
    loop_stop(c->admin.client.objects->loop);
}

/* Reports a wrong address of the masters soon, and finds their admin port if they have one. */
static int reach_masters(struct partition_client *c)
{
    struct register_call get;
    int rc = c->admin.has_contact ? 0 : journal_admin_get(&c->admin, 0, "s3/0", &get);

    return rc == DFS_ENOTFOUND ? 0 : rc;
}

int partition_client_call(struct partition_client *c, uint32_t index, struct bytes request, bool changes, struct bytes *response)
{
    struct blocking_call b = {
        .call = {.index = index, .request = request, .changes = changes, .timeout_ms = c->admin.timeout_ms, .done = on_done},
        .client = c,
        .response = response,
    };
    int rc = reach_masters(c);

    if (rc != 0)
        return rc;
    rc = partition_start(c->partitions, &b.call);
    if (rc != 0)
        return journal_admin_fail(&c->admin, rc, "cannot send the request: %s", dfs_err_text(rc));
    while (!b.is_done)
        loop_run(c->admin.client.objects->loop);
    return b.rc;
}
