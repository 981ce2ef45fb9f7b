/* Reloads a daemon's options at SIGHUP, and logs what has changed. */
#include "cli/reload.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "conf/config_error.h"
#include "conf/ini.h"
#include "conf/option_sources.h"
#include "conf/security.h"
#include "needle/check.h"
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
    return option_sources_read(c, started->cmd, started->argc, started->argv, &rest) != 0 ? -1 : config_finish(c, started->cmd);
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
    for (enum command_id gateway = CMD_NBD; command_is_gateway(gateway); gateway++)
        if (o->scope == command_scope(gateway))
            return !config_runs_gateway(c, c->cmd, gateway);
    return false;
}

/* Whether the option has a value for each data directory, of which only those of new directories take effect at a reload. */
static bool is_per_directory(const struct option *o)
{
    return (o->scope & IN(VOLUME)) != 0 &&
           (strcmp(o->name, "max") == 0 || strcmp(o->name, "disk") == 0 || strcmp(o->name, "minFreeSpace") == 0);
}

/* Of a process without a volume server, `dir` is only the master's directory. */
static bool is_live(const struct reload *r, const struct option *o)
{
    return (o->scope & LIVE) != 0 && (r->calls.change_dirs != NULL || strcmp(o->name, "dir") != 0);
}

static bool has_changed(const struct reload *r, const struct config *c, const struct option *o)
{
    if (r->calls.change_dirs != NULL && is_per_directory(o))
        return strcmp(o->name, "max") == 0 ? r->keeps_max : strcmp(o->name, "disk") == 0 ? r->keeps_disk_type : r->keeps_min_free;
    return !is_of_absent_gateway(r->started, o) && differs(is_live(r, o) ? reload_current(r) : r->started, c, o);
}

/* A reload never turns a protection off: see security_reload(). */
static bool is_empty_allowlist(const struct config *c, const struct option *o)
{
    return strcmp(o->name, "whiteList") == 0 && option_value(c, o)[0] == '\0';
}

static int check_allowlist(const struct reload *r)
{
    const char *had = config_origin(reload_current(r), "whiteList", IN_DAEMONS)->value;
    const struct option_origin *now = config_origin(&r->next, "whiteList", IN_DAEMONS);

    if (now->value == NULL || (had != NULL && strcmp(now->value, had) == 0))
        return 0;
    return security_check_allowlist(now->value, now->where);
}

static void log_changes(struct reload *r, const struct config *c)
{
    char name[OPTION_NAME_MAX + 1];
    const char *separator = "; a restart is needed for ";

    snprintf(r->status, sizeof r->status, "options reloaded");
    for (const struct option *o = option_table; o < option_table + option_count; o++) {
        bool live = is_live(r, o) && !is_empty_allowlist(c, o);
        size_t n = strlen(r->status);

        if (!has_changed(r, c, o))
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

/* ---- data directories ---- */

static bool have_dirs_changed(const struct reload *r)
{
    const struct common_options *a = &reload_current(r)->common, *b = &r->next.common;

    return strcmp(a->dir, b->dir) != 0 || strcmp(a->max, b->max) != 0 || strcmp(a->disk, b->disk) != 0 ||
           strcmp(a->min_free, b->min_free) != 0 || strcmp(reload_current(r)->volume.journal_dir, r->next.volume.journal_dir) != 0;
}

static bool is_default_dir(const struct config *c, option_scope scope)
{
    const char *value = config_origin(c, "dir", scope)->value;

    return value == NULL || value[0] == '\0';
}

/* These directories lie in the first data directory unless they are set.  The next start would not find them in another one. */
static const char *moved_state_dir(const struct config *started, const struct config *c)
{
    if (started->cmd != CMD_SERVER)
        return NULL;
    if (started->common.run_master && is_default_dir(c, IN(MASTER)) && strcmp(started->master.dir, c->master.dir) != 0)
        return started->master.dir;
    for (enum command_id gateway = CMD_NBD; command_is_gateway(gateway); gateway++) {
        const char *dir = config_gateway(started, gateway)->dir;

        if (config_runs_gateway(started, CMD_SERVER, gateway) && config_runs_gateway(c, CMD_SERVER, gateway) &&
            is_default_dir(c, command_scope(gateway)) && strcmp(dir, config_gateway(c, gateway)->dir) != 0)
            return dir;
    }
    return NULL;
}

static bool check_dirs(const struct reload *r, char *why, size_t cap)
{
    const struct config *c = &r->next;
    const char *state_dir = moved_state_dir(r->started, c);
    uint32_t types = 1;
    uint32_t dirs = c->volume.dir_count - (c->volume.journal_dir[0] != '\0');

    for (const char *p = c->common.disk; *p != '\0'; p++)
        types += *p == ',';
    if (state_dir != NULL)
        snprintf(why, cap, "the first data directory holds the state of the master or a gateway: keep it first, or set their `dir` "
                           "to '%s'", state_dir);
    else if (types != 1 && types != dirs)
        snprintf(why, cap, "option 'disk' names %u disk types for %u directories", types, dirs);
    else
        return true;
    return false;
}

/* ---- a reload ---- */

static void reject(struct reload *r, const char *why)
{
    if (why != NULL)
        log_error("options not reloaded: %s", why);
    else
        log_error("options not reloaded: the previous values stay in effect");
    snprintf(r->status, sizeof r->status, "options not reloaded: %s", why != NULL ? why : "see the log for the reason");
    for (char *p = r->status; (p = strchr(p, '\n')) != NULL;) /* systemd reads one assignment from each line */
        *p = ' ';
    config_release(&r->next);
    r->next = (struct config){0};
}

static void apply(struct reload *r)
{
    log_threshold = (enum log_level)r->next.common.log_level;
    r->calls.tune(&r->next, r->calls.arg);
    log_changes(r, &r->next);
    config_release(&r->latest);
    r->latest = r->next;
    r->next = (struct config){0};
}

static void on_dirs_changed(struct dir_reload *dirs)
{
    struct reload *r = CONTAINER_OF(dirs, struct reload, dirs);

    r->busy = false;
    if (dirs->why[0] != '\0') {
        reject(r, dirs->why);
    } else {
        r->keeps_max = dirs->keeps_max;
        r->keeps_disk_type = dirs->keeps_disk_type;
        r->keeps_min_free = dirs->keeps_min_free;
        apply(r);
    }
    r->ended(r);
    if (r->again)
        reload_options(r);
}

void reload_options(struct reload *r)
{
    r->again = r->busy;
    if (r->busy) {
        log_warning("the previous reload is still waiting for a disk: the options are read again when it has ended");
        r->ended(r);
        return;
    }
    int rc = reread_options(r->started, &r->next);

    sodium_stackzero(SETTINGS_STACK_BYTES);
    if (rc != 0 || check_allowlist(r) != 0) {
        reject(r, NULL);
    } else if (r->calls.change_dirs == NULL || !have_dirs_changed(r)) {
        apply(r);
    } else if (!check_dirs(r, r->dirs.why, sizeof r->dirs.why)) {
        reject(r, r->dirs.why);
    } else {
        r->busy = true;
        r->dirs = (struct dir_reload){.options = &r->next.volume, .loop = r->loop, .done = on_dirs_changed};
        r->calls.change_dirs(&r->dirs, r->calls.arg);
        return;
    }
    r->ended(r);
}

void reload_release(struct reload *r)
{
    config_release(&r->latest);
    config_release(&r->next);
}
