/* The trash of the disks is their undo pins.  An undo is a rollback to such a pin, and a purge drops them. */
#include "cli/nbd/disk_undo.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/undo/since.h"
#include "cli/undo/undo_words.h"
#include "cli/undo/wipe.h"
#include "gateway/nbd/disk_names.h"
#include "gateway/tools/nbd/open_disk.h"
#include "needle/array.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"

/* ---- rolling back ---- */

struct listing {
    struct needle_set *set;
    bool is_complete;
};

static void add_needle(void *arg, const struct journal_needle *needle, bool is_inherited)
{
    struct listing *l = arg;

    if (is_inherited)
        return;
    l->is_complete = l->is_complete && ARRAY_RESERVE(l->set->v, l->set->cap, l->set->count + 1);
    if (l->is_complete)
        l->set->v[l->set->count++] = *needle;
}

/* Reads the checkpoint of r->pin, or the current one, which has no needles if the disk is removed. */
static int list_needles(struct journal_admin *a, struct root_read *r, struct needle_set *out)
{
    struct listing l = {.set = out, .is_complete = true};
    struct open_disk d = {.admin = a};
    int rc = journal_admin_read(a, r);

    if (rc != 0 || r->manifest.n == 0)
        return rc;
    rc = open_disk_read_only(&d, r->manifest);
    if (rc == 0)
        vdisk_each_needle(d.disk, add_needle, &l);
    return open_disk_close(&d, l.is_complete ? rc : journal_admin_fail(a, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM)));
}

static int list_current(struct journal_admin *a, uint64_t id, struct needle_set *out)
{
    struct root_read r = {.id = id, .wants_manifest = true};
    int rc = list_needles(a, &r, out);

    root_read_release(&r);
    if (rc != DFS_ECORRUPT && rc != DFS_EUNAVAILABLE && rc != DFS_ETIMEOUT)
        return rc;
    if (a->removes_damaged)
        return 0;
    return journal_admin_fail(a, rc, "start all volume servers; `dfs nbd rollback` needs -damaged if this is permanent: %s",
                              a->error);
}

/* The block maps are read before the disk is taken, so the rollback fails with DFS_ESTALE if anyone has taken it since. */
static int try_rollback(struct journal_admin *a, uint64_t id, const char *pin)
{
    struct root_read target = {.id = id, .wants_manifest = true, .pin = pin};
    struct journal_rollback r = {.journal_id = id, .pin = pin};
    int rc = journal_admin_settle(a, id, &r.next_epoch);

    if (rc == 0)
        rc = list_needles(a, &target, &r.target);
    if (rc == 0 && target.root.is_removed) /* only an undo brings a disk back */
        rc = journal_pin_is_undo(pin) ? journal_admin_prepare_name(a, target.root.name) : DFS_ENOTFOUND;
    if (rc == 0 && !target.root.is_removed)
        rc = list_current(a, id, &r.current);
    r.manifest = target.manifest;
    if (rc == 0)
        rc = journal_admin_roll_back(a, &r);
    root_read_release(&target);
    free(r.target.v);
    free(r.current.v);
    return rc;
}

int disk_roll_back(struct journal_admin *a, uint64_t id, const char *pin)
{
    int rc;

    do {
        rc = journal_admin_require_detached(a, id, a->overrides_attachment);
        if (rc == 0)
            rc = try_rollback(a, id, pin);
    } while (rc == DFS_ESTALE);
    return rc;
}

/* ---- the trash ---- */

struct trash_entry {
    uint64_t id;
    char name[JOURNAL_NAME_MAX];
    struct journal_pin pin;
    bool is_removal, is_of_removed;
    bool can_undo; /* not after a permanent removal */
};

struct command {
    const char *tool;
    const struct tool_options *o;
    struct journal_admin admin;
    uint64_t since_s;
    bool is_quiet;               /* about a trash that it cannot list */
    bool has_disk;               /* the name that was listed last is in use */
    struct trash_entry *entries; /* those of one disk are in the order of their checkpoints */
    uint32_t count, cap;
    uint32_t purged_count; /* so many at the front are those of earlier names, and stay in the list */
    struct wipe wipe;
    int status;
};

#define FAIL(c, ...) ((void)((c)->status = tool_complain((c)->tool, __VA_ARGS__)))

static void add_entries(struct command *c, const struct journal_root *root)
{
    const struct journal_pin *removal = journal_removal_pin(root, &root->pins);

    for (uint32_t i = 0; i < root->pins.count; i++) {
        const struct journal_pin *pin = &root->pins.v[i];

        if (!journal_pin_is_undo(pin->name))
            continue;
        if (!ARRAY_RESERVE(c->entries, c->cap, c->count + 1)) {
            FAIL(c, "%s", dfs_err_text(DFS_ENOMEM));
            return;
        }
        struct trash_entry *e = &c->entries[c->count++];
        *e = (struct trash_entry){root->id, "", *pin, pin == removal, root->is_removed, !root->is_removed || removal != NULL};
        memcpy(e->name, root->name, sizeof e->name);
    }
}

/* Lists the trash of the disks that have or had this name, or of all if it is NULL.  Only its root has the name of a removed disk.
 * Returns false if the masters give no list. */
static bool list_trash(struct command *c, const char *name)
{
    struct journal_register *all;
    uint32_t count;
    int rc = journal_admin_list(&c->admin, &all, &count);

    c->count = c->purged_count;
    c->has_disk = false;
    if (rc != 0 && c->is_quiet)
        return false;
    if (rc == DFS_EDENIED && name == NULL) /* a purge of volumes needs only gRPC, and the cluster may have no disks */
        tool_complain(c->tool, "virtual disks are left out: %s", c->admin.error);
    else if (rc != 0 && (name != NULL || rc != DFS_EUNSUPPORTED))
        FAIL(c, "cannot list the disks: %s", c->admin.error);
    if (rc != 0)
        return false;
    for (const struct journal_register *reg = all; reg < all + count; reg++) {
        struct root_read r = {.id = reg->id};

        c->has_disk |= reg->kind == JOURNAL_KIND_DISK && name != NULL && strcmp(reg->name, name) == 0;
        if (reg->kind != JOURNAL_KIND_DISK || reg->usage.pins == 0 ||
            (name != NULL && reg->name[0] != '\0' && strcmp(reg->name, name) != 0))
            continue;
        rc = journal_admin_read(&c->admin, &r);
        if (rc == 0 && (name == NULL || strcmp(r.root.name, name) == 0))
            add_entries(c, &r.root);
        else if (rc != 0 && rc != DFS_ENOTFOUND && !c->is_quiet)
            FAIL(c, "cannot search a disk's trash: %s", c->admin.error);
        root_read_release(&r);
    }
    free(all);
    return true;
}

/* Without a time, the last change; otherwise the first one since then.  Within one second, the change of a disk that exists is
 * the later one. */
static const struct trash_entry *choose(const struct command *c)
{
    const struct trash_entry *best = NULL;

    for (const struct trash_entry *e = c->entries; e < c->entries + c->count; e++) {
        if (!e->can_undo || e->pin.created_s < c->since_s)
            continue;
        bool is_later = best != NULL && (e->id == best->id || e->pin.created_s > best->pin.created_s ||
                                         (e->pin.created_s == best->pin.created_s && !e->is_of_removed));
        if (best == NULL || is_later == (c->since_s == 0))
            best = e;
    }
    return best;
}

static void undo_disk(struct command *c, const char *name)
{
    if (!list_trash(c, name))
        return;
    const struct trash_entry *e = choose(c);
    if (e == NULL && c->since_s != 0 && c->has_disk) { /* an undo that is repeated finds nothing either, so this is no failure */
        tool_say(c->o, "Nothing of the disk '%s' is left to restore since then, so check the time.\n", name);
        return;
    }
    if (e == NULL) {
        FAIL(
            c,
            "no removal or rollback of '%s'%s is kept: the name is wrong, or it was undone, expired, was purged, or was dropped to "
            "free space",
            name, c->since_s != 0 ? " since that time" : "");
        return;
    }
    if (c->since_s == 0 && !e->is_removal && e->pin.tag == JOURNAL_UNDONE_TAG) {
        tool_say(c->o, "The disk '%s' " UNDO_WORDS_UNDONE, name);
        return;
    }
    int rc = c->o->dry_run ? 0 : disk_roll_back(&c->admin, e->id, e->pin.name);
    if (rc == DFS_EEXIST)
        FAIL(c, "cannot restore '%s': another disk has that name; rename it with `dfs nbd rename`", name);
    else if (rc != 0)
        FAIL(c, "cannot restore '%s': %s", name,
             rc == DFS_ENOTFOUND ? "another command has restored or purged it" : c->admin.error);
    else if (!undo_json_print(c->o, &(struct undone){.kind = "disk", .name = bytes_str(name), .lost_s = e->pin.created_s}))
        printf("The disk '%s' %s as it was before its %s at %s.\n", name, c->o->dry_run ? "would be restored" : "is restored",
               e->is_removal ? "removal" : "rollback", phrase_time(e->pin.created_s).text);
}

/* Only a command that names a disk replaces its data. */
static void mention_disks(struct command *c, const char *name)
{
    const struct trash_entry *last = NULL;

    list_trash(c, name);
    for (const struct trash_entry *e = c->entries; e < c->entries + c->count; e++) {
        if (!e->can_undo || e->pin.created_s < c->since_s || (last != NULL && last->id == e->id))
            continue;
        last = e;
        tool_say(c->o, "The disk '%s' was %s since then. To restore it too, run this command with " DISK_SCHEME "%s.\n", e->name,
                 e->is_of_removed ? "removed" : "rolled back", e->name);
    }
}

static int rewrite_released(const struct wipe *w, struct root_read *r, uint64_t *clean)
{
    struct open_disk d = {.admin = w->admin};
    int rc = open_disk_take(&d, r->reg.id);

    return open_disk_close(&d, rc == 0 ? wipe_await_rewrite(w, r, clean) : rc);
}

/* The other undo pins of a removed disk go with that of its removal. */
static void purge_disks(struct command *c, const char *name)
{
    if (!list_trash(c, name))
        return;
    for (uint32_t i = c->count; i-- > c->purged_count;) {
        const struct trash_entry *e = &c->entries[i];

        if (!c->o->dry_run && journal_admin_unpin(&c->admin, e->id, e->pin.name) != 0)
            FAIL(c, "cannot purge the disk '%s': %s", e->name, c->admin.error);
        else
            printf("The disk '%s' as it was before its %s at %s: %s.\n", e->name, e->is_removal ? "removal" : "rollback",
                   phrase_time(e->pin.created_s).text, c->o->dry_run ? "would be purged" : "purged");
    }
    if (!c->o->dry_run && c->status == 0 && journal_admin_finish_removals(&c->admin) != 0)
        FAIL(c, "cannot finish an earlier removal: %s", c->admin.error);
    if (c->count == c->purged_count && name != NULL) {
        wipe_await_deletes(&c->wipe, 0, name, name);
        wipe_await_former(&c->wipe, name);
    }
    c->purged_count = c->count;
}

/* This follows all names, because a later one may be a clone that has kept the content of an earlier one. */
static void await_purged(struct command *c)
{
    for (const struct trash_entry *first = c->entries, *e = first; e < c->entries + c->purged_count; e++) {
        if (e + 1 < c->entries + c->purged_count && e[1].id == e->id)
            continue;
        c->wipe.target =
            (struct wipe_target){.has_freed = true, .first_state = first->pin.checkpoint, .last_state = e->pin.checkpoint};
        wipe_await_deletes(&c->wipe, e->id, NULL, e->name);
        first = e + 1;
    }
}

/* ---- the commands ---- */

static bool has_scheme(const char *word)
{
    return strncmp(word, DISK_SCHEME, strlen(DISK_SCHEME)) == 0;
}

static int run(struct command *c, void (*act)(struct command *c, const char *name), int argc, char **argv)
{
    struct disk_name name;

    for (int i = 0; i < argc; i++)
        if (!has_scheme(argv[i]) || !disk_name_parse(argv[i] + strlen(DISK_SCHEME), &name) || name.snapshot[0] != '\0' ||
            c->o->collection[0] != '\0' || c->o->purge_all || c->o->is_prefix)
            return tool_usage(c->tool, "name disks as " DISK_SCHEME "vm1, without a host, a snapshot or any other subject");
    if (journal_admin_open(&c->admin, c->tool, c->o->server, c->o->timeout_ms) != 0)
        return c->is_quiet ? 0 : tool_complain(c->tool, "%s", c->admin.error);
    c->admin.overrides_attachment = c->o->force && act != purge_disks;
    wipe_begin(&c->wipe, c->o, &c->admin, JOURNAL_KIND_DISK);
    c->wipe.rewrite_released = rewrite_released;
    if (argc == 0)
        act(c, NULL);
    for (int i = 0; i < argc; i++)
        act(c, argv[i] + strlen(DISK_SCHEME));
    await_purged(c);
    journal_admin_close(&c->admin);
    free(c->entries);
    return c->status;
}

int tool_disk_undo(const struct tool_options *o, int argc, char **argv)
{
    time_t since = 0;

    if (o->since[0] != '\0' && since_parse(o->since, (time_t)clock_wall_s(), &since) != 0)
        return tool_usage("undo", SINCE_USAGE);
    struct command c = {.tool = "undo", .o = o, .since_s = (uint64_t)since, .is_quiet = argc == 0};
    return run(&c, argc != 0 ? undo_disk : mention_disks, argc, argv);
}

int tool_disk_purge(const struct tool_options *o, int argc, char **argv)
{
    struct command c = {.tool = "purge", .o = o};
    int status = run(&c, purge_disks, argc, argv);

    if (o->purge_all) /* it purges every volume afterwards */
        return status | c.wipe.status | wipe_leaves_content(&c.wipe);
    return wipe_finish(&c.wipe, status);
}
