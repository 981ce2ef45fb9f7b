/* Reloads a daemon's options at SIGHUP, and logs what has changed. */
#include "cli/daemon/reload.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "conf/config_error.h"
#include "conf/ini.h"
#include "conf/option_sources.h"
#include "conf/security.h"
#include "needle/check.h"
#include "net/sys/log.h"
#include "net/sys/roll_call.h"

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
        return strcmp(o->name, "key") == 0 && strcmp(a->master.key, b->master.key) != 0;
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

static bool has_changed(const struct reload *r, struct reload_keeps kept, const struct option *o)
{
    const struct config *c = &r->next;

    if (r->calls.change_dirs != NULL && is_per_directory(o))
        return strcmp(o->name, "max") == 0 ? kept.max : strcmp(o->name, "disk") == 0 ? kept.disk_type : kept.min_free;
    return !is_of_absent_gateway(r->started, o) && differs(is_live(r, o) ? reload_current(r) : r->started, c, o);
}

static bool is_allowlist(const struct option *o)
{
    return (o->scope & LIVE) != 0 && strstr(o->name, "whiteList") != NULL;
}

/* A reload never turns a protection off: see security_reload(). */
static bool is_empty_allowlist(const struct config *c, const struct option *o)
{
    return is_allowlist(o) && option_value(c, o)[0] == '\0';
}

static int check_allowlist(const struct reload *r)
{
    for (size_t i = 0; i < option_count; i++) {
        const char *had = reload_current(r)->given[i].value;
        const struct option_origin *now = &r->next.given[i];

        if (is_allowlist(&option_table[i]) && now->value != NULL && (had == NULL || strcmp(now->value, had) != 0) &&
            security_check_allowlist(now->value, now->where) != 0)
            return -1;
    }
    return 0;
}

/* Lists the changed options that need a restart.  Unless it is a dry run, it also logs all changes. */
static void note_changes(const struct reload *r, struct reload_keeps kept, char restart[RELOAD_TEXT_MAX])
{
    const struct config *c = &r->next;
    char name[OPTION_NAME_MAX + 1];

    restart[0] = '\0';
    for (const struct option *o = option_table; o < option_table + option_count; o++) {
        bool live = is_live(r, o) && !is_empty_allowlist(c, o);
        const char *consent = is_empty_allowlist(c, o) ? " (the first start without an allowlist needs -acceptWeakerSecurity)" : "";
        size_t n = strlen(restart);

        if (!has_changed(r, kept, o))
            continue;
        option_spelling(o, c->cmd, name, sizeof name);
        if (!live)
            snprintf(restart + n, RELOAD_TEXT_MAX - n, "%s%s%s", n > 0 ? ", " : "", name, consent);
        if (r->predicted != NULL)
            continue;
        if (live)
            log_info("%s is now '%s'", name, option_value(c, o));
        else
            log_warning("%s has changed, which requires a restart%s", name, consent);
    }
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

/* These directories lie in the first data directory unless they are set, or the start has found them in another one. */
static const char *moved_state_dir(const struct config *started, const struct config *found, const struct config *c)
{
    if (started->cmd != CMD_SERVER)
        return NULL;
    if (started->common.run_master && is_default_dir(c, IN(MASTER)) && strcmp(started->master.dir, c->master.dir) != 0 &&
        strcmp(started->master.dir, found->master.dir) == 0)
        return started->master.dir;
    for (enum command_id gateway = CMD_NBD; command_is_gateway(gateway); gateway++) {
        const char *dir = config_gateway(started, gateway)->dir;

        if (config_runs_gateway(started, CMD_SERVER, gateway) && config_runs_gateway(c, CMD_SERVER, gateway) &&
            is_default_dir(c, command_scope(gateway)) && strcmp(dir, config_gateway(c, gateway)->dir) != 0 &&
            strcmp(dir, config_gateway(found, gateway)->dir) == 0)
            return dir;
    }
    return NULL;
}

static bool check_dirs(const struct reload *r, char *why, size_t cap)
{
    const struct config *c = &r->next;
    const char *state_dir = moved_state_dir(r->started, r->calls.found, c);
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

static void drop_next(struct reload *r)
{
    config_release(&r->next);
    r->next = (struct config){0};
}

static void reject(struct reload *r, const char *why)
{
    if (why != NULL)
        log_error("options not reloaded: %s", why);
    else
        log_error("options not reloaded: the previous values stay in effect");
    snprintf(r->status, sizeof r->status, "options not reloaded: %s", why != NULL ? why : "see the log for the reason");
    for (char *p = r->status; (p = strchr(p, '\n')) != NULL;) /* systemd reads one assignment from each line */
        *p = ' ';
    drop_next(r);
}

static void apply(struct reload *r, struct reload_keeps kept)
{
    char restart[RELOAD_TEXT_MAX];

    log_threshold = (enum log_level)r->next.common.log_level;
    r->calls.tune(&r->next, r->calls.arg);
    note_changes(r, kept, restart);
    if (restart[0] != '\0')
        snprintf(r->status, sizeof r->status, "options reloaded; a restart is needed for %.1100s", restart);
    else
        snprintf(r->status, sizeof r->status, "options reloaded");
    log_info("options reloaded");
    r->kept = kept;
    config_release(&r->latest);
    r->latest = r->next;
    r->next = (struct config){0};
}

/* The security settings are reloaded even if the options are rejected. */
static void end_dry_run(struct reload *r, bool is_accepted, const char *why, struct reload_keeps kept)
{
    struct reload_prediction *p = &r->prediction;
    reload_predicted_fn *predicted = r->predicted;

    if (is_accepted) {
        p->options[0] = '\0';
        note_changes(r, kept, p->restart);
    } else if (why != NULL || p->options[0] == '\0') {
        snprintf(p->options, sizeof p->options, "%s", why != NULL ? why : "they cannot be read");
    }
    security_check_reload(r->started, is_accepted ? &r->next : reload_current(r), p->security, sizeof p->security);
    drop_next(r);
    r->predicted = NULL;
    predicted(p, r->predicted_arg);
}

/* `why` is NULL if config_error() has given the reason. */
static void end(struct reload *r, bool is_accepted, const char *why, struct reload_keeps kept)
{
    if (r->predicted != NULL) {
        end_dry_run(r, is_accepted, why, kept);
        return;
    }
    if (is_accepted)
        apply(r, kept);
    else
        reject(r, why);
    r->ended(r);
}

static void on_dirs_changed(struct dir_reload *dirs)
{
    struct reload *r = CONTAINER_OF(dirs, struct reload, dirs);

    r->busy = false;
    roll_call_begin_blocking();
    end(r, dirs->why[0] == '\0', dirs->why, (struct reload_keeps){dirs->keeps_max, dirs->keeps_disk_type, dirs->keeps_min_free});
    roll_call_end_blocking();
    if (r->again)
        reload_options(r);
}

static void begin(struct reload *r)
{
    roll_call_begin_blocking();
    if (r->predicted != NULL)
        config_errors_to_text(r->prediction.options, sizeof r->prediction.options);
    else
        config_errors_to_log();
    bool is_valid = reread_options(r->started, &r->next) == 0 && check_allowlist(r) == 0;

    sodium_stackzero(SETTINGS_STACK_BYTES);
    if (r->predicted != NULL)
        config_errors_to_log();
    if (!is_valid) {
        end(r, false, NULL, r->kept);
    } else if (r->calls.change_dirs == NULL || !have_dirs_changed(r)) {
        end(r, true, NULL, r->kept);
    } else if (!check_dirs(r, r->dirs.why, sizeof r->dirs.why)) {
        end(r, false, r->dirs.why, r->kept);
    } else {
        r->busy = true;
        r->dirs = (struct dir_reload){
            .options = &r->next.volume, .loop = r->loop, .done = on_dirs_changed, .is_dry_run = r->predicted != NULL};
        r->calls.change_dirs(&r->dirs, r->calls.arg);
    }
    roll_call_end_blocking();
}

void reload_options(struct reload *r)
{
    r->again = r->busy;
    if (r->busy) {
        log_warning("the previous reload is still waiting for a disk: the options are read again when it has ended");
        r->ended(r);
        return;
    }
    begin(r);
}

void reload_predict(struct reload *r, reload_predicted_fn *fn, void *arg)
{
    static const struct reload_prediction busy = {.unknown = "the previous reload is still waiting for a disk"};

    if (r->busy) {
        fn(&busy, arg);
        return;
    }
    memset(&r->prediction, 0, sizeof r->prediction);
    r->predicted = fn;
    r->predicted_arg = arg;
    begin(r);
}

void reload_release(struct reload *r)
{
    config_release(&r->latest);
    config_release(&r->next);
}
