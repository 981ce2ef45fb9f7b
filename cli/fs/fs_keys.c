/* Creates, lists and removes the keys of a file system.  The holder stores only a key's id; this command derives its secret. */
#include "cli/fs/fs_keys.h"

#include <stdio.h>
#include <unistd.h>

#include "cli/admin/table.h"
#include "cli/admin/tool_run.h"
#include "cli/fs/fs_admin.h"
#include "conf/option.h"
#include "gateway/fs/base/format.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/text/jsonw.h"

#define TOOL "fs key"

struct key_run {
    const struct tool_options *options;
    uint64_t id; /* to be renewed or removed */
    struct fs_admin admin;
    Fs__Entry *entry;
    struct jsonw json; /* a step adds the members of one object */
};

static int out_of_memory(struct key_run *run)
{
    return fs_admin_fail(&run->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
}

static int call_remove(struct key_run *run, uint64_t id)
{
    return fs_admin_call(&run->admin, run->entry, FS_CALL(REMOVE_KEY, remove_key, FS_MESSAGE(RemoveKey, remove_key, .id = id)),
                         NULL);
}

static void put_key(struct jsonw *w, const Fs__Key *key)
{
    jsonw_put_printf(w, "Id", FS_KEY_ID_FORMAT, key->id);
    jsonw_put_bool(w, "ReadOnly", key->is_read_only);
    jsonw_put_u64(w, "Created", key->created_ms / 1000);
}

static int find_gateways(struct key_run *run, struct partition_key *key)
{
    struct partition_client *c = &run->admin.client;
    struct bytes list;
    int rc = partition_client_send(c, c->partitions, &(struct partition_call){.kind = PARTITION_GATEWAYS}, &list);

    if (rc == 0)
        snprintf(key->gateways, sizeof key->gateways, "%.*s", (int)list.n, list.p);
    return rc;
}

/* A command that is killed may leave a key without a file, which nobody can use. */
static int create_key(struct key_run *run)
{
    Fs__AddKey *add = FS_MESSAGE(AddKey, add_key, .is_read_only = run->options->is_read_only);
    struct partition_key key = {.index = run->entry->partition};
    char usual[FS_SYSTEM_NAME_MAX + sizeof ".key"], why[KEY_FILE_WHY_MAX];
    const char *name = run->entry->name, *path = run->options->key_file[0] != '\0' ? run->options->key_file : usual;
    Fs__Result *result;

    snprintf(usual, sizeof usual, "%s.key", name);
    int rc = find_gateways(run, &key);
    if (rc == 0 && (rc = fs_admin_call(&run->admin, run->entry, FS_CALL(ADD_KEY, add_key, add), &result)) == EMFILE)
        return fs_admin_fail(&run->admin, rc, "the file system '%s' has %u keys, which is the limit", name, FS_KEYS_MAX);
    if (rc != 0 || result->n_keys != 1)
        return rc != 0 ? rc : fs_admin_fail(&run->admin, DFS_EPROTO, "cannot decode the gateway's response");
    key.id = result->keys[0]->id;
    partitions_derive_key(run->admin.client.partitions, &key);
    if ((rc = fs_key_file_write(path, name, &key, why)) != 0) {
        (void)call_remove(run, key.id);
        return fs_admin_fail(&run->admin, rc, "%s; -keyFile names another file", why);
    }
    put_key(&run->json, result->keys[0]);
    jsonw_put_str(&run->json, "File", path);
    if (!run->options->json)
        printf("wrote the key " FS_KEY_ID_FORMAT " to %s; `dfs mount -keyFile %s %s DIR` uses it\n", key.id, path, path, name);
    return 0;
}

static int no_such_key(struct key_run *run)
{
    const char *name = run->entry->name;

    return fs_admin_fail(&run->admin, ENOENT, "the file system '%s' has no key " FS_KEY_ID_FORMAT "; `dfs fs key ls %s` lists them",
                         name, run->id, name);
}

static int require_key(struct key_run *run)
{
    Fs__Result *keys;
    int rc = fs_admin_call(&run->admin, run->entry, FS_CALL(LIST_KEYS, list_keys, FS_MESSAGE(ListKeys, list_keys)), &keys);

    if (rc != 0)
        return rc;
    for (size_t i = 0; i < keys->n_keys; i++)
        if (keys->keys[i]->id == run->id)
            return 0;
    return no_such_key(run);
}

/* Derives the key from the current secret of the peer port.  A file that exists keeps its list of gateways. */
static int renew_key(struct key_run *run)
{
    struct partition_key key = {.index = run->entry->partition, .id = run->id};
    const char *path = run->options->key_file;
    char why[KEY_FILE_WHY_MAX];
    int rc = require_key(run);

    if (rc == 0)
        rc = find_gateways(run, &key);
    if (rc != 0)
        return rc;
    if (access(path, F_OK) == 0 && fs_key_file_read(path, &key, why) != 0)
        return fs_admin_fail(&run->admin, DFS_EINVAL, "%s", why);
    if (key.id != run->id || key.index != run->entry->partition)
        return fs_admin_fail(&run->admin, DFS_EEXIST, "'%s' has another key", path);
    partitions_derive_key(run->admin.client.partitions, &key);
    rc = fs_key_file_replace(path, run->entry->name, &key, why);
    if (rc != 0)
        return fs_admin_fail(&run->admin, rc, "%s", why);
    jsonw_put_printf(&run->json, "Id", FS_KEY_ID_FORMAT, key.id);
    jsonw_put_str(&run->json, "File", path);
    if (!run->options->json)
        printf("wrote the key " FS_KEY_ID_FORMAT " to %s; copy it over the key file of each of its mounts\n", key.id, path);
    return 0;
}

static int by_age(const void *a, const void *b)
{
    return order_by_u64(&(*(Fs__Key *const *)a)->created_ms, &(*(Fs__Key *const *)b)->created_ms);
}

static void add_row(struct key_run *run, struct table *t, const Fs__Key *key, const Fs__Result *clients)
{
    uint32_t mounts = 0;

    for (size_t i = 0; i < clients->n_clients; i++)
        mounts += clients->clients[i]->key == key->id;
    jsonw_object(&run->json);
    put_key(&run->json, key);
    jsonw_put_u64(&run->json, "Clients", mounts);
    jsonw_object_end(&run->json);
    if (run->options->json)
        return;
    table_printf(t, FS_KEY_ID_FORMAT, key->id);
    table_text(t, key->is_read_only ? "ro" : "rw");
    table_time(t, key->created_ms / 1000);
    table_printf(t, "%" PRIu32, mounts);
}

static int list_keys(struct key_run *run)
{
    static const struct table_column columns[] = {
        {"ID", TABLE_LEFT}, {"MODE", TABLE_LEFT}, {"CREATED", TABLE_LEFT}, {"MOUNTS", TABLE_RIGHT}};
    Fs__Call *list_clients = FS_CALL(LIST_CLIENTS, list_clients, FS_MESSAGE(ListClients, list_clients));
    Fs__Result *keys, *clients;
    struct table table;
    int rc = fs_admin_call(&run->admin, run->entry, FS_CALL(LIST_KEYS, list_keys, FS_MESSAGE(ListKeys, list_keys)), &keys);

    if (rc != 0 || (rc = fs_admin_call(&run->admin, run->entry, list_clients, &clients)) != 0)
        return rc;
    if (keys->n_keys > 1)
        qsort(keys->keys, keys->n_keys, sizeof(Fs__Key *), by_age);
    table_begin(&table, stdout, columns, ARRAY_LEN(columns));
    jsonw_put_array(&run->json, "Keys");
    for (size_t i = 0; i < keys->n_keys; i++)
        add_row(run, &table, keys->keys[i], clients);
    jsonw_array_end(&run->json);
    if (keys->n_keys == 0 && !run->options->json)
        fprintf(stderr, "The file system '%s' has no keys.\n", run->entry->name);
    return table_end(&table) != 0 ? out_of_memory(run) : 0;
}

static int remove_key(struct key_run *run)
{
    int rc = call_remove(run, run->id);

    if (rc == ENOENT)
        return no_such_key(run);
    jsonw_put_printf(&run->json, "Id", FS_KEY_ID_FORMAT, run->id);
    if (rc == 0 && !run->options->json)
        printf("removed the key " FS_KEY_ID_FORMAT ", and evicted its mounts\n", run->id);
    return rc;
}

static int run_step(struct key_run *run, const char *name, int (*step)(struct key_run *run))
{
    struct bytes text;
    int rc = fs_admin_get_entry(&run->admin, name, &run->entry);

    jsonw_object(&run->json);
    if (rc != 0 || (rc = step(run)) != 0 || !run->options->json)
        return rc;
    jsonw_object_end(&run->json);
    if (jsonw_done(&run->json, &text) != 0)
        return out_of_memory(run);
    printf("%.*s\n", (int)text.n, text.p);
    return 0;
}

int tool_fs_key(const struct tool_options *o, int argc, char **argv)
{
    struct key_run run = {.options = o};
    int (*step)(struct key_run * run);

    if (argc == 2 && command_is_verb(argv[0], "new"))
        step = create_key;
    else if (argc == 2 && command_is_verb(argv[0], "ls"))
        step = list_keys;
    else if (argc == 3 && strcmp(argv[0], "renew") == 0)
        step = renew_key;
    else if (argc == 3 && command_is_verb(argv[0], "rm"))
        step = remove_key;
    else
        return tool_usage(TOOL, "expected new NAME, ls NAME, renew NAME ID or rm NAME ID, where NAME is a file system");
    if (!fs_is_valid_name(argv[1]))
        return tool_usage(TOOL, "the name of a file system has " FS_SYSTEM_NAME_RULE);
    if (argc == 3 && !fs_key_id_parse(bytes_str(argv[2]), &run.id))
        return tool_usagef(TOOL, "write the id of the key as `dfs fs key ls %s` shows it", argv[1]);
    if (step == renew_key && o->key_file[0] == '\0')
        return tool_usage(TOOL, "renew needs -keyFile");
    if (step != create_key && (o->is_read_only || (step != renew_key && o->key_file[0] != '\0')))
        return tool_usage(TOOL, "-readOnly and -keyFile apply only to new");
    if (fs_admin_open(&run.admin, TOOL, o) != 0)
        return 1;
    jsonw_init(&run.json, true);
    int status = run_step(&run, argv[1], step) == 0 ? 0 : tool_complain(TOOL, "%s", run.admin.client.admin.error);
    jsonw_release(&run.json);
    fs_admin_close(&run.admin);
    return status;
}
