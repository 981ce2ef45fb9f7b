/* Splits HOST:PORT and URLs in the options that name a host.  Such a port is at most a default, so it conflicts with nothing. */
#include "conf/host_options.h"

#include <stdio.h>
#include <string.h>

#include "conf/config_error.h"
#include "needle/check.h"
#include "net/address_forms.h"

static const struct host_option {
    const char *name;
    const char *port_name;
    bool sets_port; /* false where the port option has a further effect, or is one of several */
} host_options[] = {
    {"ip", "port", true},
    {"ip.bind", "port", true},
    {"ip.bind.cluster", "port.grpc", false},
    {"ip.admin", "port.admin", false},
    {"metricsIp", "metricsPort", false},
};

static const struct host_option *find_host_option(const struct option *o)
{
    for (const struct host_option *h = host_options; h < host_options + ARRAY_LEN(host_options); h++)
        if (o->type == OPTION_TEXT && strcmp(o->name, h->name) == 0)
            return h;
    return NULL;
}

/* `dfs server` has a port of that name for each daemon.  Returns the one that has this value, or else the first, or
 * NULL. */
static const struct option *find_port_option(const struct config *c, option_scope daemons, const char *name, const char *value)
{
    const struct option *first = NULL;

    for (const struct option *o = option_table; o < option_table + option_count; o++) {
        if ((o->scope & daemons) == 0 || o->type == OPTION_IGNORED || strcmp(o->name, name) != 0)
            continue;
        if (strcmp(option_value(c, o), value) == 0)
            return o;
        if (first == NULL)
            first = o;
    }
    return first;
}

static int take_port(struct config *c, enum command_id cmd, const struct option *host, uint16_t port)
{
    const struct host_option *h = find_host_option(host);
    option_scope daemons = host->scope & command_scope(cmd);
    char value[sizeof "65535"], host_name[OPTION_NAME_MAX + 1], port_name[OPTION_NAME_MAX + 1] = "port.peer";

    if (cmd == CMD_SERVER && !c->common.run_master)
        daemons &= ~IN(MASTER);
    snprintf(value, sizeof value, "%u", port);
    const struct option *o = find_port_option(c, daemons, h->port_name, value);

    option_spelling(host, cmd, host_name, sizeof host_name);
    if (o != NULL)
        option_spelling(o, cmd, port_name, sizeof port_name);
    if (o != NULL && h->sets_port && c->given[o - option_table].value == NULL)
        return option_set_in_section(c, cmd, cmd, port_name, value, host_name);
    if (o != NULL && strcmp(option_value(c, o), value) == 0)
        return 0;
    if (!c->again)
        config_error(NULL, c->given[host - option_table].where, "note: the port %u in -%s is ignored: -%s sets that port", port,
                     host_name, port_name);
    return 0;
}

/* A template for both IP versions puts brackets around any host. */
static struct bytes without_brackets(struct bytes text)
{
    bool has_brackets = text.n > 2 && text.p[0] == '[' && text.p[text.n - 1] == ']';

    return has_brackets ? bytes_of(text.p + 1, text.n - 2) : text;
}

static int split(struct config *c, enum command_id cmd, const struct option *o)
{
    const char **value = (const char **)((char *)c + o->offset);
    struct bytes text = without_brackets(bytes_str(*value));
    char host[ADDR_HOST_MAX + 1];
    uint16_t port = 0;

    if (address_split(text, host, &port))
        text = bytes_str(host);
    else if (option_applies(o, cmd) && strpbrk(*value, " /") != NULL)
        return config_error(NULL, c->given[o - option_table].where, "'%s' is not a host, host:port or URL", *value);
    *value = config_keep(c, text.p, text.n);
    if (*value == NULL)
        return config_error(NULL, NULL, "out of memory");
    return port != 0 && option_applies(o, cmd) ? take_port(c, cmd, o, port) : 0;
}

int host_options_split(struct config *c, enum command_id cmd)
{
    int rc = 0;

    for (const struct option *o = option_table; o < option_table + option_count; o++) {
        bool is_of_other_tool = (o->scope & IN(INIT)) != 0 && !option_applies(o, cmd); /* tools share their fields */

        if (find_host_option(o) != NULL && !is_of_other_tool)
            rc |= split(c, cmd, o);
    }
    return rc;
}
