#include "conf/gate_setup.h"

#include <sodium.h>

#include "conf/key_file.h"
#include "net/addr.h"
#include "net/auth/gate.h"
#include "net/tls/tls.h"

#define LINE_TO_ADD "run `dfs key new`, and add key_file = \"/path/of/cluster.key\" under [cluster] in security.toml"

static bool is_set(const struct setting *s)
{
    return s->text[0] != '\0';
}

static int take_keys(struct security_settings *s)
{
    const struct setting *file = &s->options.cluster_key_file;
    char why[KEY_FILE_WHY_MAX] = "out of memory";
    struct keyring k;
    int rc = key_file_read(file->text, &k, why);

    if (rc == 0)
        rc = keyring_set(&k);
    sodium_memzero(&k, sizeof k);
    return rc == 0 ? 0 : security_settings_refuse(s, "%s: %s", file->where, why);
}

static int is_other_master(struct bytes entry, void *arg)
{
    const struct master_options *const *own = arg;
    struct addr a;

    return addr_parse(entry, &a) == 0 && (a.port != (*own)->port || strcmp(a.host, (*own)->ip) != 0);
}

/* Without a key file, certificates can close the gRPC ports, and -master.key the Raft port. */
static int check_without_key(struct security_settings *s, const struct master_options *master, bool volume)
{
    const struct security_options *o = &s->options;
    const struct setting *closing = is_set(&o->write.key) ? &o->write.key : &o->read.key;

    if (keyring_count() != 0)
        return security_settings_refuse(s, "%s is gone: only a restart switches the key off", o->cluster_key_file.name);
    if (is_set(closing) && ((master != NULL && !tls_is_on(TLS_GRPC_MASTER)) || (volume && !tls_is_on(TLS_GRPC_VOLUME))))
        return security_settings_refuse(s, "%s: %s is set, but the gRPC port would obey everybody: " LINE_TO_ADD, closing->where,
                                        closing->name);
    if (master != NULL && tls_is_on(TLS_GRPC_MASTER) && master->key[0] == '\0' &&
        addr_list_each(bytes_str(master->peers), is_other_master, (void *)&master) != 0)
        return security_settings_refuse(s, "%s: %s is set, but the Raft port would take everybody for a master: add key = SECRET "
                                        "under [master] in dfs.ini, or " LINE_TO_ADD, o->grpc_master.cert.where,
                                        o->grpc_master.cert.name);
    return 0;
}

int gate_setup(struct security_settings *s, const struct config *c, enum command_id cmd, bool again)
{
    const struct security_options *o = &s->options;
    bool master = cmd == CMD_MASTER || (cmd == CMD_SERVER && c->common.run_master);
    bool volume = cmd == CMD_VOLUME || (cmd == CMD_SERVER && c->common.run_volume);

    if (!master && !volume && cmd != CMD_CLUSTER)
        return 0;
    if (!again) {
        struct gate_settings gate = {
            .ui = o->access_ui.number != 0,
            .replicate_by_token = o->replicate_by_token.number != 0,
            .master_http_certified = is_set(&o->https_master.ca) && is_set(&o->https_master.cert),
        };
        gate_configure(&gate);
    }
    return is_set(&o->cluster_key_file) ? take_keys(s) : check_without_key(s, master ? &c->master : NULL, volume);
}
