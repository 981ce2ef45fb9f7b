/* Copies the policies and the keys of disks from the leader to a backup, and from there to a new master's directory. */
#include "cli/backup/saved_policies.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/admin_call.h"
#include "cli/admin/tool_run.h"
#include "gateway/tools/journal/journal_admin.h"
#include "master/policy/settings.h"
#include "master/raft/policy_file.h"
#include "needle/err.h"
#include "net/health/file_error.h"
#include "net/text/reporter.h"
#include "volume/backup/backup_reader.h"

#define KEYS_TIMEOUT_MS 60000u

/* The master sends "Code" before its details. */
static int parse_code_setting(const char *key, const json_t *value, struct collection_policy *p)
{
    struct bytes text = bytes_str(json_string_value(value));
    json_int_t number = json_integer_value(value);
    bool fits = number >= 0 && number <= UINT32_MAX;

    if (strcmp(key, "Code") == 0) {
        p->fields |= POLICY_CODE;
        fits = code_policy_parse(text, &p->code);
    } else if (strcmp(key, "Survive") == 0) {
        p->code.survive = (uint8_t)number;
        fits &= number <= UINT8_MAX;
    } else if (strcmp(key, "Domain") == 0) {
        fits = failure_domain_parse(text, &p->code.domain);
    } else if (strcmp(key, "QuietSeconds") == 0) {
        p->code.quiet_s = (uint32_t)number;
    } else {
        return DFS_EVERSION;
    }
    return fits && code_policy_is_valid(&p->code) ? 0 : DFS_EPROTO;
}

static int parse_plain_setting(const struct policy_setting *s, const json_t *value, struct collection_policy *p)
{
    if (json_is_string(value) && json_string_length(value) == 0)
        return DFS_EPROTO;
    if (!field_get(value, &s->field, p))
        return DFS_EPROTO;
    if ((policy_disabled_settings(p) & s->bit) != 0)
        return DFS_EPROTO;
    p->fields |= s->bit;
    return 0;
}

/* One member of the object `Policy`.  DFS_EVERSION: this version does not know it, and the backup would lose it. */
static int parse_setting(const char *key, const json_t *value, struct collection_policy *p)
{
    for (const struct policy_setting *s = policy_settings; s->bit != 0; s++)
        if (strcmp(key, s->field.name) == 0)
            return parse_plain_setting(s, value, p);
    return strcmp(key, "UsedBytes") == 0 ? 0 : parse_code_setting(key, value, p);
}

static int parse_policies(const json_t *list, struct fsm_policies *out)
{
    int rc = json_is_array(list) ? 0 : DFS_EPROTO;

    for (size_t i = 0; i < json_array_size(list) && rc == 0; i++) {
        const char *name = json_string_value(json_object_get(json_array_get(list, i), "Collection")), *key;
        json_t *settings = json_object_get(json_array_get(list, i), "Policy"), *value;
        struct policy_change change = {.replaces = POLICY_FIELDS};

        rc = name != NULL ? collection_name_text(bytes_str(name), change.to.collection) : DFS_EPROTO;
        json_object_foreach (settings, key, value)
            rc = rc != 0 ? rc : parse_setting(key, value, &change.to);
        if (rc == 0)
            rc = fsm_policies_apply(out, &change);
    }
    return rc;
}

static int fetch_keys(const char *masters, struct disk_keys *out)
{
    struct journal_admin a;
    int rc = journal_admin_open(&a, "backup", masters, KEYS_TIMEOUT_MS);

    if (rc == 0) {
        rc = journal_admin_list_keys(&a, out);
        journal_admin_close(&a);
    }
    return rc == 0 ? 0 : tool_complain("backup", "the policies and the keys of disks are not up to date: %s", a.error);
}

/* Returns the exit status. */
static int fetch_policies(const char *masters, struct fsm *out)
{
    struct admin_target target = admin_target("/col/policy");
    struct tool_options options;
    struct admin a;

    tool_options_init(&options);
    options.server = masters;
    if (admin_open(&a, "backup", &options) != 0)
        return 1;
    json_t *response = admin_get(&a, &target);
    int rc = response != NULL ? parse_policies(json_object_get(response, "Policies"), &out->policies) : DFS_EUNAVAILABLE;
    bool has_keys = json_object_get(response, "DiskKeys") != NULL;

    json_decref(response);
    admin_close(&a);
    if (rc != 0)
        return tool_complain("backup", "the collections' policies are not up to date: %s", dfs_err_text(rc));
    return has_keys ? fetch_keys(masters, &out->disk_keys) : 0;
}

int saved_policies_fetch(const char *masters, struct bytes *out)
{
    struct fsm saved = {0};
    int status = fetch_policies(masters, &saved);

    *out = BYTES_NONE;
    if (status == 0 && policy_file_is_needed(&saved) && policy_file_encode(&saved, out) != 0)
        status = tool_complain("backup", "out of memory");
    fsm_release(&saved);
    return status;
}

int saved_policies_load(const struct restore_source *source, struct fsm *out)
{
    struct bytes content = BYTES_NONE;
    int rc = restore_source_saved(source, SAVED_POLICIES, &content);

    rc = rc == 0 ? policy_file_decode(content, out) : rc == DFS_ENOTFOUND ? 0 : rc;
    free((void *)(uintptr_t)content.p);
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/" POLICY_FILE_IN_BACKUP, source->dir);
    if (file_error_is_damage(rc) || rc == DFS_EVERSION)
        tool_complain("restore",
                      "cannot read '%s': %s. If you move that file away, the restore goes on without the collections' policies "
                      "and the keys of disks",
                      path, dfs_err_text(rc));
    else if (rc != 0)
        tool_complain("restore", "cannot read '%s': %s", path, phrase_file_error(source->dir, path, rc).text);
    return rc;
}

static int load_newest(const struct restore_source *source, struct fsm *out)
{
    struct backup_reader *newest;
    struct bytes content = BYTES_NONE;
    int rc = backup_reader_of_time(source, 0, &newest);

    if (rc != 0)
        return rc;
    rc = backup_reader_policies(newest, &content);
    backup_reader_close(newest);
    rc = rc == 0 ? policy_file_decode(content, out) : rc == DFS_ENOTFOUND ? 0 : rc;
    free((void *)(uintptr_t)content.p);
    return rc;
}

void saved_policies_drop_removed_keys(const struct restore_source *source, struct fsm *state)
{
    struct fsm newest = {0};
    int rc = state->disk_keys.count > 0 ? load_newest(source, &newest) : 0;

    if (rc != 0)
        tool_complain("restore", "warning: cannot tell which keys of disks were removed later: %s", dfs_err_text(rc));
    for (uint32_t i = state->disk_keys.count; rc == 0 && i-- > 0;) {
        const struct disk_key *key = &state->disk_keys.all[i];

        if (disk_keys_find(&newest.disk_keys, key->id) != NULL)
            continue;
        tool_complain("restore",
                      "warning: the key %016" PRIx64 " for the disks '%s' is not restored, because it was removed later. "
                      "`dfs nbd key new` creates another",
                      key->id, key->disks);
        disk_keys_remove(&state->disk_keys, key->id);
    }
    fsm_release(&newest);
}
