/* Creates, lists, changes and removes file systems.  net/pb/fs.proto gives the sequence of calls for each command, by which one
 * that was killed can be run again. */
#include "cli/fs/fs_commands.h"

#include <inttypes.h>
#include <unistd.h>

#include "cli/admin/limit_options.h"
#include "cli/admin/table.h"
#include "cli/admin/tool_run.h"
#include "cli/fs/fs_address.h"
#include "cli/fs/fs_buckets.h"
#include "cli/fs/fs_check.h"
#include "cli/fs/fs_keys.h"
#include "cli/fs/fs_open.h"
#include "cli/fs/fs_placement.h"
#include "cli/fs/fs_plans.h"
#include "cli/fs/fs_snapshots.h"
#include "cli/fs/fs_subvolumes.h"
#include "cli/fs/fs_usage.h"
#include "cli/journal/plan_option.h"
#include "conf/owner.h"
#include "gateway/fs/base/call.h"
#include "gateway/tools/journal/needles.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/previous_release.h"
#include "net/text/ascii.h"
#include "net/text/json_print.h"
#include "net/text/jsonw.h"
#include "net/text/reporter.h"

#define SUBVOLUME_MODE 0755u

static int out_of_memory(struct command_run *run)
{
    return fs_admin_fail(&run->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
}

/* Sends a call to the file system that the command names. */
static int call_named(struct command_run *run, Fs__Call *call, Fs__Result **out)
{
    Fs__Entry *entry;
    int rc = fs_admin_get_entry(&run->admin, run->name, &entry);

    return rc != 0 ? rc : fs_admin_call(&run->admin, entry, call, out);
}

/* ---- describing a file system ---- */

static struct fs_usage usage_of(const Fs__Entry *entry, const Fs__FileSystem *fs, const Fs__Counters *c)
{
    return (struct fs_usage){.name = entry->name,
                             .state = fs->state,
                             .created_ms = fs->created_ms,
                             .removed_ms = fs->removed_ms,
                             .quota_bytes = fs->quota_bytes,
                             .quota_files = fs->quota_files,
                             .placement = fs->placement,
                             .counters = c};
}

static void put_file_system(struct jsonw *w, const Fs__Entry *entry, const Fs__FileSystem *fs, const Fs__Counters *c)
{
    fs_usage_put(w, usage_of(entry, fs, c));
    jsonw_put_u64(w, "Partition", entry->partition);
    jsonw_put_u64(w, "Format", max_u64(fs->format, FS_FORMAT_1));
    jsonw_put_bool(w, "Acls", fs->has_acls);
    jsonw_put_u64(w, "Subvolumes", c->subvolumes);
    jsonw_put_u64(w, "DeferredBytes", c->deferred_bytes);
}

static struct served_files files_of(struct command_run *run, const Fs__Entry *entry)
{
    return (struct served_files){.admin = &run->admin, .options = run->options, .entry = entry};
}

static int describe(struct command_run *run, const Fs__Entry *entry)
{
    struct register_call partition;
    Fs__Result *result;
    int rc = fs_admin_get_file_system(&run->admin, entry, &result);

    if (rc != 0)
        return rc;
    const Fs__FileSystem *fs = result->file_system;
    const Fs__Counters *c = result->counters;
    if (fs->state == FS__STATE__NOT_CREATED)
        return fs_admin_fail(&run->admin, FS_REMOVED, "the creation of '%s' was interrupted: run `dfs fs create` again",
                             entry->name);
    if (fs->state != FS__STATE__ACTIVE)
        return fs_admin_fail(&run->admin, FS_REMOVED, "the file system '%s' is removed; see `dfs fs ls`", entry->name);
    rc = journal_admin_get(&run->admin.client.admin, 0, partition_name(FS_SERVICE, entry->partition).text, &partition);
    if (rc != 0)
        return rc;
    put_file_system(&run->json, entry, fs, c);
    jsonw_put_u64(&run->json, "PinnedBytes", partition.reg.usage.pinned_bytes);
    if (run->options->json) {
        fs_buckets_describe(files_of(run, entry), fs, &run->json);
        return fs_snapshots_describe(&run->admin, entry, NULL, &run->json, false);
    }
    printf("file system '%s'\n", entry->name);
    printf("  %-10s %s\n", "created", phrase_time(fs->created_ms / 1000).text);
    printf("  %-10s " FS_SERVICE "/%" PRIu32 "\n", "partition", entry->partition);
    printf("  %-10s %" PRIu64 "\n", "format", max_u64(fs->format, FS_FORMAT_1));
    printf("  %-10s %s\n", "ACLs", fs->has_acls ? "enabled" : "enabled by the first one that is set");
    fs_usage_print(usage_of(entry, fs, c));
    fs_buckets_describe(files_of(run, entry), fs, &run->json);
    if (partition.reg.usage.pins != 0)
        printf("  %-10s at least %s, freed when its snapshots and backups are removed or replaced\n", "pinned",
               phrase_bytes(partition.reg.usage.pinned_bytes).text);
    if (c->subvolumes != 0)
        printf("  %-10s %" PRIu64 "; `dfs fs ls %s` lists them\n", "subvolumes", c->subvolumes, entry->name);
    return fs_snapshots_describe(&run->admin, entry, NULL, &run->json, true);
}

static int show_file_system(struct command_run *run)
{
    Fs__Entry *entry;
    int rc = fs_admin_get_entry(&run->admin, run->name, &entry);

    return rc != 0 ? rc : describe(run, entry);
}

/* ---- dfs fs create ---- */

/* Lets new file systems use the partitions of removed ones that have been deleted completely.  One that does not respond must not
 * prevent the creation. */
static int free_partitions(struct fs_admin *a)
{
    Fs__Result *list, *found;
    int rc = fs_admin_list_entries(a, &list);

    for (size_t i = 0; rc == 0 && i < list->n_file_systems; i++) {
        Fs__RemoveEntry *remove = FS_MESSAGE(RemoveEntry, remove_entry, .entry = list->file_systems[i], .frees_partition = true);

        if (remove->entry->removed_ms != 0 && fs_admin_get_file_system(a, remove->entry, &found) == 0 &&
            found->file_system->state == FS__STATE__SWEPT && fs_snapshots_drop_stale(a, remove->entry) == 0)
            rc = fs_admin_call(a, NULL, FS_CALL(REMOVE_ENTRY, remove_entry, remove), NULL);
    }
    return rc;
}

int fs_create(struct fs_admin *a, const char *name, Fs__CreateFileSystem *create)
{
    int rc = free_partitions(a);

    return rc != 0 ? rc : fs_create_file_system(fs_admin_caller(a), name, create);
}

static int create_file_system(struct command_run *run)
{
    Fs__CreateFileSystem *create = FS_MESSAGE(CreateFileSystem, create_file_system, .uid = run->uid, .gid = run->gid,
                                              .quota_bytes = run->options->quota_bytes, .quota_files = run->options->quota_files);

    run->admin.client.admin.first_contact_ms = run->options->timeout_ms; /* the cluster may have been started just now */
    run->admin.awaits_gateway = true;
    create->collection = fs_collection_for_call(run->options->collection);
    int rc = fs_placement_check(&run->admin, create->collection);

    if (rc == 0)
        rc = fs_create(&run->admin, run->name, create);
    if (rc != 0)
        return rc;
    if (run->options->json)
        return describe(run, create->entry);
    printf("created the file system '%s'; `dfs mount %s DIR` mounts it\n", run->name, run->name);
    return 0;
}

/* ---- dfs fs ls ---- */

static int by_name_and_age(const void *a, const void *b)
{
    const Fs__Entry *x = *(Fs__Entry *const *)a, *y = *(Fs__Entry *const *)b;
    int order = strcmp(x->name, y->name);

    return order != 0 ? order : order_by_u64(&x->id, &y->id);
}

static void add_unavailable(struct command_run *run, struct table *t, const Fs__Entry *entry)
{
    jsonw_object(&run->json);
    jsonw_put_str(&run->json, "Name", entry->name);
    jsonw_put_str(&run->json, "State", "unavailable");
    jsonw_put_u64(&run->json, "Partition", entry->partition);
    jsonw_object_end(&run->json);
    for (size_t i = 0; i < t->column_count && !run->options->json; i++)
        table_text(t, i == 0 ? entry->name : i == 1 ? "unavailable" : "");
}

/* Sets an element of `found` for each entry, to NULL after an error message.  Returns whether any names a collection. */
static bool get_listed(struct command_run *run, const Fs__Result *list, Fs__Result **found)
{
    bool has_collections = false;

    for (size_t i = 0; i < list->n_file_systems; i++) {
        const Fs__Entry *entry = list->file_systems[i];

        if (fs_admin_get_file_system(&run->admin, entry, &found[i]) == 0) {
            has_collections |= fs_named_collection(found[i]->file_system->placement)[0] != '\0';
            continue;
        }
        found[i] = NULL;
        run->status = tool_complain(command_table[CMD_FS_LS].name, "'%s': %s", entry->name, run->admin.client.admin.error);
    }
    return has_collections;
}

static int list_file_systems(struct command_run *run)
{
    Fs__Result *list;
    struct table table;
    int rc = fs_admin_list_entries(&run->admin, &list);

    if (rc != 0)
        return rc;
    if (list->n_file_systems > 1)
        qsort(list->file_systems, list->n_file_systems, sizeof(Fs__Entry *), by_name_and_age);
    Fs__Result **results = arena_array(&run->admin.arena, list->n_file_systems, sizeof(Fs__Result *));

    if (results == NULL)
        return out_of_memory(run);
    fs_usage_begin_table(&table, get_listed(run, list, results));
    jsonw_put_array(&run->json, "FileSystems");
    for (size_t i = 0; i < list->n_file_systems; i++) {
        const Fs__Entry *entry = list->file_systems[i];
        const Fs__Result *found = results[i];

        if (found == NULL) {
            add_unavailable(run, &table, entry);
            continue;
        }
        if (entry->removed_ms != 0 && found->file_system->state == FS__STATE__SWEPT)
            continue;
        jsonw_object(&run->json);
        put_file_system(&run->json, entry, found->file_system, found->counters);
        jsonw_object_end(&run->json);
        if (!run->options->json)
            fs_usage_add_row(&table, usage_of(entry, found->file_system, found->counters));
    }
    jsonw_array_end(&run->json);
    if (table.cell_count == 0 && !run->options->json)
        fputs("There are no file systems; `dfs fs create NAME` creates one.\n", stderr);
    return table_end(&table) != 0 ? out_of_memory(run) : 0;
}

/* ---- dfs fs set and rm ---- */

static int set_owner(struct command_run *run)
{
    Fs__Entry *entry;
    int rc = fs_admin_get_entry(&run->admin, run->name, &entry);

    return rc != 0 ? rc : fs_admin_set_owner(&run->admin, entry, FS_ROOT_ID, run->uid, run->gid);
}

static int set_collection(struct command_run *run)
{
    Fs__Entry *entry;
    int rc = fs_admin_get_entry(&run->admin, run->name, &entry);

    if (rc != 0)
        return rc;
    return fs_placement_set(&run->admin, entry, NULL, run->options);
}

static int change_file_system(struct command_run *run)
{
    const struct tool_options *o = run->options;
    Fs__SetQuota *set = FS_MESSAGE(SetQuota, set_quota, .sets_bytes = o->sets_quota, .bytes = o->quota_bytes,
                                   .sets_files = o->sets_files, .files = o->quota_files);
    int rc = fs_placement_check(&run->admin, o->collection);

    if (rc == 0) /* first, so that its rejection changes nothing */
        rc = fs_plan_set(&run->admin, o, run->name, "", 0);
    if (rc == 0)
        rc = call_named(run, FS_CALL(SET_QUOTA, set_quota, set), NULL);
    if (rc == 0 && o->owner[0] != '\0')
        rc = set_owner(run);
    if (rc == 0 && o->collection[0] != '\0')
        rc = set_collection(run);
    return rc != 0 ? rc : show_file_system(run);
}

static int plan_each_subvolume(struct command_run *run)
{
    int rc = fs_plan_set(&run->admin, run->options, run->name, "*", PLAN_EACH_SCOPE);

    return rc == 0 && run->options->json ? show_file_system(run) : rc;
}

static int preview_removal(struct command_run *run, const Fs__Entry *entry)
{
    Fs__Result *result;
    int rc = fs_admin_get_file_system(&run->admin, entry, &result);

    if (rc != 0)
        return rc;
    printf("would remove the file system '%s', which has %s with %s, and %s\n", run->name,
           phrase_files(result->counters->files).text, phrase_bytes(result->counters->bytes).text,
           phrase_count(result->counters->clients, "mount", "mounts").text);
    fs_buckets_warn_of_loss(files_of(run, entry), command_table[CMD_FS_RM].name);
    return 0;
}

static int remove_file_system(struct command_run *run)
{
    Fs__RemoveFileSystem *remove = FS_MESSAGE(RemoveFileSystem, remove_file_system, .is_forced = run->options->force);
    Fs__Result *result;
    int rc = fs_admin_get_entry(&run->admin, run->name, &remove->entry);

    if (rc == 0)
        rc = fs_snapshots_require_none(&run->admin, remove->entry);
    if (rc != 0 || run->options->dry_run)
        return rc != 0 ? rc : preview_removal(run, remove->entry);
    rc = fs_admin_call(&run->admin, remove->entry, FS_CALL(REMOVE_FILE_SYSTEM, remove_file_system, remove), &result);
    if (rc == EBUSY)
        return fs_admin_fail(&run->admin, rc,
                             "the file system '%s' is mounted: unmount what `dfs fs clients %s` lists, or add -force", run->name,
                             run->name);
    if (rc == EAGAIN)
        return fs_admin_fail(&run->admin, rc, "the file system '%s' was restored just now, and is not removed", run->name);
    if (rc != 0 || (rc = fs_admin_remove_entry(&run->admin, remove->entry)) != 0)
        return rc;
    printf("removed the file system '%s'", run->name);
    if (result->file_system->state == FS__STATE__REMOVED)
        printf("; `dfs undo fs://%s` restores it", run->name);
    putchar('\n');
    fs_buckets_warn_of_loss(files_of(run, remove->entry), command_table[CMD_FS_RM].name);
    return 0;
}

/* ---- dfs fs clients and evict ---- */

static void put_client(struct jsonw *w, const Fs__Client *c)
{
    jsonw_object(w);
    jsonw_put_printf(w, "Id", "%" PRIu64, c->id); /* a text, because it may exceed 2^53 */
    jsonw_put_str(w, "Host", c->host);
    jsonw_put_str(w, "MountPoint", c->mount_point);
    jsonw_put_str(w, "Release", c->release);
    jsonw_put_bool(w, "ReadOnly", c->is_read_only);
    if (c->key != 0)
        jsonw_put_printf(w, "Key", FS_KEY_ID_FORMAT, c->key);
    jsonw_put_bool(w, "HasLocks", c->has_locks);
    jsonw_put_bool(w, "Writeback", c->buffers);
    if (c->buffers) {
        jsonw_put_bool(w, "Buffering", c->is_in_period);
        jsonw_put_u64(w, "Conflicts", c->conflicts);
        jsonw_put_u64(w, "DroppedChanges", c->dropped_changes);
    }
    jsonw_put_u64(w, "Registered", c->registered_ms / 1000);
    jsonw_put_u64(w, "SilentSeconds", c->silent_ms / 1000);
    if (c->key != 0) {
        jsonw_put_u64(w, "Relays", c->relays);
        jsonw_put_u64(w, "ReachableRelays", c->reachable_relays);
    }
    jsonw_object_end(w);
}

static void add_client_row(struct table *t, const Fs__Client *c)
{
    table_printf(t, "%" PRIu64, c->id);
    table_name(t, bytes_str(c->host));
    table_name(t, bytes_str(c->mount_point));
    table_text(t, c->is_read_only ? "ro" : "rw");
    table_text(t, c->has_locks ? "yes" : "no");
    table_time(t, c->registered_ms / 1000);
    table_printf(t, "%" PRIu64 "s", c->silent_ms / 1000);
    if (c->relays != 0)
        table_printf(t, "%" PRIu32 "/%" PRIu32, c->reachable_relays, c->relays);
    else
        table_text(t, "-");
}

/* They follow the table on the standard error, so that its columns stay the same for scripts. */
static void explain_client(const Fs__Client *c)
{
    if (c->release[0] == '\0')
        fprintf(stderr, "The client %" PRIu64 " has registered under a release before " PREVIOUS_RELEASE ": mount it again.\n",
                c->id);
    if (c->conflicts != 0)
        fprintf(stderr, "The client %" PRIu64 " has sent %s too late, after changes by another host. Its log names the files.\n",
                c->id, phrase_count(c->conflicts, "conflicting change", "conflicting changes").text);
    if (c->dropped_changes != 0)
        fprintf(stderr, "The client %" PRIu64 " has lost %s. Its log says why.\n", c->id,
                phrase_count(c->dropped_changes, "buffered change", "buffered changes").text);
}

static int list_clients(struct command_run *run)
{
    static const struct table_column columns[] = {
        {"CLIENT", TABLE_LEFT}, {"HOST", TABLE_LEFT},  {"MOUNTPOINT", TABLE_LEFT}, {"MODE", TABLE_LEFT},
        {"LOCKS", TABLE_LEFT},  {"SINCE", TABLE_LEFT}, {"SILENT", TABLE_RIGHT},    {"RELAYS", TABLE_RIGHT},
    };
    Fs__Result *result = FS_MESSAGE(Result, result);
    Fs__Subvolume *subvolume = NULL;
    Fs__Entry *entry;
    struct table table;
    int rc = fs_admin_get_entry(&run->admin, run->name, &entry);

    if (rc == 0 && run->subvolume[0] != '\0')
        rc = fs_admin_get_subvolume(&run->admin, entry, run->subvolume, &subvolume);
    if (rc == 0)
        rc = fs_admin_list_clients(&run->admin, entry, subvolume != NULL ? subvolume->id : 0, result);
    if (rc != 0)
        return rc;
    table_begin(&table, stdout, columns, ARRAY_LEN(columns));
    jsonw_put_array(&run->json, "Clients");
    for (size_t i = 0; i < result->n_clients; i++) {
        put_client(&run->json, result->clients[i]);
        if (!run->options->json)
            add_client_row(&table, result->clients[i]);
    }
    jsonw_array_end(&run->json);
    if (result->n_clients == 0 && !run->options->json && subvolume != NULL)
        fprintf(stderr, "The subvolume '%s/%s' is not mounted.\n", run->name, run->subvolume);
    else if (result->n_clients == 0 && !run->options->json)
        fprintf(stderr, "The file system '%s' is not mounted.\n", run->name);
    if (table_end(&table) != 0)
        return out_of_memory(run);
    fflush(stdout);
    for (size_t i = 0; i < result->n_clients && !run->options->json; i++)
        explain_client(result->clients[i]);
    return 0;
}

static int evict_client(struct command_run *run)
{
    Fs__Entry *entry;
    int rc = fs_admin_get_entry(&run->admin, run->name, &entry);

    if (rc != 0)
        return rc;
    rc = fs_admin_call(&run->admin, entry, FS_CALL(EVICT, evict, FS_MESSAGE(Evict, evict, .client = run->client)), NULL);
    if (rc == ENOENT)
        return fs_admin_fail(&run->admin, rc, "the file system '%s' has no client %" PRIu64 "; `dfs fs clients %s` lists them",
                             run->name, run->client, run->name);
    if (rc == 0)
        printf("evicted the client %" PRIu64 " and released its locks; if it still runs, it registers again\n", run->client);
    return rc;
}

/* ---- the command line ---- */

/* A command has either a step, which gets its checked words and a client, or a function that does everything itself. */
static const struct subcommand {
    int words; /* the name, and then a client */
    int (*step)(struct command_run *run);
    int (*subvolume_step)(struct command_run *run);
    int (*run)(const struct tool_options *o, int argc, char **argv);
} subcommands[CMD_COUNT] = {
    [CMD_FS_CREATE] = {.words = 1, .step = create_file_system, .subvolume_step = subvolume_create},
    [CMD_FS_LS] = {.words = 0, .step = list_file_systems, .subvolume_step = subvolumes_list},
    [CMD_FS_INFO] = {.words = 1, .step = show_file_system, .subvolume_step = subvolume_show},
    [CMD_FS_SET] = {.words = 1, .step = change_file_system, .subvolume_step = subvolume_change},
    [CMD_FS_RM] = {.words = 1, .step = remove_file_system, .subvolume_step = subvolume_remove},
    [CMD_FS_CLIENTS] = {.words = 1, .step = list_clients, .subvolume_step = list_clients},
    [CMD_FS_EVICT] = {.words = 2, .step = evict_client},
    [CMD_FS_SNAPSHOT] = {.run = tool_fs_snapshot},
    [CMD_FS_CHECK] = {.run = tool_fs_check},
    [CMD_FS_KEY] = {.run = tool_fs_key},
};

static int run_step(const char *tool, struct command_run *run, int (*step)(struct command_run *run))
{
    if (fs_admin_open(&run->admin, tool, run->options) != 0)
        return 1;
    jsonw_init(&run->json, true);
    jsonw_object(&run->json);
    int rc = step(run);
    int status = rc == 0 ? run->status : tool_complain(tool, "%s", run->admin.client.admin.error);

    if (rc == 0 && run->options->json) {
        jsonw_object_end(&run->json);
        json_print(&run->json);
    }
    jsonw_release(&run->json);
    fs_admin_close(&run->admin);
    return status;
}

/* Reads -owner and -mode.  Returns NULL, or why they are invalid. */
static const char *parse_root(struct command_run *run)
{
    const struct tool_options *o = run->options;
    size_t digits = strspn(o->mode, "01234567");

    run->uid = getuid();
    run->gid = getgid();
    run->mode = SUBVOLUME_MODE;
    if (o->owner[0] != '\0' && !owner_look_up(o->owner, &run->uid, &run->gid))
        return "write -owner as two numbers, such as 1000:1000, or as USER[:GROUP] with names that this host knows";
    if (o->mode[0] == '\0')
        return NULL;
    if (run->subvolume[0] == '\0')
        return "-mode applies only to a subvolume";
    if (digits > 4 || o->mode[digits] != '\0')
        return "write -mode as up to four octal digits, such as 2770";
    run->mode = (uint32_t)strtoul(o->mode, NULL, 8);
    return NULL;
}

/* These two options have no effect. */
static bool sets_format(const struct tool_options *o)
{
    return o->fs_format != 0 || o->enables_acls;
}

static bool sets_more_than_plan(const struct tool_options *o)
{
    return o->sets_quota || o->sets_files || limit_is_given(o) || o->owner[0] != '\0' || o->collection[0] != '\0' || sets_format(o);
}

/* Returns false unless the word is the name of a file system and FS_EACH_SUBVOLUME. */
static bool parse_each_subvolume(const char *word, struct fs_address *out)
{
    const char *name = fs_address_skip_scheme(word);
    size_t length = strcspn(name, "/");

    snprintf(out->name, sizeof out->name, "%.*s", (int)length, name);
    return strcmp(name + length, FS_EACH_SUBVOLUME) == 0 && length < sizeof out->name && fs_is_valid_name(out->name);
}

int fs_command(enum command_id cmd, const struct tool_options *o, int argc, char **argv)
{
    const struct subcommand *sub = &subcommands[cmd];
    const char *tool = command_table[cmd].name;
    struct fs_address address = {0};
    struct command_run run = {.options = o, .name = address.name, .subvolume = address.path};
    const char *why = NULL;

    if (cmd == CMD_FS_RM && argc == 1 && strchr(argv[0], '@') != NULL)
        return tool_fs_rm_snapshot(o, argc, argv);
    if (sub->run != NULL)
        return sub->run(o, argc, argv);
    if (argc != sub->words && (cmd != CMD_FS_LS || argc > 1))
        return tool_usagef(tool, "expected %s",
                           sub->words <= 1 ? "the name of one file system"
                                           : "the name of a file system, and a client that `dfs fs clients` lists");
    if (!plan_option_check(tool, o))
        return 2;
    if (o->snapshot_plan[0] != '\0' && argc == 1 && parse_each_subvolume(argv[0], &address))
        return sets_more_than_plan(o) ? tool_usage(tool, "only -snapshotPlan applies to each subvolume at once")
                                      : run_step(tool, &run, plan_each_subvolume);
    if (argc > 0)
        why = fs_address_parse_subvolume(argv[0], &address);
    if (why == NULL && (cmd == CMD_FS_CREATE || cmd == CMD_FS_SET))
        why = parse_root(&run);
    if (why != NULL)
        return tool_usage(tool, why);
    if (argc > 1 && !bytes_u64(bytes_str(argv[1]), &run.client))
        return tool_usagef(tool, "'%.100s' is not a client: write the number that `dfs fs clients %s` shows", argv[1], run.name);
    if (limit_is_given(o) && run.subvolume[0] == '\0')
        return tool_usage(tool, "-rate and -iops apply only to a subvolume, such as home/alice");
    if (cmd == CMD_FS_SET && !sets_more_than_plan(o) && o->snapshot_plan[0] == '\0')
        return tool_usage(tool, "there is nothing to set: give -quota, -files, -rate, -iops, -owner, -collection or -snapshotPlan");
    if (run.subvolume[0] == '\0' && argc == sub->words)
        return run_step(tool, &run, sub->step);
    if (sub->subvolume_step == NULL || sets_format(o))
        return tool_usage(tool, "this applies only to a whole file system");
    return run_step(tool, &run, sub->subvolume_step);
}
