/* Reloads a daemon's options at SIGHUP, and logs what has changed. */
#include "cli/reload.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "conf/config_error.h"
#include "conf/ini.h"
#include "net/sys/log.h"

/* A pipe, or a file that was moved away, would be read as "all defaults". */
static int check_source(const char *path)
{
    return path == NULL || path[0] == '\0' || ini_can_be_read_again(path)
               ? 0
               : config_error(NULL, path, "the file is missing or is not a regular file");
}

static int reread_options(const struct config *started, struct config *c)
{
    int rest;

    config_errors_to_log();
    if (config_init(c) != 0 || check_source(started->ini_path) != 0 || check_source(started->common.options_file) != 0)
        return -1;
    c->again = true;
    return option_parse(c, started->cmd, started->argc, started->argv, &rest) != 0 ? -1 : config_finish(c, started->cmd);
}

static bool differs(const struct config *a, const struct config *b, const struct option *o)
{
    const struct option_origin *from = &a->given[o - option_table];

    if (from->value != NULL && from->where == NULL) /* the command line cannot change, but a key in it is wiped */
        return false;
    if (option_is_secret(o))
        return strcmp(a->master.key, b->master.key) != 0;
    return strcmp(option_value(a, o), option_value(b, o)) != 0;
}

const struct config *reload_current(const struct reload *r)
{
    return r->latest.given != NULL ? &r->latest : r->started;
}

/* dfs.ini may also have the options of a gateway that runs as another process. */
static bool is_of_absent_gateway(const struct config *c, const struct option *o)
{
    return (o->scope == IN(NBD) && !config_runs_nbd(c, c->cmd)) || (o->scope == IN(S3) && !config_runs_s3(c, c->cmd));
}

static void log_changes(struct reload *r, const struct config *c)
{
    char name[OPTION_NAME_MAX + 1];
    const char *separator = "; a restart is needed for ";

    snprintf(r->status, sizeof r->status, "options reloaded");
    for (const struct option *o = option_table; o < option_table + option_count; o++) {
        bool live = (o->scope & LIVE) != 0;
        size_t n = strlen(r->status);

        if (is_of_absent_gateway(r->started, o) || !differs(live ? reload_current(r) : r->started, c, o))
            continue;
        option_spelling(o, c->cmd, name, sizeof name);
        if (live) {
            log_info("%s is now '%s'", name, option_value(c, o));
        } else {
            log_warning("%s has changed, which requires a restart", name);
            snprintf(r->status + n, sizeof r->status - n, "%s%s", separator, name);
            separator = ", ";
        }
    }
    log_info("options reloaded");
}

void reload_options(struct reload *r, void (*tune)(const struct config *c, void *arg), void *arg)
{
    struct config c;
    int rc = reread_options(r->started, &c);

    sodium_stackzero(SETTINGS_STACK_BYTES);
    if (rc != 0) {
        log_error("options not reloaded: the previous values stay in effect");
        snprintf(r->status, sizeof r->status, "options not reloaded: see the log for the reason");
        config_release(&c);
        return;
    }
    log_threshold = (enum log_level)c.common.log_level;
    tune(&c, arg);
    log_changes(r, &c);
    config_release(&r->latest);
    r->latest = c;
}
