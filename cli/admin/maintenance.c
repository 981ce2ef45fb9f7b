/* dfs vacuum, dfs volume seal|unseal and dfs collection rm, which the leader carries out. */
#include "cli/admin/named_volumes.h"
#include "cli/admin/tool_run.h"
#include "net/sys/rand.h"

/* volume: an id, or NULL for all volumes of the cluster or of -collection. */
static int vacuum(struct admin *a, const char *volume)
{
    const struct tool_options *o = a->options;
    struct admin_target target = admin_target("/vol/vacuum/run");
    struct admin_request request = {.method = HTTP_POST, .target = &target};

    admin_target_number(&target, "run", rand_u64() | 1);
    admin_target_text(&target, "volumeId", volume);
    admin_target_text(&target, "collection", o->names_collection ? o->collection : NULL);
    admin_target_text(&target, "garbageThreshold", o->garbage_threshold[0] != '\0' ? o->garbage_threshold : NULL);
    admin_target_flag(&target, "apply", !o->dry_run);
    return o->wait || o->dry_run ? admin_follow(a, &request, admin_judge_done) : admin_print(a, admin_call(a, &request));
}

int tool_vacuum(const struct tool_options *o, int argc, char **argv)
{
    struct admin a;
    int status = named_volumes_open(&a, "vacuum", o, argc, argv);

    if (status != 0)
        return status;
    if (argc == 0)
        status = vacuum(&a, NULL);
    for (int i = 0; i < argc; i++)
        status |= vacuum(&a, argv[i]);
    admin_close(&a);
    return status;
}

static int mark_volume(struct admin *a, const char *volume, bool seal)
{
    struct admin_target target = admin_target("/vol/seal");

    admin_target_text(&target, "volumeId", volume);
    admin_target_flag(&target, "cancel", !seal);
    admin_target_flag(&target, "apply", !a->options->dry_run);
    json_t *response = admin_post(a, &target);
    bool is_complete = json_is_true(json_object_get(response, "AllReplicas"));

    return admin_print(a, response) != 0 || !is_complete;
}

static int mark_volumes(const char *tool, const struct tool_options *o, bool seal, int argc, char **argv)
{
    struct admin a;
    int status;

    if (argc == 0)
        return tool_usage(tool, "name at least one volume by its id");
    if ((status = named_volumes_open(&a, tool, o, argc, argv)) != 0)
        return status;
    for (int i = 0; i < argc; i++)
        status |= mark_volume(&a, argv[i], seal);
    admin_close(&a);
    return status;
}

int tool_seal(const struct tool_options *o, int argc, char **argv)
{
    return mark_volumes("volume seal", o, true, argc, argv);
}

int tool_unseal(const struct tool_options *o, int argc, char **argv)
{
    return mark_volumes("volume unseal", o, false, argc, argv);
}

/* Takes `contents`, the response to the dry run. */
static int remove_collection(struct admin *a, struct admin_target *target, json_t *contents)
{
    if (!a->options->json)
        admin_print(a, json_incref(contents));
    admin_target_flag(target, "apply", true);
    admin_target_flag(target, "missingOk", true); /* a leader may fail after the removal, before it has responded */
    json_t *result = admin_post(a, target);

    if (result != NULL)
        json_object_update_missing(result, contents);
    json_decref(contents);
    return admin_print(a, result);
}

int tool_collection_rm(const struct tool_options *o, int argc, char **argv)
{
    struct admin_target target = admin_target("/col/rm");
    struct admin a;
    int status;

    if (argc != 1)
        return tool_usage("collection rm", "name one collection");
    if ((status = admin_open(&a, "collection rm", o)) != 0)
        return status;
    admin_target_text(&target, "collection", argv[0]);
    json_t *contents = admin_post(&a, &target);

    status = contents == NULL || o->dry_run ? admin_print(&a, contents) : remove_collection(&a, &target, contents);
    if (status == 0 && o->dry_run && !o->json)
        puts("This was a dry run: nothing was removed.");
    admin_close(&a);
    return status;
}
