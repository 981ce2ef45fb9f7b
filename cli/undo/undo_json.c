#include "cli/undo/undo_json.h"

#include <inttypes.h>
#include <stdio.h>

#include "net/text/json_print.h"

static void put_remover(struct jsonw *w, const struct undone *item)
{
    char key[20];

    snprintf(key, sizeof key, "%016" PRIx64, item->key);
    if (item->access_key != NULL && item->access_key[0] != '\0')
        jsonw_put_string(w, "byAccessKey", bytes_str(item->access_key));
    if (item->user != 0)
        jsonw_put_u64(w, "byUid", item->user - 1);
    if (item->host != NULL && item->host[0] != '\0')
        jsonw_put_string(w, "byHost", bytes_str(item->host));
    if (item->key != 0)
        jsonw_put_str(w, "byKey", key);
    if (item->by_undo)
        jsonw_put_bool(w, "byUndo", true);
    if (item->by_lifecycle)
        jsonw_put_bool(w, "byLifecycle", true);
}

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
    put_remover(&w, item);
    jsonw_put_bool(&w, "dryRun", o->dry_run);
    jsonw_object_end(&w);
    json_print(&w);
    return true;
}
