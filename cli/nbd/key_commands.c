/* Creates, lists and removes the keys of disks.  The command chooses a key's id and secret, so it can repeat its call. */
#include "cli/nbd/key_commands.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/table.h"
#include "cli/admin/tool_run.h"
#include "cli/fs/fs_key_file.h"
#include "conf/key_file.h"
#include "conf/option.h"
#include "gateway/nbd/disk_names.h"
#include "gateway/tools/journal/journal_admin.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"
#include "net/text/json_print.h"

#define TOOL "nbd key"

struct key_run {
    const struct tool_options *options;
    const char *pattern; /* of a new key */
    uint64_t id;         /* to be removed */
    struct journal_admin admin;
    struct disk_keys keys;
    struct key_page page;
    struct jsonw json;
};

static int call_add(struct journal_admin *a, const char *pattern, bool is_read_only, struct disk_key *out)
{
    uint8_t secret[DISK_KEY_SECRET_BYTES];

    *out = (struct disk_key){.id = rand_u64() % UINT64_MAX + 1, .is_read_only = is_read_only, .created_s = clock_wall_s()};
    snprintf(out->disks, sizeof out->disks, "%s", pattern);
    rand_bytes(secret, sizeof secret);
    sodium_bin2hex(out->secret, sizeof out->secret, secret, sizeof secret);
    return journal_admin_call(a, &(struct register_call){.op = REGISTER_ADD_KEY, .key = *out});
}

static int call_remove(struct key_run *run, uint64_t id)
{
    return journal_admin_call(&run->admin, &(struct register_call){.op = REGISTER_REMOVE_KEY, .key.id = id});
}

static void put_key(struct jsonw *w, const struct disk_key *key)
{
    jsonw_put_printf(w, "Id", DISK_KEY_ID_FORMAT, key->id);
    jsonw_put_str(w, "Disks", key->disks);
    jsonw_put_bool(w, "ReadOnly", key->is_read_only);
    jsonw_put_u64(w, "Created", key->created_s);
}

/* ---- new ---- */

static bool prints_file(const struct tool_options *o)
{
    return strcmp(o->key_file, FS_KEY_FILE_STDOUT) == 0;
}

/* Leaves them in the page. */
static int find_gateways(struct key_run *run)
{
    static const char none[] = "no NBD gateway of this version listens on a TCP port";
    struct register_call call;

    do {
        register_call_list_keys(&call, &run->keys, &run->page);
        int rc = journal_admin_call(&run->admin, &call);

        if (rc != 0 || run->page.nbd_gateways[0] != '\0')
            return rc;
    } while (journal_admin_wait_for_gateway(&run->admin, none));
    return journal_admin_fail(&run->admin, DFS_EUNAVAILABLE, "%s; start one, or name the key's gateways with -gateway", none);
}

static int fail_for_file(struct key_run *run, int rc, const char *why)
{
    return journal_admin_fail(&run->admin, rc, "%s; name another file with -keyFile", why);
}

/* A command that is killed may leave a key without a file, which nobody can use. */
static int create_key(struct key_run *run)
{
    const struct tool_options *o = run->options;
    char usual[JOURNAL_NAME_MAX + sizeof ".key"], why[KEY_FILE_WHY_MAX];
    const char *path = o->key_file[0] != '\0' ? o->key_file : o->prints_psk ? NULL : usual;
    const char *gateways = o->key_gateways[0] != '\0' ? o->key_gateways : run->page.nbd_gateways;
    const char *stem = run->pattern[0] != '*' ? run->pattern : "disks";
    struct disk_key key;
    int rc = path != NULL && o->key_gateways[0] == '\0' ? find_gateways(run) : 0;

    snprintf(usual, sizeof usual, "%.*s.key", (int)min_u64(strcspn(stem, "*"), DISK_NAME_BYTES_MAX), stem);
    /* The path is checked first, so that no key is made in vain. */
    if (rc == 0 && path != NULL && !prints_file(o) && (rc = key_file_check_new(path, why)) != 0)
        return fail_for_file(run, rc, why);
    if (rc != 0 || (rc = call_add(&run->admin, run->pattern, o->is_read_only, &key)) != 0)
        return rc;
    if (path != NULL && (rc = disk_key_file_write(path, &key, gateways, why)) != 0) {
        (void)call_remove(run, key.id);
        return fail_for_file(run, rc, why);
    }
    put_key(&run->json, &key);
    if (path != NULL)
        jsonw_put_str(&run->json, "File", path);
    if (o->prints_psk)
        jsonw_put_printf(&run->json, "Psk", DISK_KEY_ID_FORMAT ":%s", key.id, key.secret);
    if (o->json || prints_file(o))
        return 0;
    if (o->prints_psk)
        printf(DISK_KEY_ID_FORMAT ":%s\n", key.id, key.secret);
    else
        printf("wrote the key " DISK_KEY_ID_FORMAT " to %s; `dfs nbd attach %s -keyFile %s` uses it\n", key.id, path,
               strchr(key.disks, '*') == NULL ? key.disks : "NAME", path);
    return 0;
}

/* ---- ls and rm ---- */

static int by_age(const void *a, const void *b)
{
    int order = order_by_u64(&((const struct disk_key *)a)->created_s, &((const struct disk_key *)b)->created_s);

    return order != 0 ? order : order_by_u64(a, b);
}

static int list_keys(struct key_run *run)
{
    static const struct table_column columns[] = {
        {"ID", TABLE_LEFT}, {"MODE", TABLE_LEFT}, {"CREATED", TABLE_LEFT}, {"DISKS", TABLE_LEFT}};
    struct table table;
    int rc = journal_admin_list_keys(&run->admin, &run->keys);

    if (rc != 0)
        return rc;
    if (run->keys.count > 1)
        qsort(run->keys.all, run->keys.count, sizeof *run->keys.all, by_age);
    table_begin(&table, stdout, columns, ARRAY_LEN(columns));
    jsonw_put_array(&run->json, "Keys");
    for (uint32_t i = 0; i < run->keys.count; i++) {
        const struct disk_key *key = &run->keys.all[i];

        jsonw_object(&run->json);
        put_key(&run->json, key);
        jsonw_object_end(&run->json);
        if (run->options->json)
            continue;
        table_printf(&table, DISK_KEY_ID_FORMAT, key->id);
        table_text(&table, key->is_read_only ? "ro" : "rw");
        table_time(&table, key->created_s);
        table_text(&table, key->disks);
    }
    jsonw_array_end(&run->json);
    if (run->keys.count == 0 && !run->options->json)
        fputs("The cluster has no keys for disks.\n", stderr);
    return table_end(&table) != 0 ? journal_admin_fail(&run->admin, DFS_ENOMEM, "out of memory") : 0;
}

static int remove_key(struct key_run *run)
{
    int rc = journal_admin_list_keys(&run->admin, &run->keys);

    if (rc == 0 && disk_keys_find(&run->keys, run->id) == NULL)
        return journal_admin_fail(&run->admin, DFS_ENOTFOUND, "there is no key " DISK_KEY_ID_FORMAT "; `dfs nbd key ls` lists them",
                                  run->id);
    if (rc == 0)
        rc = call_remove(run, run->id);
    jsonw_put_printf(&run->json, "Id", DISK_KEY_ID_FORMAT, run->id);
    if (rc == 0 && !run->options->json)
        printf("removed the key " DISK_KEY_ID_FORMAT "; the gateways close its connections within seconds\n", run->id);
    return rc;
}

/* ---- the command line ---- */

static bool is_pattern(const char *text)
{
    char name[JOURNAL_NAME_MAX];
    size_t n = strcspn(text, "*");
    struct disk_name parsed;

    if (n >= sizeof name || (text[n] != '\0' && text[n + 1] != '\0'))
        return false;
    snprintf(name, sizeof name, "%.*s", (int)n, text);
    return text[0] == '*' || (disk_name_parse(name, &parsed) && parsed.snapshot[0] == '\0');
}

static int reject_invalid_address(struct bytes address, void *)
{
    return addr_parse(address, &(struct addr){0});
}

/* Returns NULL, or why the options do not fit. */
static const char *check_options(const struct tool_options *o, bool is_new)
{
    if (!is_new && (o->is_read_only || o->prints_psk || o->key_file[0] != '\0' || o->key_gateways[0] != '\0'))
        return "-readOnly, -psk, -keyFile and -gateway apply only to new";
    if (prints_file(o) && (o->json || o->prints_psk))
        return "-json and -psk cannot be combined with -keyFile -";
    if (strlen(o->key_gateways) >= REGISTER_GATEWAYS_MAX ||
        addr_list_each(bytes_str(o->key_gateways), reject_invalid_address, NULL) != 0)
        return "write -gateway as a list such as node1:10809,node2:10809";
    return NULL;
}

int tool_nbd_key(const struct tool_options *o, int argc, char **argv)
{
    struct key_run run = {.options = o, .pattern = argc == 2 ? argv[1] : ""};
    int (*step)(struct key_run * run);

    if (argc == 2 && command_is_verb(argv[0], "new"))
        step = create_key;
    else if (argc == 1 && command_is_verb(argv[0], "ls"))
        step = list_keys;
    else if (argc == 2 && command_is_verb(argv[0], "rm"))
        step = remove_key;
    else
        return tool_usage(TOOL, "expected new NAME, new 'PREFIX*', ls or rm ID");
    const char *why = check_options(o, step == create_key);
    if (why != NULL)
        return tool_usage(TOOL, why);
    if (step == create_key && !is_pattern(run.pattern))
        return tool_usage(TOOL, "give the name of a disk, or the start of names and a *, such as 'web-*', without a snapshot");
    if (step == remove_key && !key_id_parse(bytes_str(argv[1]), &run.id))
        return tool_usage(TOOL, "write the id of the key as `dfs nbd key ls` shows it");
    if (journal_admin_open(&run.admin, TOOL, o->server, o->timeout_ms) != 0)
        return run.admin.error[0] == '\0' ? 1 : tool_complain(TOOL, "%s", run.admin.error);
    jsonw_init(&run.json, true);
    jsonw_object(&run.json);
    int rc = step(&run);

    if (rc == 0 && o->json) {
        jsonw_object_end(&run.json);
        json_print(&run.json);
    }
    jsonw_release(&run.json);
    disk_keys_release(&run.keys);
    journal_admin_close(&run.admin);
    return rc == 0 ? 0 : tool_complain(TOOL, "%s", run.admin.error);
}
