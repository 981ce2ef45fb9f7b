/* dfs delete: one JSON array of what became of each id. */
#include <stdio.h>

#include "cli/admin/tool_run.h"
#include "net/text/jsonw.h"

static int delete_one(struct sync_client *c, const char *text, struct jsonw *w)
{
    struct object_op op = {.req = {.kind = OBJECT_DELETE, .verb = "delete"}};

    if (tool_object("delete", c, &op, text) != 0)
        return 1;
    jsonw_object(w);
    jsonw_put_str(w, "fid", text);
    jsonw_put_u64(w, "status", (uint64_t)op.status);
    jsonw_object_end(w);
    return 0;
}

int tool_delete(const struct tool_options *o, int argc, char **argv)
{
    struct sync_client *c;
    struct jsonw w;
    struct bytes text;
    int status = 0;

    if (argc == 0)
        return tool_usage("delete", "name the ids to delete");
    c = tool_client("delete", o);
    if (c == NULL)
        return 1;
    jsonw_init(&w, false);
    jsonw_array(&w);
    for (int i = 0; i < argc; i++)
        status |= delete_one(c, argv[i], &w);
    jsonw_array_end(&w);
    if (jsonw_done(&w, &text) != 0 || printf("%.*s\n", (int)text.n, text.p) < 0 || fflush(stdout) != 0)
        status = tool_complain("delete", "cannot print what was deleted");
    jsonw_release(&w);
    sync_client_free(c);
    return status;
}
