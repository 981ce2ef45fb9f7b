/* Creates, lists and removes the keys of a file system.  The holder stores only a key's id; this command derives its secret. */
#include "cli/fs/fs_keys.h"

#include <stdio.h>
#include <sys/stat.h>

#include "cli/admin/table.h"
#include "cli/admin/tool_run.h"
#include "cli/fs/fs_address.h"
#include "cli/fs/fs_open.h"
#include "conf/option.h"
#include "conf/owner.h"
#include "gateway/fs/base/format.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/health/advice.h"
#include "net/text/json_print.h"
#include "net/text/jsonw.h"

#define TOOL      "fs key"
#define NOBODY_ID 65534u

struct key_run {
    const struct tool_options *options;
    uint64_t id;        /* to be renewed or removed */
    const char *target; /* NAME or NAME/DIR */
    struct fs_address address;
    uint64_t subvolume; /* its id, or 0 */
    uint32_t uid, gid;  /* of a new key that squashes */
    struct fs_admin admin;
    Fs__Entry *entry;
    struct jsonw json; /* a step adds the members of one object */
};

static int out_of_memory(struct key_run *run)
{
    return fs_admin_fail(&run->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
}

static const char *kind_of(const struct key_run *run)
{
    return run->subvolume != 0 ? "subvolume" : "file system";
}

static bool prints_key(const struct tool_options *o)
{
    return strcmp(o->key_file, FS_KEY_FILE_STDOUT) == 0;
}

static int call_remove(struct key_run *run, uint64_t id)
{
    return fs_admin_call(&run->admin, run->entry, FS_CALL(REMOVE_KEY, remove_key, FS_MESSAGE(RemoveKey, remove_key, .id = id)),
                         NULL);
}

static const char *squash_name(const Fs__Key *key)
{
    if (key->squash == FS__SQUASH__SQUASH_NONE)
        return "none";
    return key->squash == FS__SQUASH__SQUASH_ROOT ? "root" : "all";
}

static void put_key(struct jsonw *w, const Fs__Key *key)
{
    jsonw_put_printf(w, "Id", FS_KEY_ID_FORMAT, key->id);
    jsonw_put_bool(w, "ReadOnly", key->is_read_only);
    jsonw_put_u64(w, "Created", key->created_ms / 1000);
    jsonw_put_str(w, "Subvolume", key->subvolume_name);
    jsonw_put_str(w, "Squash", squash_name(key));
    jsonw_put_bool(w, "Past", key->first_entry == 0);
    if (key->squash != FS__SQUASH__SQUASH_NONE)
        jsonw_put_printf(w, "Owner", "%" PRIu32 ":%" PRIu32, key->uid, key->gid);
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

static int add_key(struct key_run *run, Fs__Key **out)
{
    Fs__AddKey *add = FS_MESSAGE(AddKey, add_key, .is_read_only = run->options->is_read_only, .subvolume = run->subvolume,
                                 .squash = (Fs__Squash)run->options->squash, .uid = run->uid, .gid = run->gid,
                                 .reaches_past = run->options->reaches_past);
    Fs__Result *result;
    int rc = fs_admin_call(&run->admin, run->entry, FS_CALL(ADD_KEY, add_key, add), &result);

    if (rc == EMFILE)
        return fs_admin_fail(&run->admin, rc, "'%s' has too many keys: the limit is %u for a subvolume, and %u in all", run->target,
                             FS_KEYS_MAX, FS_SYSTEM_KEYS_MAX);
    if (rc != 0)
        return rc;
    if (result->n_keys != 1)
        return fs_admin_fail(&run->admin, DFS_EPROTO, "cannot decode the gateway's response");
    *out = result->keys[0];
    return 0;
}

/* An ACL may admit anybody.  A key that squashes only root also serves the other users and groups. */
static bool may_write_in(const Fs__Key *key, const Fs__Inode *directory)
{
    if (directory->has_access_acl || (directory->mode & S_IWOTH) != 0)
        return true;
    bool group_writes = (directory->mode & S_IWGRP) != 0;

    if (key->squash == FS__SQUASH__SQUASH_ROOT)
        return directory->uid != 0 || (group_writes && directory->gid != 0);
    return directory->uid == key->uid || (group_writes && directory->gid == key->gid);
}

static int reject_other_than_loopback(struct bytes address, void *)
{
    struct addr parsed;

    return addr_parse(address, &parsed) == 0 && addr_text_is_loopback(parsed.host) ? 0 : DFS_EINVAL;
}

static void note_if_only_local(const struct partition_key *key)
{
    if (addr_list_each(bytes_str(key->gateways), reject_other_than_loopback, NULL) != 0)
        return;
    fflush(stdout); /* both streams may go to one file */
    fprintf(stderr,
            "This key works only on this host, because it names the gateway %s. For other hosts, give the server an -ip that they "
            "reach.\n",
            key->gateways);
}

/* The key exists by now, so a failure of this check is none of the command. */
static void warn_if_unwritable(struct key_run *run, const Fs__Key *key)
{
    Fs__GetInode *get = FS_MESSAGE(GetInode, get_inode, .inode = run->subvolume != 0 ? run->subvolume : FS_ROOT_ID);
    Fs__Result *result;

    if (key->squash == FS__SQUASH__SQUASH_NONE || key->is_read_only)
        return;
    if (fs_admin_call(&run->admin, run->entry, FS_CALL(GET_INODE, get_inode, get), &result) != 0 || result->n_inodes == 0)
        return;
    const Fs__Inode *root = result->inodes[0];

    if (may_write_in(key, root))
        return;
    struct advice_command command =
        advice_command("dfs fs set -master %s -owner %u:%u %s", run->options->server, key->uid, key->gid, run->target);

    fflush(stdout); /* both streams may go to one file */
    fprintf(stderr, "This key cannot create files in the root of '%s', which belongs to %u:%u. To change that: %s\n", run->target,
            root->uid, root->gid, command.text);
}

/* A command that is killed may leave a key without a file, which nobody can use. */
static int create_key(struct key_run *run)
{
    struct partition_key key = {.index = run->entry->partition};
    char usual[FS_SUBVOLUME_NAME_MAX + sizeof ".key"], why[KEY_FILE_WHY_MAX];
    const char *path = run->options->key_file[0] != '\0' ? run->options->key_file : usual;
    Fs__Key *added;

    snprintf(usual, sizeof usual, "%.*s.key", (int)FS_SUBVOLUME_NAME_MAX,
             run->subvolume != 0 ? run->address.path : run->address.name);
    int rc = find_gateways(run, &key);
    if (rc == 0)
        rc = add_key(run, &added);
    if (rc != 0)
        return rc;
    key.id = added->id;
    partitions_derive_key(run->admin.client.partitions, &key);
    rc = fs_key_file_write(path, run->target, &key, why);
    if (rc != 0) {
        (void)call_remove(run, key.id);
        return fs_admin_fail(&run->admin, rc, "%s; name another file with -keyFile", why);
    }
    put_key(&run->json, added);
    jsonw_put_str(&run->json, "File", path);
    if (run->options->json || prints_key(run->options))
        return 0;
    printf("wrote the key " FS_KEY_ID_FORMAT " to %s; `dfs mount -keyFile %s %s DIR` uses it\n", key.id, path, path, run->target);
    note_if_only_local(&key);
    warn_if_unwritable(run, added);
    return 0;
}

static int no_such_key(struct key_run *run)
{
    return fs_admin_fail(&run->admin, ENOENT, "the %s '%s' has no key " FS_KEY_ID_FORMAT "; `dfs fs key ls %s` lists them",
                         kind_of(run), run->target, run->id, run->target);
}

static int require_key(struct key_run *run)
{
    Fs__Result list;
    int rc = fs_admin_list_keys(&run->admin, run->entry, run->subvolume, &list);

    if (rc != 0)
        return rc;
    for (size_t i = 0; i < list.n_keys; i++)
        if (list.keys[i]->id == run->id)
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
    struct partition_key old;
    struct stat status;
    bool has_file = !prints_key(run->options) && stat(path, &status) == 0;
    if (has_file && fs_key_file_read(path, &old, why) != 0)
        return fs_admin_fail(&run->admin, DFS_EINVAL, "%s", why);
    if (has_file)
        key = old;
    if (key.id != run->id || key.index != run->entry->partition)
        return fs_admin_fail(&run->admin, DFS_EEXIST, "'%s' has another key", path);
    partitions_derive_key(run->admin.client.partitions, &key);
    if (has_file)
        rc = fs_key_file_replace(path, run->target, &key, why);
    else
        rc = fs_key_file_write(path, run->target, &key, why);
    if (rc != 0)
        return fs_admin_fail(&run->admin, rc, "%s", why);
    jsonw_put_printf(&run->json, "Id", FS_KEY_ID_FORMAT, key.id);
    jsonw_put_str(&run->json, "File", path);
    if (!run->options->json && !prints_key(run->options))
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
    table_text(t, key->subvolume_name);
    if (key->squash != FS__SQUASH__SQUASH_NONE)
        table_printf(t, "%s to %" PRIu32 ":%" PRIu32, squash_name(key), key->uid, key->gid);
    else
        table_text(t, "");
}

static int list_keys(struct key_run *run)
{
    static const struct table_column columns[] = {{"ID", TABLE_LEFT},      {"MODE", TABLE_LEFT},      {"CREATED", TABLE_LEFT},
                                                  {"MOUNTS", TABLE_RIGHT}, {"SUBVOLUME", TABLE_LEFT}, {"SQUASH", TABLE_LEFT}};
    Fs__Result *keys = FS_MESSAGE(Result, result), *clients = FS_MESSAGE(Result, result);
    struct table table;
    int rc = fs_admin_list_keys(&run->admin, run->entry, run->subvolume, keys);

    if (rc == 0)
        rc = fs_admin_list_clients(&run->admin, run->entry, run->subvolume, clients);
    if (rc != 0)
        return rc;
    if (keys->n_keys > 1)
        qsort(keys->keys, keys->n_keys, sizeof(Fs__Key *), by_age);
    table_begin(&table, stdout, columns, ARRAY_LEN(columns));
    jsonw_put_array(&run->json, "Keys");
    for (size_t i = 0; i < keys->n_keys; i++)
        add_row(run, &table, keys->keys[i], clients);
    jsonw_array_end(&run->json);
    if (keys->n_keys == 0 && !run->options->json)
        fprintf(stderr, "The %s '%s' has no keys.\n", kind_of(run), run->target);
    return table_end(&table) != 0 ? out_of_memory(run) : 0;
}

static int remove_key(struct key_run *run)
{
    int rc = 0;

    if (run->subvolume != 0)
        rc = require_key(run);
    if (rc == 0)
        rc = call_remove(run, run->id);
    if (rc == ENOENT)
        return no_such_key(run);
    jsonw_put_printf(&run->json, "Id", FS_KEY_ID_FORMAT, run->id);
    if (rc == 0 && !run->options->json)
        printf("removed the key " FS_KEY_ID_FORMAT ", and evicted its mounts\n", run->id);
    return rc;
}

static int find_target(struct key_run *run)
{
    Fs__Subvolume *subvolume;
    int rc = fs_admin_get_entry(&run->admin, run->address.name, &run->entry);

    if (rc != 0 || run->address.path[0] == '\0')
        return rc;
    rc = fs_admin_get_subvolume(&run->admin, run->entry, run->address.path, &subvolume);
    if (rc == 0)
        run->subvolume = subvolume->id;
    return rc;
}

/* Returns NULL, or why -owner is invalid. */
static const char *parse_owner(struct key_run *run)
{
    const struct tool_options *o = run->options;

    if (o->squash == FS__SQUASH__SQUASH_NONE)
        return o->owner[0] != '\0' ? "-owner needs -squash" : NULL;
    run->uid = NOBODY_ID;
    run->gid = NOBODY_ID;
    if (o->owner[0] != '\0' && (!owner_look_up(o->owner, &run->uid, &run->gid) || run->uid == 0 || run->gid == 0))
        return "write -owner as two numbers other than 0, such as 1000:1000, or as USER[:GROUP] with names that this host knows";
    return NULL;
}

/* Returns the exit status. */
static int run_step(struct key_run *run, int (*step)(struct key_run *run))
{
    jsonw_object(&run->json);
    if (find_target(run) != 0 || step(run) != 0)
        return tool_complain(TOOL, "%s", run->admin.client.admin.error);
    if (!run->options->json)
        return 0;
    jsonw_object_end(&run->json);
    json_print(&run->json);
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
        return tool_usage(TOOL,
                          "expected new NAME, ls NAME, renew NAME ID or rm NAME ID, where NAME is a file system or subvolume");
    run.target = fs_address_skip_scheme(argv[1]);
    const char *why = fs_address_parse_subvolume(run.target, &run.address);
    if (why == NULL)
        why = parse_owner(&run);
    if (why != NULL)
        return tool_usage(TOOL, why);
    if (prints_key(o) && o->json)
        return tool_usage(TOOL, "-json cannot be combined with -keyFile -");
    if (argc == 3 && !key_id_parse(bytes_str(argv[2]), &run.id))
        return tool_usagef(TOOL, "write the id of the key as `dfs fs key ls %s` shows it", argv[1]);
    if (step == renew_key && o->key_file[0] == '\0')
        return tool_usage(TOOL, "renew needs -keyFile");
    if (step != create_key && (o->is_read_only || o->reaches_past || o->squash != FS__SQUASH__SQUASH_NONE ||
                               (step != renew_key && o->key_file[0] != '\0')))
        return tool_usage(TOOL, "-readOnly, -squash, -past and -keyFile apply only to new");
    if (fs_admin_open(&run.admin, TOOL, o) != 0)
        return 1;
    jsonw_init(&run.json, true);
    int status = run_step(&run, step);
    jsonw_release(&run.json);
    fs_admin_close(&run.admin);
    return status;
}
