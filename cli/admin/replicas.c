/* dfs volume accept and dfs cluster repair each send one request to the leader and print its response.  dfs cluster scrub
 * sends one request to a volume server. */
#include <stdio.h>
#include <string.h>

#include "cli/admin/admin_call.h"
#include "cli/admin/tool_run.h"
#include "net/address_forms.h"

static int post_and_print(const char *tool, const struct tool_options *o, const struct admin_target *target)
{
    struct admin a;
    int status = admin_open(&a, tool, o);

    if (status != 0)
        return status;
    status = admin_print(&a, admin_post(&a, target));
    admin_close(&a);
    return status;
}

int tool_repair(const struct tool_options *o)
{
    struct admin_target target = admin_target("/vol/repair");

    if (!o->now)
        return tool_usage("cluster", "repair is automatic; `repair -now` ends the wait for offline servers");
    return post_and_print("cluster", o, &target);
}

static bool is_number(const char *word)
{
    return word[0] != '\0' && word[strspn(word, "0123456789")] == '\0';
}

int tool_cluster_scrub(const struct tool_options *o, int argc, char **argv)
{
    struct admin_target target = admin_target("/scrub");
    char server[ADDR_TEXT_MAX];
    struct admin a;

    if (argc != 2 || !address_of_volume_server(bytes_str(argv[0]), server) || !is_number(argv[1]))
        return tool_usage("cluster", "name a volume server as host:port, and a volume by its number");
    if (admin_open_for_servers(&a, "cluster", o) != 0)
        return 1;
    admin_target_text(&target, "volumeId", argv[1]);
    json_t *response = admin_call(&a, &(struct admin_request){.server = server, .method = HTTP_POST, .target = &target});

    if (response != NULL && !o->json)
        printf("%s is scrubbing volume %s.\n", server, argv[1]);
    admin_close(&a);
    return admin_print(&a, response);
}

int tool_accept(const struct tool_options *o, int argc, char **argv)
{
    struct admin_target target = admin_target("/vol/accept");
    char server[ADDR_TEXT_MAX] = "none";
    int status;

    if (argc != 2 || !is_number(argv[0]))
        return tool_usage("volume accept", "name a volume by its number, and its server as host:port, or `none`");
    if (strcmp(argv[1], server) != 0 && (status = tool_parse_server("volume accept", argv[1], server)) != 0)
        return status;
    admin_target_text(&target, "volumeId", argv[0]);
    admin_target_text(&target, "server", server);
    status = post_and_print("volume accept", o, &target); /* the warning comes first */
    admin_target_flag(&target, "apply", true);
    return status != 0 || o->dry_run ? status : post_and_print("volume accept", o, &target);
}
