/* Validates a daemon's options, directories and ports, and prints each value with its source. */
#include "cli/config_check.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/config_meaning.h"
#include "conf/config_error.h"
#include "conf/ini.h"
#include "conf/option_sources.h"
#include "conf/security.h"
#include "net/cluster/uuid.h"
#include "net/sys/mounts.h"
#include "volume/engine/location/store_directories.h"

#define ROW "%-34s %-22s %-8s %s\n"

static bool names_daemon(char **word, enum command_id *out)
{
    int words, cmd = command_find(1, word, &words);

    if (!command_is_daemon(cmd))
        return false;
    *out = (enum command_id)cmd;
    return true;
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
static int check_directory(const char *where, const char *path)
{
    struct stat st;

    if (stat(path, &st) == 0)
        return S_ISDIR(st.st_mode) ? 0 : config_error(NULL, where, "'%s' is not a directory", path);
    if (errno != ENOENT)
        return config_error(NULL, where, "cannot use directory '%s': %s", path, strerror(errno));
    if (where != NULL)
        config_error(NULL, where, "note: directory '%s' does not exist; dfs would create an empty one at startup", path);
    return 0;
}

/* The server runs without it, so this must not fail the check that precedes each reload of a service. */
static void note_unusable_journal_dir(const struct config *c, const char *why)
{
    config_error(NULL, config_origin(c, "journalDir", IN(VOLUME))->where, "note: dfs would start without '%s': %s",
                 c->volume.journal_dir, why);
}

static int check_volume_directory(const struct config *c, const char *path)
{
    struct stat st;

    if (path != c->volume.journal_dir)
        return check_directory(config_origin(c, "dir", IN(VOLUME))->where, path);
    if (stat(path, &st) == 0 || errno == ENOENT)
        return check_directory(config_origin(c, "journalDir", IN(VOLUME))->where, path);
    note_unusable_journal_dir(c, strerror(errno));
    return 0;
}

static bool is_same_directory(const char *a, const char *b)
{
    struct stat x, y;

    return strcmp(a, b) == 0 || (stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev && x.st_ino == y.st_ino);
}

/* No master accepts a server with directories of two clusters.  Only a reload rejects a disk that is not mounted. */
static int check_disks(const struct config *c)
{
    const char *where = config_origin(c, "dir", IN(VOLUME))->where, *first = NULL;
    char resolved[PATH_MAX], mount_point[PATH_MAX];
    struct cluster_mark ours, mark;

    for (const char *const *dir = c->volume.dirs; dir < c->volume.dirs + c->volume.dir_count; dir++) {
        if (mount_is_missing(path_resolve(*dir, resolved) ? resolved : *dir, mount_point))
            config_error(NULL, where, "note: '%s' of " MOUNTS_CONFIGURED " is not mounted; a reload would not add '%s'",
                         mount_point, *dir);
        if (!store_dir_read_cluster(*dir, &mark))
            continue;
        if (first == NULL) {
            first = *dir;
            ours = mark;
        } else if (strcmp(mark.id, ours.id) != 0 && !uuid_succeeds(mark.id, ours.id) && !uuid_succeeds(ours.id, mark.id)) {
            if (*dir != c->volume.journal_dir)
                return config_error(NULL, where, "'%s' and '%s' belong to different clusters", first, *dir);
            note_unusable_journal_dir(c, "it belongs to another cluster");
        }
    }
    return 0;
}

static int check_directories(const struct config *c)
{
    int rc = check_disks(c);

    for (uint32_t i = 0; i < c->volume.dir_count; i++)
        rc |= check_volume_directory(c, c->volume.dirs[i]);
    for (uint32_t i = 0; i < c->volume.dir_count; i++)
        for (uint32_t k = 0; k < i; k++)
            if (is_same_directory(c->volume.dirs[k], c->volume.dirs[i]))
                rc = config_error(NULL, config_origin(c, "dir", IN(VOLUME))->where, "'%s' and '%s' are the same directory",
                                  c->volume.dirs[k], c->volume.dirs[i]);
    if (c->cmd != CMD_VOLUME && c->master.dir != NULL && c->master.dir[0] != '\0' && c->master.dir != c->volume.dirs[0])
        rc |= check_directory(config_origin(c, "dir", IN(MASTER))->where, c->master.dir);
    return rc;
}

/* systemd creates the log directory that the units name. */
static int check_log(const struct config *c, const char *name, const char *path)
{
    static const char of_units[] = "/var/log/dfs";
    char copy[PATH_MAX];
    struct stat st;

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

static void show_option(const struct config *c, const struct option *o)
{
    const struct option_origin *g = &c->given[o - option_table];
    const char *value = option_value(c, o), *from = g->where != NULL ? g->where : "command line";
    char name[OPTION_NAME_MAX + 1], both[1024];

    if (g->value == NULL) {
        const char *used = o->type == OPTION_TEXT ? *(const char *const *)((const char *)c + o->offset) : value;

        from = strcmp(used, value) == 0 ? "default" : "derived from other options";
        value = used;
    } else if (g->overridden != NULL) {
        snprintf(both, sizeof both, "%s, which overrides %s", from, g->overridden);
        from = both;
    }
    option_spelling(o, c->cmd, name, sizeof name);
    show_row(name, value, (o->scope & LIVE) != 0, from);
}

static void show_all(const struct config *c)
{
    printf(ROW, "OPTION", "VALUE", "NEEDS", "FROM");
    for (const struct option *o = option_table; o < option_table + option_count; o++)
        if (option_is_shown(o, c->cmd))
            show_option(c, o);
    security_show(c, show_row);
    config_meaning_show(c);
    printf("\nNo errors for `dfs %s`%s%s.\n", command_table[c->cmd].name, c->ini_path != NULL ? " in " : "; no dfs.ini was found",
           c->ini_path != NULL ? c->ini_path : "");
}

int config_check(struct config *c, int argc, char **argv)
{
    enum command_id cmd = take_daemon(&argc, &argv);
    int rest, rc = option_sources_read(c, cmd, argc, argv, &rest);

    if (rc > 0 || (rc < 0 && c->ini_path == NULL))
        return rc;
    if (c->ini_path != NULL && strcmp(c->ini_path, INI_OF_SERVICE) == 0 && config_origin(c, "service", SHARED)->value == NULL)
        rc |= option_set(c, cmd, "service", "true", "as in the systemd units");
    rc |= config_finish(c, cmd);
    rc |= security_start(c, cmd);
    rc |= check_directories(c);
    rc |= check_log(c, "logFile", c->common.log_file);
    rc |= check_log(c, "accessLog", c->common.access_log);
    for (enum command_id gateway = CMD_NBD; command_is_gateway(gateway); gateway++)
        if (config_runs_gateway(c, cmd, gateway))
            rc |= check_directory(config_origin(c, "dir", command_scope(gateway))->where, config_gateway(c, gateway)->dir);
    rc |= check_ports(c);
    if (rc == 0)
        show_all(c);
    return rc;
}
