/* Reads the configuration of the local daemons to learn which cluster this node belongs to. */
#include "conf/find_masters.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "conf/config.h"
#include "conf/config_error.h"
#include "conf/environment.h"
#include "conf/host_options.h"
#include "conf/ini.h"
#include "net/client/master_lists.h"

#define VARIABLE "DFS_MASTER"

/* Returns the command's -master, which `dfs benchmark` calls -server, or NULL. */
static const struct option *masters_option(enum command_id cmd)
{
    for (const struct option *o = option_table; !command_is_daemon(cmd) && o < option_table + option_count; o++)
        if (option_applies(o, cmd) && (strcmp(o->name, "master") == 0 || strcmp(o->name, "server") == 0))
            return o;
    return NULL;
}

static bool is_set(const struct config *node, const char *name, option_scope scope)
{
    return config_origin(node, name, scope)->value != NULL;
}

static const char *masters_of_gateway(const struct config *node, enum command_id gateway)
{
    return is_set(node, "master", command_scope(gateway)) ? config_gateway(node, gateway)->masters : NULL;
}

/* Returns NULL if the node's configuration says nothing about its masters.  The commands of a gateway prefer its masters. */
static const char *masters_of_node(struct config *node, enum command_id cmd)
{
    const char *of_nbd = masters_of_gateway(node, CMD_NBD), *of_s3 = masters_of_gateway(node, CMD_S3);
    const char *of_fs = masters_of_gateway(node, CMD_FS), *of_any = of_nbd != NULL ? of_nbd : of_s3 != NULL ? of_s3 : of_fs;
    bool has_master = is_set(node, "peers", IN(MASTER)) || is_set(node, "port", IN(MASTER));

    if (of_nbd != NULL && (command_scope(cmd) & IN_DISKS) != 0)
        return of_nbd;
    if (of_s3 != NULL && (command_scope(cmd) & IN_S3_TOOLS) != 0)
        return of_s3;
    if (of_fs != NULL && (command_scope(cmd) & IN_FS_TOOLS) != 0)
        return of_fs;
    if (is_set(node, "master", IN(VOLUME)))
        return node->volume.masters;
    if (!has_master && of_any != NULL)
        return of_any;
    if (!has_master && !is_set(node, "ip", IN_DAEMONS) && !is_set(node, "ip.bind", IN_DAEMONS))
        return NULL;
    return config_list_masters(node) == 0 ? node->volume.masters : NULL;
}

/* A mistake in another line is reported, but must not send the command to a different cluster. */
static int take_from_node(struct config *c, enum command_id cmd, const char *path, const char **out)
{
    struct config node;
    const char *masters;

    if (config_init(&node) != 0)
        return -1;
    node.again = true; /* its directories are not looked at */
    if (path != NULL)
        (void)ini_read(&node, CMD_SERVER, path);
    (void)environment_read(&node, CMD_SERVER);
    masters = host_options_split(&node, CMD_SERVER) == 0 ? masters_of_node(&node, cmd) : NULL;
    *out = masters != NULL ? config_keep(c, masters, strlen(masters)) : NULL;
    if (c->common.data_center[0] == '\0') /* a command that uses the node's cluster is in the node's site */
        c->common.data_center = config_keep(c, node.common.data_center, strlen(node.common.data_center));
    config_release(&node);
    return (masters == NULL || *out != NULL) && c->common.data_center != NULL ? 0 : config_error(NULL, NULL, "out of memory");
}

int find_masters(struct config *c, enum command_id cmd)
{
    const struct option *o = masters_option(cmd);
    const char *masters = getenv(VARIABLE), *path = ini_find(""), *why;

    if (o == NULL || c->given[o - option_table].value != NULL)
        return 0;
    if (masters != NULL && masters[0] != '\0') {
        masters = config_keep_addresses(c, masters, (uint16_t)o->scale);
        if (masters == NULL)
            return config_error(NULL, NULL, "out of memory");
        if ((why = o->check(masters)) != NULL)
            return config_error(command_table[cmd].name, VARIABLE, "'%.200s' %s", masters, why);
        master_list_set_origin(masters, VARIABLE);
    } else if (access(path != NULL ? path : INI_OF_SERVICE, R_OK) != 0 && errno == EACCES) {
        c->tool.unreadable_conf = path != NULL ? path : INI_OF_SERVICE;
        return 0;
    } else if (take_from_node(c, cmd, path, &masters) != 0) {
        return -1;
    } else if (masters != NULL) {
        master_list_set_origin(masters, path != NULL ? path : "the environment");
    }
    if (masters != NULL)
        set_default_masters(c, masters);
    return 0;
}

/* Not through the option, because the masters that a benchmark run has saved take precedence over these. */
void set_default_masters(struct config *c, const char *masters)
{
    c->tool.server = c->files.masters = c->bench.server = c->mode.masters = masters;
}

bool are_masters_given(const struct config *c, enum command_id cmd)
{
    const char *variable = getenv(VARIABLE);

    return c->given[masters_option(cmd) - option_table].value != NULL || (variable != NULL && variable[0] != '\0');
}

const char *masters_of_command(const struct config *c, enum command_id cmd)
{
    const struct option *o = masters_option(cmd);

    if (o == NULL)
        return NULL;
    return c->given[o - option_table].value != NULL ? *(const char *const *)((const char *)c + o->offset) : c->tool.server;
}
