/* One process with any of a master, a volume server, and the gateways for NBD, S3 and file systems.
 *
 * The main loop takes signals and accepts the volume server's connections; the master has a loop of its own, so that assigns
 * never wait behind accepts.  At a stop the gateways release their journals first, because they need the servers for that.  Then
 * the journals of other gateways leave the journal directories.  Then a master that leads hands over; then the volume server drains
 * (its last heartbeat still reaches the master), then the master, then the loops end; files are closed last. */
#include "cli/daemon/dfs_server.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "cli/daemon/clock_keeper.h"
#include "cli/daemon/daemon.h"
#include "cli/daemon/found_dirs.h"
#include "cli/daemon/protection_record.h"
#include "cli/daemon/state_watch.h"
#include "cli/daemon/waiting_master.h"
#include "cli/journal/journal_tool.h"
#include "cli/journal/ssd_flush.h"
#include "cli/machine/key_agent.h"
#include "cli/machine/machine_start.h"
#include "cli/version.h"
#include "conf/own_address.h"
#include "conf/security.h"
#include "gateway/client_load.h"
#include "gateway/fs/fs_server.h"
#include "gateway/journal/tail_volumes.h"
#include "gateway/nbd/client_hints.h"
#include "gateway/nbd/nbd_server.h"
#include "gateway/s3/s3_server.h"
#include "master/master_server.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/addr.h"
#include "net/client/master_follower.h"
#include "net/client/master_lists.h"
#include "net/health/file_error.h"
#include "net/health/own_daemons.h"
#include "net/health/own_name.h"
#include "net/health/process_metrics.h"
#include "net/keyring.h"
#include "net/local_store.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/roll_call.h"
#include "net/sys/sock_source.h"
#include "net/tls/handshake_slots.h"
#include "net/tls/setup.h"
#include "volume/engine/location_journal_dir.h"
#include "volume/tools/tools.h"

struct process {
    const struct config *config; /* that of `dirs` */
    struct found_dirs *dirs;
    struct state_watch *state_watch;
    struct http_server *waiting_master;
    bool is_master_started, is_stopping;
    bool with_volume;
    unsigned protection; /* protection_in_effect() when it was last recorded */
    bool is_record_due;  /* a directory has missed that update */
    int late_rc;         /* of start_awaited() */
    struct loop *main_loop, *master_loop;
    struct master_server *master;
    struct volume_server *volume;
    pthread_mutex_t metrics_lock; /* around the next three */
    struct volume_server *shown;  /* the volume server while its metrics may be asked for */
    struct s3_server *shown_s3;   /* likewise */
    struct fs_server *shown_fs;
    struct nbd_server *shown_nbd;
    struct nbd_server *nbd;
    struct s3_server *s3;
    struct fs_server *fs;
    struct master_follower *followers[CMD_FS - CMD_NBD + 1]; /* of each gateway, or NULL */
    uint32_t stopping_gateways;
    struct daemon *daemon;
    struct clock_keeper *clock;
    struct machine_watch machine;
    struct ssd_flush ssd_flush;
    char own_master[ADDR_TEXT_MAX];
    struct loop_msg nbd_stopped, s3_stopped, fs_stopped, hand_over, drain_volume, drain_master, master_drained;
};

static void on_master_drained_main(struct loop_msg *msg)
{
    struct process *p = CONTAINER_OF(msg, struct process, master_drained);

    loop_stop(p->main_loop);
}

static void on_master_drained(void *arg)
{
    struct process *p = arg;

    loop_post(p->main_loop, &p->master_drained);
}

static void on_drain_master(struct loop_msg *msg)
{
    struct process *p = CONTAINER_OF(msg, struct process, drain_master);

    master_server_drain(p->master, p->config->common.stop_timeout_s * 1000, on_master_drained, p);
}

static void on_volume_drained(void *arg)
{
    struct process *p = arg;

    if (p->master == NULL)
        loop_stop(p->main_loop);
    else
        loop_post(p->master_loop, &p->drain_master);
}

static void on_drain_volume(struct loop_msg *msg)
{
    struct process *p = CONTAINER_OF(msg, struct process, drain_volume);

    if (p->volume != NULL)
        volume_server_drain(p->volume, p->config->common.stop_timeout_s * 1000, on_volume_drained, p);
    else
        on_volume_drained(p);
}

static void on_handed_over(void *arg)
{
    struct process *p = arg;

    loop_post(p->main_loop, &p->drain_volume);
}

static void on_hand_over(struct loop_msg *msg)
{
    struct process *p = CONTAINER_OF(msg, struct process, hand_over);

    master_server_hand_over(p->master, on_handed_over, p);
}

static void on_ssds_flushed(struct loop_msg *msg)
{
    struct process *p = CONTAINER_OF(msg, struct process, ssd_flush.done);

    ssd_flush_release(&p->ssd_flush);
    if (p->master != NULL)
        loop_post(p->master_loop, &p->hand_over);
    else
        on_drain_volume(&p->drain_volume);
}

static void stop_servers(struct process *p)
{
    const struct config *c = p->config;

    p->ssd_flush = (struct ssd_flush){.masters = c->volume.masters,
                                      .timeout_ms = c->common.stop_timeout_s * 1000,
                                      .store = p->volume != NULL ? volume_server_store(p->volume) : NULL,
                                      .master = p->master,
                                      .master_loop = p->master_loop,
                                      .loop = p->main_loop,
                                      .done.run = on_ssds_flushed};
    if (p->master != NULL) { /* it forwards the request, and the names of the others may not resolve while they are down */
        addr_join(bytes_str(c->master.ip), (uint16_t)c->master.port, p->own_master);
        p->ssd_flush.masters = p->own_master;
    }
    ssd_flush_start(&p->ssd_flush);
}

static void on_gateway_stopped(struct process *p)
{
    if (--p->stopping_gateways == 0)
        stop_servers(p);
}

static void on_nbd_stopped(struct loop_msg *msg)
{
    on_gateway_stopped(CONTAINER_OF(msg, struct process, nbd_stopped));
}

static void on_s3_stopped(struct loop_msg *msg)
{
    on_gateway_stopped(CONTAINER_OF(msg, struct process, s3_stopped));
}

static void on_fs_stopped(struct loop_msg *msg)
{
    on_gateway_stopped(CONTAINER_OF(msg, struct process, fs_stopped));
}

static void on_stop(void *arg)
{
    struct process *p = arg;

    p->is_stopping = true;
    p->stopping_gateways = (p->nbd != NULL) + (p->s3 != NULL) + (p->fs != NULL);
    if (p->nbd != NULL)
        nbd_server_stop(p->nbd, p->main_loop, &p->nbd_stopped);
    if (p->s3 != NULL)
        s3_server_stop(p->s3, p->main_loop, &p->s3_stopped);
    if (p->fs != NULL)
        fs_server_stop(p->fs, p->main_loop, &p->fs_stopped);
    if (p->stopping_gateways == 0)
        stop_servers(p);
}

static void on_tune(const struct config *c, void *arg)
{
    struct process *p = arg;

    if (p->master != NULL)
        master_server_tune(p->master, &c->master);
    if (p->volume != NULL)
        volume_server_tune(p->volume, &c->volume);
}

static void on_change_dirs(struct dir_reload *r, void *arg)
{
    volume_server_reload_dirs(((struct process *)arg)->volume, r);
}

/* An NBD gateway with a port of its own has its tenants there, and a scraper of both ports must not count them twice. */
static void show_tenants_locked(const struct process *p, struct text_buffer *out)
{
    struct client_load *loads[CLIENT_LOADS_MAX];
    size_t count = 0;

    if (p->shown_s3 != NULL)
        loads[count++] = s3_server_load(p->shown_s3);
    if (p->shown_fs != NULL)
        loads[count++] = fs_server_load(p->shown_fs);
    if (p->shown_nbd != NULL && p->config->nbd.core.metrics_port == 0)
        loads[count++] = nbd_server_load(p->shown_nbd);
    client_load_metrics(loads, count, out);
}

static void show_gateway_metrics(struct text_buffer *out, void *arg)
{
    struct process *p = arg;

    pthread_mutex_lock(&p->metrics_lock);
    if (p->shown_s3 != NULL)
        s3_server_metrics(p->shown_s3, out);
    if (p->shown_fs != NULL)
        fs_server_metrics(p->shown_fs, out);
    show_tenants_locked(p, out);
    pthread_mutex_unlock(&p->metrics_lock);
}

/* Only S3 counts, because mounts find their gateway by themselves. */
static bool gateways_serve(void *arg)
{
    struct process *p = arg;

    if (!config_runs_gateway(p->config, p->config->cmd, CMD_S3))
        return true;
    pthread_mutex_lock(&p->metrics_lock);
    bool is_ready = p->shown_s3 != NULL && s3_server_is_ready(p->shown_s3);

    pthread_mutex_unlock(&p->metrics_lock);
    return is_ready;
}

static void show_more_metrics(struct text_buffer *out, void *arg)
{
    struct process *p = arg;

    pthread_mutex_lock(&p->metrics_lock);
    if (p->shown != NULL) {
        volume_server_metrics(p->shown, out);
    } else {
        tls_metrics(out);
        process_metrics(out);
    }
    pthread_mutex_unlock(&p->metrics_lock);
    show_gateway_metrics(out, p);
}

/* Shows the metrics of the servers that exist by now, or of none. */
static void show_metrics(struct process *p, bool are_shown)
{
    pthread_mutex_lock(&p->metrics_lock);
    p->shown = are_shown ? p->volume : NULL;
    p->shown_s3 = are_shown ? p->s3 : NULL;
    p->shown_nbd = are_shown ? p->nbd : NULL;
    p->shown_fs = are_shown ? p->fs : NULL;
    pthread_mutex_unlock(&p->metrics_lock);
}

static int start_master(struct process *p, bool with_volume)
{
    struct master_options o = p->config->master;
    int rc = loop_new("dfs-master", &p->master_loop);

    o.has_volume_server = with_volume;
    if (with_volume || config_runs_gateway(p->config, p->config->cmd, CMD_S3) ||
        config_runs_gateway(p->config, p->config->cmd, CMD_FS)) {
        o.more_metrics = show_more_metrics;
        o.more_metrics_arg = p;
    }
    if (rc == 0)
        rc = clock_keeper_add_master(p->clock, &o);
    if (rc == 0)
        rc = master_server_new(p->master_loop, &o, &p->master);
    if (rc == 0)
        master_server_set_root_decoder(p->master, journal_tail_volumes);
    if (rc == 0)
        rc = loop_start(p->master_loop);
    p->is_master_started = rc == 0;
    return rc;
}

static void name_origin(const struct config *c, enum command_id part, const char *masters)
{
    const struct option_origin *origin = config_origin(c, "master", command_scope(part));

    if (origin->where != NULL)
        master_list_set_origin(masters, origin->where);
    else if (origin->value == NULL && c->ini_path != NULL)
        master_list_set_origin(masters, c->ini_path);
}

static void name_daemon(enum own_daemon daemon, const char *host, uint32_t port)
{
    char address[ADDR_TEXT_MAX];

    addr_join(bytes_str(host), port, address);
    own_daemons_add(daemon, address);
}

/* A daemon that still waits for its directory counts too, because it may start at any time. */
static void name_own_daemons(const struct config *c)
{
    char address[ADDR_TEXT_MAX];

    if (c->cmd == CMD_SERVER && c->common.run_master)
        name_daemon(OWN_MASTER, c->master.ip, c->master.port);
    if (config_runs_gateway(c, c->cmd, CMD_S3))
        name_daemon(OWN_S3, c->s3.ip, c->s3.peer_port);
    if (config_runs_gateway(c, c->cmd, CMD_FS))
        name_daemon(OWN_FS, c->fs.ip, c->fs.peer_port);
    if (config_runs_gateway(c, c->cmd, CMD_NBD)) {
        client_hints_address(&c->nbd, address);
        own_daemons_add(OWN_NBD, address);
    }
}

static int start_volume(struct process *p)
{
    const struct config *c = p->config;
    struct volume_options o = c->volume;
    struct stat st;

    o.more_metrics = show_gateway_metrics;
    o.gateways_serve = gateways_serve;
    o.more_metrics_arg = p;
    o.master_device = p->master != NULL && disk_stat(c->master.dir, &st) == 0 ? st.st_dev : 0;
    o.state_dirs[0] = p->dirs->state_dirs[0] != NULL ? c->master.dir : NULL;
    for (enum command_id gateway = CMD_NBD; command_is_gateway(gateway); gateway++)
        o.state_dirs[1 + gateway - CMD_NBD] = config_runs_gateway(c, c->cmd, gateway) ? config_gateway(c, gateway)->dir : NULL;
    name_origin(c, CMD_VOLUME, o.masters);
    int rc = volume_server_new(&o, p->dirs->discovery, p->main_loop, &p->volume);
    if (rc == 0)
        rc = volume_server_start(p->volume);
    if (rc == 0)
        show_metrics(p, true);
    for (enum command_id gateway = CMD_NBD; command_is_gateway(gateway); gateway++)
        if (config_runs_gateway(c, c->cmd, gateway) && strcmp(config_gateway(c, gateway)->masters, o.masters) != 0)
            local_store_set(NULL); /* the gateway may serve another cluster, in which the same ids name other needles */
    return rc;
}

/* A list needs only one follower, and that of the volume server has its heartbeats. */
static int follow_masters(struct process *p, enum command_id gateway)
{
    const struct gateway_options *o = config_gateway(p->config, gateway);
    const struct master_follower_options options = {.masters = o->masters, .dir = o->dir, .marker = found_dirs_marker(gateway)};

    if (p->volume != NULL && strcmp(o->masters, p->config->volume.masters) == 0)
        return 0;
    for (enum command_id other = CMD_NBD; command_is_gateway(other); other++)
        if (p->followers[other - CMD_NBD] != NULL && strcmp(o->masters, config_gateway(p->config, other)->masters) == 0)
            return 0;
    name_origin(p->config, gateway, o->masters);
    return master_follower_start(&options, &p->followers[gateway - CMD_NBD]);
}

static int create_gateway(struct process *p, enum command_id gateway)
{
    if (gateway == CMD_NBD)
        return nbd_server_new(&p->config->nbd, &p->nbd);
    if (gateway == CMD_S3)
        return s3_server_new(&p->config->s3, &p->s3);
    return fs_server_new(&p->config->fs, &p->fs);
}

/* Its directory is locked first, because the follower writes there. */
static int new_gateway(struct process *p, enum command_id gateway)
{
    int rc = create_gateway(p, gateway);

    return rc == 0 ? follow_masters(p, gateway) : rc;
}

static int start_gateway(struct process *p, enum command_id gateway)
{
    show_metrics(p, true);
    if (gateway == CMD_NBD)
        return nbd_server_start(p->nbd);
    if (gateway == CMD_S3)
        return s3_server_start(p->s3);
    return fs_server_start(p->fs);
}

static int for_gateways(struct process *p, int (*step)(struct process *p, enum command_id gateway))
{
    int rc = 0;

    for (enum command_id gateway = CMD_NBD; rc == 0 && command_is_gateway(gateway); gateway++)
        if (found_dirs_can_run(p->dirs, gateway))
            rc = step(p, gateway);
    return rc;
}

static int start_awaited(struct process *p, const struct found_dirs *later)
{
    int rc = 0;

    if (found_dirs_awaits(p->dirs, CMD_MASTER)) {
        found_dirs_take(p->dirs, later, CMD_MASTER);
        if (p->waiting_master != NULL)
            http_server_drain(p->waiting_master);
        log_info("starting the master in '%s'", p->config->master.dir);
        const char *dir = p->config->master.dir;
        bool is_admitted = protection_record_admits(p->config, dir, CMD_MASTER);

        rc = !is_admitted || restore_is_unfinished(dir) ? DFS_EBUSY : start_master(p, true);
        if (rc == 0)
            master_server_tune(p->master, &daemon_options(p->daemon)->master);
    }
    for (enum command_id gateway = CMD_NBD; rc == 0 && command_is_gateway(gateway); gateway++) {
        if (!found_dirs_awaits(p->dirs, gateway))
            continue;
        found_dirs_take(p->dirs, later, gateway);
        log_info("starting the gateway in '%s'", config_gateway(p->config, gateway)->dir);
        rc = new_gateway(p, gateway);
        if (rc == 0)
            rc = start_gateway(p, gateway);
    }
    return rc;
}

/* A failure ends the process, as it would have at the start. */
static void on_state_returned(const struct found_dirs *later, void *arg)
{
    struct process *p = arg;

    if (p->is_stopping)
        return;
    roll_call_begin_blocking();
    p->late_rc = start_awaited(p, later);
    roll_call_end_blocking();
    if (p->late_rc != 0)
        loop_stop(p->main_loop);
}

static void name_masters(const struct config *c, enum command_id gateway, const char *name)
{
    const char *masters = config_gateway(c, gateway)->masters;

    if (c->cmd == gateway || (config_runs_gateway(c, c->cmd, gateway) && strcmp(masters, c->volume.masters) != 0))
        log_info("dfs %s: %s gateway for the masters %s", version_text(), name, masters);
}

static void say_hello(const struct config *c, bool with_master, bool with_volume)
{
    if (with_master)
        log_info("dfs %s: master at %s:%u", version_text(), c->common.ip, c->master.port);
    if (with_volume)
        log_info("dfs %s: volume server at %s:%u, %u data %s", version_text(), c->common.ip, c->volume.port, c->volume.dir_count,
                 c->volume.dir_count == 1 ? "directory" : "directories");
    name_masters(c, CMD_NBD, "NBD");
    name_masters(c, CMD_S3, "S3");
    name_masters(c, CMD_FS, "file system");
    bool opens_s3 = config_runs_gateway(c, c->cmd, CMD_S3) && !addr_text_is_loopback(c->s3.ip_bind);
    if (c->cmd != CMD_NBD && (strncmp(c->common.ip, "127.", 4) == 0 || strcmp(c->common.ip, "localhost") == 0))
        log_info("-ip is %s: other machines cannot reach this node%s", c->common.ip, opens_s3 ? ", except for its S3 port" : "");
}

/* Operators set -ip to admit remote S3 clients or mounts, and may not expect it to open the other ports too. */
static void warn_of_open_ports(const struct config *c, bool with_s3, bool with_fs)
{
    const char *http = c->common.ip_bind[0] != '\0' ? c->common.ip_bind : c->common.ip, *grpc = c->common.ip_bind_cluster;

    if (keyring_enforced() || (addr_text_is_loopback(http) && (grpc[0] == '\0' || addr_text_is_loopback(grpc))))
        return;
    if (with_s3)
        log_warning("-ip or -ip.bind opens all ports of this node, and no cluster key is enforced: whoever reaches them can read "
                    "every S3 object and create an admin key. To open only S3, omit those options and set -s3.ip.bind=0.0.0.0; for "
                    "several nodes, run `dfs key enforce` after an upgrade, or else `dfs key new`, and set -whiteList");
    if (with_fs)
        log_warning("-ip or -ip.bind opens all ports of this node, and no cluster key is enforced: whoever reaches them can read, "
                    "change and delete every file system. Run `dfs key enforce` after an upgrade, or else `dfs key new`, and "
                    "set -whiteList");
}

static void examine_own_name(const struct config *c, bool with_volume)
{
    const struct common_options *o = &c->common;
    char server[ADDR_TEXT_MAX];

    addr_join(bytes_str(o->ip), with_volume ? c->volume.port : c->master.port, server);
    if (c->cmd != CMD_NBD)
        own_name_examine(o->ip, o->ip_bind[0] != '\0' ? o->ip_bind : o->ip, server);
}

/* Only a numeric -ip.bind overrides the routes.  -ip alone does not, and neither do the options of a separate gateway, because they
 * may name a network for clients, to which the other nodes have no route. */
static void choose_source_address(const struct config *c)
{
    const char *host = own_address_of_cluster_ports(c);
    struct sockaddr_storage source;
    socklen_t len;

    if (command_is_gateway(c->cmd) || c->common.ip_bind[0] == '\0' || addr_text_is_any(c->common.ip_bind))
        return;
    if (!addr_text_is_any(host) && !addr_text_is_loopback(host) && addr_numeric(host, 0, &source, &len) == 0)
        sock_set_source(&source, len);
}

/* The directories that are present, and do not hang. */
struct usable_dirs {
    const char *volumes[STORE_LOCATIONS_MAX];
    uint32_t volume_count;
    const char *master; /* or NULL */
};

/* Another cluster's journal directory is not served, and its record must not keep a restored cluster from generating a key. */
static struct usable_dirs list_usable_dirs(const struct found_dirs *found, bool with_volume)
{
    const struct config *c = &found->config;
    uint32_t listed_count = with_volume ? c->volume.dir_count : 0;
    struct usable_dirs dirs = {0};

    if (with_volume && journal_dir_hangs(c->volume.journal_dir))
        listed_count--;
    for (uint32_t i = 0; i < listed_count; i++)
        if (!wanted_dir_is_missing(&found->discovery->dirs[i]) && found->discovery->dirs[i].foreign_to == NULL)
            dirs.volumes[dirs.volume_count++] = c->volume.dirs[i];
    if (found_dirs_can_run(found, CMD_MASTER))
        dirs.master = c->master.dir;
    return dirs;
}

/* A master that started in such a directory could bootstrap another cluster there, so this check comes before either server. */
static bool admit_restored_dirs(const struct usable_dirs *dirs)
{
    for (uint32_t i = 0; i < dirs->volume_count; i++)
        if (restore_is_unfinished(dirs->volumes[i]))
            return false;
    if (dirs->master != NULL && restore_is_unfinished(dirs->master))
        return false;
    for (uint32_t i = 0; dirs->master != NULL && i < dirs->volume_count; i++)
        if (restore_lacks_its_master(dirs->volumes[i], dirs->master, restore_owner_of_state))
            return false;
    for (uint32_t i = 0; i < dirs->volume_count; i++)
        restore_note_start(dirs->volumes[i]);
    return true;
}

static void warn_of_root(const struct usable_dirs *dirs)
{
    for (uint32_t i = 0; i < dirs->volume_count; i++)
        warn_of_root_in(dirs->volumes[i]);
    if (dirs->master != NULL && (dirs->volume_count == 0 || strcmp(dirs->master, dirs->volumes[0]) != 0))
        warn_of_root_in(dirs->master);
}

static enum protection_lack worst_lack(const struct process *p)
{
    const struct usable_dirs dirs = list_usable_dirs(p->dirs, p->with_volume);
    enum protection_lack worst = dirs.master != NULL ? protection_record_lack(p->config, dirs.master, CMD_MASTER) : LACKS_NOTHING;

    for (uint32_t i = 0; i < dirs.volume_count; i++)
        worst = (enum protection_lack)max_u64(worst, protection_record_lack(p->config, dirs.volumes[i], CMD_VOLUME));
    return worst;
}

/* NULL unless the process is a gateway by itself. */
static const char *lone_gateway_dir(const struct process *p)
{
    enum command_id cmd = p->config->cmd;

    return command_is_gateway(cmd) && found_dirs_can_run(p->dirs, cmd) ? found_dirs_of(p->dirs, cmd)->path : NULL;
}

static bool admit_security(const struct process *p)
{
    const struct usable_dirs dirs = list_usable_dirs(p->dirs, p->with_volume);

    if (p->config->common.accepts_weaker_security)
        log_warning("-acceptWeakerSecurity is set: remove it, so that a lost security file cannot open the directories");
    for (uint32_t i = 0; i < dirs.volume_count; i++)
        if (!protection_record_admits(p->config, dirs.volumes[i], CMD_VOLUME))
            return false;
    if (lone_gateway_dir(p) != NULL)
        return protection_record_admits(p->config, lone_gateway_dir(p), p->config->cmd);
    return dirs.master == NULL || protection_record_admits(p->config, dirs.master, CMD_MASTER);
}

static void record_security(struct process *p, bool forgets)
{
    const struct usable_dirs dirs = list_usable_dirs(p->dirs, p->with_volume);

    p->protection = protection_in_effect();
    p->is_record_due = false;
    for (uint32_t i = 0; i < dirs.volume_count; i++)
        p->is_record_due |= !protection_record_update(dirs.volumes[i], CMD_VOLUME, forgets);
    if (dirs.master != NULL)
        p->is_record_due |= !protection_record_update(dirs.master, CMD_MASTER, forgets);
    if (lone_gateway_dir(p) != NULL && (keyring_is_generated() || forgets))
        p->is_record_due |= !protection_record_update(lone_gateway_dir(p), p->config->cmd, forgets);
}

/* Most reloads only reopen the log, and must not wait for a disk that hangs. */
static void on_secured(void *arg)
{
    struct process *p = arg;

    security_check_start(p->config);
    if (p->is_record_due || p->protection != protection_in_effect())
        record_security(p, false);
}

/* Returns false, after logging the cause, if the daemon cannot start. */
static bool find_dirs(struct process *p, const struct config *listed, bool with_volume)
{
    bool hangs = with_volume && journal_dir_hangs(listed->volume.journal_dir);

    if (found_dirs_new(listed, hangs ? listed->volume.journal_dir : NULL, &p->dirs) != 0) {
        log_error("cannot start: out of memory");
        return false;
    }
    p->config = &p->dirs->config;
    if (!found_dirs_log(p->dirs))
        return false;
    const struct usable_dirs usable = list_usable_dirs(p->dirs, with_volume);

    if (!admit_restored_dirs(&usable))
        return false;
    warn_of_root(&usable);
    return true;
}

int daemons_run(struct config *c, bool with_volume)
{
    struct process p = {.with_volume = with_volume, .metrics_lock = PTHREAD_MUTEX_INITIALIZER};
    struct daemon_calls calls = {on_stop, on_secured, {with_volume ? on_change_dirs : NULL, on_tune, &p, NULL}};
    int rc;

    p.nbd_stopped.run = on_nbd_stopped;
    p.s3_stopped.run = on_s3_stopped;
    p.fs_stopped.run = on_fs_stopped;
    p.hand_over.run = on_hand_over;
    p.drain_volume.run = on_drain_volume;
    p.drain_master.run = on_drain_master;
    p.master_drained.run = on_master_drained_main;
    if (daemon_prepare(c) != 0 || !find_dirs(&p, c, with_volume)) {
        found_dirs_free(p.dirs);
        return 1;
    }
    choose_source_address(c);
    examine_own_name(c, with_volume);
    rc = machine_start_daemon(p.dirs, c, worst_lack(&p));
    if (rc != 0 || !admit_security(&p)) {
        found_dirs_free(p.dirs);
        if (rc == 0 || rc == DFS_EDENIED)
            return 2; /* as for other faults of the settings, which a restart does not cure */
        return rc == DFS_ECANCELLED ? 0 : 1;
    }
    calls.reload.found = p.config;
    name_own_daemons(p.config);
    rc = loop_new("dfs-main", &p.main_loop);
    if (rc == 0)
        rc = daemon_new(p.main_loop, c, calls, &p.daemon);
    if (rc == 0)
        rc = clock_keeper_new(p.main_loop, &p.clock);
    if (rc == 0)
        rc = machine_watch_start(&p.machine, p.main_loop, on_secured, &p);
    if (rc == 0 && found_dirs_can_run(p.dirs, CMD_MASTER))
        rc = start_master(&p, with_volume);
    if (rc == 0 && with_volume)
        rc = clock_keeper_await_time(p.clock, c->volume.masters);
    if (rc == 0 && with_volume)
        rc = start_volume(&p);
    if (rc == 0)
        rc = for_gateways(&p, new_gateway);
    if (rc == 0)
        found_dirs_save(p.dirs);
    if (rc == 0)
        record_security(&p, c->common.accepts_weaker_security);
    if (rc == 0)
        rc = state_watch_new(p.main_loop, c, p.dirs, on_state_returned, &p, &p.state_watch);
    if (rc == 0)
        rc = handshake_slots_start();
    if (rc == 0 && found_dirs_awaits(p.dirs, CMD_MASTER))
        p.waiting_master = waiting_master_listen(&p.main_loop, p.config);
    if (rc == 0)
        rc = daemon_started(p.daemon);
    if (rc == 0)
        say_hello(c, p.is_master_started, with_volume);
    if (rc == 0 && c->cmd == CMD_SERVER)
        warn_of_open_ports(c, p.s3 != NULL, p.fs != NULL);
    if (rc == 0)
        rc = for_gateways(&p, start_gateway);
    if (rc == 0) {
        loop_run(p.main_loop);
        rc = p.late_rc;
    } else if (!log_had_error()) { /* else the line with the cause is to be the last one */
        log_error("cannot start: %s", dfs_err_text(rc));
    }
    state_watch_free(p.state_watch);
    handshake_slots_stop();
    http_server_free(p.waiting_master);
    show_metrics(&p, false);
    for (size_t i = 0; i < ARRAY_LEN(p.followers); i++)
        master_follower_free(p.followers[i]);
    fs_server_free(p.fs);
    s3_server_free(p.s3);
    nbd_server_free(p.nbd);
    volume_server_free(p.volume);
    if (p.is_master_started) {
        loop_stop(p.master_loop);
        loop_join(p.master_loop);
    }
    machine_watch_release(&p.machine);
    clock_keeper_free(p.clock);
    master_server_free(p.master);
    loop_free(p.master_loop);
    daemon_free(p.daemon);
    loop_free(p.main_loop);
    found_dirs_free(p.dirs);
    if (rc == 0 && p.ssd_flush.why[0] != '\0')
        log_warning("stopped, but the latest writes may be only in -journalDir, so keep that directory on every node: %s",
                    p.ssd_flush.why);
    else if (rc == 0)
        log_info("stopped cleanly");
    return key_agent_removed_s() != 0 ? 2 : rc != 0;
}
