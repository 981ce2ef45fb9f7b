/* Checks that need more than one row of the option table: lists, ports that depend on each other, options that both daemons
 * share. */
#include "conf/config.h"

#include <ctype.h>
#include <limits.h>
#include <pwd.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "conf/config_error.h"
#include "conf/option.h"
#include "conf/own_address.h"
#include "conf/provision/fs_declarations.h"
#include "conf/provision/s3_declarations.h"
#include "conf/s3_environment.h"
#include "gateway/s3/base/bucket_switches.h"
#include "needle/check.h"
#include "net/addr.h"
#include "net/address_forms.h"
#include "net/auth/whitelist.h"
#include "net/text/ascii.h"

#define JOURNAL_DIR_VOLUMES      128u /* vacuum keeps them small, so their number does not follow from the free space */
#define JOURNAL_DIR_FREE_PERCENT 20

void config_release(struct config *c)
{
    for (uint32_t i = 0; i < c->owned_count; i++)
        free(c->owned[i]);
    free(c->owned);
    free(c->given);
    sodium_free(c->secret);
    s3_declarations_release(&c->s3.declared);
    fs_declarations_release(&c->fs.declared);
    memset(c, 0, sizeof *c);
}

int config_init(struct config *c)
{
    memset(c, 0, sizeof *c);
    master_options_init(&c->master);
    volume_options_init(&c->volume);
    benchmark_options_init(&c->bench);
    mode_options_init(&c->mode);
    plot_options_init(&c->plot);
    c->compare.max_loss_percent = 100;
    tool_options_init(&c->tool);
    c->given = calloc(option_count, sizeof *c->given);
    return c->given != NULL ? option_defaults(c) : -1;
}

struct option_origin *config_origin(const struct config *c, const char *name, option_scope scope)
{
    size_t i = 0;

    while (i < option_count && ((option_table[i].scope & scope) != scope || strcmp(option_table[i].name, name) != 0))
        i++;
    CHECK(i < option_count);
    return &c->given[i];
}

static bool config_given(const struct config *c, const char *name, option_scope scope)
{
    return config_origin(c, name, scope)->value != NULL;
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

    if (strcmp(text, "auto") == 0) {
        *out = MIN_FREE_AUTO;
        return 0;
    }
    if (end == text || !(v >= 0) || (!isdigit((unsigned char)text[0]) && text[0] != '.'))
        return -1;
    end += strspn(end, " ");
    if (*end == '\0' || strcmp(end, "%") == 0) {
        *out = (struct min_free){.percent = v};
        return v <= 100 ? 0 : -1;
    }
    for (int i = 0; units[i] != '\0'; i++) {
        if (toupper((unsigned char)*end) != units[i])
            continue;
        if (end[1] != '\0' && strcasecmp(end + 1, "b") != 0 && strcasecmp(end + 1, "i") != 0 && strcasecmp(end + 1, "ib") != 0)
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

    bool may_change = n > 0 && (text[0] == '~' || text[n - 1] == ' '); /* no other path is touched, because its disk may hang */
    if (given == NULL || c->again || !may_change || access(given, F_OK) == 0)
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

/* With two folders "2,5" is a good list, and what many people write for two and a half.  So is "1,000" for a thousand. */
static void note_comma(const char *where, const char *name, const char *list, int count, bool thousands)
{
    size_t before = strspn(list, "0123456789"), behind = list[before] == ',' ? strspn(list + before + 1, "0123456789") : 0;

    if (where != NULL && count == 2 && before > 0 && (thousands ? before < 3 && behind == 3 : behind > 0))
        config_error(NULL, where,
                     "note: %s '%s' is read as two values, one per directory; if that is intended, put a space after the comma",
                     name, list);
}

static int finish_max(struct config *c, const char *prefix, int dirs)
{
    const char *where = config_origin(c, "max", IN(VOLUME))->where, *words[STORE_LOCATIONS_MAX];
    int n = split_list(c, c->common.max, keep_word, words, STORE_LOCATIONS_MAX);

    if (n != 1 && n != dirs)
        return config_error(NULL, where, "value '%s' of option '-%smax' must be one number, or one for each directory of -dir (%d)",
                            c->common.max, prefix, dirs);
    note_comma(where, "max", c->common.max, n, true);
    for (int i = 0; i < dirs; i++) {
        const char *text = words[n == 1 ? 0 : i];
        char *end;
        unsigned long v = strtoul(text, &end, 10);

        if (!isdigit((unsigned char)text[0]) || *end != '\0' || v > 10000000)
            return config_error(NULL, where, "value '%s' of option '-%smax' is not a number of volumes", text, prefix);
        c->volume.max_volumes[i] = (uint32_t)v;
    }
    return 0;
}

static int finish_min_free(struct config *c, const char *prefix, int dirs)
{
    const char *where = config_origin(c, "minFreeSpace", IN(VOLUME))->where, *words[STORE_LOCATIONS_MAX];
    int n = split_list(c, c->common.min_free, keep_word, words, STORE_LOCATIONS_MAX);

    if (n != 1 && n != dirs)
        return config_error(NULL, where,
                            "value '%s' of option '-%sminFreeSpace' must be one value, or one for each directory of -dir (%d); "
                            "write fractions with a decimal point, not a comma",
                            c->common.min_free, prefix, dirs);
    note_comma(where, "minFreeSpace", c->common.min_free, n, false);
    for (int i = 0; i < dirs; i++)
        if (parse_min_free(words[i % n], &c->volume.min_free[i]) != 0)
            return config_error(NULL, where,
                                "value '%s' of option '-%sminFreeSpace' is neither a percentage nor a size such as 5GiB",
                                words[i % n], prefix);
    return 0;
}

/* An empty entry is hdd. */
static int finish_disk_types(struct config *c, const char *prefix, int dirs)
{
    const char *list = c->common.disk, *entry = list;
    int count = 1;

    for (const char *p = list; *p != '\0'; p++)
        count += *p == ',';
    if (count != 1 && count != dirs)
        return config_error(NULL, config_origin(c, "disk", IN(VOLUME))->where,
                            "option '-%sdisk' names %d disk types for %d directories: give one, or one for each", prefix, count,
                            dirs);
    for (int i = 0; i < dirs; i++) {
        size_t n = strcspn(entry, ",");

        disk_type_name(bytes_trim(bytes_of(entry, n)), c->volume.disk_types[i]);
        entry += entry[n] == ',' ? n + 1 : 0;
    }
    return 0;
}

/* Appends -journalDir to the data directories. */
static int finish_journal_dir(struct config *c, const char *prefix)
{
    const char *where = config_origin(c, "journalDir", IN(VOLUME))->where;
    struct volume_options *v = &c->volume;

    for (uint32_t i = 0; i < v->dir_count; i++)
        if (disk_type_is_journal(v->disk_types[i]))
            return config_error(NULL, config_origin(c, "disk", IN(VOLUME))->where, "disk type '%s' is reserved for -%sjournalDir",
                                v->disk_types[i], prefix);
    if (v->journal_dir[0] == '\0')
        return 0;
    if (strchr(v->journal_dir, ',') != NULL)
        return config_error(NULL, where, "option '-%sjournalDir' takes one directory, not a list", prefix);
    if (v->dir_count == STORE_LOCATIONS_MAX)
        return config_error(NULL, where, "with -%sjournalDir, -dir can have at most %d entries", prefix, STORE_LOCATIONS_MAX - 1);
    v->journal_dir = keep_folder(c, v->journal_dir, strlen(v->journal_dir));
    if (v->journal_dir == NULL)
        return config_error(NULL, NULL, "out of memory");
    for (uint32_t i = 0; i < v->dir_count; i++)
        if (strcmp(v->dirs[i], v->journal_dir) == 0)
            return config_error(NULL, where, "'%s' cannot be both in -dir and -%sjournalDir", v->journal_dir, prefix);
    v->dirs[v->dir_count] = v->journal_dir;
    v->max_volumes[v->dir_count] = JOURNAL_DIR_VOLUMES;
    v->min_free[v->dir_count] = (struct min_free){.percent = JOURNAL_DIR_FREE_PERCENT};
    disk_type_name(BYTES_LIT(DISK_TYPE_JOURNAL_NAME), v->disk_types[v->dir_count]);
    v->dir_count++;
    return 0;
}

static int finish_folders(struct config *c, const char *prefix)
{
    int rc, dirs = split_list(c, c->common.dir, keep_folder, c->volume.dirs, STORE_LOCATIONS_MAX);

    if (dirs < 0)
        return config_error(NULL, config_origin(c, "dir", IN(VOLUME))->where,
                            "value '%s' of option '-dir' has an empty entry, or more than %d entries", c->common.dir,
                            STORE_LOCATIONS_MAX);
    c->volume.dir_count = (uint32_t)dirs;
    c->volume.is_quarantine_set = config_origin(c, "asideHours", IN(VOLUME))->value != NULL;
    rc = finish_disk_types(c, prefix, dirs);
    rc |= finish_max(c, prefix, dirs);
    rc |= finish_min_free(c, prefix, dirs);
    return rc | finish_journal_dir(c, prefix);
}

static int check_grpc_port(const struct config *c, enum command_id daemon, const char *prefix, uint32_t port, uint32_t port_grpc)
{
    if (port_grpc != 0 || port <= UINT16_MAX - ADDR_GRPC_PORT_STEP)
        return 0;
    return config_error(NULL, config_origin(c, "port", command_scope(daemon))->where,
                        "%s port %u is too high for the default gRPC port, which is %d higher: set -%sport.grpc",
                        command_table[daemon].name, port, ADDR_GRPC_PORT_STEP, prefix);
}

static const char *keep_label(struct config *c, const char *name)
{
    char text[LABEL_MAX + 1];

    label_text(bytes_str(name), text, sizeof text);
    return config_keep(c, text, strlen(text));
}

/* Clients get the server's own address in place of one that they cannot use. */
static void finish_public_url(struct config *c, const char *prefix)
{
    const char *url = c->volume.public_url;
    struct addr a;

    if (url[0] == '\0' || (addr_is_public(bytes_str(url)) && !addr_text_is_any(addr_parse(bytes_str(url), &a) == 0 ? a.host : url)))
        return;
    if (!c->again)
        config_error(NULL, config_origin(c, "publicUrl", IN(VOLUME))->where,
                     "option '-%spublicUrl' is ignored: '%s' is not an address, URL or path that clients can use", prefix, url);
    c->volume.public_url = "";
}

static int finish_volume(struct config *c, int cmd)
{
    static const uint32_t leveldb_cache[] = {0, 2u << 20, 4u << 20, 8u << 20};
    const char *prefix = prefix_of(cmd, "volume.");
    struct volume_options *v = &c->volume;
    int rc = check_grpc_port(c, CMD_VOLUME, prefix, v->port, v->port_grpc);

    v->ip = c->common.ip;
    v->ip_bind = c->common.ip_bind;
    v->ip_bind_cluster = c->common.ip_bind_cluster;
    v->data_center = keep_label(c, c->common.data_center);
    v->rack = keep_label(c, c->common.rack);
    v->id = keep_label(c, v->id);
    if (v->data_center == NULL || v->rack == NULL || v->id == NULL)
        return config_error(NULL, NULL, "out of memory");
    v->idle_timeout_s = c->common.idle_timeout_s;
    v->pulse_s = c->common.pulse_s;
    v->max_connections = c->common.max_connections;
    v->connections_per_ip = c->common.client_connections;
    /* In `dfs server` the master has that port. */
    v->metrics_port = cmd == CMD_VOLUME || !c->common.run_master ? (uint16_t)c->common.metrics_port : 0;
    v->metrics_ip = c->common.metrics_ip;
    v->index_kind = c->common.index == 0 ? NEEDLE_MAP_MEMORY : NEEDLE_MAP_LEVELDB;
    v->leveldb_cache_bytes = leveldb_cache[c->common.index];
    v->offset_width = c->common.offset_bytes == 0 ? 4 : 5;
    v->read_check_always = c->common.read_check == 1;
    if (config_given(c, "read.redirect", IN(VOLUME)) && !config_given(c, "readMode", IN(VOLUME)))
        v->read_mode = c->common.read_redirect ? VOLUME_READ_REDIRECT : VOLUME_READ_LOCAL;
    finish_public_url(c, prefix);
    if (v->dir_idx[0] != '\0' && (v->dir_idx = keep_folder(c, v->dir_idx, strlen(v->dir_idx))) == NULL)
        return config_error(NULL, NULL, "out of memory");
    return rc | finish_folders(c, prefix);
}

/* "3" is short for 003, but most people mean three replicas. */
static void note_short_replication(const struct config *c, enum command_id cmd)
{
    for (const struct option *o = option_table; !c->again && o < option_table + option_count; o++) {
        const char *value = option_value(c, o);
        bool is_replication = strcmp(o->name, "replication") == 0 || strcmp(o->name, "defaultReplication") == 0;
        char name[OPTION_NAME_MAX + 1];

        if (!is_replication || value[0] < '1' || value[0] > '9' || value[1] != '\0')
            continue;
        int digit = value[0] - '0';

        option_spelling(o, cmd, name, sizeof name);
        config_error(NULL, c->given[o - option_table].where, "note: -%s %d means 00%d, which is %d replicas; for %d, write 00%d",
                     name, digit, digit, digit + 1, digit, digit - 1);
    }
}

/* A master on an unusual port would not find itself among peers without one, and would add itself to them. */
static bool has_ambiguous_peer(const struct config *c)
{
    const char *given = config_origin(c, "peers", IN(MASTER))->value;

    if (given == NULL)
        return false;
    char *usual = address_list_complete(given, DEFAULT_MASTER_PORT);
    char *own = address_list_complete(given, (uint16_t)c->master.port);
    bool differs = usual != NULL && own != NULL && strcmp(usual, own) != 0;

    free(usual);
    free(own);
    return differs;
}

static int finish_master(struct config *c, int cmd)
{
    struct master_options *m = &c->master;
    char why[1024];

    m->ip = c->common.ip;
    m->ip_bind = c->common.ip_bind;
    m->ip_bind_cluster = c->common.ip_bind_cluster;
    m->idle_timeout_s = c->common.idle_timeout_s;
    m->pulse_s = c->common.pulse_s;
    m->max_connections = c->common.max_connections;
    m->connections_per_ip = c->common.client_connections;
    m->metrics_port = c->common.metrics_port;
    m->metrics_ip = c->common.metrics_ip;
    m->data_center = keep_label(c, c->common.data_center);
    m->leader_data_center = keep_label(c, m->leader_data_center);
    if (m->data_center == NULL || m->leader_data_center == NULL)
        return config_error(NULL, NULL, "out of memory");
    if (check_grpc_port(c, CMD_MASTER, prefix_of(cmd, "master."), m->port, m->port_grpc) != 0)
        return -1;
    if (m->dir[0] != '\0')
        m->dir = keep_folder(c, m->dir, strlen(m->dir));
    else if (cmd == CMD_MASTER)
        m->dir = c->common.service ? SERVICE_STATE : "./data";
    if (m->dir == NULL)
        return config_error(NULL, NULL, "out of memory");
    if (c->again || (cmd == CMD_SERVER && !c->common.run_master))
        return 0;
    if (has_ambiguous_peer(c))
        snprintf(why, sizeof why, "this master does not use the port %d, so write each of its peers as host:port",
                 DEFAULT_MASTER_PORT);
    else if (master_peers_check(m, why, sizeof why) == 0)
        return 0;
    return config_error(NULL, config_origin(c, "peers", IN(MASTER))->where, "%s", why);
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
        return config_error(NULL, NULL, "out of memory");
    addr_join(bytes_str(c->common.ip), m->port, own);
    bool is_own_unknown = c->again && own_address_follows_peers(c, CMD_SERVER);

    if (c->common.run_master && !is_own_unknown)
        fprintf(list, ",%s.%u", own, m->port_grpc != 0 ? m->port_grpc : m->port + ADDR_GRPC_PORT_STEP);
    addr_list_each(bytes_str(m->peers), list_peer, list);
    if (fclose(list) != 0)
        c->volume.masters = NULL;
    else if (n > 0)
        c->volume.masters = config_keep(c, text + 1, n - 1);
    free(text);
    return c->volume.masters != NULL ? 0 : config_error(NULL, NULL, "out of memory");
}

int config_list_masters(struct config *c)
{
    return own_address_choose(c, CMD_SERVER) != 0 ? -1 : list_masters(c);
}

static int finish_server(struct config *c)
{
    if (!c->common.run_master && !c->common.run_volume)
        return config_error(NULL, NULL, "-master=false and -volume=false leave nothing to run");
    if (c->master.dir[0] == '\0')
        c->master.dir = c->volume.dirs[0];
    if (!config_given(c, "fileSizeLimitMB", IN(MASTER))) /* it is not lowered, because it also bounds all uploads together */
        c->master.file_size_limit_bytes = max_u64(c->master.file_size_limit_bytes, c->volume.file_limit_bytes);
    return config_given(c, "master", IN(VOLUME)) ? 0 : list_masters(c);
}

bool config_names_masters(const struct config *c)
{
    if (c->cmd != CMD_SERVER && c->cmd != CMD_MASTER)
        return config_given(c, "master", command_scope(c->cmd));
    return c->master.peers[0] != '\0' || config_given(c, "master", IN(VOLUME));
}

int config_follow_masters(struct config *c, const char *others, bool runs_master)
{
    struct gateway_options *gateways[] = {&c->nbd.core, &c->s3.core, &c->fs.core};
    char own[ADDR_TEXT_MAX] = "", *list;

    if (runs_master)
        addr_join(bytes_str(c->common.ip), c->master.port, own);
    int n = asprintf(&list, "%s%s%s", others, runs_master ? "," : "", own);

    if (n < 0)
        return config_error(NULL, NULL, "out of memory");
    c->master.peers = config_keep(c, list, (size_t)n);
    free(list);
    c->common.run_master = runs_master;
    if (!runs_master)
        c->volume.metrics_port = (uint16_t)c->common.metrics_port;
    if (c->master.peers == NULL || list_masters(c) != 0)
        return config_error(NULL, NULL, "out of memory");
    for (enum command_id gateway = CMD_NBD; command_is_gateway(gateway); gateway++)
        if (!config_given(c, "master", command_scope(gateway)))
            gateways[gateway - CMD_NBD]->masters = c->volume.masters;
    return 0;
}

const struct gateway_options *config_gateway(const struct config *c, enum command_id gateway)
{
    CHECK(command_is_gateway(gateway));
    return gateway == CMD_NBD ? &c->nbd.core : gateway == CMD_S3 ? &c->s3.core : &c->fs.core;
}

bool config_runs_gateway(const struct config *c, int cmd, enum command_id gateway)
{
    bool is_in_server = gateway == CMD_NBD ? c->common.run_nbd : gateway == CMD_S3 ? c->common.run_s3 : c->common.run_fs;

    return cmd == (int)gateway || (cmd == CMD_SERVER && is_in_server);
}

/* Without a key, whoever connects can read and overwrite every disk. */
static int check_nbd_access(const struct config *c, const char *prefix)
{
    const struct nbd_options *o = &c->nbd;
    struct whitelist list;
    struct addr a;
    int rc;

    whitelist_init(&list);
    rc = whitelist_add(&list, bytes_str(o->white_list), NULL);
    bool has_entries = list.n != 0;
    whitelist_release(&list);
    if (rc != 0 || (!has_entries && o->white_list[0] != '\0'))
        return config_error(NULL, config_origin(c, "whiteList", IN(NBD))->where,
                            "value '%s' of option '-%swhiteList' is not a list of addresses and networks such as "
                            "10.0.0.7,192.168.0.0/16", o->white_list, prefix);
    if (has_entries || o->keys_only || o->tls_dir[0] != '\0' || addr_parse(bytes_str(o->listen), &a) != 0 ||
        addr_text_is_loopback(a.host))
        return 0;
    return config_error(NULL, config_origin(c, "listen", IN(NBD))->where,
                        "anyone who reaches %s could read and overwrite every disk: require keys with -%skeysOnly, list the "
                        "clients in -%swhiteList, or require certificates from `dfs cert` with -%stls",
                        o->listen, prefix, prefix, prefix);
}

/* A list of masters that the user gave may belong to another cluster than the master in this process. */
static int name_own_admin_port(struct config *c, struct gateway_options *o)
{
    const struct master_options *m = &c->master;
    char address[ADDR_TEXT_MAX];

    if (!c->common.run_master || m->port_admin == 0 || config_given(c, "master", IN(VOLUME)))
        return 0;
    const char *host = m->ip_admin[0] != '\0' ? m->ip_admin : m->ip_bind;
    addr_join(bytes_str(addr_text_is_any(host) ? m->ip : host), m->port_admin, address);
    o->admin_name = m->ip;
    o->admin_address = config_keep(c, address, strlen(address));
    return o->admin_address != NULL ? 0 : config_error(NULL, NULL, "out of memory");
}

/* gateway: the command that runs it alone.  service_dir: its directory under systemd. */
static int finish_gateway(struct config *c, int cmd, enum command_id gateway, const char *service_dir, struct gateway_options *o)
{
    const char *name = command_table[gateway].name;
    char path[PATH_MAX];

    o->stop_timeout_s = c->common.stop_timeout_s;
    if (cmd == CMD_SERVER && !config_given(c, "master", command_scope(gateway))) {
        o->masters = c->volume.masters;
        if (name_own_admin_port(c, o) != 0)
            return -1;
    }
    if (o->dir[0] != '\0') {
        o->dir = keep_folder(c, o->dir, strlen(o->dir));
    } else if (cmd != CMD_SERVER && c->common.service) {
        o->dir = service_dir;
    } else {
        snprintf(path, sizeof path, cmd == CMD_SERVER ? "%s/dfs.%s" : "%s/%s", cmd == CMD_SERVER ? c->volume.dirs[0] : ".", name);
        o->dir = config_keep(c, path, strlen(path));
    }
    return o->dir != NULL ? 0 : config_error(NULL, NULL, "out of memory");
}

static int finish_nbd(struct config *c, int cmd)
{
    struct nbd_options *o = &c->nbd;

    if (o->listen[0] == '\0' && o->unix_path[0] == '\0')
        o->listen = DEFAULT_NBD_ADDRESS;
    o->host = cmd == CMD_SERVER ? c->common.ip : NULL;
    if (cmd == CMD_SERVER && !config_given(c, "undoDays", IN(NBD)))
        o->undo_days = c->volume.undo_days;
    return finish_gateway(c, cmd, CMD_NBD, SERVICE_NBD, &o->core) != 0 ? -1 : check_nbd_access(c, prefix_of(cmd, "nbd."));
}

static bool holds(const char *folder, const char *name)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/%s", folder, name);
    return access(path, F_OK) == 0;
}

/* The units of earlier releases overrode `dir` in dfs.ini.  A line that was without effect must not lead away from the store, to
 * folders that were never used.  mark: a file that a used one has. */
static int check_not_left(const struct config *c, enum command_id daemon, const char *usual, const char *mark)
{
    const char *const *folders = daemon == CMD_MASTER ? &c->master.dir : c->volume.dirs;

    for (uint32_t i = 0; i < (daemon == CMD_MASTER ? 1 : c->volume.dir_count); i++)
        if (folders[i] != c->volume.journal_dir && holds(folders[i], mark))
            return 0;
    if (!holds(usual, mark))
        return 0;
    return config_error(NULL, config_origin(c, "dir", command_scope(daemon))->where,
                        "'%s' holds this node's data, but the service would start with no data in '%s': set `dir` under [%s] to "
                        "the former, or move its files",
                        usual, folders[0], daemon == CMD_MASTER ? "master" : "common");
}

/* MinIO's directory would look like an empty store, and its objects would seem lost. */
static int check_not_of_minio(const char *dir)
{
    if (!holds(dir, ".minio.sys"))
        return 0;
    return config_error(NULL, NULL, "'%s' holds data of MinIO, which dfs cannot read: use another directory, and copy the buckets "
                                    "with `rclone sync` while MinIO runs", dir);
}

static int read_s3_environment(struct config *c, int cmd)
{
    struct s3_default defaults[S3_DEFAULTS];
    int rc = s3_environment_read(&c->s3, c->again);

    s3_environment_defaults(&c->s3, defaults);
    for (const struct s3_default *d = defaults; d < defaults + S3_DEFAULTS; d++)
        if (d->value != NULL && !config_given(c, d->option, IN(S3)))
            rc |= option_set_in_section(c, cmd, CMD_S3, d->option, d->value, d->variable);
    return rc;
}

static int finish_s3_ports(struct config *c, const char *prefix)
{
    const struct common_options *common = &c->common;
    struct s3_server_options *o = &c->s3;

    o->ip = common->ip;
    o->peer_host = own_address_of_cluster_ports(c);
    if (o->ip_bind[0] == '\0')
        o->ip_bind = common->ip_bind[0] != '\0' ? common->ip_bind : common->ip;
    if (o->peer_port != 0)
        return 0;
    if (o->port > UINT16_MAX - ADDR_GRPC_PORT_STEP)
        return config_error(NULL, config_origin(c, "port", IN(S3))->where,
                            "S3 port %u is too high for the default peer port, which is %d higher: set -%sport.peer", o->port,
                            ADDR_GRPC_PORT_STEP, prefix);
    o->peer_port = (uint16_t)(o->port + ADDR_GRPC_PORT_STEP);
    return 0;
}

static int finish_s3(struct config *c, int cmd)
{
    const char *prefix = prefix_of(cmd, "s3.");
    struct s3_server_options *o = &c->s3;

    if (read_s3_environment(c, cmd) != 0 || finish_gateway(c, cmd, CMD_S3, SERVICE_S3, &o->core) != 0)
        return -1;
    int rc = finish_s3_ports(c, prefix);
    if (cmd == CMD_SERVER && !config_given(c, "undoDays", IN(S3)))
        o->service.undo_days = c->volume.undo_days;
    if ((o->cert_file[0] == '\0') != (o->tls_key_file[0] == '\0'))
        rc = config_error(NULL, NULL, "TLS on the S3 port needs both -%scert.file and -%skey.file", prefix, prefix);
    if (c->again)
        return rc;
    for (uint32_t i = 0; i < c->volume.dir_count; i++)
        if (c->volume.dirs[i] != c->volume.journal_dir) /* its disk may hang */
            rc |= check_not_of_minio(c->volume.dirs[i]);
    rc |= check_not_of_minio(o->core.dir);
    return rc | s3_declarations_read(o);
}

static int finish_fs(struct config *c, int cmd)
{
    struct fs_server_options *o = &c->fs;

    o->ip = c->common.ip;
    o->peer_host = own_address_of_cluster_ports(c);
    if (cmd == CMD_SERVER && !config_given(c, "undoDays", IN(FS)))
        o->undo_days = c->volume.undo_days;
    if (finish_gateway(c, cmd, CMD_FS, SERVICE_FS, &o->core) != 0)
        return -1;
    return c->again ? 0 : fs_declarations_read(o);
}

/* With -s3, an option that only SeaweedFS accepts is an error, because it might have restricted access. */
static int check_s3_options(const struct config *c)
{
    if (c->foreign_s3_option != NULL && c->common.run_s3)
        return config_error("server", NULL, "%s", c->foreign_s3_option);
    if (c->foreign_s3_option != NULL && !c->again)
        config_error("server", NULL, "%s; it has no effect without -s3", c->foreign_s3_option);
    else if (c->cmd == CMD_SERVER && !c->common.run_s3 && !c->again && config_given(c, "port", IN(S3)) &&
             config_origin(c, "port", IN(S3))->where == NULL) /* a file may give the port for `dfs s3` */
        config_error("server", NULL, "-s3.port has no effect without -s3");
    return 0;
}

static int check_service(const struct config *c, int cmd)
{
    if (cmd == CMD_MASTER)
        return check_not_left(c, CMD_MASTER, SERVICE_STATE, "state");
    if (check_not_left(c, CMD_VOLUME, SERVICE_DATA, "dfs.cluster") != 0)
        return -1;
    return cmd == CMD_SERVER && !config_given(c, "dir", IN(MASTER)) ? check_not_left(c, CMD_MASTER, SERVICE_DATA, "state") : 0;
}

/* An empty value, as from an unset variable, must not count as no option.  `dfs ls` would list every file, and the list may go to
 * `dfs rm`.  `dfs collection set` would succeed without that setting. */
static int check_not_empty(const struct config *c, int cmd)
{
    const struct {
        int cmd;
        const char *name, *value;
    } options[] = {
        {CMD_LS, "volumes", c->tool.volumes},
        {CMD_LS, "since", c->tool.since},
        {CMD_LS, "until", c->tool.until},
        {CMD_S3_KEY, "expires", c->tool.expires},
        {CMD_COLLECTION_SET, "replication", c->tool.replication},
        {CMD_COLLECTION_SET, "disk", c->tool.disk},
        {CMD_COLLECTION_SET, "ttl", c->tool.ttl},
        {CMD_COLLECTION_SET, "quota", c->tool.quota},
        {CMD_COLLECTION_SET, "code", c->tool.code},
        {CMD_EC_POLICY, "code", c->tool.code},
        {CMD_S3_BUCKET, "collection", c->tool.collection},
        {CMD_S3_BUCKET, "storageClass", c->tool.storage_class},
        {CMD_S3_BUCKET, "fs", c->tool.file_system},
        {CMD_FS_SET, "snapshotPlan", c->tool.snapshot_plan},
        {CMD_NBD_SET, "snapshotPlan", c->tool.snapshot_plan},
    };

    for (size_t i = 0; i < sizeof options / sizeof *options; i++)
        if (options[i].cmd == cmd && options[i].value[0] == '\0' && config_given(c, options[i].name, command_scope(cmd)))
            return config_error(command_table[cmd].name, NULL, "option '-%s' needs a value", options[i].name);
    return 0;
}

int config_finish(struct config *c, int cmd)
{
    int rc = 0;

    if (cmd == CMD_NBD)
        return finish_nbd(c, cmd);
    if (cmd == CMD_SCRUB || cmd == CMD_VACUUM)
        c->tool.names_collection = config_given(c, "collection", IN(SCRUB));
    if (cmd == CMD_VOLUME_LS)
        c->tool.names_collection = config_given(c, "collection", IN(VOLUME_LS));
    if (cmd == CMD_LS)
        c->tool.names_collection = config_given(c, "collection", IN(LS));
    if (cmd == CMD_EC_POLICY || cmd == CMD_EC_STATUS || cmd == CMD_EC_ADOPT)
        c->tool.names_collection = config_given(c, "collection", IN(EC_POLICY));
    if (check_not_empty(c, cmd) != 0)
        return -1;
    note_short_replication(c, cmd);
    if ((IN_LIMITS >> cmd & 1) != 0) {
        c->tool.sets_rate = config_given(c, "rate", IN(NBD_SET));
        c->tool.sets_iops = config_given(c, "iops", IN(NBD_SET));
    }
    if (cmd == CMD_S3_KEY)
        c->tool.sets_disabled = config_given(c, "disabled", IN(S3_KEY));
    if (cmd == CMD_S3_BUCKET) {
        for (size_t i = 0; i < BUCKET_SWITCHES; i++)
            c->tool.sets_switch[i] = config_given(c, bucket_switches[i].name, IN(S3_BUCKET));
        c->tool.sets_public = config_given(c, "public", IN(S3_BUCKET));
        c->tool.sets_quota = config_given(c, "quota", IN(S3_BUCKET));
    }
    if (cmd == CMD_FS_CREATE || cmd == CMD_FS_SET || cmd == CMD_FS_CLONE) {
        c->tool.sets_quota = config_given(c, "quota", IN(FS_SET));
        c->tool.sets_files = config_given(c, "files", IN(FS_SET));
    }
    if (cmd == CMD_S3 && c->s3.ip_bind[0] != '\0') /* it replaces the ip.bind of [common], also for the peer port */
        c->common.ip_bind = c->s3.ip_bind;
    if (check_s3_options(c) != 0 || own_address_choose(c, cmd) != 0)
        return -1;
    if (cmd == CMD_S3)
        return finish_s3(c, cmd);
    if (cmd == CMD_FS)
        return finish_fs(c, cmd);
    if (c->common.service && cmd != CMD_MASTER && !config_given(c, "dir", IN(VOLUME)))
        rc = option_set(c, cmd, "dir", SERVICE_DATA, "default of -service");
    if (cmd == CMD_VOLUME || cmd == CMD_SERVER)
        rc |= finish_volume(c, cmd);
    if (cmd == CMD_MASTER || cmd == CMD_SERVER)
        rc |= finish_master(c, cmd);
    if (rc == 0 && cmd == CMD_SERVER)
        rc = finish_server(c);
    if (rc == 0 && config_runs_gateway(c, cmd, CMD_NBD))
        rc = finish_nbd(c, cmd);
    if (rc == 0 && config_runs_gateway(c, cmd, CMD_S3))
        rc = finish_s3(c, cmd);
    else if (rc == 0 && cmd == CMD_SERVER && !c->again)
        s3_environment_report_unused();
    if (rc == 0 && config_runs_gateway(c, cmd, CMD_FS))
        rc = finish_fs(c, cmd);
    return rc == 0 && c->common.service && !c->again ? check_service(c, cmd) : rc;
}
