#include "cli/s3/s3_commands.h"

#include <stdio.h>
#include <unistd.h>

#include "cli/admin/limit_options.h"
#include "cli/admin/tool_run.h"
#include "cli/s3/abort_uploads.h"
#include "cli/s3/client_settings.h"
#include "cli/s3/command_run.h"
#include "cli/s3/holder_call.h"
#include "cli/s3/older_acls.h"
#include "cli/s3/policy_warnings.h"
#include "cli/s3/s3_bindings.h"
#include "cli/s3/s3_collections.h"
#include "cli/s3/s3_limits.h"
#include "cli/undo/since.h"
#include "conf/option.h"
#include "gateway/s3/base/bucket_name.h"
#include "gateway/s3/base/bucket_switches.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/catalog.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/base/public_access.h"
#include "gateway/s3/base/usage.h"
#include "gateway/s3/base/xml.h"
#include "gateway/tools/journal/needles.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/cluster/derived_collection.h"
#include "net/health/advice.h"
#include "net/sys/clock.h"
#include "net/sys/text_file.h"
#include "net/text/jsonw.h"
#include "net/text/reporter.h"

#define BUCKET_ROW "%-*s  %13s  %10s  %10s  %10s  %-6s  %s"

/* ---- calls ---- */

static int read_bucket(struct command_run *run, const S3__BucketEntry *entry, S3__Result **out)
{
    return COMMAND_ADMIN(run, s3_admin_read_bucket, entry, out);
}

static int find_bucket(struct command_run *run, S3__BucketEntry **entry)
{
    S3__Result *found = NULL;
    int rc = COMMAND_ADMIN(run, s3_admin_find_bucket, run->bucket_name, &found);

    if (rc == 0)
        *entry = found->bucket->entry;
    return rc;
}

/* ---- dfs s3 key ---- */

static struct rate_limit limit_of_key(const S3__AccessKey *key)
{
    return (struct rate_limit){key->rate_bytes, key->iops};
}

static void put_key(struct jsonw *w, const S3__AccessKey *key)
{
    jsonw_put_str(w, "Name", key->name);
    jsonw_put_str(w, "Id", key->id);
    jsonw_put_bool(w, "Admin", key->admin);
    jsonw_put_bool(w, "MayCreate", key->admin || key->may_create);
    jsonw_put_u64(w, "Created", key->created_s);
    limit_put(w, limit_of_key(key));
    jsonw_put_bool(w, "Disabled", key->is_disabled);
    jsonw_put_u64(w, "Expires", key->expires_s);
    jsonw_put_str(w, "Parent", key->parent_name);
}

/* The key is stored, unless it exists exactly like this, so that a script can repeat an import. */
static int store_key(struct command_run *run)
{
    S3__AccessKey key = S3__ACCESS_KEY__INIT, *stored;

    run->client.admin.first_contact_ms = run->options->timeout_ms; /* the cluster may have been started just now */
    key.name = (char *)run->key_name;
    key.id = (char *)run->key_id;
    key.secret = (char *)run->secret;
    key.admin = run->options->is_admin;
    key.may_create = run->options->is_admin || run->options->may_create;
    key.origin = S3__ORIGIN__OTHER_ORIGIN;
    key.created_s = clock_wall_s();
    int rc = COMMAND_ADMIN(run, s3_admin_put_key, &key, 0);
    if (rc == 0)
        put_key(&run->json, &key);
    if (rc != DFS_EEXIST)
        return rc;
    rc = COMMAND_ADMIN(run, s3_admin_get_key, key.id, &stored);
    if (rc == DFS_ENOTFOUND)
        return command_fail(run, DFS_EEXIST, "the key '%s' already exists; to rotate it, give a key of another name the same "
                                             "rights, move the clients to that one, and remove this one", key.name);
    if (rc != 0)
        return rc;
    if (strcmp(stored->name, key.name) != 0)
        return command_fail(run, DFS_EEXIST, "the key '%s' already has this id", stored->name);
    if (!s3_is_same_key(stored, &key))
        return command_fail(run, DFS_EEXIST, "the key '%s' already exists, with another secret or other options", key.name);
    put_key(&run->json, stored);
    return 0;
}

static int create_key(struct command_run *run)
{
    int rc = store_key(run);

    if (rc != 0)
        return rc;
    jsonw_put_str(&run->json, "Secret", run->secret);
    if (!run->options->json)
        printf("# The key '%s'. Its secret is shown only once.\nexport AWS_ACCESS_KEY_ID=%s\nexport AWS_SECRET_ACCESS_KEY=%s\n",
               run->key_name, run->key_id, run->secret);
    client_settings_show(run);
    return 0;
}

static int import_key(struct command_run *run)
{
    int rc = store_key(run);

    if (rc == 0 && !run->options->json)
        printf("imported the key '%s' with the id %s\n", run->key_name, run->key_id);
    return rc;
}

/* Reads standard input, without echo if that is a terminal.  Returns the exit status. */
static int read_secret(const char *tool, char out[S3_SECRET_FILE_MAX])
{
    struct text_file file;
    int rc = isatty(STDIN_FILENO) ? text_file_copy("-", bytes_str(getpass("Secret: ")), &file)
                                  : text_file_read("-", TEXT_FILE_OR_INPUT, S3_SECRET_FILE_MAX, &file);
    struct bytes text = text_file_bytes(&file);
    const char *fault = rc == 0 ? s3_secret_file_fault(&text) : NULL;

    snprintf(out, S3_SECRET_FILE_MAX, "%.*s", BYTES_SHOWN(text, S3_CREDENTIAL_MAX));
    text_file_release(&file);
    if (rc != 0)
        return tool_usage(tool, file.error);
    return fault != NULL ? tool_usagef(tool, "the secret on standard input %s", fault) : 0;
}

static bool sets_validity(const struct tool_options *o)
{
    return o->sets_disabled || o->expires[0] != '\0';
}

/* "never" is 0. */
static bool parse_expiry(const char *text, uint64_t *unix_s)
{
    time_t then = 0;

    if (text[0] != '\0' && strcmp(text, "never") != 0 && date_parse(text, &then) != 0)
        return false;
    *unix_s = (uint64_t)then;
    return true;
}

static int store_validity(struct command_run *run, S3__Result **out)
{
    const struct tool_options *o = run->options;
    S3__SetKeyValidity set = S3__SET_KEY_VALIDITY__INIT;

    set.key_name = (char *)run->key_name;
    set.sets_disabled = o->sets_disabled;
    set.is_disabled = o->is_disabled;
    set.sets_expiry = o->expires[0] != '\0';
    set.expires_s = run->until_s;
    int rc = command_call(run, NULL, S3_CALL(SET_KEY_VALIDITY, set_key_validity, &set), out);

    run->has_changed |= rc == 0;
    return rc;
}

static void print_validity(const S3__AccessKey *key)
{
    printf("the key '%s' is now %s, and ", key->name, key->is_disabled ? "disabled" : "enabled");
    if (key->expires_s == 0)
        puts("never expires");
    else
        printf("%s at %s\n", s3_key_has_expired(key, clock_wall_s()) ? "has expired" : "expires", phrase_time(key->expires_s).text);
}

static int set_key(struct command_run *run)
{
    const struct tool_options *o = run->options;
    S3__Result *result = NULL;
    int rc = sets_validity(o) ? store_validity(run, &result) : s3_limits_store(run, NULL, &result);

    if (rc == 0 && sets_validity(o) && limit_is_given(o))
        rc = s3_limits_store(run, NULL, &result);
    if (rc != 0)
        return rc;
    if (result->access_key == NULL)
        return command_incomplete(run);
    put_key(&run->json, result->access_key);
    if (!o->json && sets_validity(o))
        print_validity(result->access_key);
    if (!o->json && limit_is_given(o))
        printf("the limit of the key '%s' is now: %s\n", run->key_name, limit_describe(limit_of_key(result->access_key)).text);
    return 0;
}

static int remove_key(struct command_run *run)
{
    int rc = command_remove_key(run);

    if (rc == 0 && !run->options->json)
        printf("removed the key '%s'\n", run->key_name);
    return rc;
}

static int compare_with_permit(const void *bucket, const void *permit)
{
    return order_by_u64(bucket, &(*(S3__Permit *const *)permit)->bucket);
}

static const char *right_to(const S3__AccessKey *key, uint64_t bucket)
{
    size_t at = lower_bound(&bucket, key->permits, key->n_permits, sizeof(S3__Permit *), compare_with_permit);

    if (at == key->n_permits || key->permits[at]->bucket != bucket)
        return NULL;
    return s3_right_name(key->permits[at]->right);
}

struct key_columns {
    int name_width;
    int limit_width; /* 0: no key has a limit, and there is no such column */
};

static struct key_columns measure_key_columns(const S3__Result *keys)
{
    size_t name_width = strlen("NAME"), limit_width = 0;

    for (size_t i = 0; i < keys->n_access_keys; i++) {
        struct rate_limit limit = limit_of_key(keys->access_keys[i]);

        name_width = max_u64(name_width, strlen(keys->access_keys[i]->name));
        if (rate_limit_is_set(limit))
            limit_width = max_u64(limit_width, strlen(limit_describe(limit).text));
    }
    return (struct key_columns){(int)name_width, (int)limit_width};
}

/* Prints the columns before the rights. */
static void print_key_cells(struct key_columns columns, const char *name, const char *id, const char *limit)
{
    printf("%-*s  %-20s ", columns.name_width, name, id);
    if (columns.limit_width != 0)
        printf(" %-*s ", columns.limit_width, limit);
}

static void print_terms(const S3__AccessKey *key)
{
    char time[ISO_TIME_BYTES + 1];

    if (key->parent_name[0] != '\0')
        printf(" parent=%s", key->parent_name);
    if (key->is_disabled)
        printf(" disabled");
    if (key->expires_s == 0)
        return;
    iso_time_format(key->expires_s * 1000, time);
    printf(" %s=%.19sZ", s3_key_has_expired(key, clock_wall_s()) ? "expired" : "expires", time);
}

static void show_key(struct command_run *run, const S3__AccessKey *key, const S3__Result *buckets, struct key_columns columns)
{
    bool as_text = !run->options->json;
    const char *right;

    jsonw_object(&run->json);
    put_key(&run->json, key);
    jsonw_put_bool(&run->json, "IsRole", key->trust != NULL);
    jsonw_put_bool(&run->json, "HasPolicy", key->has_policy);
    jsonw_put_object(&run->json, "Rights");
    if (as_text)
        print_key_cells(columns, key->name, key->id, limit_describe(limit_of_key(key)).text);
    if (as_text)
        printf("%s%s",
               key->trust != NULL ? " role"
               : key->admin       ? " admin"
               : key->may_create  ? " create"
                                  : "",
               key->has_policy ? " policy" : "");
    if (as_text)
        print_terms(key);
    for (size_t i = 0; i < buckets->n_entries && !key->admin; i++) {
        if ((right = right_to(key, buckets->entries[i]->id)) == NULL)
            continue;
        jsonw_put_str(&run->json, buckets->entries[i]->name, right);
        if (as_text)
            printf(" %s:%s", buckets->entries[i]->name, right);
    }
    if (as_text)
        putchar('\n');
    jsonw_object_end(&run->json);
    jsonw_object_end(&run->json);
}

static int show_keys(struct command_run *run)
{
    S3__Result *keys = NULL, *buckets = NULL;
    int rc = COMMAND_ADMIN(run, s3_admin_list_keys, &keys);

    if (rc != 0 || (rc = COMMAND_ADMIN(run, s3_admin_list_entries, &buckets)) != 0)
        return rc;
    struct key_columns columns = measure_key_columns(keys);

    if (!run->options->json) {
        print_key_cells(columns, "NAME", "ID", "LIMIT");
        puts(" RIGHTS");
    }
    jsonw_put_array(&run->json, "Keys");
    for (size_t i = 0; i < keys->n_access_keys; i++)
        show_key(run, keys->access_keys[i], buckets, columns);
    jsonw_array_end(&run->json);
    return 0;
}

int tool_s3_key(const struct tool_options *o, int argc, char **argv)
{
    static const char tool[] = "s3 key";
    struct command_run run = {.options = o, .key_name = argc >= 2 ? argv[1] : NULL};
    bool is_new = argc == 2 && command_is_verb(argv[0], "new"), is_import = argc > 0 && strcmp(argv[0], "import") == 0;
    bool is_set = argc == 2 && strcmp(argv[0], "set") == 0;
    struct s3_credentials generated;
    char secret[S3_SECRET_FILE_MAX];

    if (is_import && argc != 3)
        return tool_usage(tool, "expected `import NAME ID`, with the secret on standard input");
    if (!is_new && !is_import && (o->is_admin || o->may_create))
        return tool_usage(tool, "-admin and -create apply only to `dfs s3 key new` and `dfs s3 key import`");
    if (is_set != (limit_is_given(o) || sets_validity(o)))
        return tool_usage(tool, "a key is changed with `set NAME`, and any of -rate, -iops, -disabled and -expires");
    if (!parse_expiry(o->expires, &run.until_s))
        return tool_usage(tool, "-expires takes never, or a date, such as 2030-03-04T00:00:00Z");
    if (argc == 1 && command_is_verb(argv[0], "list"))
        return command_run_step(tool, &run, show_keys);
    if (!is_new && !is_import && !is_set && (argc != 2 || !command_is_verb(argv[0], "remove")))
        return tool_usage(tool, "expected `new NAME`, `import NAME ID`, `set NAME`, `list` or `remove NAME`");
    if (!s3_is_key_name(run.key_name))
        return tool_usage(tool, "the name of a key has " S3_KEY_NAME_RULE);
    if (is_set)
        return command_run_step(tool, &run, set_key);
    if (is_new) {
        s3_credentials_generate(&generated);
        run.key_id = generated.id;
        run.secret = generated.secret;
        return command_run_step(tool, &run, create_key);
    }
    if (!is_import)
        return command_run_step(tool, &run, remove_key);
    run.key_id = argv[2];
    run.secret = secret;
    if (!s3_is_key_id(run.key_id))
        return tool_usage(tool, "the id of a key has " S3_KEY_ID_RULE);
    int status = read_secret(tool, secret);

    return status != 0 ? status : command_run_step(tool, &run, import_key);
}

/* ---- dfs s3 allow ---- */

/* Accepts "s3://NAME" too, which is how `dfs undo` and the aws cli name a bucket. */
static const char *bucket_of_argument(const char *argument)
{
    return strncmp(argument, "s3://", strlen("s3://")) == 0 ? argument + strlen("s3://") : argument;
}

static int set_right(struct command_run *run)
{
    S3__BucketEntry *entry = NULL;
    S3__Result *result = NULL;
    int rc = COMMAND_ADMIN(run, s3_admin_list_keys, &result);

    if (rc != 0 || (rc = find_bucket(run, &entry)) != 0)
        return rc;
    for (size_t i = 0; i < result->n_access_keys; i++)
        if (result->access_keys[i]->admin && strcmp(result->access_keys[i]->name, run->key_name) == 0)
            return command_fail(run, DFS_EINVAL, "'%s' is an admin key, which always has every right", run->key_name);
    rc = COMMAND_ADMIN(run, s3_admin_set_right, run->key_name, entry->id, run->right);
    if (rc != 0)
        return rc;
    run->has_changed = true;
    jsonw_put_str(&run->json, "Key", run->key_name);
    jsonw_put_str(&run->json, "Bucket", run->bucket_name);
    jsonw_put_str(&run->json, "Right", s3_right_name(run->right));
    if (!run->options->json)
        printf("the right of the key '%s' to the bucket '%s' is now '%s'\n", run->key_name, run->bucket_name,
               s3_right_name(run->right));
    return 0;
}

int tool_s3_allow(const struct tool_options *o, int argc, char **argv)
{
    static const char tool[] = "s3 allow";

    for (size_t right = 0; argc == 3 && s3_right_names[right] != NULL; right++) {
        if (strcmp(argv[2], s3_right_names[right]) != 0)
            continue;
        struct command_run run = {
            .options = o, .key_name = argv[0], .bucket_name = bucket_of_argument(argv[1]), .right = (S3__Right)right};
        if (!s3_is_key_name(run.key_name))
            return tool_usage(tool, "the name of a key has " S3_KEY_NAME_RULE);
        if (strpbrk(run.bucket_name, "/*") != NULL)
            return tool_usage(tool, "a right applies to one whole bucket: give only its name, or use a bucket policy for a prefix");
        if (!s3_is_bucket_name(run.bucket_name))
            return tool_usage(tool, "the name of a bucket has " S3_BUCKET_NAME_RULE);
        return command_run_step(tool, &run, set_right);
    }
    return tool_usage(tool, "expected the name of a key, a bucket, and one of read, write, own and none");
}

/* ---- dfs s3 bucket ---- */

static char *id_of_an_admin(const S3__Result *keys)
{
    char *id = NULL;

    for (size_t i = 0; i < keys->n_access_keys; i++)
        if (keys->access_keys[i]->admin && (id == NULL || strcmp(keys->access_keys[i]->name, "admin") == 0))
            id = keys->access_keys[i]->id;
    return id;
}

/* Every bucket has an owner, which here is an admin key. */
static int choose_owner(struct command_run *run, const char **key_id)
{
    do {
        S3__Result *keys = NULL;
        int rc = COMMAND_ADMIN(run, s3_admin_list_keys, &keys);

        if (rc != 0 || (*key_id = id_of_an_admin(keys)) != NULL)
            return rc;
    } while (journal_admin_wait_for_gateway(&run->client.admin, "there is no admin key yet"));
    return command_fail(run, DFS_ENOTFOUND, "there is no admin key that could own the bucket: run `dfs s3 key new admin -admin`");
}

/* A new bucket has its quota and collection from the start. */
static int create_bucket(struct command_run *run, S3__BucketEntry **entry)
{
    S3__Bucket bucket = S3__BUCKET__INIT;
    struct bucket_creation creation = {.name = run->bucket_name, .settings = &bucket};
    int rc = choose_owner(run, &creation.owner_id);

    if (rc == 0 && !collection_is_none(run->options->collection))
        rc = s3_collections_of_options(run, &bucket);
    bucket.quota_bytes = run->options->quota_bytes;
    if (rc == 0)
        rc = COMMAND_ADMIN(run, s3_admin_create_bucket, &creation);
    *entry = bucket.entry;
    return rc;
}

static int change_setting(struct command_run *run, const S3__BucketEntry *entry, S3__Setting setting)
{
    S3__Bucket values = S3__BUCKET__INIT;
    int rc = s3_collections_of_options(run, &values);

    if (rc != 0)
        return rc;
    values.public_get = run->options->is_public;
    values.quota_bytes = run->options->quota_bytes;
    for (size_t i = 0; i < BUCKET_SWITCHES; i++)
        bucket_switch_set(&bucket_switches[i], &values, run->options->switches[i]);
    run->has_changed |= setting != S3__SETTING__QUOTA; /* the holder enforces a quota itself */
    return COMMAND_ADMIN(run, s3_admin_set_bucket, entry, setting, &values, NULL);
}

static const char *versioning_of(const S3__Bucket *b)
{
    return b->versioning == S3__VERSIONING__OFF ? "off" : b->versioning == S3__VERSIONING__ENABLED ? "enabled" : "suspended";
}

/* Whether a policy admits anonymous clients depends on the request, so only its presence is reported. */
static struct publicity {
    const char *word, *text;
} publicity_of(const S3__Bucket *b)
{
    S3__Acl acl = s3_effective_acl(b, b->acl);
    bool serves = s3_serves_everybody(b);

    if (acl == S3__ACL__PUBLIC_READ_WRITE)
        return (struct publicity){"yes", "yes: its ACL lets everybody list, put and delete its objects"};
    if (acl == S3__ACL__PUBLIC_READ)
        return (struct publicity){"yes", serves ? "yes: everybody may get its objects, and its ACL lets everybody list them"
                                                : "yes: its ACL lets everybody list its objects"};
    if (serves)
        return (struct publicity){"yes", "yes: everybody may get its objects"};
    if (b->policy[0] != '\0')
        return (struct publicity){"policy", "as far as its policy allows"};
    if (b->public_get || b->acl != S3__ACL__PRIVATE)
        return (struct publicity){"no", "no: its public access block prevents that"};
    return (struct publicity){"no", "no"};
}

/* `unknown` is NULL, or says why the usage of its files is unknown. */
static void put_bucket(struct jsonw *w, const S3__Bucket *b, const S3__Usage *u, const char *unknown)
{
    jsonw_put_str(w, "Name", b->entry->name);
    jsonw_put_str(w, "Owner", b->entry->owner);
    jsonw_put_u64(w, "Created", b->entry->created_s);
    jsonw_put_u64(w, "Partition", b->entry->partition);
    jsonw_put_bool(w, "Public", b->public_get);
    jsonw_put_str(w, "Acl",
                  b->acl == S3__ACL__PRIVATE ? "private" : b->acl == S3__ACL__PUBLIC_READ ? "public-read" : "public-read-write");
    jsonw_put_bool(w, "HasPolicy", b->policy[0] != '\0');
    for (const struct bucket_switch *s = bucket_switches; s < bucket_switches + BUCKET_SWITCHES; s++)
        jsonw_put_bool(w, s->json_name, bucket_switch_is_on(s, b));
    jsonw_put_str(w, "Versioning", versioning_of(b));
    jsonw_put_u64(w, "QuotaBytes", b->quota_bytes);
    limit_put(w, (struct rate_limit){b->rate_bytes, b->iops});
    s3_collections_put(w, b);
    jsonw_put_str(w, "FileSystem", b->binding != NULL ? b->binding->name : "");
    if (b->suspended_binding != NULL)
        jsonw_put_str(w, "SuspendedFileSystem", b->suspended_binding->name);
    if (unknown != NULL)
        jsonw_put_str(w, "FileSystemError", unknown);
    jsonw_put_u64(w, "Objects", u->objects);
    jsonw_put_u64(w, "Bytes", u->bytes);
    jsonw_put_u64(w, "OldVersions", u->old_objects);
    jsonw_put_u64(w, "OldVersionBytes", u->old_bytes);
    jsonw_put_u64(w, "Uploads", u->uploads);
    jsonw_put_u64(w, "UploadBytes", b->binding == NULL ? u->upload_bytes : 0); /* scripts add it to Bytes */
    if (b->binding != NULL)
        jsonw_put_u64(w, "FileUploadBytes", u->upload_bytes);
    jsonw_put_u64(w, "TrashObjects", usage_trash_objects(u));
    jsonw_put_u64(w, "TrashBytes", usage_trash_bytes(u));
}

static void print_usage(const char *what, uint64_t count, uint64_t bytes)
{
    printf("  %-13s %s (%s)\n", what, phrase_number(count).text, phrase_bytes(bytes).text);
}

static void print_bucket(const S3__Bucket *b, const S3__Usage *u, const char *unknown, bool is_new)
{
    printf("%sbucket '%s'\n", is_new ? "created the " : "", b->entry->name);
    printf("  %-13s %s, by '%s'\n", "created", phrase_time(b->entry->created_s).text, b->entry->owner);
    printf("  %-13s %s\n", "public", publicity_of(b).text);
    if (b->denies_trash_requests)
        printf("  %-13s %s\n", "trash by S3", "off: only `dfs undo` restores objects");
    if (b->suspended_binding != NULL)
        printf("  %-13s nothing, because a restore has suspended its binding. Review its settings and files, and run: %s\n",
               "serves", advice_command("dfs s3 bucket %s -fs %s", b->entry->name, b->suspended_binding->name).text);
    if (b->binding != NULL) {
        printf("  %-13s %s\n", "limit", limit_describe((struct rate_limit){b->rate_bytes, b->iops}).text);
        printf("  %-13s fs://%s\n", "serves", b->binding->name);
        printf("  %-13s %s\n", "directories", b->has_implicit_dirs ? "are keys only if empty or uploaded" : "are keys");
        if (unknown != NULL)
            printf("  %-13s unknown, because %s\n", "files", unknown);
        else
            print_usage("files", u->objects, u->bytes - min_u64(u->bytes, u->upload_bytes));
        if (unknown == NULL)
            print_usage("open uploads", u->uploads, u->upload_bytes);
        return;
    }
    printf("  %-13s %s\n", "versioning", versioning_of(b));
    printf("  %-13s %s\n", "quota", b->quota_bytes != 0 ? phrase_bytes(b->quota_bytes).text : "none");
    printf("  %-13s %s\n", "limit", limit_describe((struct rate_limit){b->rate_bytes, b->iops}).text);
    s3_collections_print(b);
    print_usage("objects", u->objects, u->bytes);
    print_usage("old versions", u->old_objects, u->old_bytes);
    print_usage("open uploads", u->uploads, u->upload_bytes);
    print_usage("trash", usage_trash_objects(u), usage_trash_bytes(u));
}

/* A pin covers a partition, and what it keeps no longer belongs to a bucket.  The figure is not worth failing the command. */
static void report_pinned(struct command_run *run, const S3__BucketEntry *entry)
{
    struct register_call partition;

    if (journal_admin_get(&run->client.admin, 0, partition_name("s3", entry->partition).text, &partition) != 0)
        return;
    jsonw_put_u64(&run->json, "PartitionPinnedBytes", partition.reg.usage.pinned_bytes);
    if (!run->options->json && partition.reg.usage.pins != 0)
        printf("  %-13s at least %s of all buckets in %s, freed by the next backup\n", "pinned",
               phrase_bytes(partition.reg.usage.pinned_bytes).text, partition.reg.name);
}

/* The name of the other bucket that was most likely meant, or NULL.  The hint is not worth failing the command. */
static const char *similar_bucket(struct command_run *run)
{
    unsigned least = strlen(run->bucket_name) < 5 ? 2 : 3;
    const char *nearest = NULL;
    S3__Result *all = NULL;
    int rc = COMMAND_ADMIN(run, s3_admin_list_entries, &all);

    for (size_t i = 0; rc == 0 && i < all->n_entries; i++) {
        unsigned distance = name_distance(run->bucket_name, all->entries[i]->name);

        if (distance != 0 && distance < least) {
            least = distance;
            nearest = all->entries[i]->name;
        }
    }
    return nearest;
}

static void report_creation(struct command_run *run)
{
    const char *similar = similar_bucket(run);
    char line[ADVICE_COMMAND_MAX + 200];

    if (similar != NULL)
        jsonw_put_str(&run->json, "Similar", similar);
    if (run->options->json)
        return;
    if (!run->is_creation)
        printf("There was no bucket '%s', so this command has created a new, empty one.\n", run->bucket_name);
    if (similar == NULL)
        return;
    (void)snprintf(line, sizeof line, "Did you mean '%.100s'? To remove the new bucket, run: %s", similar,
                   advice_command("dfs s3 bucket -master %s remove %s", run->options->server, run->bucket_name).text);
    advice_print(stdout, line, strlen(line));
    putchar('\n');
}

static int change_collection(struct command_run *run, const S3__BucketEntry *entry)
{
    S3__Result *before = NULL, *after = NULL;
    int rc = read_bucket(run, entry, &before);

    if (rc == 0)
        rc = change_setting(run, entry, S3__SETTING__COLLECTIONS);
    if (rc == 0)
        rc = read_bucket(run, entry, &after);
    if (rc == 0)
        s3_collections_warn_if_weaker(run, before->bucket, after->bucket);
    return rc;
}

/* Applies -public and the binding, which may be NULL.  A bucket becomes private before it gets the files, and public only after it
 * has accepted them: one that rejects them has other content, which the command was not meant to publish. */
static int publish(struct command_run *run, const S3__BucketEntry *entry, S3__Binding *binding)
{
    const struct tool_options *o = run->options;
    int rc = 0;

    if (o->sets_public && !o->is_public)
        rc = change_setting(run, entry, S3__SETTING__PUBLIC);
    if (rc == 0 && binding != NULL)
        rc = s3_binding_set(run, entry, binding);
    if (rc == 0 && o->sets_public && o->is_public)
        rc = change_setting(run, entry, S3__SETTING__PUBLIC);
    return rc;
}

static int apply_to_bucket(struct command_run *run)
{
    bool sets_collection = run->options->collection[0] != '\0';
    bool asks_for_implicit_dirs = run->options->sets_switch[SWITCH_IMPLICIT_DIRS] && run->options->switches[SWITCH_IMPLICIT_DIRS];
    S3__BucketEntry *entry = NULL;
    S3__Binding *binding = NULL;
    S3__Result *result = NULL;

    run->client.admin.first_contact_ms = run->options->timeout_ms; /* the cluster may have been started just now */
    int rc = find_bucket(run, &entry);
    bool is_new = rc == DFS_ENOTFOUND;
    run->is_usage_error = is_new && run->may_lack_name;
    if (run->is_usage_error)
        return command_fail(run, DFS_EINVAL,
                            "`remove` needs the name of a bucket; to create a bucket called 'remove', write s3://remove");
    if (is_new && limit_is_given(run->options) && !run->is_creation)
        return command_fail(run, rc, "there is no bucket '%s'; `new BUCKET` creates one with a limit", run->bucket_name);
    if (rc == 0 || is_new)
        rc = s3_collections_check(run);
    if (rc == 0)
        rc = s3_binding_find(run, &binding);
    if (rc == 0 && binding == NULL && asks_for_implicit_dirs)
        rc = s3_binding_require(run, is_new ? NULL : entry);
    if (rc == 0 && is_new)
        rc = create_bucket(run, &entry);
    if (rc == 0 && binding == NULL && run->options->file_system[0] != '\0') /* first, so that the bucket can get a quota */
        rc = s3_binding_end(run, entry);
    if (rc == 0 && sets_collection)
        rc = is_new ? change_setting(run, entry, S3__SETTING__COLLECTIONS) : change_collection(run, entry);
    if (rc == 0 && run->options->sets_quota)
        rc = change_setting(run, entry, S3__SETTING__QUOTA);
    for (size_t i = 0; rc == 0 && i < BUCKET_SWITCHES; i++)
        if (run->options->sets_switch[i])
            rc = change_setting(run, entry, bucket_switches[i].setting);
    if (rc == 0 && limit_is_given(run->options))
        rc = s3_limits_store(run, entry, &result);
    if (rc == 0)
        rc = publish(run, entry, binding);
    if (rc != 0 || (rc = read_bucket(run, entry, &result)) != 0)
        return rc;
    const char *unknown = s3_binding_read_usage(run, result);

    put_bucket(&run->json, result->bucket, result->usage, unknown);
    jsonw_put_bool(&run->json, "IsNew", is_new);
    if (!run->options->json)
        print_bucket(result->bucket, result->usage, unknown, is_new);
    report_pinned(run, entry);
    if (result->bucket->binding != NULL && unknown == NULL)
        older_acls_print(run, older_acls_look(run, result->bucket));
    if (is_new && binding == NULL)
        report_creation(run);
    else if (!is_new && sets_collection && !run->options->json)
        puts(COLLECTION_AFFECTS_NEW_DATA);
    return policy_warnings_report(&run->client, &run->arena, result->bucket, &run->json, !run->options->json);
}

/* For a bucket with files, the procedure's own line names the remedy. */
static int outcome_of_removal(struct command_run *run, const S3__Bucket *bucket, int rc)
{
    return rc == S3_BUCKET_NOT_EMPTY && bucket->binding != NULL ? DFS_EBUSY : command_outcome(run, rc);
}

static int remove_bucket(struct command_run *run)
{
    S3__BucketEntry *entry = NULL;
    S3__Result *found = NULL;
    int rc = COMMAND_ADMIN(run, s3_admin_get_entry, run->bucket_name, &entry);

    if (rc != 0)
        return rc;
    rc = read_bucket(run, entry, &found);
    if (rc == 0)
        rc = outcome_of_removal(run, found->bucket, s3_admin_remove_bucket(command_caller(run), found->bucket));
    else if (rc == DFS_ENOTFOUND)
        rc = COMMAND_ADMIN(run, s3_admin_remove_lone_entry, entry);
    if (rc != 0)
        return rc;
    run->has_changed = true;
    jsonw_put_str(&run->json, "Removed", run->bucket_name);
    if (!run->options->json)
        printf("removed the bucket '%s'; `dfs undo s3://%s` restores it\n", run->bucket_name, run->bucket_name);
    return 0;
}

static int rehearse_removal(struct command_run *run)
{
    S3__Result *result = NULL;
    int rc = COMMAND_ADMIN(run, s3_admin_find_bucket, run->bucket_name, &result);

    if (rc == 0 && result->bucket->binding != NULL)
        rc = outcome_of_removal(run, result->bucket, s3_admin_require_no_files(command_caller(run), result->bucket));
    if (rc != 0)
        return rc;
    if (result->usage->objects != 0 || result->usage->old_bytes != 0)
        return command_fail(run, DFS_EINVAL, "the bucket '%s' is not empty", run->bucket_name);
    jsonw_put_str(&run->json, "WouldRemove", run->bucket_name);
    if (!run->options->json)
        printf("would remove the bucket '%s', unless it has delete markers or empty old versions\n", run->bucket_name);
    return 0;
}

static int list_bucket(struct command_run *run, const S3__BucketEntry *entry, int width)
{
    struct arena kept = run->arena;
    S3__Result *result = NULL;

    run->arena = (struct arena){0}; /* one arena cannot hold the settings of all buckets */
    int rc = read_bucket(run, entry, &result);
    if (rc == 0) {
        const char *unknown = s3_binding_read_usage(run, result);
        const S3__Bucket *b = result->bucket;
        const S3__Usage *u = result->usage;

        jsonw_object(&run->json);
        put_bucket(&run->json, b, u, unknown);
        enum older_acls older = older_acls_are_likely(b) && unknown == NULL ? older_acls_look(run, b) : OLDER_ACLS_NONE;

        jsonw_object_end(&run->json);
        if (!run->options->json) {
            printf(BUCKET_ROW, width, entry->name, phrase_number(u->objects).text,
                   phrase_bytes(b->binding != NULL ? u->bytes : usage_bytes(u)).text,
                   b->quota_bytes != 0 ? phrase_bytes(b->quota_bytes).text : "-", phrase_bytes(usage_trash_bytes(u)).text,
                   publicity_of(b).word, entry->owner);
            s3_collections_print_brief(b);
            if (b->binding != NULL)
                printf("  (serves fs://%s%s%s)", b->binding->name, unknown != NULL ? ", but " : "", unknown != NULL ? unknown : "");
            if (b->suspended_binding != NULL)
                printf("  (its binding to fs://%s is suspended)", b->suspended_binding->name);
            if (older != OLDER_ACLS_NONE)
                printf("  (%s older ACLs)", older == OLDER_ACLS_SOME ? "has" : "may have");
            putchar('\n');
        }
    }
    arena_release(&run->arena);
    run->arena = kept;
    return rc == DFS_ENOTFOUND ? 0 : rc; /* it is being created or deleted */
}

static int list_buckets(struct command_run *run)
{
    S3__Result *all = NULL;
    size_t width = strlen("NAME");
    int rc = COMMAND_ADMIN(run, s3_admin_list_entries, &all);

    if (rc != 0)
        return rc;
    for (size_t i = 0; i < all->n_entries; i++)
        width = max_u64(width, strlen(all->entries[i]->name));
    if (!run->options->json)
        printf(BUCKET_ROW "\n", (int)width, "NAME", "OBJECTS", "USED", "QUOTA", "TRASH", "PUBLIC", "OWNER");
    jsonw_put_array(&run->json, "Buckets");
    for (size_t i = 0; i < all->n_entries && rc == 0; i++)
        rc = list_bucket(run, all->entries[i], (int)width);
    jsonw_array_end(&run->json);
    return rc;
}

static int abort_old_uploads(struct command_run *run)
{
    S3__BucketEntry *entry = NULL;
    int rc = find_bucket(run, &entry);

    if (rc != 0)
        return rc;
    return abort_uploads(run, entry, run->until_s);
}

static int run_abort(const char *tool, struct command_run *run)
{
    const char *text = run->options->until[0] != '\0' ? run->options->until : "1d";
    time_t until = 0;

    if (since_parse(text, (time_t)clock_wall_s(), &until) != 0)
        return tool_usage(tool, "-until " SINCE_FORMS);
    run->until_s = (uint64_t)until;
    return command_run_step(tool, run, abort_old_uploads);
}

static int tie_older_acls(struct command_run *run)
{
    S3__BucketEntry *entry = NULL;
    int rc = find_bucket(run, &entry);

    return rc != 0 ? rc : older_acls_tie(run, entry);
}

int tool_s3_bucket(const struct tool_options *o, int argc, char **argv)
{
    static const char tool[] = "s3 bucket";
    struct command_run run = {.options = o};
    bool lists = argc == 0 || (argc == 1 && command_is_verb(argv[0], "list"));
    bool creates = argc == 2 && command_is_verb(argv[0], "new");
    bool removes = argc == 2 && command_is_verb(argv[0], "remove");
    bool aborts = argc == 2 && strcmp(argv[0], "abort") == 0;
    bool ties = argc == 2 && strcmp(argv[0], "tie") == 0;
    bool has_settings = o->sets_public || o->sets_quota;

    if (argc > 1 && !creates && !removes && !aborts && !ties)
        return tool_usage(tool, "expected `BUCKET`, `remove BUCKET`, `abort BUCKET`, `tie BUCKET`, or no name to list all");
    if (ties && (has_settings || limit_is_given(o) || o->collection[0] != '\0' || o->file_system[0] != '\0'))
        return tool_usage(tool, "`tie` changes no setting of the bucket");
    if ((lists || removes || aborts) && limit_is_given(o))
        return tool_usage(tool, "-rate and -iops apply only to `BUCKET` and `new BUCKET`");
    if (s3_collections_usage_error(o) != NULL)
        return tool_usage(tool, s3_collections_usage_error(o));
    if ((lists || removes || aborts) && o->collection[0] != '\0')
        return tool_usage(tool, "-collection applies only to `BUCKET` and `new BUCKET`");
    if ((lists || removes || aborts) && (o->file_system[0] != '\0' || o->sets_switch[SWITCH_IMPLICIT_DIRS]))
        return tool_usage(tool, "-fs and -implicitDirs apply only to `BUCKET` and `new BUCKET`");
    for (size_t i = 0; (lists || removes || aborts || ties) && i < BUCKET_SWITCHES; i++)
        if (o->sets_switch[i])
            return tool_usagef(tool, "-%s applies only to `BUCKET` and `new BUCKET`", bucket_switches[i].name);
    if (s3_binding_usage_error(o) != NULL)
        return tool_usage(tool, s3_binding_usage_error(o));
    if (removes && has_settings)
        return tool_usage(tool, "-public and -quota do not apply to `remove`");
    if (aborts && has_settings)
        return tool_usage(tool, "-public and -quota do not apply to `abort`");
    if (o->dry_run && !removes && !aborts && !ties)
        return tool_usage(tool, "-dryRun applies only to `remove`, `abort` and `tie`");
    if (o->until[0] != '\0' && !aborts)
        return tool_usage(tool, "-until applies only to `abort BUCKET`");
    if (lists && has_settings)
        return tool_usage(tool, "-public and -quota need the name of a bucket; for one called 'list', write s3://list");
    if (lists)
        return command_run_step(tool, &run, list_buckets);
    run.bucket_name = bucket_of_argument(argv[argc - 1]);
    if (!s3_is_bucket_name(run.bucket_name))
        return tool_usage(tool, "the name of a bucket has " S3_BUCKET_NAME_RULE);
    if (aborts)
        return run_abort(tool, &run);
    if (ties)
        return command_run_step(tool, &run, tie_older_acls);
    if (removes)
        return command_run_step(tool, &run, o->dry_run ? rehearse_removal : remove_bucket);
    run.is_creation = creates;
    run.may_lack_name = argc == 1 && strcmp(argv[0], "remove") == 0;
    return command_run_step(tool, &run, apply_to_bucket);
}
