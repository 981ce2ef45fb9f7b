/* Chooses the path of dfs.key, and decides what a process does if the file is missing, damaged or outdated. */
#include "cli/machine/machine_start.h"

#include <libgen.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cli/daemon/daemon.h"
#include "cli/machine/first_contact.h"
#include "cli/machine/key_agent.h"
#include "cli/machine/key_client.h"
#include "conf/config_error.h"
#include "conf/environment.h"
#include "conf/find_masters.h"
#include "master/machines/machines.h"
#include "master/raft/members.h"
#include "master/raft/state_dir.h"
#include "master/restore/seed.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/address_forms.h"
#include "net/client/address_file.h"
#include "net/client/master_start.h"
#include "net/health/file_error.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"

#define JOIN_PATIENCE_MS 10000u
#define RETRY_MS         250u
#define REMOVED_TEXT                                                                                                               \
    "this machine was removed from the cluster at %s. To return, it needs a new token (`dfs token new`). Its disks still hold "    \
    "data"

static struct key_agent_options agent;
static uint16_t volume_port; /* 0 without a volume server */

static const char *path_variable(void)
{
    const char *value = getenv(KEY_PATH_VARIABLE);

    return value != NULL ? value : "";
}

static bool exists(const char *path)
{
    return disk_stat(path, &(struct stat){0}) == 0;
}

/* Only a later generation changes *k, so a failure leaves the process with what it has. */
static void catch_up(struct dfs_key *k)
{
    char why[JOIN_WHY_MAX];

    if (k->removed_s == 0 && k->shared.master_count != 0 &&
        machine_fetch(&(struct fetch_request){agent.masters, true}, k, why) == 0)
        dfs_key_write(dfs_key_path(), k); /* the agent of a daemon repeats it */
}

static void name_by_host(void)
{
    if (gethostname(agent.name, sizeof agent.name - 1) != 0 || agent.name[0] == '\0')
        snprintf(agent.name, sizeof agent.name, "localhost");
}

/* ---- commands ---- */

void machine_default_path(char out[PATH_MAX])
{
    if (path_variable()[0] != '\0')
        snprintf(out, PATH_MAX, "%s", path_variable());
    else if (geteuid() == 0 || !address_file_in_state_home(DFS_KEY_NAME, out))
        snprintf(out, PATH_MAX, SERVICE_STATE "/" DFS_KEY_NAME);
}

/* Whether neither the command line, nor the environment, nor dfs.ini names other masters than the default. */
static bool has_default_masters(const struct config *c, enum command_id cmd)
{
    return !are_masters_given(c, cmd) && strcmp(masters_of_command(c, cmd), DEFAULT_MASTER_ADDRESS) == 0;
}

/* Replaces `path`, which is the user's own file, by that of a daemon if one fits.  0, or -1 after a line on standard error.  With
 * named masters it goes on without another user's key, so that nobody can block the commands of a cluster that has none. */
static int choose_cluster(const struct config *c, enum command_id cmd, const char *server, char path[PATH_MAX])
{
    const char *name = command_table[cmd].name, *masters = masters_of_command(c, cmd);
    char with_server[MACHINE_MASTERS_TEXT_MAX];

    if (server != NULL && snprintf(with_server, sizeof with_server, "%s,%s", server, masters) < (int)sizeof with_server)
        masters = with_server;
    struct key_search s = {.masters = masters, .are_default = has_default_masters(c, cmd), .own_file = path};
    struct key_search foreign = {.masters = s.masters, .are_default = s.are_default, .trust = TRUST_OTHERS};
    char shown[PATH_MAX];
    int rc = 0;

    if (key_socket_find(&s)) {
        agent.writes_file = s.is_own_file;
        memcpy(path, s.path, PATH_MAX);
    } else if (keyring_count() == 0 && s.rival[0] != '\0') {
        rc = config_error(name, NULL, "this machine has two clusters: %s (%s) and %s. Name one with -master or " KEY_PATH_VARIABLE,
                          master_name(s.key.shared.masters[0].address).text, s.path, s.rival);
    } else if (keyring_count() == 0 && (key_socket_find(&foreign) || foreign.rival[0] != '\0')) {
        label_text(bytes_str(foreign.path), shown, sizeof shown);
        config_error(name, shown, "not used, as another user's process offers it. If you trust it, name it in " KEY_PATH_VARIABLE);
        rc = s.are_default ? -1 : 0;
    }
    sodium_memzero(&s.key, sizeof s.key);
    sodium_memzero(&foreign.key, sizeof foreign.key);
    return rc;
}

/* Sets *k, or zeroes it: a user may be unable to read the service's file.  0, or -1 after a line on standard error. */
static int read_for_command(const struct config *c, enum command_id cmd, const char *server, struct dfs_key *k, char path[PATH_MAX])
{
    bool is_named = path_variable()[0] != '\0';

    agent.writes_file = true;
    machine_default_path(path);
    if (!is_named && !exists(path))
        snprintf(path, PATH_MAX, SERVICE_STATE "/" DFS_KEY_NAME);
    if (!is_named && choose_cluster(c, cmd, server, path) != 0)
        return -1;
    int rc = dfs_key_read(path, k);

    if (rc != 0)
        sodium_memzero(k, sizeof *k);
    if (rc != 0 && keyring_count() == 0 && (is_named || rc == DFS_ECORRUPT || rc == DFS_EVERSION))
        return config_error(command_table[cmd].name, NULL, "cannot read '%s': %s", path, dfs_err_text(rc));
    return 0;
}

/* The settings of a node without a master may name none. */
static int default_to_known_masters(struct config *c, enum command_id cmd, const struct dfs_key *k)
{
    char list[MACHINE_MASTERS_TEXT_MAX];
    struct addr first;

    if (are_masters_given(c, cmd) || k->shared.master_count == 0 ||
        (k->role == MACHINE_MASTER && strcmp(masters_of_command(c, cmd), DEFAULT_MASTER_ADDRESS) != 0) ||
        addr_parse(bytes_str(k->shared.masters[0].address), &first) != 0)
        return 0;
    if (addr_text_is_loopback(first.host) && (!has_default_masters(c, cmd) || first.port == DEFAULT_MASTER_PORT))
        return 0;
    shared_secrets_list_masters(&k->shared, list);
    const char *kept = config_keep(c, list, strlen(list));

    if (kept == NULL)
        return config_error(NULL, NULL, "out of memory");
    set_default_masters(c, kept);
    master_list_set_origin(kept, dfs_key_path());
    return 0;
}

static int start_command(struct config *c, enum command_id cmd, const char *server, struct dfs_key *k)
{
    const char *name = command_table[cmd].name;
    char path[PATH_MAX];

    if (read_for_command(c, cmd, server, k, path) != 0)
        return -1;
    if (!key_agent_may_use(&k->shared) || (k->shared.keys.count == 0 && k->removed_s == 0))
        return 0;
    dfs_key_set_path(path);
    if (default_to_known_masters(c, cmd, k) != 0)
        return -1;
    snprintf(agent.masters, sizeof agent.masters, "%s", masters_of_command(c, cmd));
    if (agent.writes_file)
        catch_up(k);
    if (k->removed_s != 0)
        return config_error(name, path, REMOVED_TEXT, phrase_time(k->removed_s).text);
    name_by_host();
    key_agent_configure(&agent);
    return dfs_key_use(k) == 0 ? 0 : config_error(name, NULL, "out of memory");
}

/* The command was typed together with the one that starts its cluster. */
static bool take_late_key(void)
{
    struct key_search s = {.masters = agent.masters};
    bool is_found = key_socket_find(&s) && dfs_key_use(&s.key) == 0;

    if (is_found) {
        dfs_key_set_path(s.path);
        agent.writes_file = false;
        name_by_host();
        key_agent_configure(&agent);
        key_agent_resume();
    }
    sodium_memzero(&s.key, sizeof s.key);
    return is_found;
}

int machine_start_command(struct config *c, enum command_id cmd, const char *server)
{
    struct dfs_key k;

    if (masters_of_command(c, cmd) == NULL || strcmp(path_variable(), "none") == 0 || sodium_init() < 0)
        return 0;
    int rc = start_command(c, cmd, server, &k);

    if (rc == 0 && keyring_count() == 0) {
        snprintf(agent.masters, sizeof agent.masters, "%s", masters_of_command(c, cmd));
        masters_set_key_finder(take_late_key);
    }
    sodium_memzero(&k, sizeof k);
    return rc;
}

/* The new file also hides an old one of this directory or this machine, which would bring the old cluster key back. */
int machine_keep_authority(const char *master_dir)
{
    char path[PATH_MAX];
    struct dfs_key old, k;

    machine_default_path(path);
    if (!exists(path) && path_variable()[0] == '\0')
        snprintf(path, sizeof path, SERVICE_STATE "/" DFS_KEY_NAME);
    bool has_old = dfs_key_read(path, &old) == 0;

    dfs_key_init(&k, MACHINE_MASTER);
    if (has_old && old.shared.other_bytes != 0) {
        k.shared.other_bytes = old.shared.other_bytes;
        memcpy(k.shared.other, old.shared.other, sizeof k.shared.other);
        printf("The restored cluster keeps the certificate authority of '%s'.\n", path);
    }
    snprintf(path, sizeof path, "%s/" DFS_KEY_NAME, master_dir);
    int rc = has_old || exists(path) ? dfs_key_write(path, &k) : 0;

    if (rc != 0)
        log_error("cannot write '%s': %s", path, dfs_err_text(rc));
    sodium_memzero(&old, sizeof old);
    sodium_memzero(&k, sizeof k);
    return rc;
}

/* ---- the start of a daemon ---- */

static int read_in_dir(struct bytes dir, void *k)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%.*s/" DFS_KEY_NAME, (int)dir.n, dir.p);
    return dir.n > 0 && dfs_key_read(path, k) == 0;
}

int machine_find_masters(struct config *c)
{
    char dirs[3 * PATH_MAX], list[MACHINE_MASTERS_TEXT_MAX] = "";
    struct join_token token;
    struct dfs_key k;

    if (config_names_masters(c) || sodium_init() < 0)
        return 0;
    snprintf(dirs, sizeof dirs, "%s,%s,%s", c->master.dir,
             command_is_gateway(c->cmd) ? config_gateway(c, c->cmd)->dir : c->common.dir,
             c->common.service ? SERVICE_STATE "," SERVICE_DATA : "");
    if (addr_list_each(bytes_str(dirs), read_in_dir, &k) != 0 && k.shared.keys.count != 0)
        shared_secrets_list_masters(&k.shared, list);
    else if (join_token_parse(c->common.join_token, &token) == 0)
        snprintf(list, sizeof list, "%s", token.masters);
    sodium_memzero(&k, sizeof k);
    c->known_masters = config_keep(c, list, strlen(list));
    return c->known_masters != NULL ? 0 : config_error(NULL, NULL, "out of memory");
}

/* Returns whether the file exists there.  The first directory is the place for a new one. */
static bool consider_dir(const char *dir)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/" DFS_KEY_NAME, dir);
    bool is_there = exists(path);

    if (is_there || dfs_key_path()[0] == '\0')
        dfs_key_set_path(path);
    return is_there;
}

/* Such a directory must not be created, because its parent could be the mount point of an absent disk. */
static bool lacks_parent(const struct wanted_dir *w)
{
    char copy[PATH_MAX];

    snprintf(copy, sizeof copy, "%s", w->path);
    return w->role == ROLE_OF_DATA && !exists(dirname(copy));
}

/* Returns false if the file has no place because of lacks_parent(). */
static bool choose_path(const struct found_dirs *dirs)
{
    const struct config *c = &dirs->config;
    const struct discovery *d = dirs->discovery;
    bool has_skipped = false;

    if (found_dirs_can_run(dirs, CMD_MASTER) && consider_dir(c->master.dir))
        return true;
    for (const struct wanted_dir *w = d->dirs; w < d->dirs + d->count; w++) {
        if ((w->role != ROLE_OF_DATA && w->role != ROLE_OF_GATEWAY) || wanted_dir_is_missing(w))
            continue;
        if (lacks_parent(w))
            has_skipped = true;
        else if (consider_dir(w->path))
            return true;
    }
    if (c->common.service)
        consider_dir(SERVICE_STATE);
    return !has_skipped || dfs_key_path()[0] != '\0';
}

bool machine_finds_key_file(const struct found_dirs *dirs)
{
    choose_path(dirs);
    return exists(dfs_key_path());
}

/* Of the directory, or of its parent if it is yet to be created. */
static dev_t device_of(const struct wanted_dir *w)
{
    char copy[PATH_MAX];
    struct stat st = {0};

    snprintf(copy, sizeof copy, "%s", w->path);
    if (disk_stat(copy, &st) != 0)
        (void)disk_stat(dirname(copy), &st);
    return st.st_dev;
}

static void consider_spare(const struct wanted_dir *w)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%.*s/" DFS_KEY_NAME, PATH_MAX - (int)sizeof "/" DFS_KEY_NAME, w->path);
    if (agent.spare_path[0] == '\0' && strcmp(path, dfs_key_path()) != 0)
        memcpy(agent.spare_path, path, sizeof path);
}

/* A server with several disks must be able to start without any one of them, which may be the master's. */
static void choose_spare_path(const struct found_dirs *dirs)
{
    const struct discovery *d = dirs->discovery;
    const struct wanted_dir *master = found_dirs_of(dirs, CMD_MASTER);
    bool lacks_master = master != NULL && wanted_dir_is_missing(master), has_master_disk = false;
    uint32_t data_dirs = 0;

    for (const struct wanted_dir *w = d->dirs; w < d->dirs + d->count; w++) {
        data_dirs += w->role == ROLE_OF_DATA;
        if (w->role != ROLE_OF_DATA || wanted_dir_is_missing(w))
            continue;
        consider_spare(w);
        has_master_disk |= master != NULL && (lacks_master || device_of(master) != device_of(w));
    }
    if (lacks_master) /* its copy must follow the rotations once it has returned */
        consider_spare(master);
    if ((data_dirs < 2 && !has_master_disk) || strcmp(dfs_key_path(), SERVICE_STATE "/" DFS_KEY_NAME) == 0)
        agent.spare_path[0] = '\0';
}

static void describe_daemon(const struct found_dirs *dirs)
{
    const struct config *c = &dirs->config;
    bool has_master = found_dirs_of(dirs, CMD_MASTER) != NULL;
    bool has_volume = c->cmd == CMD_VOLUME || (c->cmd == CMD_SERVER && c->common.run_volume);
    const char *masters = command_is_gateway(c->cmd) ? config_gateway(c, c->cmd)->masters : c->volume.masters;

    volume_port = has_volume ? c->volume.port : 0;
    agent.is_daemon = agent.writes_file = true;
    agent.copies_local_file = !has_master && strcmp(path_variable(), "none") != 0;
    agent.own_master[0] = '\0';
    if (has_master)
        addr_join(bytes_str(c->master.ip), c->master.port, agent.own_master);
    snprintf(agent.masters, sizeof agent.masters, "%s", c->cmd == CMD_MASTER ? agent.own_master : masters);
    if (has_volume || has_master)
        addr_join(bytes_str(c->common.ip), has_volume ? c->volume.port : c->master.port, agent.name);
    else if (c->cmd != CMD_NBD)
        addr_join(bytes_str(c->common.ip), c->cmd == CMD_S3 ? c->s3.peer_port : c->fs.peer_port, agent.name);
    else
        name_by_host();
}

static void wait_or_exit(const char *what, const char *why)
{
    static struct log_gate rate;
    uint64_t skipped;

    if (daemon_is_told_to_stop())
        exit(0);
    if (log_every(&rate, JOIN_PATIENCE_MS, &skipped))
        log_warning("waiting to %s: %s", what, why);
    clock_sleep_ms(RETRY_MS);
}

/* A token is left over if the machine has joined by it, or has a key and is rejected.  Any other one may follow a recovery. */
static bool join(const struct config *c, struct dfs_key *k)
{
    const char *data_dirs = c->cmd == CMD_SERVER || c->cmd == CMD_VOLUME ? c->common.dir : "";
    const struct join_request r = {c->common.join_token, dfs_key_path(), agent.name, agent.own_master[0] != '\0', 0, data_dirs};
    bool has_key = k->shared.keys.count != 0;
    char why[JOIN_WHY_MAX], id[KEYRING_ID_TEXT];
    struct join_token token;
    int rc;

    if ((has_key || k->removed_s != 0) && join_token_parse(r.token, &token) == 0 && token.id == k->token_id)
        return true;
    while ((rc = machine_join(&r, k, why)) == DFS_EUNAVAILABLE && !has_key)
        wait_or_exit("join the cluster", why);
    if (rc == 0)
        log_info("joined the cluster as %s; its key is %s", machine_role_name(k->role), keyring_id_of(k->shared.keys.keys[0], id));
    else if (has_key)
        log_info("-join is ignored, because this machine has a key: %s", why);
    else
        log_error("cannot join the cluster: %s", why);
    return rc == 0 || (has_key && dfs_key_read(dfs_key_path(), k) == 0);
}

static void log_file_error(const char *verb, int rc)
{
    char copy[PATH_MAX];

    snprintf(copy, sizeof copy, "%s", dfs_key_path());
    log_error("cannot %s '%s': %s", verb, dfs_key_path(), phrase_file_error(dirname(copy), dfs_key_path(), rc).text);
}

/* Whoever opens an unusable directory reports it. */
static int read_own_file(struct dfs_key *k)
{
    int rc = dfs_key_read(dfs_key_path(), k);

    return rc != 0 && !exists(dfs_key_path()) ? DFS_ENOTFOUND : rc;
}

static bool store_first(const char *dir, const struct dfs_key *k)
{
    int rc = dir != NULL ? state_dir_create(dir) : address_file_create_parents(dfs_key_path());

    if (rc == 0)
        rc = dfs_key_write(dfs_key_path(), k);
    if (rc != 0)
        log_file_error("write", rc);
    return rc == 0;
}

/* The leader makes the list of machines from this file.  A restore may have left the old certificate authority in it. */
static int found_alone(const struct config *c, struct dfs_key *k)
{
    char id[KEYRING_ID_TEXT];

    dfs_key_generate(k);
    k->shared.master_count = 1;
    memcpy(k->shared.masters[0].address, agent.own_master, sizeof agent.own_master);
    memcpy(k->shared.masters[0].public_key, k->public_key, sizeof k->public_key);
    if (!store_first(c->master.dir, k))
        return DFS_EIO;
    log_info("generated the cluster key %s, which is in '%s'", keyring_id_of(k->shared.keys.keys[0], id), dfs_key_path());
    return 0;
}

/* Whoever can read the file of a peer on this machine could also create a token. */
static bool take_local_key(const struct config *c, const struct peer_list *peers, struct dfs_key *k)
{
    struct dfs_key local;
    struct addr a;
    bool is_of_peers = false;

    if (strcmp(path_variable(), "none") == 0 || !key_agent_copy_local(c->master.peers, &local))
        return false;
    for (uint32_t i = 0; i < local.shared.master_count; i++)
        is_of_peers |= addr_parse(bytes_str(local.shared.masters[i].address), &a) == 0 && peer_list_has(peers, &a);
    if (is_of_peers)
        k->shared = local.shared;
    sodium_memzero(&local, sizeof local);
    return is_of_peers;
}

/* For a master that has no key, and none configured.  It returns 0 also if it has no right to one.  has_pair: *k is its file. */
static int key_master(struct found_dirs *dirs, enum protection_lack lack, bool has_pair, struct dfs_key *k)
{
    struct config *c = &dirs->config;
    struct raft_options o = {.peers = c->master.peers};
    char why[RAFT_TEXT_MAX], cluster_id[UUID_BYTES + 1];
    struct peer_list peers;
    int rc = addr_parse(bytes_str(agent.own_master), &o.self) != 0 ? DFS_EINVAL : peer_list_parse(&o, &peers, why);

    if (rc != 0 || lack == LACKS_MORE) /* the start reports both */
        return 0;
    if (!has_pair)
        dfs_key_init(k, MACHINE_MASTER);
    k->role = MACHINE_MASTER; /* whatever an unfinished join has left */
    if (peers.count > 1 && take_local_key(c, &peers, k))
        return store_first(c->master.dir, k) ? 0 : DFS_EIO;
    if (lack == LACKS_ONLY_KEY) {
        agent.has_new_key = c->master.has_new_key = c->master.recover;
        return c->master.recover ? found_alone(c, k) : 0;
    }
    if (!c->common.generates_key || c->master.recover || seed_dir_is_used(c->master.dir, cluster_id))
        return 0;
    if (peers.count == 1)
        return found_alone(c, k);
    return store_first(c->master.dir, k) ? first_contact(c, &peers, &o.self, k) : DFS_EIO;
}

/* Logs a failure.  *has_file says whether *k is valid. */
static int obtain(struct found_dirs *dirs, enum protection_lack lack, struct dfs_key *k, bool *has_file)
{
    const struct config *c = &dirs->config;
    int rc = read_own_file(k);

    *has_file = true;
    if (c->common.join_token[0] != '\0' && (rc == 0 || rc == DFS_ENOTFOUND || rc == DFS_ECORRUPT))
        return join(c, k) ? 0 : DFS_EDENIED;
    bool lacks_key = keyring_count() == 0 && (rc != 0 || (k->shared.keys.count == 0 && k->removed_s == 0));

    if (rc == DFS_ECORRUPT)
        lack = (enum protection_lack)max_u64(lack, LACKS_ONLY_KEY);
    if (lacks_key && found_dirs_can_run(dirs, CMD_MASTER) && !protection_is_configured() &&
        (rc == 0 || rc == DFS_ENOTFOUND || rc == DFS_ECORRUPT)) {
        int keyed = key_master(dirs, lack, rc == 0, k);

        if (keyed != 0)
            return keyed;
        rc = read_own_file(k);
    }
    if (rc != 0 && rc != DFS_ENOTFOUND && !file_error_is_damage(rc)) {
        log_file_error("read", rc);
        return DFS_EDENIED;
    }
    if (rc != 0 && rc != DFS_ENOTFOUND) {
        log_error("cannot read '%s': %s. Restore it, or start with -join and a token from `dfs token new`, or, if no master has "
                  "the key, start one with -recover; the data stays",
                  dfs_key_path(), dfs_err_text(rc));
        return DFS_EDENIED;
    }
    if (rc == DFS_ENOTFOUND && lacks_key && agent.copies_local_file && key_agent_copy_local(agent.masters, k))
        return store_first(NULL, k) ? 0 : DFS_EIO;
    *has_file = rc == 0;
    return 0;
}

/* The Raft log has the masters, and dfs.key a copy of them.  Its own entry may have an earlier address or key pair. */
static int follow_masters(struct found_dirs *dirs, struct config *listed, const struct dfs_key *k)
{
    struct shared_secrets others = {0};
    char list[MACHINE_MASTERS_TEXT_MAX];
    bool runs_master = found_dirs_of(dirs, CMD_MASTER) != NULL && (k->role == MACHINE_MASTER || listed->cmd == CMD_MASTER);

    for (const struct known_master *m = k->shared.masters; m < k->shared.masters + k->shared.master_count; m++)
        if (!runs_master || (memcmp(m->public_key, k->public_key, sizeof k->public_key) != 0 &&
                             strcmp(master_name(m->address).text, agent.own_master) != 0))
            others.masters[others.master_count++] = *m;
    if (others.master_count == 0 || config_names_masters(listed))
        return 0;
    shared_secrets_list_masters(&others, list);
    if (config_follow_masters(listed, list, runs_master) != 0)
        return DFS_ENOMEM;
    found_dirs_follow_masters(dirs, listed);
    describe_daemon(dirs);
    return 0;
}

static int start_daemon(struct found_dirs *dirs, struct config *listed, enum protection_lack lack, struct dfs_key *k)
{
    bool has_file;

    dirs->config.master.introduces_key = listed->common.generates_key && !protection_is_configured();
    int rc = obtain(dirs, lack, k, &has_file);

    if (rc != 0 || !has_file)
        return rc;
    if (k->shared.generation != 0 && !key_agent_may_use(&k->shared)) {
        log_warning("'%s' is ignored, because a cluster key is configured", dfs_key_path());
        agent.name[0] = '\0';
        return 0;
    }
    catch_up(k);
    if (k->removed_s != 0) {
        log_error(REMOVED_TEXT, phrase_time(k->removed_s).text);
        return DFS_EDENIED;
    }
    rc = k->shared.keys.count != 0 ? follow_masters(dirs, listed, k) : 0;
    return rc != 0 ? rc : dfs_key_use(k);
}

int machine_start_daemon(struct found_dirs *dirs, struct config *listed, enum protection_lack lack)
{
    struct dfs_key k;

    if (!choose_path(dirs)) /* the volume server reports it, and does not start */
        return 0;
    choose_spare_path(dirs);
    describe_daemon(dirs);
    int rc = start_daemon(dirs, listed, lack, &k);

    sodium_memzero(&k, sizeof k);
    sodium_stackzero(4 * sizeof k);
    key_agent_configure(&agent);
    return rc;
}

/* ---- while a daemon runs ---- */

static void open_socket(struct machine_watch *w)
{
    if (w->socket.count == 0 && keyring_is_generated())
        key_socket_open(&w->socket, w->loop, agent.masters, volume_port);
}

static void on_period(void *arg)
{
    struct machine_watch *w = arg;

    if (key_agent_removed_s() != 0) {
        log_error(REMOVED_TEXT, phrase_time(key_agent_removed_s()).text);
        kill(getpid(), SIGTERM);
        return;
    }
    open_socket(w);
    w->on_keys(w->arg);
    loop_timer_set(&w->timer, REPORT_PERIOD_MS);
}

int machine_watch_start(struct machine_watch *w, struct loop *loop, void (*on_keys)(void *arg), void *arg)
{
    *w = (struct machine_watch){.loop = loop, .on_keys = on_keys, .arg = arg};
    loop_timer_init(&w->timer, loop, on_period, w);
    loop_timer_set(&w->timer, REPORT_PERIOD_MS);
    open_socket(w);
    return key_agent_start();
}

void machine_watch_release(struct machine_watch *w)
{
    key_socket_close(&w->socket);
    loop_timer_release(&w->timer);
}
