#include "conf/security/gate_setup.h"

#include <sodium.h>

#include "conf/key_file.h"
#include "conf/security/security_watch.h"
#include "net/addr.h"
#include "net/auth/gate.h"
#include "net/sys/log.h"
#include "net/tls/tls.h"

#define LINE_TO_ADD "run `dfs key new`, and add key_file = \"/path/of/cluster.key\" under [cluster] in security.toml"
#define CALLS_AS_A_SERVER (IN_ADMIN | IN(BACKUP) | IN(LS) | IN(UNDO) | IN(PURGE) | IN_GATEWAYS | IN_JOURNALS)

static struct gate_settings at_start;

static bool is_set(const struct setting *s)
{
    return s->text[0] != '\0';
}

/* The setting that gives the cluster key; cluster.key_file if none does. */
static const struct setting *key_source(const struct security_options *o)
{
    return is_set(&o->cluster_key) ? &o->cluster_key : &o->cluster_key_file;
}

static int read_keys(struct security_settings *s, bool take)
{
    const struct setting *source = key_source(&s->options), *file = &s->options.cluster_key_file;
    char why[KEY_FILE_WHY_MAX] = "out of memory";
    struct keyring k;

    if (source != file && is_set(file))
        return security_settings_fail(s, "%s: set either %s or %s, which is set by %s", source->where, source->name, file->name,
                                      file->where);
    int rc = source == file ? key_file_read(file->text, &k, why) : key_list_parse(source->text, &k, why);
    if (rc == 0 && source == file && !key_file_is_private(file->text, why) &&
        security_settings_warn(s, "%s: %s", file->where, why) != 0)
        rc = -1;
    if (rc == 0 && take)
        rc = keyring_set(&k);
    if (rc == 0 && take)
        security_watch_key_file(file->text);
    sodium_memzero(&k, sizeof k);
    return rc == 0 ? 0 : security_settings_fail(s, "%s: %s", source->where, why);
}

static int is_other_master(struct bytes entry, void *arg)
{
    const struct master_options *const *own = arg;
    struct addr a;

    return addr_parse(entry, &a) == 0 && (a.port != (*own)->port || strcmp(a.host, (*own)->ip) != 0);
}

/* Without a key file, certificates can protect the gRPC ports.  If -master.key is unset too, they also protect the Raft port. */
static int check_without_key(struct security_settings *s, const struct master_options *master, bool volume)
{
    const struct security_options *o = &s->options;
    const struct setting *closing = is_set(&o->write.key) ? &o->write.key : &o->read.key;

    if (is_set(closing) && ((master != NULL && !tls_is_on(TLS_GRPC_MASTER)) || (volume && !tls_is_on(TLS_GRPC_VOLUME))))
        return security_settings_warn(s, "%s: %s is set, but the gRPC port does not check tokens: " LINE_TO_ADD, closing->where,
                                      closing->name);
    if (master != NULL && tls_is_on(TLS_GRPC_MASTER) && master->key[0] == '\0' &&
        addr_list_each(bytes_str(master->peers), is_other_master, (void *)&master) != 0)
        return security_settings_warn(s,
                                      "%s: %s is set, but the Raft port accepts any allowed certificate as that of a master: add "
                                      "key = SECRET under [master] in dfs.ini, or " LINE_TO_ADD,
                                      o->grpc_master.cert.where, o->grpc_master.cert.name);
    return 0;
}

/* A key picked up by the SIGHUP of a log rotation would isolate this server, unless the key is optional. */
int gate_check_reload(struct security_settings *s)
{
    const struct setting *key = key_source(&s->options);

    if (keyring_is_generated()) /* a configured key then counts only at a start */
        return is_set(key) ? read_keys(s, false) : 0;
    if (!is_set(key) && keyring_count() != 0)
        return security_settings_fail(s, "%s was removed: disabling the cluster key requires a restart", key->name);
    if (is_set(key) && keyring_count() == 0 && s->options.cluster_optional.number == 0)
        return security_settings_fail(
            s, "%s was added: enabling the cluster key requires a restart, unless cluster.optional is set", key->name);
    return is_set(key) ? read_keys(s, false) : 0;
}

static void warn_of_change(const struct setting *s, bool was_on)
{
    if ((s->number != 0) != was_on)
        log_warning("%s has changed, which requires a restart", s->name);
}

int gate_setup(struct security_settings *s, const struct config *c, enum command_id cmd, bool again)
{
    const struct security_options *o = &s->options;
    bool master = cmd == CMD_MASTER || (cmd == CMD_SERVER && c->common.run_master);
    bool volume = cmd == CMD_VOLUME || (cmd == CMD_SERVER && c->common.run_volume);
    /* The other tools may have no access to a key file.  A key that they are given admits them in place of the allowlist. */
    bool uses_key = (command_scope(cmd) & CALLS_AS_A_SERVER) != 0 || (is_set(&o->cluster_key) && cmd != CMD_BENCHMARK_S3);

    if (!master && !volume && !uses_key)
        return 0;
    if (!again) {
        at_start = (struct gate_settings){
            .ui = o->access_ui.number != 0,
            .replicate_by_token = o->replicate_by_token.number != 0,
            .master_http_certified = is_set(&o->https_master.ca) && is_set(&o->https_master.cert) && is_set(&o->https_master.key),
        };
        gate_configure(&at_start);
    }
    warn_of_change(&o->access_ui, at_start.ui);
    warn_of_change(&o->replicate_by_token, at_start.replicate_by_token);
    if (keyring_is_generated())
        return 0;
    keyring_set_optional(o->cluster_optional.number != 0);
    return is_set(key_source(o)) ? read_keys(s, true) : check_without_key(s, master ? &c->master : NULL, volume);
}
