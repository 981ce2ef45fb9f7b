#include "cli/secret_command.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "cli/admin/tool_run.h"
#include "cli/machine/machine_commands.h"
#include "cli/nbd/key_commands.h"
#include "cli/s3/s3_commands.h"
#include "gateway/map/peer/secrets.h"
#include "gateway/s3/auth/session.h"
#include "gateway/tools/fs/fs_admin.h"
#include "gateway/tools/journal/needles.h"
#include "gateway/tools/journal/partition_client.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/text/json_print.h"

#define TOOL            "secret"
#define POLL_MS         200u
#define QUIET_WAIT_MS   5000u
#define WHY_MAX         256u
#define SILENT_MOUNT_MS 17000u /* an idle mount calls more often, and a gateway remembers an old secret for longer */
#define SESSION_GRACE_S 60u    /* gateways take a step a little after it is stored */

struct secret_run {
    const struct tool_options *options;
    const char *service;
    struct fs_admin cluster; /* for S3, only its client is used */
    struct peer_secrets secrets;
};

static int read_secrets(struct secret_run *run)
{
    struct partition_name first = partition_name(run->service, 0);
    struct root_read read = {.name = first.text, .wants_manifest = true};
    struct register_call get;
    uint32_t count;
    /* Unlike the read, this call reports a wrong address soon. */
    int rc = journal_admin_get(&run->cluster.client.admin, 0, first.text, &get);

    if (rc == 0)
        rc = journal_admin_read(&run->cluster.client.admin, &read);
    if (rc == DFS_ENOTFOUND)
        journal_admin_fail(&run->cluster.client.admin, rc, "no gateway for %s has ever run in this cluster", run->service);
    if (rc == 0) {
        rc = partitions_read_label(read.manifest, &count, &run->secrets);
        if (rc != 0)
            journal_admin_fail(&run->cluster.client.admin, rc, "cannot read the label of '%s': %s", first.text, dfs_err_text(rc));
    }
    root_read_release(&read);
    return rc;
}

/* Sets `why` if a mount with a key has not called lately, so that no gateway knows which secret it has. */
static int find_silent_mount(struct fs_admin *a, char why[WHY_MAX])
{
    Fs__Result *list, clients;
    int rc = fs_admin_list_entries(a, &list);

    for (size_t i = 0; rc == 0 && i < list->n_file_systems; i++) {
        const Fs__Entry *entry = list->file_systems[i];

        if (entry->removed_ms != 0)
            continue;
        rc = fs_admin_list_clients(a, entry, 0, &clients);
        for (size_t j = 0; rc == 0 && j < clients.n_clients; j++) {
            const Fs__Client *client = clients.clients[j];

            if (client->key != 0 && client->silent_ms >= SILENT_MOUNT_MS)
                snprintf(why, WHY_MAX,
                         "a mount with the key %016" PRIx64 " is silent, and may need the old secret; see `dfs fs clients %s`; "
                         "-force drops it anyway",
                         client->key, entry->name);
        }
        if (rc == FS_REMOVED)
            rc = 0;
    }
    arena_release(&a->arena);
    return rc;
}

static bool drops_secret_of_mounts(const struct secret_run *run, uint32_t step)
{
    bool is_drop = secrets_phase(&run->secrets) == SECRET_SWITCHED && step == run->secrets.step + 1;

    return is_drop && !run->options->force && strcmp(run->service, FS_SERVICE) == 0;
}

/* Returns 0 when all running gateways have that step.  Whoever has the old secret can forge a response, but not the label. */
static int reach_step(struct secret_run *run, uint32_t step)
{
    struct partition_client *c = &run->cluster.client;
    struct rotation_request request = {.is_forced = run->options->force};
    const struct partition_call call = {.kind = PARTITION_ROTATION, .request = bytes_of(&request, sizeof request)};
    uint64_t end_ms = clock_mono_ms() + c->admin.timeout_ms;
    uint64_t announce_ms = clock_mono_ms() + QUIET_WAIT_MS;
    bool checks_mounts = drops_secret_of_mounts(run, step);
    struct bytes awaited;

    be32_put(request.step, step);
    for (;;) {
        char why[WHY_MAX] = "";
        int rc = 0;

        if (checks_mounts)
            rc = find_silent_mount(&run->cluster, why);
        awaited = bytes_str(why);
        if (rc == 0 && awaited.n == 0)
            rc = partition_client_send(c, c->partitions, &call, &awaited);
        if (rc != 0)
            return rc;
        if (awaited.n == 0)
            break;
        if (clock_mono_ms() >= end_ms)
            return journal_admin_fail(&c->admin, DFS_ETIMEOUT, "%.*s", (int)awaited.n, awaited.p);
        if (clock_mono_ms() >= announce_ms) {
            tool_complain(TOOL, "waiting: %.*s", (int)awaited.n, awaited.p);
            announce_ms = UINT64_MAX;
        }
        sync_wait_for(c->admin.sync, &(struct sync_wait){0}, POLL_MS);
    }
    int rc = read_secrets(run);
    if (rc == 0 && run->secrets.step < step)
        return journal_admin_fail(&c->admin, DFS_EPROTO, "the gateway has confirmed a change that is not stored");
    return rc;
}

static int add(struct secret_run *run)
{
    uint32_t first = run->secrets.step - secrets_phase(&run->secrets);
    int rc = reach_step(run, first + SECRET_STAGED);

    if (rc != 0)
        return rc;
    return reach_step(run, first + SECRET_SWITCHED);
}

static int drop(struct secret_run *run)
{
    struct journal_admin *a = &run->cluster.client.admin;
    uint64_t sessions_end_s = run->secrets.changed_s + SESSION_SECONDS_MAX + SESSION_GRACE_S, now_s = clock_wall_s();

    if (run->secrets.step == 0 || secrets_phase(&run->secrets) == SECRET_STAGED)
        return journal_admin_fail(a, DFS_EINVAL, "no new secret is in use; run `dfs secret add %s` first", run->service);
    if (secrets_phase(&run->secrets) == SECRET_SINGLE)
        return reach_step(run, run->secrets.step);
    if (strcmp(run->service, "s3") == 0 && now_s < sessions_end_s && !run->options->force)
        return journal_admin_fail(a, DFS_EBUSY,
                                  "sessions may need the old secret for %" PRIu64 " more minutes; -force ends them now",
                                  (sessions_end_s - now_s + 59) / 60);
    return reach_step(run, run->secrets.step + 1);
}

static void show(const struct secret_run *run)
{
    time_t changed = (time_t)run->secrets.changed_s;
    const char *name = run->service;
    struct tm parts = {0};
    char when[64];

    gmtime_r(&changed, &parts);
    strftime(when, sizeof when, "%F %T UTC", &parts);
    if (run->secrets.step == 0)
        printf("The secret of %s has never been rotated.\n", name);
    else if (secrets_phase(&run->secrets) == SECRET_SINGLE)
        printf("The old secret of %s was dropped at %s.\n", name, when);
    else if (secrets_phase(&run->secrets) == SECRET_STAGED)
        printf("The new secret of %s is not in use yet. Run `dfs secret add %s` again.\n", name, name);
    else
        printf("The new secret of %s has been in use since %s. The old one is still accepted.\n%s, run `dfs secret drop %s`.\n",
               name, when,
               strcmp(name, "s3") == 0 ? "When the earlier sessions have expired" : "After `dfs fs key renew` for each key", name);
}

static void show_as_json(const struct secret_run *run)
{
    static const char *const phases[] = {[SECRET_SINGLE] = "single", [SECRET_STAGED] = "staged", [SECRET_SWITCHED] = "switched"};
    struct jsonw w;

    jsonw_init(&w, true);
    jsonw_object(&w);
    jsonw_put_str(&w, "Service", run->service);
    jsonw_put_str(&w, "Phase", phases[secrets_phase(&run->secrets)]);
    if (run->secrets.step != 0)
        jsonw_put_u64(&w, "Changed", run->secrets.changed_s);
    jsonw_object_end(&w);
    json_print(&w);
}

int tool_secret(const struct tool_options *o, int argc, char **argv)
{
    const char *verb = argc == 2 ? argv[0] : "";
    struct secret_run run = {.options = o, .service = argc == 2 ? argv[1] : ""};
    bool adds = strcmp(verb, "add") == 0, drops = strcmp(verb, "drop") == 0;

    if ((!adds && !drops && strcmp(verb, "status") != 0) || (strcmp(run.service, "s3") != 0 && strcmp(run.service, "fs") != 0))
        return tool_usage(TOOL, "expected add, drop or status, and then s3 or fs");
    if (o->force && !drops)
        return tool_usage(TOOL, "-force applies only to drop");
    if (partition_client_open(&run.cluster.client, run.service, TOOL, o->server, o->timeout_ms) != 0)
        return tool_complain(TOOL, "%s", run.cluster.client.admin.error);
    int rc = read_secrets(&run);
    if (rc == 0 && adds)
        rc = add(&run);
    if (rc == 0 && drops)
        rc = drop(&run);
    int status = 0;

    if (rc != 0)
        status = tool_complain(TOOL, "%s", run.cluster.client.admin.error);
    else if (o->json)
        show_as_json(&run);
    else
        show(&run);
    partition_client_close(&run.cluster.client);
    return status;
}

/* Prints the keys of a service's clients with its `key` command, and returns the exit status. */
static int list_client_keys(const struct tool_options *o, const char *service,
                            int (*key_command)(const struct tool_options *o, int argc, char **argv))
{
    if (key_command(o, 1, (char *[]){(char[]){"ls"}}) == 0)
        return 0;
    return tool_complain("key rotate",
                         "the cluster key is rotated, but the clients' keys for %s are not listed; run `dfs %s key ls`, "
                         "and replace them",
                         service, service);
}

/* A thief may know both secrets of a rotation that is under way. */
static int replace_stolen(const struct tool_options *o, const char *service)
{
    struct secret_run run = {.options = o, .service = service};
    struct journal_admin *a = &run.cluster.client.admin;

    if (partition_client_open(&run.cluster.client, service, TOOL, o->server, o->timeout_ms) != 0)
        return tool_complain("key rotate", "%s", a->error);
    int rc = read_secrets(&run);
    bool has_run = rc != DFS_ENOTFOUND;

    if (rc == 0 && secrets_phase(&run.secrets) != SECRET_SINGLE)
        rc = journal_admin_fail(a, DFS_EBUSY, "end its last rotation with `dfs secret add %s` and `dfs secret drop %s -force`",
                                service, service);
    if (rc == 0)
        rc = add(&run);
    if (rc == 0 && !o->json)
        show(&run);
    int status = 0;

    if (rc == 0 && !o->json && strcmp(service, "s3") == 0)
        status = list_client_keys(o, "s3", tool_s3_key);
    if (rc != 0 && has_run)
        status = tool_complain("key rotate", "the secret of %s is not replaced: %s; then run `dfs secret add %s`", service,
                               a->error, service);
    partition_client_close(&run.cluster.client);
    return status;
}

int tool_key_rotate_with_secrets(const struct tool_options *o, int argc, char **argv)
{
    int status = tool_key_rotate(o, argc, argv);

    if (status != 0 || !o->rotates_all)
        return status;
    status = replace_stolen(o, "s3");
    status |= replace_stolen(o, FS_SERVICE);
    if (!o->json)
        status |= list_client_keys(o, "nbd", tool_nbd_key);
    tool_say(o, "S3 clients need the new CA, which `dfs s3 key new` writes. Replace the clients' keys that are listed above, and "
                "those that `dfs fs key ls` shows for each file system.\n");
    return status;
}
