/* dfs delete: one JSON array of what became of each id. */
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/text/jsonw.h"

#define WINDOW 8u

struct deletion {
    struct delete_batch batch;
    char **ids;
    int *statuses; /* of the response for each id that was deleted; else 0 */
};

static bool prepare(struct delete_batch *b, uint32_t index, uint32_t slot, struct object_request *req)
{
    (void)slot;
    req->verb = "delete";
    return tool_parse_fid("delete", CONTAINER_OF(b, struct deletion, batch)->ids[index], &req->fid) == 0;
}

static bool on_result(struct delete_batch *b, uint32_t index, const struct object_op *op)
{
    struct deletion *d = CONTAINER_OF(b, struct deletion, batch);

    if (op->rc == 0)
        d->statuses[index] = op->status;
    else
        tool_object_failed("delete", op, d->ids[index]);
    return true;
}

static int print_results(const struct deletion *d)
{
    struct jsonw w;
    struct bytes text;
    int status = 0;

    jsonw_init(&w, false);
    jsonw_array(&w);
    for (uint32_t i = 0; i < d->batch.count; i++) {
        status |= d->statuses[i] == 0;
        if (d->statuses[i] == 0)
            continue;
        jsonw_object(&w);
        jsonw_put_str(&w, "fid", d->ids[i]);
        jsonw_put_u64(&w, "status", (uint64_t)d->statuses[i]);
        jsonw_object_end(&w);
    }
    jsonw_array_end(&w);
    if (jsonw_done(&w, &text) != 0 || printf("%.*s\n", (int)text.n, text.p) < 0 || fflush(stdout) != 0)
        status = tool_complain("delete", "cannot print what was deleted");
    jsonw_release(&w);
    return status;
}

int tool_delete(const struct tool_options *o, int argc, char **argv)
{
    struct deletion d = {.batch = {.count = (uint32_t)argc, .window = WINDOW, .prepare = prepare, .result = on_result},
                         .ids = argv};
    struct sync_client *c;
    int status;

    if (argc == 0)
        return tool_usage("delete", "name the ids to delete");
    c = tool_client("delete", o);
    if (c == NULL)
        return 1;
    d.statuses = calloc((size_t)argc, sizeof *d.statuses);
    if (d.statuses == NULL || sync_delete_batch(c, &d.batch) != 0)
        status = tool_complain("delete", "%s", dfs_err_text(DFS_ENOMEM));
    else
        status = print_results(&d);
    free(d.statuses);
    sync_client_free(c);
    return status;
}
