/* Reads SeaweedFS's global options, its WEED_* variables and master.toml. */
#include "conf/seaweedfs_options.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "conf/config.h"
#include "conf/config_error.h"
#include "conf/ini.h"
#include "conf/security/security_settings.h"
#include "conf/settings_file.h"
#include "needle/check.h"

/* Appends to a comma list, which is truncated at cap. */
static void list_add(char *list, size_t cap, const char *prefix, const char *name)
{
    size_t n = strlen(list);

    snprintf(list + n, cap - n, "%s%s%s", n > 0 ? ", " : "", prefix, name);
}

/* "ip.bind" is WEED_IP_BIND.  Returns its value, or NULL. */
static const char *weed_getenv(const char *name, char variable[OPTION_NAME_MAX + 1])
{
    snprintf(variable, OPTION_NAME_MAX + 1, "%.*s", OPTION_NAME_MAX, settings_variable_name("WEED_", name).text);
    return getenv(variable);
}

/* ---- global options ---- */

static const struct global_option {
    const char *name;
    bool has_value;
} global_options[] = {
    {"config_dir", true},    {"options", true},          {"v", true},
    {"vmodule", true},       {"logdir", true},           {"log_dir", true},
    {"logtostderr", false},  {"alsologtostderr", false}, {"stderrthreshold", true},
    {"log_json", false},     {"log_compress", false},    {"log_backtrace_at", true},
    {"log_max_files", true}, {"log_max_size_mb", true},  {"log_rotate_hours", true},
};

static const struct global_option *find_global(const char *word)
{
    const char *name = word + strspn(word, "-");

    for (size_t i = 0; name != word && i < ARRAY_LEN(global_options); i++)
        if (bytes_eq(bytes_of(name, strcspn(name, "=")), bytes_str(global_options[i].name)))
            return &global_options[i];
    return NULL;
}

static int on_global_line(void *arg, const char *name, const char *value, const char *)
{
    static char config_dir[PATH_MAX];
    struct global_options *g = arg;

    if (strcmp(name, "config_dir") == 0 && g->config_dir == NULL) {
        snprintf(config_dir, sizeof config_dir, "%s", value);
        g->config_dir = config_dir;
    } else if (strcmp(name, "config_dir") != 0) {
        list_add(g->ignored, sizeof g->ignored, "-", name);
    }
    return 0;
}

int global_options_parse(int argc, char **argv, struct global_options *out)
{
    const struct global_option *o;
    const char *file = "";
    int i = 0;

    *out = (struct global_options){.config_dir = getenv("WEED_CONFIG_DIR")};
    while (i < argc && (o = find_global(argv[i])) != NULL) {
        const char *value = strchr(argv[i++], '=');

        if (value == NULL && o->has_value && i == argc)
            return config_error(NULL, NULL, "option '-%s' needs a value", o->name);
        value = value != NULL ? value + 1 : o->has_value ? argv[i++] : "";
        if (strcmp(o->name, "config_dir") == 0)
            out->config_dir = value;
        else if (strcmp(o->name, "options") == 0)
            file = value;
        else
            list_add(out->ignored, sizeof out->ignored, "-", o->name);
    }
    return file[0] == '\0' || options_file_each(file, on_global_line, out) == 0 ? i : -1;
}

/* ---- options as variables ---- */

/* SeaweedFS's options that have an effect in dfs.  Those of a daemon have its prefix in `dfs server`.  Of two names for one
 * option the first wins. */
static const struct {
    option_scope commands;
    const char *prefix;
    const char *names;
} variables[] = {
    {IN(MASTER) | IN(VOLUME) | IN(SERVER), "", "options ip ip.bind whiteList metricsPort metricsIp"},
    {IN(MASTER) | IN(SERVER), "", "disableHttp"},
    {IN(VOLUME) | IN(SERVER), "", "dir dataCenter rack idleTimeout"},
    {IN(MASTER), "", "mdir fileSizeLimitMB"},
    {IN(VOLUME), "", "mserver master"},
    {IN(SERVER), "", "master volume master.dir"},
    {IN(MASTER) | IN(SERVER), "master.",
     "port port.grpc peers defaultReplication volumeSizeLimitMB volumePreallocate garbageThreshold vacuumIntervalSeconds "
     "electionTimeout"},
    {IN(VOLUME) | IN(SERVER), "volume.",
     "port port.grpc port.public publicUrl id max disk dir.idx index readMode minFreeSpace minFreeSpacePercent fileSizeLimitMB "
     "compactionMBps maintenanceMBps preStopSeconds concurrentUploadLimitMB concurrentDownloadLimitMB inflightUploadDataTimeout "
     "inflightDownloadDataTimeout"},
};

/* Kubernetes sets WEED_MASTER_PORT=tcp://... for a service named weed-master, so an invalid value must not prevent the start. */
static int read_variable(struct config *c, enum command_id cmd, const char *name)
{
    bool is_switch = strcmp(name, "disableHttp") == 0, restricts = is_switch || strcmp(name, "whiteList") == 0;
    char variable[OPTION_NAME_MAX + 1];
    const char *value = weed_getenv(name, variable);

    if (value == NULL || (value[0] == '\0' && !is_switch))
        return 0;
    /* A systemd unit may use this variable for arguments that it passes on the command line. */
    if (strcmp(name, "options") == 0 && access(value, F_OK) != 0) {
        if (!c->again)
            config_error(NULL, variable, "is ignored: it does not name a file");
        return 0;
    }
    return option_set(c, cmd, name, value[0] != '\0' ? value : "true", variable) != 0 && restricts ? -1 : 0;
}

static int read_variables(struct config *c, enum command_id cmd)
{
    char name[OPTION_NAME_MAX + 1];
    int rc = 0;

    for (size_t i = 0; i < ARRAY_LEN(variables); i++) {
        if ((variables[i].commands >> cmd & 1) == 0)
            continue;
        for (const char *p = variables[i].names; *p != '\0'; p += strspn(p, " ")) {
            int n = (int)strcspn(p, " ");

            snprintf(name, sizeof name, "%s%.*s", cmd == CMD_SERVER ? variables[i].prefix : "", n, p);
            rc |= read_variable(c, cmd, name);
            p += n;
        }
    }
    return rc;
}

bool seaweedfs_variable_wins(const struct config *c, const struct option *o)
{
    const char *where = c->given[o - option_table].where;

    /* The growth steps are settings of master.toml, which rank below every option. */
    return where != NULL && strncmp(where, "WEED_", strlen("WEED_")) == 0 && strchr(where, ':') == NULL &&
           strncmp(o->name, "growth.", strlen("growth.")) != 0;
}

/* ---- master.toml ---- */

static const struct master_setting {
    const char *name;
    const char *option;  /* the option that it sets; NULL: it is ignored */
    const char *neutral; /* the value that needs no feature that dfs lacks; NULL: any value */
    const char *instead;
} master_settings[] = {
    {"master.volume_growth.copy_1", "growth.copy1", NULL, NULL},
    {"master.volume_growth.copy_2", "growth.copy2", NULL, NULL},
    {"master.volume_growth.copy_3", "growth.copy3", NULL, NULL},
    {"master.volume_growth.copy_other", "growth.copy4", NULL, NULL},
    {"master.volume_growth.threshold", NULL, "0.9",
     "new volumes are created when the existing ones are 90 % full, or earlier if they are small"},
    {"master.volume_growth.reservation_timeout", NULL, NULL, NULL},
    {"master.volume_growth.disable", NULL, "false", "volumes are created on demand, up to -max"},
    {"master.sequencer.type", NULL, "raft", "file keys come from the Raft log, above all keys that are in use"},
    {"master.sequencer.sequencer_snowflake_id", NULL, NULL, NULL},
    {"master.maintenance.scripts", NULL, "", "dfs runs no scripts; repair and vacuum are automatic, and `dfs balance` rebalances"},
    {"master.maintenance.sleep_minutes", NULL, NULL, NULL},
    {"master.replication.treat_replication_as_minimums", NULL, "false", "excess replicas are always retired"},
    {"master.mdir", NULL, "", "use -mdir"},
};

struct master_file {
    struct config *config;
    enum command_id cmd;
    const char *path;
    char unknown[512];
};

static void take_setting(struct config *c, enum command_id cmd, const struct master_setting *s, const char *value,
                         const char *where)
{
    if (s->option != NULL)
        (void)option_set(c, cmd, s->option, value, where);
    else if (s->neutral != NULL && value[0] != '\0' && strcasecmp(value, s->neutral) != 0 && !c->again)
        config_error(NULL, where, "%s is ignored: %s", s->name, s->instead);
}

/* Of a remote tier's settings, only `enabled` deserves a warning. */
static bool is_inactive(const char *name, const char *value)
{
    return strncasecmp(name, "storage.backend.", strlen("storage.backend.")) == 0 &&
           (strcasecmp(strrchr(name, '.'), ".enabled") != 0 || strcasecmp(value, "false") == 0);
}

/* SeaweedFS merges its files, so these have the same effect in master.toml as in security.toml. */
static bool is_security_setting(const char *name)
{
    static const char *const sections[] = {"guard.", "jwt.", "grpc.", "https.", "tls.", "access.", "cors."};

    for (size_t i = 0; i < ARRAY_LEN(sections); i++)
        if (strncasecmp(name, sections[i], strlen(sections[i])) == 0)
            return true;
    return false;
}

static const char *on_master_entry(void *arg, const char *name, const char *value, unsigned line)
{
    struct master_file *f = arg;
    char where[PATH_MAX];

    if (value == NULL || is_inactive(name, value) || is_security_setting(name))
        return NULL;
    for (const struct master_setting *s = master_settings; s < master_settings + ARRAY_LEN(master_settings); s++) {
        if (strcasecmp(name, s->name) == 0) {
            take_setting(f->config, f->cmd, s, value, settings_file_place(f->path, line, where));
            return NULL;
        }
    }
    list_add(f->unknown, sizeof f->unknown, "", name);
    return NULL;
}

/* NULL: there is none.  Valid until the next call. */
static const char *find_master_file(const struct config *c, bool report)
{
    static struct settings_files found;
    const char *path = NULL;

    settings_file_find("master", ini_find(c->common.conf_file), false, &found);
    for (size_t i = 0; i < found.count; i++) {
        if (path == NULL && found.list[i].supported)
            path = found.list[i].path;
        else if (report)
            config_error(NULL, found.list[i].path, "is not read: %s",
                         path != NULL ? "another file takes precedence" : "unsupported format");
    }
    return path;
}

/* Earlier releases did not read this file, so an error in it does not prevent startup. */
static void read_master_file(struct config *c, enum command_id cmd)
{
    struct master_file f = {.config = c, .cmd = cmd, .path = find_master_file(c, !c->again)};
    char error[SETTINGS_ERROR_MAX];

    if (f.path != NULL && settings_file_read(f.path, on_master_entry, &f, error) != 0)
        config_error(NULL, NULL, "%s; the rest of this file is ignored", error);
    if (f.unknown[0] != '\0' && !c->again)
        config_error(NULL, f.path, "these settings are ignored: %s", f.unknown);
}

struct security_reading {
    struct security_settings *settings;
    const char *path; /* NULL once the settings know it */
    int rc;
};

static const char *on_security_entry(void *arg, const char *name, const char *value, unsigned line)
{
    struct security_reading *r = arg;

    if (value == NULL || !is_security_setting(name) || r->rc != 0)
        return NULL;
    if (r->path != NULL)
        security_settings_begin(r->settings, r->path);
    r->path = NULL;
    r->rc = security_settings_set(r->settings, name, value, line);
    return NULL;
}

int master_file_read_security(const struct config *c, struct security_settings *s)
{
    struct security_reading r = {s, c->cmd == CMD_MASTER || c->cmd == CMD_SERVER ? find_master_file(c, false) : NULL, 0};
    char error[SETTINGS_ERROR_MAX];

    if (r.path != NULL)
        (void)settings_file_read(r.path, on_security_entry, &r, error); /* read_master_file() has reported it */
    return r.rc;
}

int seaweedfs_settings_read(struct config *c, enum command_id cmd)
{
    if (cmd == CMD_SERVER || cmd == CMD_MASTER) {
        read_master_file(c, cmd);
        for (const struct master_setting *s = master_settings; s < master_settings + ARRAY_LEN(master_settings); s++) {
            char variable[OPTION_NAME_MAX + 1];
            const char *value = weed_getenv(s->name, variable);

            if (value != NULL && value[0] != '\0')
                take_setting(c, cmd, s, value, variable);
        }
    }
    return read_variables(c, cmd);
}
