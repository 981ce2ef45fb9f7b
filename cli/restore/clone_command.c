/* Checks the command line of a clone, runs its two steps, and reports the outcome. */
#include "cli/restore/clone_command.h"

#include <stdio.h>

#include "cli/admin/tool_run.h"
#include "cli/fs/fs_address.h"
#include "cli/fs/fs_open.h"
#include "cli/fs/fs_placement.h"
#include "cli/restore/clone.h"
#include "gateway/tools/fs/unfinished_clone.h"
#include "net/sys/log.h"
#include "net/text/json_print.h"
#include "net/text/reporter.h"

#define TOOL "fs clone"

static int copy_files(struct fs_admin *a, const struct tool_options *o, const Fs__Entry *entry, const char *target)
{
    struct clone_copy copy = {.options = o, .target = target};
    int rc = clone_copy_run(a, entry, &copy);

    if (rc == 0)
        tool_say(o, "copied %s (%s); the clone '%s/%s' is complete\n", phrase_files(copy.files).text, phrase_bytes(copy.bytes).text,
                 entry->name, target);
    if (rc == 0 || rc == ENOENT || rc == ENOSPC)
        return rc;
    return fs_admin_fail(a, rc, "%s; the same command resumes the clone, and `dfs fs rm %s/%s` removes it", a->client.admin.error,
                         entry->name, target);
}

static int report_kept_pin(struct fs_admin *a, const Fs__Entry *entry, const char *target)
{
    return fs_admin_fail(a, ENOSPC, "%s; its source stays pinned: repeat the first command later, or run `dfs fs rm %s/%s`",
                         a->client.admin.error, entry->name, target);
}

/* The pin stays if the source was removed meanwhile, because nothing else has its data. */
static int end_without_room(struct fs_admin *a, const Fs__Entry *entry, struct clone_request *r)
{
    char why[JOURNAL_ADMIN_ERROR_MAX];

    memcpy(why, a->client.admin.error, sizeof why);
    bool has_source = pin_source_find(a, entry, &r->source) == 0;

    memcpy(a->client.admin.error, why, sizeof why);
    if (!has_source)
        return report_kept_pin(a, entry, r->target);
    return clone_pins_abandon(a, entry, r->target);
}

static bool has_other_quotas(const struct clone_request *r, const Fs__Subvolume *target)
{
    return (r->sets_quota && r->quota_bytes != target->quota_bytes) || (r->sets_files && r->quota_files != target->quota_files);
}

static int report_existing(struct fs_admin *a, const struct tool_options *o, const struct clone_request *r,
                           const Fs__Subvolume *target)
{
    if (target->origin == FS__ORIGIN__ORIGIN_UNKNOWN)
        return fs_admin_fail(a, EEXIST, "the subvolume '%s/%s' already exists", r->source.file_system, r->target);
    tool_say(o, "copied nothing: '%s/%s' was already cloned from '%s' at %s\n", r->source.file_system, r->target, r->source.text,
             phrase_time(target->created_ms / 1000).text);
    return 0;
}

static int create(struct fs_admin *a, const struct tool_options *o, const Fs__Entry *entry, struct clone_request *r)
{
    Fs__Subvolume *target;
    int rc = fs_placement_check(a, r->collection);

    if (rc != 0)
        return rc;
    rc = clone_prepare(a, entry, r, &target);
    if ((rc == 0 || rc == EALREADY) && clone_has_other_collection(r, target))
        return fs_admin_fail(a, EEXIST, "'%s/%s' already exists with another collection; `dfs fs set` changes it", entry->name,
                             r->target);
    if ((rc == 0 || rc == EALREADY) && has_other_quotas(r, target))
        return fs_admin_fail(a, EEXIST, "'%s/%s' already exists with another quota; `dfs fs set` changes it", entry->name,
                             r->target);
    if (rc == EALREADY)
        return report_existing(a, o, r, target);
    if (rc == 0)
        rc = copy_files(a, o, entry, r->target);
    return rc == ENOSPC ? end_without_room(a, entry, r) : rc;
}

/* A run that was killed early has left only its pin, and the name may have gone to another subvolume since. */
static int resume(struct fs_admin *a, const struct tool_options *o, const Fs__Entry *entry, const char *target)
{
    struct fs_pin unused;
    Fs__Subvolume *s;
    int rc = clone_pin_find_settled(a, entry, target, &unused);

    if (rc != 0)
        return rc;
    rc = fs_admin_get_subvolume(a, entry, target, &s);
    if (rc == ENOENT)
        return fs_admin_fail(a, rc, "the clone has no subvolume yet: name its source too, or run `dfs fs rm %s/%s`", entry->name,
                             target);
    if (rc != 0)
        return rc;
    if (s->origin != FS__ORIGIN__ORIGIN_EMPTY) {
        rc = copy_files(a, o, entry, target);
        return rc == ENOSPC ? report_kept_pin(a, entry, target) : rc;
    }
    rc = clone_pins_drop(a, entry, target);
    if (rc != 0)
        return rc;
    return fs_admin_fail(a, EEXIST, "'%s/%s' is no clone, so the unfinished clone of that name was removed", entry->name, target);
}

static void print_json(const struct fs_address *clone)
{
    struct jsonw w;

    jsonw_init(&w, true);
    jsonw_object(&w);
    jsonw_put_str(&w, "FileSystem", clone->name);
    jsonw_put_str(&w, "Subvolume", clone->path);
    jsonw_object_end(&w);
    json_print(&w);
}

/* Returns NULL, or why the words are invalid. */
static const char *parse(int argc, char **argv, struct clone_request *r, struct fs_address *target)
{
    if (argc < 1 || argc > 2 || strchr(argv[argc - 1], '@') != NULL || strchr(fs_address_skip_scheme(argv[argc - 1]), '/') == NULL)
        return "expected a source and a new subvolume, such as team@monday/web team/web2";
    const char *why = fs_address_parse_subvolume(argv[argc - 1], target);

    if (why != NULL)
        return why;
    if (argc == 1 && r->collection[0] != '\0')
        return "`dfs fs set` changes the collection of a clone that exists";
    if (argc == 1)
        return r->sets_quota || r->sets_files ? "`dfs fs set` changes the quotas of a clone that exists" : NULL;
    if (!pin_source_parse(fs_address_reorder(argv[0], '@', '/').text, &r->source))
        return "the source is a subvolume: NAME/DIR, NAME@SNAP/DIR or NAME@SNAP+ID";
    if (strcmp(r->source.file_system, target->name) != 0)
        return "a clone must be in the file system of its source";
    return NULL;
}

int tool_fs_clone(const struct tool_options *o, int argc, char **argv)
{
    struct fs_address target;
    struct clone_request request = {.target = target.path,
                                    .sets_quota = o->sets_quota,
                                    .sets_files = o->sets_files,
                                    .quota_bytes = o->quota_bytes,
                                    .quota_files = o->quota_files,
                                    .collection = o->collection};
    struct fs_admin admin;
    Fs__Entry *entry;
    const char *why = parse(argc, argv, &request, &target);

    if (why != NULL)
        return tool_usage(TOOL, why);
    log_threshold = LOG_ERROR; /* a write that is repeated is no concern of the operator */
    if (fs_admin_open(&admin, TOOL, o) != 0)
        return 1;
    int rc = fs_admin_get_entry(&admin, target.name, &entry);

    if (rc == 0)
        rc = argc == 2 ? create(&admin, o, entry, &request) : resume(&admin, o, entry, target.path);
    int status = rc == 0 ? 0 : tool_complain(TOOL, "%s", admin.client.admin.error);

    if (status == 0 && o->json)
        print_json(&target);
    fs_admin_close(&admin);
    return status;
}
