/* dfs collection set and dfs ec policy: change a collection's policy, and follow the conversion of its volumes. */
#include <stdio.h>
#include <string.h>

#include "cli/admin/admin_call.h"
#include "cli/admin/tool_run.h"
#include "conf/duration.h"
#include "conf/size.h"

/* A plan lists up to 1,000 collections, and a cluster can have 4,096 policies. */
#define PLAN_ROUNDS_MAX 8u

static void add_setting(struct admin_target *target, const char *key, const char *value)
{
    admin_target_text(target, key, value[0] != '\0' ? value : NULL);
}

static bool is_set(const char *value)
{
    return value[0] != '\0' && strcmp(value, "none") != 0;
}

static void add_settings(struct admin_target *change, const struct tool_options *o)
{
    uint64_t quota_bytes = 0;
    double quiet_ms = 0, cold_after_ms = 0;

    add_setting(change, "replication", o->replication);
    add_setting(change, "disk", o->disk);
    add_setting(change, "coldDisk", o->cold_disk);
    if (is_set(o->cold_after) && duration_parse_ms(o->cold_after, &cold_after_ms))
        admin_target_number(change, "coldAfter", (uint64_t)(cold_after_ms / 1000));
    else
        add_setting(change, "coldAfter", o->cold_after);
    add_setting(change, "ttl", o->ttl);
    if (is_set(o->quota) && size_parse_bytes(o->quota, &quota_bytes))
        admin_target_number(change, "quota", quota_bytes);
    else
        add_setting(change, "quota", o->quota);
    add_setting(change, "code", o->code);
    add_setting(change, "survive", o->survive);
    add_setting(change, "domain", o->domain);
    if (o->quiet[0] != '\0' && duration_parse_ms(o->quiet, &quiet_ms))
        admin_target_number(change, "quiet", (uint64_t)(quiet_ms / 1000));
}

static int follow(struct admin *a, const char *path, const char *collection)
{
    struct admin_target progress = admin_target(path);

    admin_target_text(&progress, "collection", collection);
    admin_target_flag(&progress, "progress", true);
    return admin_follow(a, &(struct admin_request){.method = HTTP_GET, .target = &progress}, admin_judge_done);
}

static int set_policy(const char *tool, const struct tool_options *o, const char *collection, bool applies, bool waits)
{
    struct admin_target change = admin_target("/col/policy");
    struct admin a;

    if (!is_set(o->code) && (o->survive[0] != '\0' || o->domain[0] != '\0' || o->quiet[0] != '\0'))
        return tool_usage(tool, "-survive, -domain and -quiet need -code K+M, with which they are replaced together");
    admin_target_text(&change, "collection", collection);
    add_settings(&change, o);
    admin_target_flag(&change, "force", o->force);
    admin_target_flag(&change, "apply", applies);

    int status = admin_open(&a, tool, o);

    if (status != 0)
        return status;
    json_t *response = admin_post(&a, &change);
    bool names_cold = o->cold_disk[0] != '\0' || o->cold_after[0] != '\0';
    bool converts =
        (is_set(o->replication) || is_set(o->disk) || names_cold) && json_is_false(json_object_get(response, "Done"));

    status = admin_print(&a, response);
    if (status == 0 && applies && waits && converts)
        status = follow(&a, "/col/policy", collection);
    if (status == 0 && applies && waits && o->code[0] != '\0')
        status = follow(&a, "/ec/status", collection);
    admin_close(&a);
    return status;
}

/* ---- all collections ---- */

/* Sets the policies that the plan lists, or checks that they could be set.  Returns how many of them have failed. */
static size_t set_planned_policies(struct admin *a, const json_t *policies)
{
    size_t failed = 0;

    a->is_quiet = true;
    for (size_t i = 0; i < json_array_size(policies); i++) {
        const char *collection = json_string_value(json_object_get(json_array_get(policies, i), "Collection"));
        struct admin_target change = admin_target("/col/policy");

        admin_target_text(&change, "collection", collection);
        admin_target_text(&change, "replication", json_string_value(json_object_get(json_array_get(policies, i), "Replication")));
        admin_target_flag(&change, "force", a->options->force);
        admin_target_flag(&change, "apply", !a->options->dry_run);
        json_t *response = admin_post(a, &change);

        if (response == NULL) {
            failed++;
            tool_complain(a->tool, "cannot raise collection '%s': %s", collection != NULL ? collection : "", a->error);
            if (a->http_status == 0 || a->http_status >= 500) /* the others would wait as long, and fail too */
                break;
        }
        json_decref(response);
    }
    a->is_quiet = false;
    return failed;
}

/* Returns the exit status.  *has_changed: policies were set, so the plan is outdated. */
static int carry_out_plan(struct admin *a, const struct admin_target *target, bool *has_changed)
{
    const struct tool_options *o = a->options;
    json_t *plan = admin_get(a, target), *policies = json_object_get(plan, "PoliciesToSet");
    bool has_work = json_array_size(policies) > 0, is_followed = !o->dry_run && o->wait;
    int status = 0;

    *has_changed = false;
    if (plan == NULL)
        return 1;
    if (has_work ? !o->json || o->dry_run : !is_followed)
        admin_print(a, json_incref(plan));
    if (json_integer_value(json_object_get(plan, "OfflineVolumes")) > 0 && !o->force)
        status = tool_complain(a->tool, "the replication of offline volumes is unknown, and a policy might lower it: start their "
                                        "servers, or add -force");
    if (status == 0 && set_planned_policies(a, policies) > 0)
        status = 1;
    *has_changed = status == 0 && has_work && !o->dry_run;
    json_decref(plan);
    return status;
}

/* A collection that is created meanwhile may need a policy too. */
static enum admin_progress judge_raise(const json_t *response)
{
    return json_array_size(json_object_get(response, "PoliciesToSet")) > 0 ? ADMIN_FAILED : admin_judge_done(response);
}

static int raise_all(const char *tool, const struct tool_options *o)
{
    struct admin_target plan = admin_target("/col/policy");
    bool has_changed = true;
    struct admin a;
    int status = admin_open(&a, tool, o);

    if (status != 0)
        return status;
    admin_target_text(&plan, "atLeast", o->replication[0] != '\0' ? o->replication : "default");
    admin_target_flag(&plan, "keepPolicies", o->keeps_policies);
    for (unsigned round = 0; has_changed && round < PLAN_ROUNDS_MAX; round++)
        status = carry_out_plan(&a, &plan, &has_changed);
    if (status == 0 && o->dry_run && !o->json)
        puts("This was a dry run: nothing has changed.");
    if (status == 0 && !o->dry_run && o->wait) {
        status = admin_follow(&a, &(struct admin_request){.method = HTTP_GET, .target = &plan}, judge_raise);
        if (status != 0 && a.http_status == 200)
            tool_complain(tool, "another collection has fallen below that replication meanwhile: repeat the command");
    }
    admin_close(&a);
    return status;
}

/* ---- the commands ---- */

int tool_collection_set(const struct tool_options *o, int argc, char **argv)
{
    const char *tool = "collection set";
    bool has_other_settings = o->disk[0] != '\0' || o->ttl[0] != '\0' || o->quota[0] != '\0' || o->code[0] != '\0' ||
                              o->cold_disk[0] != '\0' || o->cold_after[0] != '\0';

    if (o->raises_all && (argc != 0 || has_other_settings || strcmp(o->replication, "none") == 0))
        return tool_usage(tool, "-all takes no collection, and no setting but a -replication such as 002");
    if (o->raises_all)
        return raise_all(tool, o);
    if (o->keeps_policies)
        return tool_usage(tool, "-keepPolicies needs -all");
    if (argc != 1)
        return tool_usage(tool, "name one collection; the default collection is \"\"");
    if (o->replication[0] == '\0' && !has_other_settings)
        return tool_usage(tool,
                          "give -replication, -disk, -coldDisk, -ttl, -quota or -code; the value `none` removes a setting");
    return set_policy(tool, o, argv[0], !o->dry_run, o->wait);
}

int tool_ec_policy(const struct tool_options *o, int, char **)
{
    const char *tool = "ec policy";

    if (!o->names_collection)
        return tool_usage(tool, "give -collection; the default collection is \"\"");
    if (o->apply && o->code[0] == '\0')
        return tool_usage(tool, "-apply needs -code, such as 4+2 or none");
    int status = set_policy(tool, o, o->collection, o->apply, o->waits_for_balance);

    if (status == 0 && o->code[0] != '\0' && !o->apply && !o->json)
        puts("To set this policy, add -apply.");
    return status;
}
