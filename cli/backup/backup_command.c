/* Checks the options, and gives backup_main() its hooks for the journals, the policies and the reports. */
#include "cli/backup/backup_command.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/backup/lag_reporter.h"
#include "cli/backup/pin_set.h"
#include "cli/backup/saved_policies.h"
#include "conf/duration.h"
#include "needle/err.h"
#include "net/client/master_follower.h"
#include "net/marker_files.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "net/text/json_print.h"

#define TIMEOUT_MS        60000u
#define MIRROR_TIMEOUT_MS 20000u /* its next run follows soon */
#define EVERY_MIN_S       5u
#define SPAN_MAX_S        (100u * 366u * 86400u)

struct backup_command {
    const struct file_tool_options *options;
    struct pin_set pins;
    struct lag_reporter reporter;
};

/* ---- hooks ---- */

static uint64_t disk_bytes(struct bytes journals)
{
    struct saved_journals saved = {0};
    uint64_t bytes = 0;

    if (journals.n == 0 || saved_journals_decode(journals, &saved) != 0)
        return 0;
    for (const struct journal_root *root = saved.roots; root < saved.roots + saved.count; root++)
        if (!root->is_removed && !journal_kind_is_map(root->kind))
            bytes += root->usage.live_bytes;
    saved_journals_release(&saved);
    return bytes;
}

/* Corrupt journals name no garbage, so their point keeps all its needles. */
static int list_garbage(struct bytes journals, struct key_runs *out)
{
    struct saved_journals saved;
    int rc = saved_journals_decode(journals, &saved);

    if (rc == 0)
        rc = saved_journals_list_garbage(&saved, true, out);
    saved_journals_release(&saved);
    return rc == DFS_ECORRUPT ? 0 : rc;
}

static int on_begin(void *arg, struct console *c, const char *id, struct bytes previous, bool masters_have_journals)
{
    struct backup_command *m = arg;
    struct saved_journals saved = {0};
    int rc = previous.n > 0 ? saved_journals_decode(previous, &saved) : 0;

    if (rc == DFS_ECORRUPT) /* a conversion has taken them from a damaged file */
        puts("The saved state of the disks, buckets and file systems is corrupt and is written again: check the backup disk.");
    else if (rc != 0)
        return console_error(c, "cannot read the journals of the newest recovery point: %s", dfs_err_text(rc));
    m->pins.console = c;
    snprintf(m->pins.id, sizeof m->pins.id, "%s", id);
    return pin_set_begin(&m->pins, &saved, masters_have_journals);
}

static enum journal_need on_needs(void *arg, const char *collection)
{
    return pin_set_needs(&((struct backup_command *)arg)->pins, collection);
}

static int on_save(void *arg, const struct pin_terms *terms, struct pin_result *out)
{
    return pin_set_save(&((struct backup_command *)arg)->pins, terms, out);
}

static void on_end(void *arg, bool has_new_point)
{
    pin_set_end(&((struct backup_command *)arg)->pins, has_new_point);
}

static void on_describe(void *arg)
{
    pin_set_describe(&((struct backup_command *)arg)->pins);
}

static void on_publish(void *arg, const struct mirror_figures *f)
{
    lag_reporter_update(&((struct backup_command *)arg)->reporter, f);
}

static int on_start_reports(void *arg)
{
    struct backup_command *m = arg;

    return lag_reporter_start(&m->reporter, m->options->metrics_ip, m->options->metrics_port);
}

/* ---- the command line ---- */

/* An empty text gives 0. */
static bool parse_span(const char *text, uint64_t *out_s)
{
    double ms;

    *out_s = 0;
    if (text[0] == '\0')
        return true;
    if (!duration_parse_span_ms(text, &ms) || ms < 1e3 || ms > SPAN_MAX_S * 1e3)
        return false;
    *out_s = (uint64_t)(ms / 1e3);
    return true;
}

static const char *check_options(struct file_tool_options *o, int argc)
{
    bool has_keep = o->keep[0] != '\0';

    if (argc != 1)
        return "specify one directory for the backup";
    if (strcmp(o->keep, "0") != 0 && !parse_span(o->keep, &o->keep_s))
        return "-keep takes 0 or a time with its unit, such as 12h or 7d";
    if (!parse_span(o->every, &o->every_s) || (o->every_s != 0 && o->every_s < EVERY_MIN_S))
        return "-every takes a time of at least 5s, such as 15s or 10m";
    if (o->every_s != 0 && has_keep && o->keep_s == 0)
        return "-every does not go with -keep 0, because a mirror also copies every mistake at once";
    if (o->metrics_port != 0 && o->every_s == 0)
        return "-metricsPort needs -every";
    if (o->prune && o->keep_s != 0)
        return "-prune does not go with a time for -keep: leave -keep out, because the directory remembers it";
    if (o->list && (has_keep || o->every_s != 0 || o->seeds[0] != '\0' || o->accept || o->verify || o->prune))
        return "-list starts no run, so it takes no options of one";
    return NULL;
}

/* Their addresses are kept in the directory for the next run. */
static int follow_masters(const char *masters, const char *dir, struct master_follower **out)
{
    const struct master_follower_options options = {.masters = masters, .dir = dir, .marker = BACKUP_INFO_NAME};
    int rc = rand_init();

    log_threshold = LOG_ERROR; /* as for the rest of the run */
    return rc == 0 ? master_follower_start(&options, out) : rc;
}

static int run_with_hooks(const struct file_tool_options *o, const char *dir)
{
    struct backup_command m = {.options = o};
    const struct backup_hooks hooks = {.arg = &m,
                                       .begin = on_begin,
                                       .needs = on_needs,
                                       .save = on_save,
                                       .end = on_end,
                                       .describe = on_describe,
                                       .publish = on_publish,
                                       .start_reports = on_start_reports,
                                       .disk_bytes = disk_bytes,
                                       .list_garbage = list_garbage,
                                       .fetch_policies = saved_policies_fetch};

    m.pins = (struct pin_set){.masters = o->masters,
                              .is_mirror = o->every_s != 0,
                              .timeout_ms = o->every_s != 0 ? MIRROR_TIMEOUT_MS : TIMEOUT_MS,
                              .check_file.dir = dir,
                              .verifies = o->verify};
    m.reporter = (struct lag_reporter){.masters = o->masters, .every_s = o->every_s, .lock = PTHREAD_MUTEX_INITIALIZER};
    int status = backup_main(o, &hooks, dir);
    lag_reporter_send(&m.reporter, &m.reporter.figures);
    pin_set_release(&m.pins);
    return status;
}

int backup_command_run(const struct file_tool_options *given, int argc, char **argv)
{
    struct file_tool_options o = *given;
    struct master_follower *follower = NULL;
    const char *why = check_options(&o, argc);
    bool is_run = !o.list && (!o.accept || o.keep[0] != '\0' || o.every_s != 0);

    if (why != NULL)
        return tool_usage("backup", why);
    if (o.json && !o.list)
        json_print_divert_text();
    int rc = is_run ? follow_masters(o.masters, argv[0], &follower) : 0;

    if (rc != 0)
        return tool_complain("backup", "cannot start: %s", dfs_err_text(rc));
    int status = run_with_hooks(&o, argv[0]);

    master_follower_free(follower);
    return status;
}
