#include "conf/environment.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "conf/config.h"
#include "conf/config_error.h"
#include "conf/provision/fs_declarations.h"
#include "conf/provision/s3_declarations.h"
#include "conf/security/security_settings.h"
#include "conf/settings_file.h"
#include "needle/check.h"

#define PREFIX "DFS_"
#define MASTERS PREFIX "MASTER"
#define MASTER_SWITCH PREFIX "SERVER_MASTER"

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static struct variable_name variable_of(const struct option *o)
{
    char name[OPTION_NAME_MAX + 1];

    if (o->offset == offsetof(struct config, common.run_master))
        return (struct variable_name){MASTER_SWITCH};
    option_spelling(o, CMD_SERVER, name, sizeof name);
    return settings_variable_name(PREFIX, name);
}

/* For a service named dfs-s3, Kubernetes sets DFS_S3_PORT=tcp://10.0.0.1:8333, DFS_S3_PORT_8333_TCP_ADDR, DFS_S3_SERVICE_HOST and
 * more in every pod of the namespace. */
static bool describes_a_service(const char *name, const char *value)
{
    return starts_with(value, "tcp://") || starts_with(value, "udp://") || strstr(name, "_SERVICE_HOST") != NULL ||
           strstr(name, "_SERVICE_PORT") != NULL || strstr(name, "_TCP_") != NULL || strstr(name, "_UDP_") != NULL;
}

/* NULL if it is unset or empty, or was not meant for dfs. */
static const char *value_of(const char *variable)
{
    const char *value = getenv(variable);

    return value != NULL && value[0] != '\0' && !describes_a_service(variable, value) ? value : NULL;
}

/* ---- unknown variables ---- */

struct suggestion {
    const char *unknown;
    struct variable_name name;
    unsigned distance;
    bool is_known;
};

/* short_name: the variable without the daemon's name, which is easily left out. */
static void consider(struct suggestion *s, struct variable_name name, struct variable_name short_name)
{
    unsigned distance = (unsigned)min_u64(name_distance(s->unknown, name.text), name_distance(s->unknown, short_name.text));

    s->is_known |= strcmp(s->unknown, name.text) == 0;
    if (distance < s->distance) {
        s->distance = distance;
        s->name = name;
    }
}

static void report_if_unknown(const char *variable)
{
    struct suggestion s = {.unknown = variable, .distance = UINT_MAX, .is_known = strcmp(variable, MASTERS) == 0};
    const char *setting;

    for (const struct option *o = option_table; o < option_table + option_count; o++)
        if (option_is_shown(o, CMD_SERVER))
            consider(&s, variable_of(o), settings_variable_name(PREFIX, o->name));
    for (size_t i = 0; (setting = security_setting_name(i)) != NULL; i++)
        consider(&s, settings_variable_name(PREFIX, setting), settings_variable_name(PREFIX, setting));
    consider(&s, (struct variable_name){KEY_PATH_VARIABLE}, (struct variable_name){KEY_PATH_VARIABLE});
    consider(&s, (struct variable_name){S3_PROVISION_TEXT}, (struct variable_name){S3_PROVISION_TEXT});
    consider(&s, (struct variable_name){FS_PROVISION_TEXT}, (struct variable_name){FS_PROVISION_TEXT});
    if (s.is_known)
        return;
    if (s.distance <= 1 + strlen(variable) / 5)
        config_error(NULL, NULL, "the unknown variable %s is ignored; did you mean %s?", variable, s.name.text);
    else
        config_error(NULL, NULL, "the unknown variable %s is ignored; `man dfs.ini` describes the names", variable);
}

static void report_unknown_variables(void)
{
    for (char **entry = environ; *entry != NULL; entry++) {
        int n = (int)strcspn(*entry, "=");
        struct variable_name name;

        snprintf(name.text, sizeof name.text, "%.*s", n, *entry);
        bool is_for_tests = starts_with(name.text, PREFIX "TEST_") || starts_with(name.text, PREFIX "RELEASE");
        if (starts_with(name.text, PREFIX) && !is_for_tests && value_of(name.text) != NULL)
            report_if_unknown(name.text);
    }
}

/* ---- setting options ---- */

/* Values are as strict as under [common] in dfs.ini, and a value that is overridden is not looked at. */
static int set_default(struct config *c, enum command_id cmd, const struct option *o, const char *variable)
{
    struct option_origin *given = &c->given[o - option_table];
    const char *value = value_of(variable);
    char name[OPTION_NAME_MAX + 1];

    if (value == NULL)
        return 0;
    if (given->value != NULL) {
        if (given->overridden == NULL)
            given->overridden = config_keep(c, variable, strlen(variable));
        return 0;
    }
    option_spelling(o, CMD_SERVER, name, sizeof name);
    return option_set_in_section(c, cmd, CMD_SERVER, name, value, variable);
}

/* A systemd unit may use this variable for arguments that it passes on the command line. */
const char *environment_options_file(enum command_id cmd)
{
    const char *path = value_of(PREFIX "OPTIONS");

    return command_is_daemon(cmd) && path != NULL && access(path, F_OK) == 0 ? path : "";
}

static bool is_read_by(const struct config *c, enum command_id cmd, const struct option *o)
{
    if (!option_is_shown(o, CMD_SERVER))
        return false;
    if (!command_is_daemon(cmd))
        return option_applies(o, cmd) &&
               (cmd == CMD_PROBE || strcmp(o->name, "dataCenter") == 0 || strcmp(o->name, "security") == 0 ||
                strcmp(o->name, "strictSecurity") == 0);
    if (strcmp(o->name, "options") == 0)
        return environment_options_file(cmd)[0] != '\0';
    if (cmd == CMD_S3 && o->offset == offsetof(struct config, common.ip_bind)) /* as it takes the ip.bind of [common] */
        return c->common.ip_bind[0] == '\0';
    return option_applies(o, cmd);
}

/* A `dfs server` with a master is a cluster of its own, even in a shell whose tools are pointed at another one. */
static int read_masters(struct config *c, enum command_id cmd)
{
    const char *value = value_of(MASTERS);
    option_scope reader = cmd == CMD_SERVER ? IN(VOLUME) : command_scope(cmd);

    if (value == NULL || cmd == CMD_MASTER)
        return 0;
    if (cmd == CMD_SERVER && c->common.run_master && (strcasecmp(value, "false") == 0 || strcmp(value, "0") == 0))
        return config_error(NULL, MASTERS, "must list the addresses of the masters; to run no master, set " MASTER_SWITCH "=false");
    if (cmd == CMD_SERVER && (c->common.run_master || c->master.peers[0] != '\0'))
        return 0;
    return set_default(c, cmd, &option_table[config_origin(c, "master", reader) - c->given], MASTERS);
}

int environment_read(struct config *c, enum command_id cmd)
{
    int rc = 0;

    for (const struct option *o = option_table; o < option_table + option_count; o++)
        if (is_read_by(c, cmd, o))
            rc |= set_default(c, cmd, o, variable_of(o).text);
    if (!command_is_daemon(cmd))
        return rc;
    if (!c->again)
        report_unknown_variables();
    if (!c->again && value_of(PREFIX "OPTIONS") != NULL && environment_options_file(cmd)[0] == '\0')
        config_error(NULL, PREFIX "OPTIONS", "is ignored: it does not name a file");
    return rc | read_masters(c, cmd);
}
