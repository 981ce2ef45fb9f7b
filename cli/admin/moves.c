/* dfs balance, dfs volume drain, dfs disk drain and dfs volume move.  Each asks the leader to move replicas, and follows that. */
#include <stdio.h>
#include <string.h>

#include "cli/admin/admin_call.h"
#include "cli/admin/tool_run.h"

struct operation {
    const char *tool;
    struct admin_target start, follow;
    bool follows;
    enum admin_progress (*judge)(const json_t *response);
};

static int start_and_follow(struct admin *a, const struct operation *op)
{
    json_t *response = admin_post(a, &op->start);
    bool is_over = response == NULL || !op->follows || op->judge(response) == ADMIN_DONE;
    int status = admin_print(a, response);

    return is_over ? status : admin_follow(a, &(struct admin_request){.method = HTTP_POST, .target = &op->follow}, op->judge);
}

static int run(const struct tool_options *o, const struct operation *op)
{
    struct admin a;
    int status = admin_open(&a, op->tool, o);

    if (status != 0)
        return status;
    status = start_and_follow(&a, op);
    admin_close(&a);
    return status;
}

static int configure_balance(const struct tool_options *o)
{
    struct operation op = {.tool = "balance", .start = admin_target("/vol/balance")};

    if ((o->auto_balance != AUTO_BALANCE_KEEP) + o->unpin + o->apply + o->cancel + o->dry_run + o->waits_for_balance > 1)
        return tool_usagef(op.tool, "%s cannot be combined with -apply, -cancel, -dryRun, -wait or %s",
                           o->unpin ? "-unpin" : "-auto", o->unpin ? "-auto" : "-unpin");
    if (o->unpin)
        admin_target_flag(&op.start, "unpin", true);
    else
        admin_target_text(&op.start, "auto", o->auto_balance == AUTO_BALANCE_ON ? "on" : "off");
    return run(o, &op);
}

int tool_balance(const struct tool_options *o)
{
    struct operation op = {.tool = "balance", .start = admin_target("/vol/balance"), .judge = admin_judge_done};

    if (o->auto_balance != AUTO_BALANCE_KEEP || o->unpin)
        return configure_balance(o);
    if (o->apply + o->cancel + o->dry_run > 1)
        return tool_usage(op.tool, "specify only one of -apply, -cancel and -dryRun");
    if (o->waits_for_balance && !o->apply)
        return tool_usage(op.tool, "-wait needs -apply");
    admin_target_flag(&op.start, "apply", o->apply);
    admin_target_flag(&op.start, "cancel", o->cancel);
    op.follow = op.start;
    admin_target_flag(&op.follow, "follow", true);
    op.follows = o->waits_for_balance;
    return run(o, &op);
}

static enum admin_progress judge_drain(const json_t *response)
{
    if (json_is_true(json_object_get(response, "MayBeStopped")))
        return ADMIN_DONE;
    return json_is_false(json_object_get(response, "Draining")) ? ADMIN_FAILED : ADMIN_RUNNING;
}

int tool_drain(const struct tool_options *o, int argc, char **argv)
{
    struct operation op = {.tool = "volume drain", .follow = admin_target("/vol/drain"), .judge = judge_drain};
    char server[ADDR_TEXT_MAX];

    if (argc != 1)
        return tool_usage(op.tool, "name one volume server as host:port");
    if (o->cancel && o->dry_run)
        return tool_usage(op.tool, "specify -cancel or -dryRun, not both");
    if (tool_parse_server(op.tool, argv[0], server) != 0)
        return 2;
    admin_target_text(&op.follow, "server", server);
    op.start = op.follow;
    admin_target_flag(&op.start, o->dry_run ? "check" : o->cancel ? "cancel" : "apply", true);
    op.follows = o->wait && !o->cancel && !o->dry_run;
    return run(o, &op);
}

int tool_disk_drain(const struct tool_options *o, int argc, char **argv)
{
    struct operation op = {.tool = "disk drain", .follow = admin_target("/disk/drain"), .judge = admin_judge_done};
    char server[ADDR_TEXT_MAX];

    if (argc != 2)
        return tool_usage(op.tool, "name a volume server as host:port, and a data directory by its path or number");
    if (tool_parse_server(op.tool, argv[0], server) != 0)
        return 2;
    admin_target_text(&op.follow, "server", server);
    admin_target_text(&op.follow, "dir", argv[1]);
    op.start = op.follow;
    admin_target_flag(&op.start, "cancel", o->cancel);
    admin_target_flag(&op.start, "apply", !o->dry_run);
    admin_target_flag(&op.follow, "follow", true);
    op.follows = o->wait && !o->cancel && !o->dry_run;
    return run(o, &op);
}

/* Returns the ':' or '#' that ends the server, or NULL.  A number after the host's own colon is its port. */
static const char *find_dir(const char *word)
{
    const char *host = tool_skip_scheme(tool_skip_scheme(word, "http://"), "https://");
    const char *host_end = host[0] == '[' ? strchr(host, ']') : host;
    const char *first = host_end != NULL ? strpbrk(host_end, ":#") : NULL;

    if (first == NULL || first[0] == '#' || first[1] == '/')
        return first;
    return strpbrk(first + 1, ":#");
}

/* The word is SERVER, SERVER:/PATH, SERVER:NUMBER, or SERVER#NUMBER as in `dfs volume ls`. */
static int add_end(struct admin_target *t, const char *word, const char *server_key, const char *dir_key)
{
    const char *dir = find_dir(word);
    char given[ADDR_TEXT_MAX + 1], server[ADDR_TEXT_MAX];

    snprintf(given, sizeof given, "%.*s", (int)min_u64(dir != NULL ? (size_t)(dir - word) : strlen(word), ADDR_TEXT_MAX), word);
    if (tool_parse_server("volume move", given, server) != 0)
        return 2;
    if (dir != NULL && dir[1] == '\0')
        return tool_usagef("volume move", "'%s' ends with a %s: add a data directory, or remove that character", word,
                           dir[0] == ':' ? "colon" : "'#'");
    admin_target_text(t, server_key, server);
    admin_target_text(t, dir_key, dir != NULL ? dir + 1 : NULL);
    return 0;
}

int tool_move(const struct tool_options *o, int argc, char **argv)
{
    struct operation op = {.tool = "volume move", .start = admin_target("/vol/move"), .judge = admin_judge_done};
    uint32_t id;

    if (argc != 2 && argc != 3)
        return tool_usage(op.tool, "name a volume by its number, then the source and the target as SERVER or SERVER:/DIR");
    if (tool_parse_volume_id(op.tool, argv[0], &id) != 0 || (argc == 3 && add_end(&op.start, argv[1], "from", "fromDir") != 0) ||
        add_end(&op.start, argv[argc - 1], "to", "toDir") != 0)
        return 2;
    admin_target_number(&op.start, "volumeId", id);
    admin_target_flag(&op.start, "apply", !o->dry_run);
    op.follow = op.start;
    admin_target_flag(&op.follow, "follow", true);
    op.follows = o->wait && !o->dry_run;
    return run(o, &op);
}
