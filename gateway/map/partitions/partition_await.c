/* Copies the response and the error, which are valid only during done(). */
#include "gateway/map/partitions/partition_await.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "net/sys/await.h"

struct awaited_call {
    struct partition_call call;
    struct sync_wait outcome;
    char *response, *error;
    size_t response_bytes;
};

static void on_done(struct partition_call *call, int rc, struct bytes response)
{
    struct awaited_call *a = CONTAINER_OF(call, struct awaited_call, call);

    if (rc != 0) {
        error_line_take(a->error, rc, call->error);
    } else if ((a->response = malloc(response.n + 1)) == NULL) {
        rc = error_line_take(a->error, DFS_ENOMEM, NULL);
    } else if (response.n > 0) {
        memcpy(a->response, response.p, response.n);
        a->response_bytes = response.n;
    }
    sync_finish(&a->outcome, rc);
}

int partition_await(struct loop *loop, struct partitions *p, const struct partition_call *call, struct bytes *response,
                    char error[ERROR_LINE_MAX])
{
    struct awaited_call a = {.call = *call, .error = error};

    a.call.done = on_done;
    int rc = AWAIT(loop, &a.outcome, partition_start(p, &a.call));

    if (!a.outcome.is_done) {
        partition_cancel(&a.call);
        return error_line_set(error, rc, "cannot send the request: %s", dfs_err_text(rc));
    }
    if (rc == 0)
        *response = bytes_of(a.response, a.response_bytes);
    else
        free(a.response);
    return rc;
}
