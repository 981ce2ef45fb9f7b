/* dfs.key says how far an earlier run has come, so the same command finishes the job after a crash.  `dfs join` makes every check
 * that it can before it uses the token, changes no setting before the cluster has responded, and succeeds only once the cluster has
 * reached the node. */
#include "cli/setup/setup_commands.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/admin/admin_call.h"
#include "cli/admin/tool_run.h"
#include "cli/machine/key_client.h"
#include "cli/machine/machine_start.h"
#include "cli/setup/service.h"
#include "conf/environment.h"
#include "conf/security.h"
#include "master/machines/token.h"
#include "net/client/survey_rejection.h"
#include "net/sys/clock.h"
#include "net/sys/text_file.h"

#define WANTED_MASTERS  3u
#define TOKEN_SECONDS   3600u
#define TOKEN_INPUT_MAX 4096u
#define SURVEY_PAUSE_MS 250u
#define NODE_PORTS      "8080, 9333, 18080, 18332, 18333, 19333 and 29333"

/* What a dfs.key says, without its secrets. */
struct membership {
    bool is_member;
    uint32_t token_id; /* 0 for a founder */
    uint32_t master_count;
    enum machine_role role;
};

static struct membership take_membership(struct dfs_key *key)
{
    struct membership m = {key->shared.keys.count != 0 && key->removed_s == 0, key->token_id, key->shared.master_count, key->role};

    sodium_memzero(key, sizeof *key);
    return m;
}

static struct membership read_membership(const char *path)
{
    struct dfs_key key;

    return dfs_key_read(path, &key) == 0 ? take_membership(&key) : (struct membership){0};
}

static int check_no_data(const struct service *s, const struct config *options)
{
    const char *dir = service_used_dir(s);

    if (dir == NULL || options->tool.force)
        return 0;
    return tool_complain(
        s->tool,
        "'%s' already has data of dfs. If it is of this cluster, add -force. Otherwise, and if it may be lost, stop "
        "the daemons and empty the directories %s and %s",
        dir, s->config.master.dir, s->config.common.dir);
}

/* A master that is busy with the new node may respond late, so a survey gets all the time that is left. */
static int await_master(const char *tool, const struct tool_options *o, struct survey **out)
{
    uint64_t until_ms = clock_mono_ms() + ADMIN_PATIENCE_MS;
    struct tool_options patient = *o;
    struct survey *s;
    int status;

    patient.status_timeout_ms = ADMIN_PATIENCE_MS;
    while ((status = survey_masters(tool, &patient, &s)) == 0 && survey_best(s) == NULL) {
        const struct surveyed *m = survey_first_failure(s);
        uint64_t now_ms = clock_mono_ms();

        if (m->is_denied || now_ms >= until_ms)
            status = tool_complain(tool, "the node runs, but the master %s %s: %s. Correct that, and run this command again",
                                   m->name, m->is_denied ? "rejects it" : "does not respond", m->error);
        survey_free(s);
        if (status != 0)
            return status;
        patient.status_timeout_ms = (uint32_t)max_u64(until_ms - now_ms, o->status_timeout_ms);
        clock_sleep_ms(SURVEY_PAUSE_MS);
    }
    if (status == 0)
        *out = s;
    return status;
}

/* Prepares calls to these masters with the service's key. */
static int open_admin(struct admin *a, struct config *c, const struct service *s, const char *masters)
{
    int status;

    c->tool.server = masters;
    if (setenv(KEY_PATH_VARIABLE, s->key_path, true) != 0 || security_start(c, CMD_TOKEN) != 0 ||
        machine_start_command(c, CMD_TOKEN, NULL) != 0)
        return 2;
    if ((status = admin_open_for_servers(a, s->tool, &c->tool)) == 0 && (status = await_master(s->tool, &c->tool, &a->survey)) != 0)
        admin_close(a);
    return status;
}

/* ---- dfs init ---- */

static int check_may_found(const struct service *s, const struct config *options)
{
    struct membership m = read_membership(s->key_path);

    if (m.is_member && (m.token_id != 0 || m.master_count > 1))
        return tool_complain(s->tool, "this machine already belongs to a cluster, as '%s' shows; `dfs token new` admits more",
                             s->key_path);
    return m.is_member && !s->has_draft ? 0 : check_no_data(s, options);
}

static int print_invitation(struct config *c, const struct service *s)
{
    struct admin_target target = admin_target("/cluster/token");
    struct admin a;
    int status;

    admin_target_text(&target, "action", "new");
    admin_target_text(&target, "role", machine_role_name(MACHINE_NODE));
    admin_target_number(&target, "count", WANTED_MASTERS - 1);
    admin_target_number(&target, "seconds", TOKEN_SECONDS);
    if ((status = open_admin(&a, c, s, s->config.volume.masters)) != 0)
        return status;
    json_t *response = admin_post(&a, &target);

    if (response != NULL)
        printf("The cluster runs at %s, with one replica. For three, run this on two more machines within an hour:\n\n"
               "    dfs join %s\n",
               s->config.common.ip, survey_text(response, "Token"));
    status = response == NULL;
    json_decref(response);
    admin_close(&a);
    return status;
}

int setup_init(struct config *c)
{
    struct service s = {.tool = "init"};
    int status = service_plan(&s, c, NULL);

    if (status == 0)
        status = check_may_found(&s, c);
    if (status == 0)
        status = service_check_dirs(&s);
    if (status == 0)
        status = service_start(&s);
    if (status == 0)
        status = print_invitation(c, &s);
    service_release(&s);
    return status;
}

/* ---- dfs join ---- */

static int check_not_elsewhere(struct membership m, const struct join_token *token, const char *path)
{
    if (!m.is_member || m.token_id == token->id)
        return 0;
    return tool_complain("join",
                         "this machine already belongs to a cluster; to join anyway, stop its daemons and remove '%s'. "
                         "A node of another cluster must also lose its data: empty that directory and the data directories",
                         path);
}

static int request_key(const struct join_request *request, struct membership *out)
{
    char why[JOIN_WHY_MAX];
    struct dfs_key key = {0};
    int rc = machine_join(request, &key, why);

    *out = take_membership(&key);
    return rc == 0 ? 0 : tool_complain("join", "%s", why);
}

static int join_as_host(const char *text, const struct join_token *token)
{
    char path[PATH_MAX], name[ADDR_HOST_MAX + 1] = "";
    struct membership m;

    (void)gethostname(name, sizeof name - 1);
    machine_default_path(path);
    int status = check_not_elsewhere(read_membership(path), token, path);

    if (status == 0)
        status = request_key(&(struct join_request){text, path, name, false, ADMIN_PATIENCE_MS, ""}, &m);
    if (status == 0)
        printf("This host has joined the cluster. Its dfs commands now use the key in %s.\n", path);
    return status;
}

/* A leader of 0.9.0 cannot tell, and the node then counts as reached. */
static int await_reach(struct config *c, const struct service *s, const char *masters)
{
    struct admin_target target = admin_target("/node/reach");
    char server[ADDR_TEXT_MAX];
    struct admin a;
    int status = open_admin(&a, c, s, masters);

    if (status != 0)
        return status;
    addr_join(bytes_str(s->config.common.ip), s->config.volume.port, server);
    admin_target_text(&target, "server", server);
    a.is_quiet = true;
    json_t *response = admin_get(&a, &target);

    if (response == NULL && !a.is_too_old)
        status = tool_complain(
            "join",
            "the node runs, but the cluster has not reached it. %s The nodes must reach each other at the TCP ports " NODE_PORTS
            ", unless dfs.ini names others. Correct that, and run this command again",
            a.error);
    json_decref(response);
    admin_close(&a);
    return status;
}

static int join_as_node(struct config *c, const char *text, const struct join_token *token)
{
    struct service s = {.tool = "join"};
    int status = service_plan(&s, c, token->masters);
    struct membership m = status == 0 ? read_membership(s.key_path) : (struct membership){0};

    if (status == 0)
        status = m.is_member ? check_not_elsewhere(m, token, s.key_path) : check_no_data(&s, c);
    if (status == 0)
        status = service_check_dirs(&s);
    if (status == 0 && !m.is_member) /* a repetition must not depend on the token, which may have ended since */
        status = request_key(
            &(struct join_request){text, s.key_path, s.config.common.ip, true, ADMIN_PATIENCE_MS, s.config.common.dir}, &m);
    if (status == 0)
        status = service_start(&s);
    if (status == 0 && s.config.common.run_volume)
        status = await_reach(c, &s, token->masters);
    if (status == 0)
        printf("%s has joined the cluster, and runs %s. `dfs status` shows how many replicas the data has.\n", s.config.common.ip,
               m.role == MACHINE_MASTER ? "a master" : "no master");
    service_release(&s);
    return status;
}

static int join_with(struct config *c, const char *text)
{
    struct join_token token;
    int status;

    if (join_token_parse(text, &token) != 0)
        status = tool_usage("join", "that is not a whole token of `dfs init` or `dfs token new`");
    else if (token.role == MACHINE_ADMIN || token.role == MACHINE_BACKUP)
        status = join_as_host(text, &token);
    else
        status = join_as_node(c, text, &token);
    sodium_memzero(&token, sizeof token);
    return status;
}

/* Other users can read the arguments of a process, and the token may admit another machine. */
static int join_with_argument(struct config *c, char *argument)
{
    char text[TOKEN_INPUT_MAX];

    snprintf(text, sizeof text, "%s", argument);
    memset(argument, '*', strlen(argument));
    int status = join_with(c, text);

    sodium_memzero(text, sizeof text);
    return status;
}

int setup_join(struct config *c, int argc, char **argv)
{
    struct text_file input;
    int status;

    if (argc != 1)
        return tool_usage("join", "expected one token from `dfs init` or `dfs token new`, or - to read it from standard input");
    if (strcmp(argv[0], "-") != 0)
        return join_with_argument(c, argv[0]);
    if (text_file_read("-", TEXT_FILE_OR_INPUT, TOKEN_INPUT_MAX, &input) == 0)
        status = join_with(c, input.text);
    else
        status = tool_complain("join", "%s", input.error);
    text_file_release(&input);
    return status;
}
