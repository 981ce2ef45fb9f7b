/* dfs disk replace and dfs disk clear.  Both call only the volume server, so they work without a leader. */
#include <stdio.h>
#include <string.h>

#include "cli/admin/admin_call.h"
#include "cli/admin/tool_run.h"
#include "net/sys/clock.h"
#include "net/text/printable.h"

#define REPLACE "disk replace"
#define POLL_EVERY_MS 500u

/* The words SERVER DIR. */
struct named_disk {
    char server[ADDR_TEXT_MAX];
    const char *key, *dir; /* the parameter that names the directory */
};

static int parse_disk(const char *tool, int argc, char **argv, struct named_disk *out)
{
    if (argc != 2 || argv[1][0] == '\0')
        return tool_usage(tool, "name a volume server as host:port, and a data directory by its path or its number");
    out->dir = argv[1];
    out->key = argv[1][strspn(argv[1], "0123456789")] == '\0' ? "diskId" : "dir";
    return tool_parse_server(tool, argv[0], out->server);
}

static json_t *post(struct admin *a, const struct named_disk *disk, const struct admin_target *target)
{
    return admin_call(a, &(struct admin_request){.server = disk->server, .method = HTTP_POST, .target = target});
}

/* ---- clear ---- */

int tool_disk_clear(const struct tool_options *o, int argc, char **argv)
{
    struct admin_target target = admin_target("/disk/clear");
    struct named_disk disk = {0};
    struct admin a;
    int status = parse_disk("disk clear", argc, argv, &disk);

    if (status != 0 || (status = admin_open_for_servers(&a, "disk clear", o)) != 0)
        return status;
    admin_target_text(&target, disk.key, disk.dir);
    json_t *response = post(&a, &disk, &target);

    if (response != NULL && !o->json) {
        printf("%s has cleared the failure of disk ", disk.server);
        printable_write(stdout, bytes_str(disk.dir));
        printf(".\n");
    }
    status = admin_print(&a, response);
    admin_close(&a);
    return status;
}

/* ---- replace ---- */

static bool is_pending(const json_t *response)
{
    return strcmp(survey_text(response, "State"), "closing") == 0 || strcmp(survey_text(response, "State"), "released") == 0;
}

static bool has_sentence(const json_t *story, const json_t *sentence)
{
    for (size_t i = 0; i < json_array_size(story); i++)
        if (json_equal(json_array_get(story, i), sentence))
            return true;
    return false;
}

/* Leaves out the sentences that the previous response had too.  Takes the response. */
static void print_change(const struct admin *a, const json_t *previous, json_t *response)
{
    json_t *story = json_object_get(response, "Story");

    for (size_t i = 0; !a->options->json && i < json_array_size(story);)
        if (has_sentence(json_object_get(previous, "Story"), json_array_get(story, i)))
            json_array_remove(story, i);
        else
            i++;
    (void)admin_print(a, response);
}

/* Prints each new state until the replacement has ended.  The server may restart meanwhile.  Takes the response. */
static int follow(struct admin *a, const struct named_disk *disk, const struct admin_target *query, json_t *shown)
{
    while (is_pending(shown)) {
        clock_sleep_ms(POLL_EVERY_MS);
        json_t *response = post(a, disk, query);

        if (response == NULL && a->http_status != 0 && a->http_status < 500) {
            json_decref(shown);
            return tool_complain(REPLACE, "%s", a->error);
        }
        if (response == NULL)
            continue;
        if (!json_equal(response, shown))
            print_change(a, shown, json_deep_copy(response));
        json_decref(shown);
        shown = response;
    }
    bool cancelled = strcmp(survey_text(shown, "State"), "in_use") == 0;

    json_decref(shown);
    return cancelled ? tool_complain(REPLACE, "the replacement was cancelled") : 0;
}

/* The later calls name the directory by its path and its uuid, because a restart can change its number. */
static int replace(struct admin *a, const struct named_disk *disk, const json_t *plan)
{
    struct admin_target query = admin_target("/disk/replace"), order;

    admin_target_text(&query, "dir", survey_text(plan, "Dir"));
    admin_target_text(&query, "uuid", survey_text(plan, "Uuid"));
    order = query;
    admin_target_flag(&order, "force", a->options->force);
    admin_target_flag(&order, "apply", true);
    json_t *response = post(a, disk, &order);

    if (response == NULL)
        return tool_complain(REPLACE, "%s", a->error);
    (void)admin_print(a, json_incref(response));
    if (a->options->wait)
        return follow(a, disk, &query, response);
    json_decref(response);
    return 0;
}

int tool_disk_replace(const struct tool_options *o, int argc, char **argv)
{
    struct admin_target target = admin_target("/disk/replace");
    struct named_disk disk = {0};
    struct admin a;
    int status = parse_disk(REPLACE, argc, argv, &disk);

    if (status != 0 || (status = admin_open_for_servers(&a, REPLACE, o)) != 0)
        return status;
    a.is_quiet = true;
    admin_target_text(&target, disk.key, disk.dir);
    admin_target_flag(&target, "force", o->force);
    json_t *plan = post(&a, &disk, &target);

    if (plan == NULL)
        status = tool_complain(REPLACE, "%s", a.error);
    else
        status = o->dry_run ? admin_print(&a, json_incref(plan)) : replace(&a, &disk, plan);
    json_decref(plan);
    admin_close(&a);
    return status;
}
