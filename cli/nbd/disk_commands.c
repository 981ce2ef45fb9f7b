/* Checks the command lines of the commands for virtual disks, and runs those that change a disk. */
#include "cli/nbd/disk_commands.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/admin/collection_choice.h"
#include "cli/admin/limit_options.h"
#include "cli/admin/tool_run.h"
#include "cli/journal/plan_option.h"
#include "cli/nbd/disk_copy.h"
#include "cli/nbd/disk_report.h"
#include "cli/nbd/disk_undo.h"
#include "cli/undo/since.h"
#include "conf/size.h"
#include "gateway/journal/snapshot_use.h"
#include "gateway/nbd/disk_names.h"
#include "gateway/nbd/vdisk/vdisk.h"
#include "gateway/tools/journal/disk_removal.h"
#include "gateway/tools/journal/journal_admin.h"
#include "gateway/tools/nbd/disk_ops.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/address_forms.h"
#include "net/cluster/attachment.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"

#define ADMIT_POLL_MS 200u

struct invocation {
    const struct tool_options *options;
    const char *tool;
    const char *subject; /* the word that `name` is parsed from */
    const char *path;    /* of an image or a backup */
    struct disk_name name, new_name;
    uint64_t size_bytes;
    struct journal_admin admin;
};

/* Puts what failed in front of the cause. */
static int cannot(struct invocation *v, int rc, const char *verb)
{
    if (rc == DFS_ENOTFOUND)
        return journal_admin_fail(&v->admin, rc, "cannot %s '%s': another command has removed it", verb, v->subject);
    return rc == 0 ? 0 : journal_admin_fail(&v->admin, rc, "cannot %s '%s': %s", verb, v->subject, v->admin.error);
}

static int find_disk(struct invocation *v, struct register_call *found)
{
    int rc = journal_admin_get(&v->admin, 0, v->name.disk, found);

    return rc == DFS_ENOTFOUND ? journal_admin_fail(&v->admin, rc, "there is no disk '%s'", v->name.disk) : rc;
}

/* Reads the root of the named disk.  The caller zeroes *r before, and releases it after any outcome. */
static int read_disk(struct invocation *v, struct root_read *r)
{
    struct register_call found;
    int rc = find_disk(v, &found);

    r->id = found.reg.id;
    return rc != 0 ? rc : cannot(v, journal_admin_read(&v->admin, r), "read");
}

static int no_snapshot(struct invocation *v)
{
    return journal_admin_fail(&v->admin, DFS_ENOTFOUND, "there is no snapshot '%s'", v->subject);
}

static int find_snapshot(struct invocation *v, uint64_t *id, struct journal_pin *pin)
{
    struct register_call found;
    int rc = find_disk(v, &found);

    if (rc != 0)
        return rc;
    *id = found.reg.id;
    rc = disk_read_pin(&v->admin, *id, v->name.snapshot, pin);
    return rc == DFS_ENOTFOUND ? no_snapshot(v) : cannot(v, rc, "read");
}

static int check_name_is_free(struct invocation *v, const char *name)
{
    struct register_call found;
    int rc = journal_admin_get(&v->admin, 0, name, &found);

    if (rc == 0)
        return journal_admin_fail(&v->admin, DFS_EEXIST, "the disk '%s' already exists", name);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int limit_disk(struct invocation *v)
{
    const struct tool_options *o = v->options;
    struct register_call found;
    int rc = find_disk(v, &found);

    if (rc != 0)
        return rc;
    struct register_call call = {.op = REGISTER_LIMIT,
                                 .reg = {.id = found.reg.id, .limit = {o->rate_bytes, o->iops}},
                                 .keeps_rate = !o->sets_rate,
                                 .keeps_iops = !o->sets_iops};

    rc = journal_admin_call(&v->admin, &call);
    if (rc != 0)
        return cannot(v, rc, "limit");
    tool_say(v->options, "the limit of '%s' is now: %s\n", v->subject, limit_describe(call.reg.limit).text);
    return 0;
}

static int check_collection(struct invocation *v)
{
    return journal_admin_check_collection(&v->admin, JOURNAL_KIND_DISK, v->options->collection);
}

/* A disk may have its own replication, which applies in a collection whose policy names none. */
static void warn_if_weaker(struct invocation *v, const struct journal_register *before, const char *after)
{
    struct root_read r = {.id = before->id};
    const char *replication = journal_admin_read(&v->admin, &r) == 0 ? r.root.replication : NULL;

    collection_warn_if_weaker(v->tool, v->options->server, before->collection, after, replication);
    root_read_release(&r);
}

static int change_collection(struct invocation *v)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_COLLECTION};
    struct register_call found;
    int rc = find_disk(v, &found);

    if (rc != 0)
        return rc;
    if (collection_is_derived(v->options->collection))
        snprintf(request.name, sizeof request.name, "%s", v->options->collection);
    rc = journal_admin_apply(&v->admin, found.reg.id, &request);
    if (rc != 0)
        return cannot(v, rc, "set the collection of");
    printf("the collection of '%s' is now: %s\n" COLLECTION_AFFECTS_NEW_DATA "\n", v->subject,
           request.name[0] != '\0' ? request.name : found.collections.data);
    warn_if_weaker(v, &found.reg, request.name);
    return 0;
}

static int change_plan(struct invocation *v)
{
    struct plan_change change = {0};
    struct register_call found;
    int rc = find_disk(v, &found);

    memcpy(change.journal, v->name.disk, sizeof change.journal);
    return rc != 0 ? rc : plan_option_apply(&v->admin, v->options, v->subject, &change);
}

/* The plan is first, so that its rejection changes nothing. */
static int set_disk(struct invocation *v)
{
    bool has_collection = v->options->collection[0] != '\0';
    int rc = has_collection ? check_collection(v) : 0;

    if (rc == 0 && v->options->snapshot_plan[0] != '\0')
        rc = change_plan(v);
    if (rc == 0 && has_collection)
        rc = change_collection(v);
    return rc == 0 && limit_is_given(v->options) ? limit_disk(v) : rc;
}

static int create_disk(struct invocation *v)
{
    struct journal_create create = {.name = v->name.disk,
                                    .kind = JOURNAL_KIND_DISK,
                                    .replication = v->options->replication,
                                    .collection = v->options->collection,
                                    .usage.size_bytes = v->size_bytes};
    int rc;

    v->admin.first_contact_ms = v->admin.timeout_ms; /* the cluster may have been started just before this command */
    rc = check_name_is_free(v, create.name);
    if (rc == 0)
        rc = check_collection(v);
    if (rc == 0)
        rc = disk_create_journal(&v->admin, &create, vdisk_manifest_empty(v->size_bytes, &create.manifest));
    if (rc == 0)
        tool_say(v->options, "created the disk '%s' of %s\n", create.name, phrase_bytes(v->size_bytes).text);
    if (rc == 0 && limit_is_given(v->options))
        rc = limit_disk(v);
    return rc;
}

static int list_disks(struct invocation *v)
{
    return disk_report_list(&v->admin, v->options->json);
}

static int show_disk(struct invocation *v)
{
    struct root_read r = {0};
    int rc = read_disk(v, &r);

    if (rc == 0)
        rc = disk_report_info(&v->admin, &r, v->options->json);
    root_read_release(&r);
    return rc;
}

/* With -json, a command that creates something prints what `dfs nbd info` would. */
static int show_result(struct invocation *v)
{
    if (v->new_name.disk[0] != '\0')
        v->name = v->new_name;
    return show_disk(v);
}

static int resize_disk(struct invocation *v)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_RESIZE, .value = v->size_bytes};
    struct root_read r = {0};
    int rc = read_disk(v, &r);

    snprintf(request.name, sizeof request.name, "%s", v->options->reconnects ? "reconnect" : "");
    if (rc == 0 && r.root.usage.size_bytes > v->size_bytes)
        rc = journal_admin_fail(&v->admin, DFS_EINVAL, "'%s' has %s, and a disk cannot shrink", v->subject,
                                phrase_bytes(r.root.usage.size_bytes).text);
    if (rc == 0)
        rc = cannot(v, journal_admin_apply(&v->admin, r.id, &request), "resize");
    if (rc == 0)
        printf("'%s' has %s; connected clients see that when they reconnect\n", v->subject, phrase_bytes(v->size_bytes).text);
    root_read_release(&r);
    return rc;
}

static int release_disk(struct invocation *v)
{
    struct register_call found;
    int rc = find_disk(v, &found);

    if (rc == 0)
        rc = cannot(v, journal_admin_release(&v->admin, found.reg.id, v->options->force), "release");
    if (rc == DFS_EBUSY)
        return journal_admin_fail(&v->admin, rc, "%s; -force disconnects the clients", v->admin.error);
    if (rc == 0)
        printf("'%s' is released\n", v->subject);
    return rc;
}

/* Whether the text names the gateway that the disk is attached to, or the address of its client with a key. */
static bool is_present_place(const struct attachment *a, const char *text)
{
    bool has_relay = attachment_has_client(a) && !name_is_direct_client(&a->gateway);

    return attachment_is_active(a) && !a->has_arrived && !has_relay && gateway_name_matches(&a->gateway, text);
}

/* Both guests may use the same gateway, which alone can tell them apart. */
static int migrate_in_place(struct invocation *v, const struct journal_register *reg)
{
    int rc = cannot(v, journal_admin_admit_successor(&v->admin, reg->id, true), "migrate");

    if (rc == 0)
        printf("a second guest may open '%s' at %s; its first write takes the disk from the present one\n", v->subject,
               reg->attachment.gateway.text);
    return rc;
}

/* A new leader hears of each gateway within its interval, and the gateway of a guest that has just ended reports that soon. */
static int migrate_disk(struct invocation *v)
{
    const struct tool_options *o = v->options;
    const uint64_t give_up_ms = clock_mono_ms() + GATEWAY_ANNOUNCE_MS + 1000;
    struct register_call found;
    const struct attachment *now = &found.reg.attachment;
    struct bytes named = address_authority(bytes_str(o->gateway));
    char gateway[GATEWAY_NAME_MAX];
    int rc = find_disk(v, &found);

    if (rc != 0)
        return rc;
    snprintf(gateway, sizeof gateway, "%.*s", (int)named.n, named.p);
    for (const uint64_t id = found.reg.id;; sync_wait_for(v->admin.sync, &(struct sync_wait){0}, ADMIT_POLL_MS)) {
        rc = journal_admin_change_attachment(&v->admin, id, o->cancel ? ATTACHMENT_CANCEL : ATTACHMENT_ADMIT, gateway,
                                             &found.reg);
        if ((rc != DFS_EINVAL && rc != DFS_EBUSY) || clock_mono_ms() >= give_up_ms)
            break;
    }
    if ((rc == 0 || rc == DFS_EBUSY) && !o->cancel && find_disk(v, &found) == 0 && found.lease_left_ms != 0 &&
        is_present_place(now, gateway))
        return migrate_in_place(v, &found.reg);
    if (rc == 0 && o->cancel)
        rc = journal_admin_admit_successor(&v->admin, found.reg.id, false);
    if (rc != 0)
        return cannot(v, rc, "migrate");
    if (!attachment_is_active(now))
        printf("'%s' is not attached%s%s\n", v->subject, o->cancel ? "" : ", and may be opened at ", now->target.text);
    else if (o->cancel)
        printf("'%s' stays attached to %s\n", v->subject, now->gateway.text);
    else
        printf("%s may open '%s'; its first write takes the disk from %s\n", now->target.text, v->subject, now->gateway.text);
    return 0;
}

static int take_snapshot(struct invocation *v)
{
    struct register_call found;
    int rc = find_disk(v, &found);

    if (rc != 0)
        return rc;
    rc = disk_take_snapshot(&v->admin, found.reg.id, v->name.snapshot, &(struct journal_pin){0});
    /* Another command's snapshot may lack writes that were acknowledged before this command began. */
    if (rc == DFS_EEXIST)
        return journal_admin_fail(&v->admin, rc, "the snapshot '%s' already exists", v->subject);
    if (rc != 0)
        return cannot(v, rc, "take the snapshot");
    tool_say(v->options, "took the snapshot '%s'\n", v->subject);
    return 0;
}

static int clone_snapshot(struct invocation *v)
{
    struct disk_clone clone = {.snapshot = v->name.snapshot,
                               .source = v->subject,
                               .name = v->new_name.disk,
                               .replication = v->options->replication,
                               .collection = v->options->collection};
    int rc = find_snapshot(v, &clone.parent_id, &(struct journal_pin){0});

    if (rc == 0)
        rc = check_name_is_free(v, clone.name);
    if (rc == 0)
        rc = check_collection(v);
    if (rc != 0 || (rc = disk_clone(&v->admin, &clone)) != 0)
        return rc;
    tool_say(v->options, "created the disk '%s' from '%s'\n", clone.name, v->subject);
    if (v->options->collection[0] != '\0')
        tool_say(v->options, "%s\n", COLLECTION_AFFECTS_NEW_DATA);
    return 0;
}

static int roll_back_disk(struct invocation *v)
{
    struct journal_pin pin = {0};
    uint64_t id = 0;
    int rc = find_snapshot(v, &id, &pin);

    v->admin.removes_damaged = v->options->is_damaged;
    if (rc == 0 && v->options->dry_run && !v->options->force)
        rc = cannot(v, journal_admin_await_detached(&v->admin, id, &(struct register_call){0}), "roll back to");
    if (rc == 0 && v->options->dry_run)
        printf("would roll '%s' back to its state of %s, unless it is in use\n", v->name.disk, phrase_time(pin.created_s).text);
    else if (rc == 0 && (rc = cannot(v, disk_roll_back(&v->admin, id, pin.name), "roll back to")) == 0)
        printf("rolled '%s' back to '%s'; `dfs undo " DISK_SCHEME "%s` reverts that\n", v->name.disk, v->subject, v->name.disk);
    return rc;
}

static int rename_disk(struct invocation *v)
{
    struct register_call found;
    int rc = find_disk(v, &found);

    if (rc == 0)
        rc = cannot(v, journal_admin_rename(&v->admin, found.reg.id, v->new_name.disk), "rename");
    if (rc == 0)
        printf("renamed '%s' to '%s'\n", v->subject, v->new_name.disk);
    return rc;
}

static struct disk_copy begin_copy(struct invocation *v)
{
    struct disk_copy c = {.admin = &v->admin, .replication = v->options->replication};

    if (v->options->collection[0] != '\0')
        c.collection = v->options->collection;
    progress_init(&c.bar, stderr);
    return c;
}

static int end_copy(struct invocation *v, struct disk_copy *c, int rc, const char *verb, const char *result)
{
    progress_clear(&c->bar);
    if (rc != 0)
        return journal_admin_fail(&v->admin, rc, "cannot %s '%s': %s", verb, v->subject, v->admin.error);
    tool_say(v->options, "created '%s' of %s; copied %s\n", result, phrase_bytes(c->size_bytes).text,
             phrase_bytes(c->copied_bytes).text);
    return 0;
}

static int import_disk(struct invocation *v)
{
    struct disk_copy c = begin_copy(v);

    return end_copy(v, &c, disk_import(&c, v->path, v->name.disk), "import", v->name.disk);
}

static int export_disk(struct invocation *v)
{
    bool is_snapshot = v->name.snapshot[0] != '\0';
    struct disk_copy c = begin_copy(v);
    struct register_call found;
    struct journal_pin pin;
    struct snapshot_use *use = NULL;
    int rc = is_snapshot ? find_snapshot(v, &found.reg.id, &pin) : find_disk(v, &found);

    if (rc == 0 && is_snapshot)
        rc = journal_admin_use_snapshot(&v->admin, found.reg.id, pin.name, &use);
    if (rc == 0)
        rc = end_copy(v, &c, disk_export(&c, found.reg.id, is_snapshot ? pin.name : NULL, v->path), "export", v->path);
    snapshot_use_free(use);
    return rc;
}

/* A backup that cannot be opened prints its own line. */
static int restore_disk(struct invocation *v)
{
    const char *name = v->new_name.disk[0] != '\0' ? v->new_name.disk : v->name.disk;
    struct backup_reader *backup;
    time_t at = 0;

    if (v->options->since[0] != '\0' && since_parse(v->options->since, (time_t)clock_wall_s(), &at) != 0)
        return tool_usage(v->tool, "-at " SINCE_FORMS);
    if (backup_reader_open(v->tool, v->path, (uint64_t)at, &backup) != 0)
        return 1;
    struct disk_copy c = begin_copy(v);
    int rc = disk_restore(&c, backup, &v->name, name);
    backup_reader_close(backup);
    return end_copy(v, &c, rc, "restore", name);
}

static int remove_snapshot(struct invocation *v)
{
    struct journal_pin pin = {0};
    uint64_t id = 0;
    int rc = find_snapshot(v, &id, &pin);

    return rc != 0 ? rc : cannot(v, disk_drop_snapshot(&v->admin, id, &pin), "remove");
}

static int remove_disk(struct invocation *v)
{
    struct register_call found;
    bool is_in_trash;
    int rc = find_disk(v, &found);

    if (rc == 0) /* before a guest is fenced */
        rc = cannot(v, journal_admin_check_trash(&v->admin, &found), "remove");
    if (rc != 0 || (rc = cannot(v, journal_admin_remove(&v->admin, found.reg.id, v->options->with_snapshots), "remove")) != 0)
        return rc;
    rc = journal_admin_find_in_trash(&v->admin, found.reg.id, &is_in_trash);
    if (is_in_trash)
        printf("removed '%s'; `dfs undo " DISK_SCHEME "%s` restores it for -undoDays\n", v->subject, v->subject);
    else
        printf("removed '%s'%s\n", v->subject, rc == 0 ? " permanently" : "");
    return 0;
}

/* A removal gives up the name before it deletes the data, so a command that is repeated cannot find its disk.  It therefore
 * completes all removals that were interrupted. */
static void finish_interrupted_removals(struct invocation *v)
{
    struct journal_register *all;
    uint32_t count;

    if (journal_admin_list(&v->admin, &all, &count) != 0)
        return;
    for (const struct journal_register *reg = all; reg < all + count; reg++) {
        bool is_removed = reg->name[0] == '\0', is_subject = strcmp(reg->name, v->name.disk) == 0;
        int rc = 0;

        if (((is_removed || is_subject) && journal_admin_is_holder(reg)) || (is_removed && reg->usage.pins == 0))
            rc = journal_admin_finish_removal(&v->admin, reg->id);
        if (rc != 0 && rc != DFS_EBUSY && rc != DFS_ESTALE)
            tool_complain(v->tool, "cannot finish an earlier removal: %s", v->admin.error);
    }
    free(all);
}

static int preview_removal(struct invocation *v)
{
    struct root_read r = {0};
    struct register_call now;
    struct journal_pin pin;
    uint32_t snapshots = 0;
    int rc = v->name.snapshot[0] != '\0' ? find_snapshot(v, &r.id, &pin) : read_disk(v, &r);

    for (uint32_t i = 0; rc == 0 && i < r.root.pins.count; i++)
        snapshots += pin_is_snapshot(r.root.pins.v[i].name);
    if (rc == 0 && !v->options->force && attachment_is_active(&r.reg.attachment) && v->name.snapshot[0] == '\0')
        rc = cannot(v, journal_admin_await_detached(&v->admin, r.id, &now), "remove");
    if (snapshots > 0 && !v->options->with_snapshots)
        rc = journal_admin_fail(&v->admin, DFS_EEXIST, "cannot remove '%s': it has snapshots; -snapshots removes them too",
                                v->subject);
    else if (rc == 0 && v->name.snapshot[0] != '\0')
        printf("would remove '%s'\n", v->subject);
    else if (rc == 0)
        printf("would remove '%s', with %s of data and %s%s\n", v->subject, phrase_bytes(r.reg.usage.live_bytes).text,
               phrase_count(snapshots, "snapshot", "snapshots").text, r.reg.holder != 0 ? ", unless it has clients" : "");
    if (rc == 0 && v->name.snapshot[0] == '\0' && find_disk(v, &now) == 0 && !journal_admin_uses_trash(&v->admin, &now))
        printf("it would be removed permanently%s\n", v->options->is_permanent ? "" : ", which needs -permanently");
    root_read_release(&r);
    return rc;
}

static int remove_subject(struct invocation *v)
{
    char why[sizeof v->admin.error];
    int rc;

    v->admin.removes_damaged = v->options->is_damaged;
    v->admin.skips_trash = v->options->is_permanent;
    v->admin.needs_trash = !v->options->is_permanent;
    if (v->options->dry_run)
        return preview_removal(v);
    rc = v->name.snapshot[0] != '\0' ? remove_snapshot(v) : remove_disk(v);
    memcpy(why, v->admin.error, sizeof why);
    if (rc == 0 && v->name.snapshot[0] != '\0')
        printf("removed '%s'\n", v->subject);
    if (rc == DFS_ENOTFOUND)
        finish_interrupted_removals(v);
    memcpy(v->admin.error, why, sizeof why);
    return rc;
}

/* ---- the command line ---- */

enum subject { NO_SUBJECT = 0, A_DISK = 1, A_SNAPSHOT = 2 };

static const struct verb {
    int (*run)(struct invocation *v);
    int words;
    unsigned subjects; /* what the word of the disk may name */
} verbs[CMD_COUNT] = {
    [CMD_NBD_CREATE] = {create_disk, 1, A_DISK},
    [CMD_NBD_LS] = {list_disks, 0, NO_SUBJECT},
    [CMD_NBD_INFO] = {show_disk, 1, A_DISK},
    [CMD_NBD_RESIZE] = {resize_disk, 1, A_DISK},
    [CMD_NBD_SET] = {set_disk, 1, A_DISK},
    [CMD_NBD_RELEASE] = {release_disk, 1, A_DISK},
    [CMD_NBD_MIGRATE] = {migrate_disk, 1, A_DISK},
    [CMD_NBD_RM] = {remove_subject, 1, A_DISK | A_SNAPSHOT},
    [CMD_NBD_SNAPSHOT] = {take_snapshot, 1, A_SNAPSHOT},
    [CMD_NBD_CLONE] = {clone_snapshot, 2, A_SNAPSHOT},
    [CMD_NBD_RENAME] = {rename_disk, 2, A_DISK},
    [CMD_NBD_ROLLBACK] = {roll_back_disk, 1, A_SNAPSHOT},
    [CMD_NBD_IMPORT] = {import_disk, 2, A_DISK},
    [CMD_NBD_EXPORT] = {export_disk, 2, A_DISK | A_SNAPSHOT},
    [CMD_NBD_RESTORE] = {restore_disk, 2, A_DISK | A_SNAPSHOT},
};

/* These three return false after an error message. */
static bool parse_name(const struct invocation *v, const char *text, unsigned subjects, struct disk_name *out)
{
    char shown[2 * JOURNAL_NAME_MAX];

    label_text(bytes_str(text), shown, sizeof shown);
    if (!disk_name_parse(text, out))
        tool_complain(v->tool,
                      "invalid name '%s': use up to %u letters, digits, '.', '_' and '-', and begin with a letter or digit",
                      shown, DISK_NAME_BYTES_MAX);
    else if (out->snapshot[0] != '\0' && (subjects & A_SNAPSHOT) == 0)
        tool_complain(v->tool, "'%s' names a snapshot, but the name of a disk is needed", text);
    else if (out->snapshot[0] == '\0' && (subjects & A_DISK) == 0)
        tool_complain(v->tool, "'%s' names a disk, but a snapshot is needed, such as %s@monday", text, text);
    else
        return true;
    return false;
}

static bool check_size(const struct invocation *v, bool is_number, const char *example)
{
    if (is_number && v->size_bytes != 0 && v->size_bytes <= VDISK_SIZE_MAX && v->size_bytes % VDISK_BLOCK_BYTES == 0)
        return true;
    tool_complain(v->tool, "give a size from 4k to 16t that is a multiple of 4k, such as %s", example);
    return false;
}

static bool parse_words(struct invocation *v, enum command_id cmd, int argc, char **argv)
{
    const struct verb *verb = &verbs[cmd];
    bool path_is_first = cmd == CMD_NBD_IMPORT || cmd == CMD_NBD_RESTORE;
    bool has_new_name = cmd == CMD_NBD_CLONE || cmd == CMD_NBD_RENAME || (cmd == CMD_NBD_RESTORE && argc == 3);
    bool takes_size = cmd == CMD_NBD_CREATE || cmd == CMD_NBD_RESIZE;
    bool has_size_word = takes_size && argc == 2 && v->options->size_bytes == 0;

    if (argc != verb->words + has_size_word + (cmd == CMD_NBD_RESTORE && has_new_name)) {
        tool_complain(v->tool, "wrong number of arguments; for example: %s", command_table[cmd].example);
        return false;
    }
    if (argc == 0)
        return true;
    v->subject = tool_skip_scheme(argv[path_is_first], DISK_SCHEME); /* `dfs undo` and `dfs restore` name a disk with it */
    v->path = argv[path_is_first ? 0 : argc - 1];
    if (!parse_name(v, v->subject, v->options->with_snapshots ? A_DISK : verb->subjects, &v->name))
        return false;
    if ((cmd == CMD_NBD_IMPORT || cmd == CMD_NBD_EXPORT) && strcmp(v->path, "-") == 0) {
        tool_complain(v->tool, "the image must be a regular file; nbdcopy can copy between a pipe and a gateway");
        return false;
    }
    if (cmd == CMD_NBD_MIGRATE && v->options->cancel == (v->options->gateway[0] != '\0')) {
        tool_complain(v->tool, "give either -to or -cancel; for example: %s", command_table[cmd].example);
        return false;
    }
    if (cmd == CMD_NBD_SET && !limit_is_given(v->options) && v->options->collection[0] == '\0' &&
        v->options->snapshot_plan[0] == '\0') {
        tool_complain(v->tool, "there is nothing to set: give -collection, -rate, -iops or -snapshotPlan");
        return false;
    }
    if (!plan_option_check(v->tool, v->options))
        return false;
    if (has_new_name)
        return parse_name(v, tool_skip_scheme(argv[argc - 1], DISK_SCHEME), A_DISK, &v->new_name);
    if (has_size_word)
        return check_size(v, size_parse_bytes(argv[1], &v->size_bytes), "20g");
    v->size_bytes = v->options->size_bytes;
    return !takes_size || check_size(v, true, "-size 10g");
}

int disk_command(enum command_id cmd, const struct tool_options *o, int argc, char **argv)
{
    struct invocation v = {.options = o, .tool = command_table[cmd].name};
    int rc;

    CHECK(verbs[cmd].run != NULL);
    if (!parse_words(&v, cmd, argc, argv))
        return 2;
    rc = journal_admin_open(&v.admin, v.tool, o->server, o->timeout_ms);
    if (rc == 0) {
        v.admin.overrides_attachment = o->force;
        rc = verbs[cmd].run(&v);
        if (rc == 0 && o->json && cmd != CMD_NBD_LS && cmd != CMD_NBD_INFO)
            rc = show_result(&v);
        journal_admin_close(&v.admin);
    }
    return rc == 0 ? 0 : v.admin.error[0] == '\0' ? 1 : tool_complain(v.tool, "%s", v.admin.error);
}
