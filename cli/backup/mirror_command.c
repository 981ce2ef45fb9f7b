/* Checks the options, and gives points_main() its hooks for the journals, the policies and the reports. */
#include "cli/backup/mirror_command.h"

#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/backup/lag_reporter.h"
#include "cli/backup/pin_set.h"
#include "cli/backup/saved_policies.h"
#include "conf/duration.h"
#include "needle/err.h"

#define TIMEOUT_MS  20000u
#define EVERY_MIN_S 5u
#define SPAN_MAX_S  (100u * 366u * 86400u)

struct mirror_command {
    struct file_tool_options options;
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

static int list_garbage(struct bytes journals, struct key_runs *out)
{
    struct saved_journals saved;
    int rc = saved_journals_decode(journals, &saved);

    if (rc == 0)
        rc = saved_journals_list_garbage(&saved, true, out);
    saved_journals_release(&saved);
    return rc;
}

static int on_begin(void *arg, struct console *c, const char *id, struct bytes previous, bool masters_have_journals)
{
    struct mirror_command *m = arg;
    struct saved_journals saved = {0};

    if (previous.n > 0) {
        int rc = saved_journals_decode(previous, &saved);
        if (rc != 0)
            return console_error(c, "cannot read the journals of the newest recovery point: %s", dfs_err_text(rc));
    }
    m->pins.console = c;
    snprintf(m->pins.id, sizeof m->pins.id, "%s", id);
    return pin_set_begin(&m->pins, &saved, masters_have_journals);
}

static enum journal_need on_needs(void *arg, const char *collection)
{
    return pin_set_needs(&((struct mirror_command *)arg)->pins, collection);
}

static int on_save(void *arg, const struct pin_terms *terms, struct pin_result *out)
{
    return pin_set_save(&((struct mirror_command *)arg)->pins, terms, out);
}

static void on_end(void *arg, bool has_new_point)
{
    pin_set_end(&((struct mirror_command *)arg)->pins, has_new_point);
}

static void on_describe(void *arg)
{
    pin_set_describe(&((struct mirror_command *)arg)->pins);
}

static void on_publish(void *arg, const struct mirror_figures *f)
{
    lag_reporter_update(&((struct mirror_command *)arg)->reporter, f);
}

static int on_start_reports(void *arg)
{
    struct mirror_command *m = arg;

    return lag_reporter_start(&m->reporter, m->options.metrics_ip, m->options.metrics_port);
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
    if (argc != 1)
        return "specify one directory for the backup";
    if (!parse_span(o->keep, &o->keep_s))
        return "-keep takes a time with its unit, such as 12h or 7d";
    if (!parse_span(o->every, &o->every_s) || (o->every_s != 0 && o->every_s < EVERY_MIN_S))
        return "-every takes a time of at least 5s, such as 15s or 10m";
    if (o->every_s != 0 && o->keep_s == 0)
        return "-every needs -keep, because a mirror also copies every mistake at once";
    if (o->metrics_port != 0 && o->every_s == 0)
        return "-metricsPort needs -every";
    if (o->prune)
        return "-prune does not go with recovery points: a volume is removed when the last point that has it expires";
    if (o->list && (o->keep_s != 0 || o->seeds[0] != '\0' || o->accept || o->verify))
        return "-list starts no run, so it takes no options of one";
    return NULL;
}

bool mirror_is_wanted(const struct file_tool_options *o, int argc, char **argv)
{
    return o->keep[0] != '\0' || o->every[0] != '\0' || o->seeds[0] != '\0' || o->list || o->accept || o->metrics_port != 0 ||
           (argc == 1 && backup_has_points(argv[0]));
}

int tool_mirror(const struct file_tool_options *o, int argc, char **argv)
{
    struct mirror_command m = {.options = *o};
    const struct point_hooks hooks = {.arg = &m,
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
    const char *why = check_options(&m.options, argc);

    if (why != NULL)
        return tool_usage("backup", why);
    m.pins = (struct pin_set){.masters = o->masters,
                              .suffix = m.options.every_s != 0 ? PIN_SUFFIX_MIRROR : PIN_SUFFIX_POINTS,
                              .timeout_ms = TIMEOUT_MS,
                              .check_file.dir = argv[0],
                              .verifies = o->verify};
    m.reporter = (struct lag_reporter){.masters = o->masters, .every_s = m.options.every_s, .lock = PTHREAD_MUTEX_INITIALIZER};
    int status = points_main(&m.options, &hooks, argv[0]);
    lag_reporter_send(&m.reporter, &m.reporter.figures);
    pin_set_release(&m.pins);
    return status;
}
