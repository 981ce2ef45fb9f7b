/* Validates a daemon's options, directories and ports, and prints each value with its source. */
#include "cli/config_check.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/config_meaning.h"
#include "cli/daemon/found_dirs.h"
#include "cli/daemon/protection_record.h"
#include "cli/daemon/reload_socket.h"
#include "cli/machine/machine_start.h"
#include "conf/config_error.h"
#include "conf/ini.h"
#include "conf/option_sources.h"
#include "conf/security.h"
#include "net/text/json_print.h"
#include "net/text/printable.h"

#define ROW "%-34s %-22s %-8s %s\n"

static bool names_daemon(char **word, enum command_id *out)
{
    int words, cmd = command_find(1, word, &words);

    if (!command_is_daemon(cmd))
        return false;
    *out = (enum command_id)cmd;
    return true;
}

/* The other options are parsed as the daemon's, which has no -json.  So this removes it, and returns its value. */
static bool take_json(int *argc, char **argv)
{
    bool as_json = false;
    int kept = 0;

    for (int i = 0; i < *argc; i++) {
        const char *word = argv[i] + (strncmp(argv[i], "--", 2) == 0);
        const char *value = strncmp(word, "-json=", strlen("-json=")) == 0 ? word + strlen("-json=") : NULL;

        if (strcmp(word, "-json") == 0)
            as_json = true;
        else if (value == NULL || !option_parse_bool(value, &as_json))
            argv[kept++] = argv[i];
    }
    *argc = kept;
    return as_json;
}

static enum command_id take_daemon(int *argc, char ***argv)
{
    enum command_id cmd = CMD_SERVER;
    char **words = *argv;
    int n = *argc;

    if (n > 0 && names_daemon(words, &cmd)) {
        ++*argv;
        --*argc;
    } else if (n > 1 && (words[n - 2][0] != '-' || strchr(words[n - 2], '=') != NULL) && names_daemon(&words[n - 1], &cmd)) {
        --*argc;
    }
    return cmd;
}

/* A daemon creates a missing directory, so a misspelled one is not an error.  A directory that no file names may be the default
 * that replaced a rejected line. */
static int check_directory(const char *where, const char *path, bool holds_volumes)
{
    struct stat st;

    if (stat(path, &st) == 0)
        return S_ISDIR(st.st_mode) ? 0 : config_error(NULL, where, "'%s' is not a directory", path);
    if (errno != ENOENT)
        return config_error(NULL, where, "cannot use directory '%s': %s", path, strerror(errno));
    if (where != NULL)
        config_error(NULL, where, "note: directory '%s' does not exist; dfs would create an empty one at startup%s", path,
                     holds_volumes ? ", but not at a reload" : "");
    return 0;
}

/* The server runs without it, so this must not fail the check that precedes each reload of a service. */
static void note_unusable_journal_dir(const struct config *c, const char *why)
{
    config_error(NULL, config_origin(c, "journalDir", IN(VOLUME))->where, "note: dfs would start without '%s': %s",
                 c->volume.journal_dir, why);
}

static const char *origin_of(const struct config *c, const struct found_dirs *found, const struct wanted_dir *w)
{
    for (enum command_id gateway = CMD_NBD; command_is_gateway(gateway); gateway++)
        if (w == found_dirs_of(found, gateway))
            return config_origin(c, "dir", command_scope(gateway))->where;
    if (w->role == ROLE_OF_MASTER)
        return config_origin(c, "dir", IN(MASTER))->where;
    if (w->role == ROLE_OF_INDEXES)
        return config_origin(c, "dir.idx", IN(VOLUME))->where;
    return config_origin(c, w->role == ROLE_OF_JOURNAL ? "journalDir" : "dir", IN(VOLUME))->where;
}

/* A disk that is missing is no error in the options, and must not fail the check that precedes each reload of a service. */
static int check_found_dir(const struct config *c, const struct found_dirs *found, const struct wanted_dir *w)
{
    const char *where = origin_of(c, found, w);
    int error = w->found->error;

    if (w == found_dirs_obstacle(found))
        config_error(NULL, where, "note: dfs would not start without '%s': %s", w->path, w->why_missing);
    else if (wanted_dir_is_missing(w))
        config_error(NULL, where, "note: dfs would start without '%s': %s", w->path, w->why_missing);
    else if (w->role == ROLE_OF_JOURNAL && error != 0 && error != ENOENT && error != ENOTDIR)
        note_unusable_journal_dir(c, strerror(error));
    else if (w->is_forgotten)
        config_error(NULL, where, "note: -master.dir is no longer set, but dfs would still use the state in '%s'", w->path);
    else if (strcmp(w->path, w->listed) != 0)
        config_error(NULL, where, "note: the %s '%s' is now at '%s'", found_dirs_role_name(w), w->listed, w->path);
    else if (w->role != ROLE_OF_INDEXES)
        return check_directory(where, w->path, wanted_dir_holds_volumes(w));
    return 0;
}

static bool is_same_directory(const struct wanted_dir *a, const struct wanted_dir *b)
{
    struct stat x, y;

    if (strcmp(a->path, b->path) == 0)
        return true;
    return wanted_dir_can_be_read(a) && wanted_dir_can_be_read(b) && stat(a->path, &x) == 0 && stat(b->path, &y) == 0 &&
           x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

static int check_clusters(const struct config *c, const struct wanted_dir *dirs, uint32_t count)
{
    for (const struct wanted_dir *w = dirs; w < dirs + count; w++) {
        if (w->foreign_to != NULL && w->role == ROLE_OF_DATA)
            return config_error(NULL, config_origin(c, "dir", IN(VOLUME))->where, "'%s' and '%s' belong to different clusters",
                                w->foreign_to->path, w->path);
        if (w->foreign_to != NULL)
            note_unusable_journal_dir(c, "it belongs to another cluster");
    }
    return 0;
}

static int check_found_dirs(const struct config *c, const struct found_dirs *found)
{
    const struct wanted_dir *dirs = found->discovery->dirs;
    uint32_t count = found->discovery->count, volume_count = 0;

    while (volume_count < count && wanted_dir_holds_volumes(&dirs[volume_count]))
        volume_count++;
    int rc = check_clusters(c, dirs, volume_count);
    for (uint32_t i = 0; i < count; i++) {
        bool is_data_dir = dirs[i].role == ROLE_OF_MASTER && volume_count > 0 && dirs[i].listed == dirs[0].listed;

        if (!is_data_dir || wanted_dir_is_missing(&dirs[i]))
            rc |= check_found_dir(c, found, &dirs[i]);
    }
    for (uint32_t i = 0; i < volume_count; i++)
        for (uint32_t k = 0; k < i; k++)
            if (is_same_directory(&dirs[k], &dirs[i]))
                rc = config_error(NULL, config_origin(c, "dir", IN(VOLUME))->where, "'%s' and '%s' are the same directory",
                                  dirs[k].path, dirs[i].path);
    return rc;
}

/* Sets `why` if a start would be refused for a protection that the settings lack. */
static void find_lost_protection(const struct found_dirs *found, char why[PROTECTION_WHY_MAX])
{
    for (const struct wanted_dir *w = found->discovery->dirs; w < found->discovery->dirs + found->discovery->count; w++) {
        enum command_id part = w == found_dirs_of(found, CMD_MASTER) ? CMD_MASTER : CMD_VOLUME;

        if ((part != CMD_MASTER && !wanted_dir_holds_volumes(w)) || !wanted_dir_can_be_read(w) || w->foreign_to != NULL)
            continue;
        if (protection_record_lack(&found->config, w->path, part) != LACKS_NOTHING &&
            protection_record_objects(&found->config, w->path, part, machine_finds_key_file(found), why))
            return;
    }
}

/* It looks for the directories as a start does.  `has_security`: the security settings were valid, and are in effect. */
static int check_directories(const struct config *c, bool has_security, char lost_protection[PROTECTION_WHY_MAX])
{
    struct found_dirs *found;

    if (found_dirs_new(c, NULL, &found) != 0)
        return config_error(NULL, NULL, "out of memory");
    int rc = check_found_dirs(c, found);
    if (has_security)
        find_lost_protection(found, lost_protection);
    found_dirs_free(found);
    return rc;
}

/* systemd creates the log directory that the units name. */
static int check_log(const struct config *c, const char *name, const char *path)
{
    static const char of_units[] = "/var/log/dfs";
    char copy[PATH_MAX];
    struct stat st;

    if (stat(path, &st) == 0 && S_ISDIR(st.st_mode))
        return config_error(NULL, config_origin(c, name, IN_DAEMONS)->where, "the %s '%s' is a directory", name, path);
    snprintf(copy, sizeof copy, "%s", path);
    const char *directory = dirname(copy);
    if (stat(directory, &st) == 0 || errno != ENOENT || (c->common.service && strcmp(directory, of_units) == 0))
        return 0;
    return config_error(NULL, config_origin(c, name, IN_DAEMONS)->where, "directory '%s' for the %s does not exist", directory,
                        name);
}

static int check_ports(const struct config *c)
{
    const char *where = config_origin(c, "port", IN(VOLUME))->where;

    if (c->cmd != CMD_SERVER || !c->common.run_master || !c->common.run_volume || c->master.port != c->volume.port)
        return 0;
    return config_error(NULL, where != NULL ? where : config_origin(c, "port", IN(MASTER))->where,
                        "the master and the volume server cannot both use port %u", c->master.port);
}

static void show_row(const char *name, const char *value, bool live, const char *from)
{
    printf(ROW, name, value[0] != '\0' ? value : "\"\"", live ? "reload" : "restart", from);
}

static void show_row_as_json(const char *name, const char *value, bool live, const char *from)
{
    struct jsonw w;

    jsonw_init(&w, false);
    jsonw_object(&w);
    jsonw_put_str(&w, "option", name);
    jsonw_put_str(&w, "value", value);
    jsonw_put_str(&w, "needs", live ? "reload" : "restart");
    jsonw_put_str(&w, "from", from);
    jsonw_object_end(&w);
    json_print(&w);
}

static void show_option(const struct config *c, const struct option *o, setting_show_fn *show)
{
    const struct option_origin *g = &c->given[o - option_table];
    const char *value = option_value(c, o), *from = g->where != NULL ? g->where : "command line";
    char name[OPTION_NAME_MAX + 1], both[1024];

    if (g->value == NULL) {
        bool is_text = o->type == OPTION_TEXT || o->type == OPTION_ADDRESSES;
        const void *field = (const char *)c + o->offset;
        const char *used = is_text ? *(const char *const *)field : value;

        if (o->type == OPTION_DOUBLE) {
            snprintf(both, sizeof both, "%g", *(const double *)field);
            used = both;
        }
        from = strcmp(used, value) == 0 ? "default" : "derived from other options";
        value = used;
    } else if (g->overridden != NULL) {
        snprintf(both, sizeof both, "%s, which overrides %s", from, g->overridden);
        from = both;
    }
    option_spelling(o, c->cmd, name, sizeof name);
    show(name, value, (o->scope & LIVE) != 0, from);
}

static void show_all(const struct config *c, bool as_json)
{
    setting_show_fn *show = as_json ? show_row_as_json : show_row;

    if (as_json)
        json_print_divert_text();
    else
        printf(ROW, "OPTION", "VALUE", "NEEDS", "FROM");
    for (const struct option *o = option_table; o < option_table + option_count; o++)
        if (option_is_shown(o, c->cmd))
            show_option(c, o, show);
    security_show(c, show);
    config_meaning_show(c);
    printf("\nNo errors for `dfs %s`%s%s.\n", command_table[c->cmd].name, c->ini_path != NULL ? " in " : "; no dfs.ini was found",
           c->ini_path != NULL ? c->ini_path : "");
}

/* ---- the reload of a daemon that runs ---- */

/* A rejection is no error: a restart would accept the file, and a failed check would keep systemd from reloading certificates. */
static void show_prediction(const struct reload_prediction *p, void *arg)
{
    const char *daemon = command_table[*(const enum command_id *)arg].name;

    fflush(stdout); /* both streams may go to one file */
    if (p->unknown[0] != '\0')
        config_error(NULL, NULL, "note: the running `dfs %s` cannot be asked about these options: %s", daemon, p->unknown);
    if (p->options[0] != '\0')
        config_error(NULL, NULL, "note: a reload of the running `dfs %s` would reject all changed options: %s", daemon, p->options);
    if (p->security[0] != '\0')
        config_error(NULL, NULL, "note: a reload of the running `dfs %s` would reject the security settings: %s", daemon,
                     p->security);
    if (p->unknown[0] != '\0' || p->options[0] != '\0' || p->security[0] != '\0')
        return;
    printf("A reload of the running `dfs %s` would succeed%s", daemon, p->restart[0] != '\0' ? "; a restart is needed for " : "");
    printable_write(stdout, bytes_str(p->restart));
    printf(".\n");
}

static void show_predictions(const struct config *c, bool is_daemon_named)
{
    for (enum command_id daemon = 0; daemon < CMD_COUNT; daemon++)
        if (is_daemon_named ? daemon == c->cmd : command_is_daemon(daemon))
            reload_socket_ask(c, daemon, show_prediction, &daemon);
}

int config_check(struct config *c, int argc, char **argv)
{
    bool as_json = take_json(&argc, argv);
    char lost_protection[PROTECTION_WHY_MAX] = "";
    int given_count = argc;
    enum command_id cmd = take_daemon(&argc, &argv);
    int rest, rc = option_sources_read(c, cmd, argc, argv, &rest);

    if (rc > 0 || (rc < 0 && c->ini_path == NULL))
        return rc;
    if (c->ini_path != NULL && strcmp(c->ini_path, INI_OF_SERVICE) == 0 && config_origin(c, "service", SHARED)->value == NULL)
        rc |= option_set(c, cmd, "service", "true", "as in the systemd units");
    rc |= config_finish(c, cmd);
    int security_rc = security_start(c, cmd);
    rc |= security_rc;
    rc |= check_directories(c, security_rc == 0, lost_protection);
    rc |= check_log(c, "logFile", c->common.log_file);
    rc |= check_log(c, "accessLog", c->common.access_log);
    rc |= check_ports(c);
    if (rc == 0) {
        show_all(c, as_json);
        show_predictions(c, argc < given_count);
    }
    /* This comes last, where the table does not hide it.  It is no error, because a running daemon keeps its protection, and this
     * check precedes each reload of a service. */
    fflush(stdout);
    if (lost_protection[0] != '\0')
        config_error(NULL, NULL, "note: dfs would not start: %s", lost_protection);
    return rc;
}
