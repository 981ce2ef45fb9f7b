/* Everything that options can set, in one struct, so that a table row is an offset into it. */
#ifndef DFS_CONF_CONFIG_H
#define DFS_CONF_CONFIG_H

#include <stdint.h>

#include "bench/benchmark.h"
#include "bench/compare.h"
#include "bench/mode.h"
#include "bench/report/plot.h"
#include "conf/option.h"
#include "conf/tool_options.h"
#include "gateway/fs/fs_server_options.h"
#include "gateway/nbd/nbd_options.h"
#include "gateway/s3/s3_server_options.h"
#include "master/master_server.h"
#include "volume/tools/tools.h"
#include "volume/volume_server.h"

#define SETTINGS_STACK_BYTES 65536u /* to be wiped after options were read: a key may be among them */
#define SERVICE_DATA "/data/dfs"
#define SERVICE_STATE "/var/lib/dfs"
#define SERVICE_NBD "/var/lib/dfs-nbd"
#define SERVICE_S3 "/var/lib/dfs-s3"
#define SERVICE_FS           "/var/lib/dfs-fs"

/* Options that both daemons share. */
struct common_options {
    const char *ip, *ip_bind, *ip_bind_cluster;
    const char *dir;         /* comma list of data folders */
    const char *max;         /* comma list */
    const char *disk;        /* comma list of disk types */
    const char *min_free;    /* percent, or bytes with a unit */
    const char *data_center, *rack;
    uint32_t idle_timeout_s;
    uint32_t max_connections, client_connections;
    const char *white_list, *master_white_list, *volume_white_list; /* as given; see conf/security/own_allowlists.h */
    uint32_t pulse_s;
    const char *cpuprofile;
    const char *key_file; /* of `dfs key` */
    const char *pid_file;
    const char *probe_socket;
    const char *log_file;
    const char *access_log;
    int log_level;
    uint32_t metrics_port;
    const char *metrics_ip;
    const char *options_file;
    const char *conf_file;
    const char *security_file;
    const char *join_token;
    bool generates_key;
    bool strict_security;
    bool accepts_weaker_security;
    bool has_plain_content;
    uint32_t cert_days;
    bool run_master, run_volume, run_nbd, run_s3, run_fs;
    bool service;
    uint32_t stop_timeout_s; /* SIGTERM: time for requests under way */
    bool read_redirect;      /* the older spelling of -readMode */
    int index;               /* memory, leveldb, leveldbMedium, leveldbLarge */
    int offset_bytes;        /* choice: 4, 5 */
    int read_check;          /* choice: auto, always */
};

struct option_origin {
    const char *value;      /* as written; NULL: the default holds */
    const char *where;      /* "file:line", or a variable; NULL: the command line */
    const char *overridden; /* where it was set before; may be NULL */
};

struct config {
    struct common_options common;
    struct master_options master;
    struct volume_options volume;
    struct nbd_options nbd;
    struct s3_server_options s3;
    struct fs_server_options fs;
    struct benchmark_options bench;
    struct mode_options mode;
    struct plot_options plot;
    struct compare_options compare;
    struct tool_options tool;
    struct file_tool_options files;
    /* text that the values point into */
    char **owned;
    uint32_t owned_count, owned_cap;
    char *secret;
    struct option_origin *given; /* one for each row of the table */
    const char *foreign_s3_option; /* names the last -s3.* option that only SeaweedFS accepts, and says why; or NULL */
    const char *known_masters;     /* of a daemon that names none: those of its dfs.key or token; else NULL or "" */
    bool names_https;            /* an address begins with https:// */
    /* what it was read from */
    enum command_id cmd;
    int argc;
    char **argv;
    const char *ini_path; /* NULL: none */
    bool again;           /* by a daemon that runs, and must not wait for a name server or a data disk */
};

/* All defaults.  0 or -1; config_release() follows either. */
int config_init(struct config *c);

/* Sets c->volume.masters to the masters that `dfs server` would use by default, without config_finish() and its checks.  Returns 0,
 * or -1 after an error message. */
int config_list_masters(struct config *c);
/* Whether the options of a daemon name masters, as its peers or as its servers. */
bool config_names_masters(const struct config *c);
/* After config_finish() of a daemon that names none: gives it this copied list, which lacks its own master.  0, or -1 after an
 * error message. */
int config_follow_masters(struct config *c, const char *others, bool runs_master);

/* Of the option of that name whose row has all the bits of `scope`, which must exist. */
struct option_origin *config_origin(const struct config *c, const char *name, option_scope scope);

/* Copies a text and keeps it until config_release(); NULL when out of memory. */
const char *config_keep(struct config *c, const char *text, size_t n);
/* The same for the one secret among the options, in place of the one before, in memory that no core dump has. */
const char *config_keep_secret(struct config *c, const char *text);
/* Completes a list of addresses (address_forms.h), keeps it as config_keep() does, and updates names_https. */
const char *config_keep_addresses(struct config *c, const char *list, uint16_t default_port);
void config_release(struct config *c);

/* The options that the gateway, CMD_NBD, CMD_S3 or CMD_FS, has in common with the others. */
const struct gateway_options *config_gateway(const struct config *c, enum command_id gateway);

/* Whether the command runs that gateway. */
bool config_runs_gateway(const struct config *c, int cmd, enum command_id gateway);

/* Spreads the shared options over the daemons' own, splits lists, and checks what one row cannot see (lists of unequal length,
 * ports that leave 16 bits, unsafe names, ...).  0, or -1 after a line for each mistake. */
int config_finish(struct config *c, int cmd);

#endif
