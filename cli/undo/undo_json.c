#include "cli/undo/undo_json.h"

#include "net/text/json_print.h"

bool undo_json_print(const struct tool_options *o, const struct undone *item)
{
    struct jsonw w;

    if (!o->json)
        return false;
    jsonw_init(&w, false);
    jsonw_object(&w);
    jsonw_put_str(&w, "kind", item->kind);
    if (item->container != NULL)
        jsonw_put_str(&w, "in", item->container);
    jsonw_put_string(&w, "name", item->name);
    if (item->version != NULL)
        jsonw_put_str(&w, "versionId", item->version);
    if (item->lost_s != 0)
        jsonw_put_u64(&w, "lost", item->lost_s);
    jsonw_put_bool(&w, "dryRun", o->dry_run);
    jsonw_object_end(&w);
    json_print(&w);
    return true;
}
