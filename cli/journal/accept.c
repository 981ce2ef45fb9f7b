/* `dfs journal accept`, which gives up the records of a journal from the first unavailable one on. */
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/journal/journal_tool.h"
#include "gateway/tools/journal/empty_partition.h"
#include "gateway/tools/journal/journal_dirs.h"
#include "gateway/tools/journal/needles.h"
#include "needle/err.h"
#include "net/client/master_survey.h"
#include "net/cluster/attachment.h"
#include "net/health/advice.h"
#include "net/health/findings.h"
#include "net/sys/clock.h"

#define POLL_MS           500u
#define LEADER_TIMEOUT_MS 10000u
#define STARTING_POLLS    40u

static bool is_journal_name(const char *text)
{
    struct disk_name name;

    if (strncmp(text, "s3/", 3) == 0 || strncmp(text, "fs/", 3) == 0)
        return text[3] != '\0' && strlen(text) <= 6 && text[3 + strspn(text + 3, "0123456789")] == '\0';
    return disk_name_parse(text, &name) && name.snapshot[0] == '\0';
}

/* Which writes are unavailable is known only to a holder that recovers the journal, and taking it would fence its gateway. */
static int preview_accept(struct journal_admin *a, const char *name)
{
    struct register_call call;
    int rc = journal_admin_get(a, 0, name, &call);

    if (rc == DFS_ENOTFOUND && journal_is_partition(name))
        printf("Partition '%s' has no register, and would continue empty.\n", name);
    else if (rc == DFS_ENOTFOUND)
        return tool_complain("journal accept", "there is no %s", journal_label(name, 0).text);
    else if (rc != 0)
        return tool_complain("journal accept", "%s", a->error);
    else
        printf("Would take %s, and give up its first unavailable write and all later ones.\n", journal_label(name, 0).text);
    return 0;
}

/* A guest must not go on without writes that it believes are stored.  Its gateway may be stalled, so -force does not wait for it.
 */
static int exclude_guest(struct journal_admin *a, struct journal_open_options *options, struct attachment *before)
{
    struct register_call found;

    if (journal_is_partition(options->name))
        return 0;
    options->attachment = options->force ? ATTACHMENT_REVOKE : ATTACHMENT_EXCLUDE;
    int rc = journal_admin_get(a, 0, options->name, &found);

    if (rc != 0)
        return rc;
    *before = found.reg.attachment;
    return options->force ? 0 : journal_admin_require_detached(a, found.reg.id, false);
}

static void explain_fence(struct journal_admin *a, const struct tool_options *o, const char *name, const struct gateway_name *g)
{
    struct register_call now;

    if (g->text[0] == '\0' || (journal_admin_get(a, 0, name, &now) == 0 && attachment_find_fence(&now.reg.attachment, g) == NULL))
        return;
    printf("The gateway %s is fenced from that disk, because a guest may have cached the lost writes. When that guest has ended "
           "and the gateway is running, lift the fence: %s\n",
           g->text, advice_command("dfs nbd migrate -master %s -to %s %s", o->server, g->text, name).text);
}

/* Returns the exit status. */
static int accept_one(struct journal_admin *a, const struct tool_options *o, const char *name)
{
    int status = 0;

    if (o->dry_run)
        return preview_accept(a, name);
    struct journal_open_options options = {.name = name, .force = o->force, .accept_loss = true};
    struct attachment before = {0};
    int rc = exclude_guest(a, &options, &before);
    if (rc == 0)
        rc = journal_admin_hold(a, &options, NULL, 0);
    bool is_missing = rc == DFS_ENOTFOUND && journal_is_partition(name);
    bool is_fs = strncmp(name, "fs/", 3) == 0;
    if (is_missing)
        rc = partition_create_empty(a, is_fs ? "fs" : "s3", (uint32_t)strtoul(name + 3, NULL, 10));
    if (rc == DFS_ENOTFOUND)
        status = tool_complain("journal accept", "there is no %s", journal_label(name, 0).text);
    else if (rc != 0 && is_missing)
        status = tool_complain("journal accept", "%s", a->error);
    else if (is_missing && is_fs)
        printf("Partition '%s' had no register, and continues empty. To repair the list of file systems, start a gateway and run: "
               "%s\n",
               name, advice_command("dfs fs check -repair -master %s", o->server).text);
    else if (is_missing)
        printf("Partition '%s' had no register, and continues empty. To repair the list of buckets, start a gateway and run: %s\n",
               name, advice_command("dfs s3 check -repair -master %s", o->server).text);
    else if (rc != 0)
        status = tool_complain("journal accept", "cannot take %s: %s%s", journal_label(name, 0).text, a->error,
                               rc == DFS_EBUSY && !o->force ? ". Stop that gateway, or add -force" : "");
    else if (is_fs)
        printf("Partition '%s' continues with the changes before the first one that is unavailable. If its file system is still "
               "mounted, mount it again, because the host may have cached the lost changes. To verify the file systems, start a "
               "gateway and run: %s\n",
               name, advice_command("dfs fs check -master %s", o->server).text);
    else if (journal_is_partition(name))
        printf("Partition '%s' continues with the changes before the first one that is unavailable. To verify its objects and the "
               "list of buckets, start a gateway and run: %s\n",
               name, advice_command("dfs s3 check -master %s", o->server).text);
    else
        printf("Disk '%s' continues with the writes before the first one that is unavailable. Check its file system before you use "
               "it. To verify its older data, run: %s\n",
               name, advice_command("dfs journal check -master %s %s", o->server, name).text);
    if (rc == 0) {
        explain_fence(a, o, name, &before.gateway);
        explain_fence(a, o, name, &before.target);
    }
    return status;
}

/* ---- -all ---- */

struct leader {
    struct found_master found;
    struct sync_client *client;
};

/* Returns 0 if the volume is available, and DFS_ENOTFOUND only if the leader is sure that it does not exist. */
static int look_up(struct leader *leader, uint32_t volume_id)
{
    struct master_lookup lookup = {.volume_id = volume_id, .no_wait = true};
    int rc = sync_lookup(leader->client, &lookup);

    if (rc == DFS_ENOTFOUND && !lookup.is_unknown)
        return DFS_EUNAVAILABLE;
    return rc;
}

/* A leader denies that a volume exists only when all servers have had time to report theirs. */
static bool has_heard_all(struct leader *leader)
{
    for (uint32_t i = 0; i < STARTING_POLLS; i++) {
        if (!dfs_err_retryable(look_up(leader, UINT32_MAX)))
            return true;
        clock_sleep_ms(POLL_MS);
    }
    return false;
}

/* This asks the leader, because a read from an unavailable volume would take the whole timeout. */
static bool has_unavailable_range(struct leader *leader, const struct journal_root *root)
{
    for (const struct root_range *range = root->ranges; range < root->ranges + root->range_count; range++)
        if (range->kind != RANGE_BLOBS && look_up(leader, range->first.volume_id) != 0)
            return true;
    return false;
}

/* A holder that serves has the records in memory, and stores them with its next checkpoint.  A new leader grants a lease to dead
 * holders too, so only a lease that outlasts its end shows a live one. */
static int is_served(struct journal_admin *a, uint64_t id, bool *out)
{
    struct register_call now;
    int rc = journal_admin_get(a, id, NULL, &now);

    if (rc != 0)
        return rc;
    uint64_t until_ms = clock_mono_ms() + now.lease_left_ms + POLL_MS;

    while (rc == 0) {
        *out = now.lease_left_ms != 0 && now.report.awaited_volume == 0;
        if (!*out || clock_mono_ms() > until_ms)
            break;
        clock_sleep_ms(POLL_MS);
        rc = journal_admin_get(a, id, NULL, &now);
    }
    return rc;
}

static int needs_accept(struct journal_admin *a, struct leader *leader, uint64_t id, bool *out)
{
    struct root_read read = {.id = id};
    bool has_server = false;
    int rc = journal_admin_read(a, &read);
    bool lacks_volume = rc == 0 && has_unavailable_range(leader, &read.root);

    root_read_release(&read);
    if (lacks_volume)
        rc = is_served(a, id, &has_server);
    *out = lacks_volume && !has_server;
    return rc;
}

/* Otherwise the volumes may only be offline, and intact journals would lose their latest writes. */
static int require_all_servers(struct journal_admin *a, struct leader *leader)
{
    bool lacks_server = !has_heard_all(leader);
    json_t *health = sync_get_json(leader->client, &leader->found.addr, "/cluster/health", NULL);
    const json_t *kinds = json_object_get(health, "Kinds"); /* unlike the list of findings, it is complete */
    int rc = 0;

    lacks_server |= json_object_get(kinds, finding_kind_name(FINDING_SERVER_DOWN)) != NULL;
    if (health == NULL)
        rc = journal_admin_fail(a, DFS_EUNAVAILABLE, "cannot ask the leader whether all volume servers are online");
    else if (lacks_server)
        rc = journal_admin_fail(a, DFS_EUNAVAILABLE,
                                "a volume server that is down or starting may have the latest writes. Wait until it is online, or "
                                "name each disk and partition instead of -all");
    else
        rc = journal_dirs_check_health(a, health);
    json_decref(health);
    return rc;
}

static int accept_each(struct journal_admin *a, struct leader *leader, const struct tool_options *o)
{
    struct journal_register *regs;
    uint32_t count, found = 0;
    int status = 0;

    if (journal_admin_list(a, &regs, &count) != 0)
        return tool_complain("journal accept", "%s", a->error);
    for (uint32_t i = 0; i < count; i++) {
        bool is_needed = false;

        if (!is_journal_name(regs[i].name))
            continue;
        if (needs_accept(a, leader, regs[i].id, &is_needed) != 0) {
            status = tool_complain("journal accept", "%s: %s", journal_label(regs[i].name, 0).text, a->error);
        } else if (is_needed) {
            if (require_all_servers(a, leader) != 0) { /* a server or the leader may have failed since the start */
                status = tool_complain("journal accept", "%s", a->error);
                break;
            }
            status |= accept_one(a, o, regs[i].name);
            found++;
        }
    }
    free(regs);
    if (found == 0 && status == 0)
        printf("No disk or partition waits for an unavailable volume.\n");
    return status;
}

static int accept_all(struct journal_admin *a, const struct tool_options *o)
{
    struct leader leader = {0};
    char why[SYNC_ERROR_MAX];
    int status;

    if (survey_find_master(o->server, LEADER_TIMEOUT_MS, true, &leader.found) != 0)
        status = tool_complain("journal accept", "cannot query the masters: %s", leader.found.why);
    else if (sync_client_new(leader.found.name, LEADER_TIMEOUT_MS, false, &leader.client, why) != 0)
        status = tool_complain("journal accept", "cannot query the leader: %s", why);
    else if (require_all_servers(a, &leader) != 0)
        status = tool_complain("journal accept", "%s", a->error);
    else
        status = accept_each(a, &leader, o);
    sync_client_free(leader.client);
    json_decref(leader.found.status);
    return status;
}

int tool_journal_accept(const struct tool_options *o, int argc, char **argv)
{
    bool is_valid = o->accepts_all ? argc == 0 : argc == 1 && is_journal_name(argv[0]);
    struct journal_admin a;
    int status;

    if (!is_valid)
        return tool_usage("journal accept", "name one disk, or one partition such as s3/0, or give -all");
    if (journal_admin_open(&a, "journal accept", o->server, o->timeout_ms) != 0)
        return tool_complain("journal accept", "%s", a.error);
    if (o->accepts_all)
        status = accept_all(&a, o);
    else if (journal_dirs_check(&a, o->server) != 0)
        status = tool_complain("journal accept", "%s", a.error);
    else
        status = accept_one(&a, o, argv[0]);
    journal_admin_close(&a);
    return status;
}
