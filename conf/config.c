/* Checks that need more than one row of the option table: lists, ports that depend on each other, options that both daemons
 * share. */
#include "conf/config.h"

#include <ctype.h>
#include <limits.h>
#include <pwd.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "conf/option.h"
#include "needle/check.h"
#include "net/addr.h"

const char *config_keep(struct config *c, const char *text, size_t n)
{
    char *copy;

    if (c->owned_count == c->owned_cap) {
        uint32_t cap = c->owned_cap == 0 ? 64 : c->owned_cap * 2;
        char **grown = realloc(c->owned, cap * sizeof *grown);

        if (grown == NULL)
            return NULL;
        c->owned = grown;
        c->owned_cap = cap;
    }
    copy = strndup(text, n);
    if (copy != NULL)
        c->owned[c->owned_count++] = copy;
    return copy;
}

const char *config_keep_secret(struct config *c, const char *text)
{
    size_t n = strlen(text) + 1;

    if (text[0] == '\0')
        return "";
    sodium_free(c->secret);
    c->secret = sodium_init() != -1 ? sodium_malloc(n) : NULL;
    return c->secret != NULL ? memcpy(c->secret, text, n) : NULL;
}

void config_release(struct config *c)
{
    for (uint32_t i = 0; i < c->owned_count; i++)
        free(c->owned[i]);
    free(c->owned);
    free(c->given);
    sodium_free(c->secret);
    memset(c, 0, sizeof *c);
}

/* Whether the user set the option of that name whose row has all the bits of `scope`. */
static bool config_given(const struct config *c, const char *name, unsigned scope)
{
    for (size_t i = 0; i < option_count; i++)
        if (c->given != NULL && c->given[i] && (option_table[i].scope & scope) == scope &&
            strcmp(option_table[i].name, name) == 0)
            return true;
    return false;
}

static int refuse(const char *fmt, ...) __attribute__((format(printf, 1, 2)));
static int refuse(const char *fmt, ...)
{
    va_list ap;

    fputs("dfs: ", stderr);
    va_start(ap, fmt);
    vfprintf(stderr, fmt, ap);
    va_end(ap);
    fputc('\n', stderr);
    return -1;
}

/* What stands in front of a daemon's option in this command. */
static const char *prefix_of(int cmd, const char *in_server)
{
    return cmd == CMD_SERVER ? in_server : "";
}

/* "1" or "40%" percent, "5GiB", "100MB", "1k" bytes (powers of 1024 whatever the spelling, as SeaweedFS counts). */
static int parse_min_free(const char *text, struct min_free *out)
{
    static const char units[] = "KMGTP";
    char *end;
    double v = strtod(text, &end);

    if (end == text || !(v >= 0) || !isdigit((unsigned char)text[0]))
        return -1;
    if (*end == '\0' || strcmp(end, "%") == 0) {
        *out = (struct min_free){.percent = v};
        return v <= 100 ? 0 : -1;
    }
    for (int i = 0; units[i] != '\0'; i++) {
        if (toupper((unsigned char)*end) != units[i])
            continue;
        if (end[1] != '\0' && strcasecmp(end + 1, "b") != 0 && strcasecmp(end + 1, "ib") != 0)
            return -1;
        v *= (double)(1ull << (10 * (i + 1)));
        *out = (struct min_free){.bytes = v < 9e18 ? (uint64_t)v : 0};
        return out->bytes != 0 ? 0 : -1;
    }
    return -1;
}

/* The folder that n bytes of text name: without blanks at the end, and with "~" replaced by the user's own folder, which no shell
 * has done in "-dir=~/data" or in a file.  A folder that exists under the text as it stands is taken: it was made by that name. */
static const char *keep_folder(struct config *c, const char *text, size_t n)
{
    const char *given = config_keep(c, text, n), *home = "";
    const struct passwd *user;
    char path[PATH_MAX];

    if (given == NULL || access(given, F_OK) == 0)
        return given;
    while (n > 1 && text[n - 1] == ' ')
        n--;
    if (text[0] == '~' && (n == 1 || text[1] == '/') && (user = getpwuid(geteuid())) != NULL) {
        home = user->pw_dir;
        text++;
        n--;
    }
    if ((size_t)snprintf(path, sizeof path, "%s%.*s", home, (int)n, text) >= sizeof path)
        return given;
    return config_keep(c, path, strlen(path));
}

static const char *keep_word(struct config *c, const char *text, size_t n)
{
    while (n > 1 && text[n - 1] == ' ')
        n--;
    return config_keep(c, text, n);
}

/* Splits a comma list into at most cap texts, which keep() keeps; -1 when there are more, or an empty one. */
static int split_list(struct config *c, const char *list, const char *(*keep)(struct config *c, const char *text, size_t n),
                      const char **out, size_t cap)
{
    int n = 0;

    for (const char *p = list;;) {
        const char *end = strchrnul(p, ',');

        while (*p == ' ')
            p++;
        if (end == p || (size_t)n == cap)
            return -1;
        out[n] = keep(c, p, (size_t)(end - p));
        if (out[n++] == NULL)
            return -1;
        if (*end == '\0')
            return n;
        p = end + 1;
    }
}

static int finish_folders(struct config *c, int cmd)
{
    const char *prefix = prefix_of(cmd, "volume.");
    const char *max[STORE_LOCATIONS_MAX], *keep[STORE_LOCATIONS_MAX];
    int dirs = split_list(c, c->common.dir, keep_folder, c->volume.dirs, STORE_LOCATIONS_MAX);
    int maxes = split_list(c, c->common.max, keep_word, max, STORE_LOCATIONS_MAX);
    int keeps = split_list(c, c->common.min_free, keep_word, keep, STORE_LOCATIONS_MAX);

    if (dirs < 0)
        return refuse("value '%s' of option '-dir' has an empty name in it, or more than %d", c->common.dir,
                      STORE_LOCATIONS_MAX);
    if (maxes < 0 || (maxes != 1 && maxes != dirs))
        return refuse("value '%s' of option '-%smax' must be one number, or one for each folder of -dir (%d)",
                      c->common.max, prefix, dirs);
    if (keeps < 0 || (keeps != 1 && keeps != dirs))
        return refuse("value '%s' of option '-%sminFreeSpace' must be one, or one for each folder of -dir (%d)",
                      c->common.min_free, prefix, dirs);
    for (int i = 0; i < dirs; i++) {
        const char *text = max[maxes == 1 ? 0 : i];
        char *end;
        unsigned long v = strtoul(text, &end, 10);

        if (!isdigit((unsigned char)text[0]) || *end != '\0' || v > 10000000)
            return refuse("value '%s' of option '-%smax' is no number of volumes", text, prefix);
        c->volume.max_volumes[i] = (uint32_t)v;
        text = keep[keeps == 1 ? 0 : i];
        if (parse_min_free(text, &c->volume.min_free[i]) != 0)
            return refuse("value '%s' of option '-%sminFreeSpace' is neither a percentage nor a size such as 5GiB", text, prefix);
    }
    c->volume.dir_count = (uint32_t)dirs;
    return 0;
}

static int finish_volume(struct config *c, int cmd)
{
    static const uint32_t leveldb_cache[] = {0, 2u << 20, 4u << 20, 8u << 20};
    const char *prefix = prefix_of(cmd, "volume.");
    struct volume_options *v = &c->volume;

    v->ip = c->common.ip;
    v->ip_bind = c->common.ip_bind;
    v->ip_bind_cluster = c->common.ip_bind_cluster;
    v->data_center = c->common.data_center;
    v->rack = c->common.rack;
    v->white_list = c->common.white_list;
    v->idle_timeout_s = c->common.idle_timeout_s;
    v->pulse_s = c->common.pulse_s;
    v->max_connections = c->common.max_connections;
    v->pre_stop_s = c->common.stop_timeout_s;
    /* In `dfs server` the master has that port. */
    v->metrics_port = cmd == CMD_VOLUME || !c->common.run_master ? (uint16_t)c->common.metrics_port : 0;
    v->metrics_ip = c->common.metrics_ip;
    v->index_kind = c->common.index == 0 ? NEEDLE_MAP_MEMORY : NEEDLE_MAP_LEVELDB;
    v->leveldb_cache_bytes = leveldb_cache[c->common.index];
    v->offset_width = c->common.offset_bytes == 0 ? 4 : 5;
    v->read_check_always = c->common.read_check == 1;
    if (config_given(c, "read.redirect", IN_VOLUME) && !config_given(c, "readMode", IN_VOLUME))
        v->read_mode = c->common.read_redirect ? VOLUME_READ_REDIRECT : VOLUME_READ_LOCAL;
    if (v->port_grpc == 0 && v->port > UINT16_MAX - ADDR_GRPC_PORT_STEP)
        return refuse("volume port %u leaves no room for the gRPC port at plus %d: give -%sport.grpc", v->port,
                      ADDR_GRPC_PORT_STEP, prefix);
    return finish_folders(c, cmd);
}

static int finish_master(struct config *c, int cmd)
{
    struct master_options *m = &c->master;

    m->ip = c->common.ip;
    m->ip_bind = c->common.ip_bind;
    m->ip_bind_cluster = c->common.ip_bind_cluster;
    m->white_list = c->common.white_list;
    m->idle_timeout_s = c->common.idle_timeout_s;
    m->pulse_s = c->common.pulse_s;
    m->max_connections = c->common.max_connections;
    m->metrics_port = c->common.metrics_port;
    m->metrics_ip = c->common.metrics_ip;
    if (m->port_grpc == 0 && m->port > UINT16_MAX - ADDR_GRPC_PORT_STEP)
        return refuse("master port %u leaves no room for the gRPC port at plus %d: give -%sport.grpc", m->port,
                      ADDR_GRPC_PORT_STEP, prefix_of(cmd, "master."));
    if (m->dir[0] != '\0')
        m->dir = keep_folder(c, m->dir, strlen(m->dir));
    else if (cmd == CMD_MASTER)
        m->dir = "./data";
    if (m->dir == NULL)
        return refuse("out of memory");
    return (cmd == CMD_SERVER && !c->common.run_master) || master_peers_check(m) == 0 ? 0 : -1;
}

/* A master whose gRPC port cannot be guessed is left to the others to name. */
static int list_peer(struct bytes entry, void *arg)
{
    struct addr a;
    bool has_others = ftell(arg) > 0, lacks_port = addr_parse(entry, &a) == 0 && a.grpc_port == 0;

    if (!bytes_eq(entry, BYTES_LIT("none")) && !(lacks_port && has_others))
        fprintf(arg, ",%.*s", (int)entry.n, entry.p);
    return 0;
}

/* The volume server of `dfs server` talks to the master beside it over the advertised address, as if apart, and to its peers. */
static int list_masters(struct config *c)
{
    const struct master_options *m = &c->master;
    char own[ADDR_TEXT_MAX], *text = NULL;
    size_t n = 0;
    FILE *list = open_memstream(&text, &n);

    if (list == NULL)
        return refuse("out of memory");
    addr_join(bytes_str(c->common.ip), m->port, own);
    if (c->common.run_master)
        fprintf(list, ",%s.%u", own, m->port_grpc != 0 ? m->port_grpc : m->port + ADDR_GRPC_PORT_STEP);
    addr_list_each(bytes_str(m->peers), list_peer, list);
    if (fclose(list) != 0)
        c->volume.masters = NULL;
    else if (n > 0)
        c->volume.masters = config_keep(c, text + 1, n - 1);
    free(text);
    return c->volume.masters != NULL ? 0 : refuse("out of memory");
}

static int finish_server(struct config *c)
{
    if (!c->common.run_master && !c->common.run_volume)
        return refuse("-master=false and -volume=false leave nothing to run");
    if (c->master.dir[0] == '\0')
        c->master.dir = c->volume.dirs[0];
    return config_given(c, "master", IN_VOLUME) ? 0 : list_masters(c);
}

/* An IPv6 address may be written as it is in a list of masters.  False without memory. */
static bool drop_brackets(struct config *c, const char **host)
{
    size_t n = strlen(*host);

    if (n > 2 && (*host)[0] == '[' && (*host)[n - 1] == ']')
        *host = config_keep(c, *host + 1, n - 2);
    return *host != NULL;
}

int config_finish(struct config *c, int cmd)
{
    int rc = 0;

    if (c->common.ip[0] == '\0')
        c->common.ip = "127.0.0.1";
    if (!drop_brackets(c, &c->common.ip) || !drop_brackets(c, &c->common.ip_bind) || !drop_brackets(c, &c->common.metrics_ip))
        return refuse("out of memory");
    if (cmd == CMD_VOLUME || cmd == CMD_SERVER)
        rc = finish_volume(c, cmd);
    if (rc == 0 && (cmd == CMD_MASTER || cmd == CMD_SERVER))
        rc = finish_master(c, cmd);
    if (rc == 0 && cmd == CMD_SERVER)
        rc = finish_server(c);
    return rc;
}
