/* The journals' part of `dfs backup`: pins every journal, saves its root, and drops the pins of earlier runs.  Also
 * `dfs journal unpin`, which drops the pins of a backup directory that is no longer used. */
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/backup_report.h"
#include "cli/admin/saved_policies.h"
#include "cli/admin/tool_run.h"
#include "cli/journal/backup_pins.h"
#include "cli/journal/check.h"
#include "cli/journal/journal_tool.h"
#include "cli/journal/needles.h"
#include "cli/journal/saved.h"
#include "needle/err.h"
#include "net/health/advice.h"
#include "net/sys/disk.h"
#include "net/sys/rand.h"
#include "net/text/reporter.h"

#define TIMEOUT_MS      60000u
#define JOURNALS        "the virtual disks, S3 buckets and file systems"

struct journal_backup {
    const char *masters;
    struct journal_admin admin;
    bool is_open;
    char path[PATH_MAX];
    char id[BACKUP_ID_CHARS + 1];
    char pin[JOURNAL_NAME_MAX]; /* of this run */
    struct journal_collections collections;
    struct saved_journals previous, next;
    uint32_t partition_runs; /* in `next` */
};

/* ---- dropping pins ---- */

static int unpin_journal(struct journal_admin *a, uint64_t journal_id, const char *id, const struct journal_root *saved,
                         uint64_t *dropped)
{
    struct root_read read = {.id = journal_id};
    int rc = journal_admin_read(a, &read);

    for (uint32_t i = 0; i < read.root.pins.count && rc == 0; i++) {
        const struct journal_pin *pin = &read.root.pins.v[i];

        if (backup_pin_belongs_to(pin, id) && (saved == NULL || journal_pins_find(&saved->pins, pin->name) == NULL)) {
            rc = journal_admin_unpin(a, journal_id, pin->name);
            *dropped += rc == 0;
        }
    }
    root_read_release(&read);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* Drops the pins of one backup directory, except those that the saved journals need.  Returns the exit status. */
static int unpin_all(struct journal_admin *a, const char *tool, const char *id, const struct saved_journals *keep,
                     uint64_t *dropped)
{
    struct journal_register *regs;
    uint32_t count;
    int status = 0;

    if (journal_admin_list(a, &regs, &count) != 0)
        return tool_complain(tool, "%s", a->error);
    for (uint32_t i = 0; i < count; i++)
        if (unpin_journal(a, regs[i].id, id, saved_journals_find(keep, regs[i].id), dropped) != 0)
            status = tool_complain(tool, "cannot drop a pin of %s: %s", journal_label(regs[i].name, regs[i].id).text, a->error);
    free(regs);
    return status;
}

/* ---- the file ---- */

static int write_saved(const struct journal_backup *b, struct saved_journals *s)
{
    struct bytes content = BYTES_NONE;

    memcpy(s->collection, b->collections.log, sizeof s->collection);
    int rc = saved_journals_encode(s, &content);
    if (rc == 0)
        rc = disk_replace_file(b->path, content.p, content.n);
    needle_bytes_free(&content);
    return rc == 0 ? 0 : tool_complain("backup", "cannot write '%s': %s", b->path, dfs_err_text(rc));
}

/* ---- before the volumes are copied ---- */

/* A removed journal is saved for the sake of its clones.  It gets no pin, or its space would never be freed. */
static int pin_and_save(struct journal_backup *b, const struct journal_register *reg)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_PIN};
    struct root_read read = {0};

    memcpy(request.name, b->pin, sizeof request.name);
    int rc = reg->name[0] != '\0' ? journal_admin_apply(&b->admin, reg->id, &request) : 0;
    if (rc == 0 || rc == DFS_ENOTFOUND)
        rc = backup_pin_read_root(&b->admin, reg->id, &read);
    /* The backup keeps a volume that the cluster has lost, so the state of the last run is still whole. */
    if (rc == 0 && !read.root.is_removed && saved_journals_find(&b->previous, reg->id) != NULL &&
        journal_check_volumes(&b->admin, reg->id, b->pin) != 0)
        rc = journal_admin_fail(&b->admin, DFS_ECORRUPT, "%s; see `dfs journal check`", b->admin.error);
    if (rc == 0 && (rc = backup_pin_trim_root(&b->admin, &read.root, b->pin, &b->partition_runs)) == 0)
        rc = saved_journals_add(&b->next, &read.root);
    root_read_release(&read);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* The first partition of a service lists its buckets or file systems.  Pinned last, it knows all those of the others. */
static void move_to_end(struct journal_register *regs, uint32_t count, const char *name)
{
    for (uint32_t i = 0; i + 1 < count; i++) {
        if (strcmp(regs[i].name, name) != 0)
            continue;
        struct journal_register first = regs[i];
        memmove(regs + i, regs + i + 1, (count - i - 1) * sizeof *regs);
        regs[count - 1] = first;
        return;
    }
}

/* A journal that fails keeps its state of the last run.  Returns the exit status; *is_usable is false if `next` lacks journals. */
static int pin_all(struct journal_backup *b, bool *is_usable)
{
    struct journal_register *regs;
    uint32_t count, run;
    int status = 0;

    rand_bytes(&run, sizeof run);
    snprintf(b->pin, sizeof b->pin, BACKUP_PIN_PREFIX "%s:%08" PRIx32, b->id, run);
    if (journal_admin_list(&b->admin, &regs, &count) != 0)
        return tool_complain("backup", "cannot list the journals: %s", b->admin.error);
    move_to_end(regs, count, "fs/0");
    move_to_end(regs, count, "s3/0");
    *is_usable = true;
    for (uint32_t i = 0; i < count; i++) {
        struct journal_root *previous = saved_journals_find(&b->previous, regs[i].id);

        if (pin_and_save(b, &regs[i]) == 0)
            continue;
        status = tool_complain("backup", "%s is not up to date: %s", journal_label(regs[i].name, regs[i].id).text, b->admin.error);
        if (previous != NULL && saved_journals_add(&b->next, previous) != 0)
            *is_usable = false;
    }
    free(regs);
    return status;
}

/* The state of the last run is read from the file each time, because this run may have moved roots out of `previous`. */
static int unpin_unsaved(struct journal_backup *b)
{
    uint64_t dropped = 0;

    saved_journals_release(&b->previous);
    int rc = saved_journals_read(b->path, &b->previous);
    if (rc != 0)
        return tool_complain("backup", "cannot read '%s': %s", b->path, dfs_err_text(rc));
    return unpin_all(&b->admin, "backup", b->id, &b->previous, &dropped);
}

/* Returns 0 also for a cluster without journals, whose collections stay empty. */
static int find_collections(struct journal_backup *b)
{
    int rc = journal_admin_open(&b->admin, "backup", b->masters, TIMEOUT_MS);

    b->is_open = rc == 0;
    if (rc == 0)
        rc = journal_collections_get(&b->admin, &b->collections);
    return rc == DFS_EUNSUPPORTED ? 0 : rc;
}

static int on_begin(void *arg, const char *dir, const char *id, bool masters_have_journals, bool *has_journals)
{
    struct journal_backup *b = arg;

    snprintf(b->path, sizeof b->path, "%s/" SAVED_JOURNALS_NAME, dir);
    snprintf(b->id, sizeof b->id, "%.*s", (int)BACKUP_ID_CHARS, id);
    int rc = saved_journals_read(b->path, &b->previous);
    if (rc == DFS_ENOTFOUND && !masters_have_journals)
        return 0;
    if (rc != 0 && rc != DFS_ENOTFOUND && rc != DFS_ECORRUPT)
        return tool_complain("backup", JOURNALS " are not up to date: cannot read '%s': %s", b->path, dfs_err_text(rc));
    if (find_collections(b) != 0)
        return tool_complain("backup", JOURNALS " are not up to date: %s", b->admin.error);
    if (b->collections.log[0] == '\0' && b->previous.count > 0)
        return tool_complain("backup", "the masters know none of the journals in this backup: see `dfs journal rebuild`");
    if (b->collections.log[0] == '\0')
        return 0;
    if (rc == DFS_ECORRUPT)
        printf("'%s' is corrupt and is written again: check the backup disk.\n", b->path);
    /* Without the file, a restore after an interrupted run would take roots whose needles were not copied. */
    if (rc != 0 && write_saved(b, &b->previous) != 0)
        return 1;
    int status = unpin_unsaved(b);
    return status | pin_all(b, has_journals);
}

static bool on_needs(void *arg, const char *collection)
{
    const struct journal_backup *b = arg;

    for (const struct journal_root *root = b->next.roots; root < b->next.roots + b->next.count; root++)
        if (journal_kind_is_map(root->kind) && strcmp(collection, JOURNAL_CONTENT_COLLECTION(b->collections, root->kind)) == 0)
            return true;
    return strcmp(collection, b->collections.log) == 0 || strcmp(collection, b->collections.data) == 0;
}

/* ---- after the volumes are copied ---- */

/* `dfs journal unpin` or a rebuild may have dropped a pin during the run. */
static int verify_pins(struct journal_backup *b, const struct journal_root *saved)
{
    int status = 0;

    for (uint32_t i = 0; i < saved->pins.count; i++) {
        struct root_read read = {.id = saved->id};

        if (strcmp(saved->pins.v[i].name, b->pin) != 0)
            continue;
        int rc = journal_admin_read(&b->admin, &read);
        if (rc != 0 || journal_pins_find(&read.root.pins, b->pin) == NULL)
            status = tool_complain("backup", "%s is not up to date: %s", journal_label(saved->name, saved->id).text,
                                   rc != 0 ? b->admin.error : "its pin was dropped during the run");
        root_read_release(&read);
    }
    return status;
}

static int on_end(void *arg, bool is_copied)
{
    struct journal_backup *b = arg;
    struct journal_counts counts = {0};
    int status = !is_copied;

    for (uint32_t i = 0; i < b->next.count && status == 0; i++) {
        status = verify_pins(b, &b->next.roots[i]);
        if (!b->next.roots[i].is_removed)
            journal_counts_add(&counts, b->next.roots[i].kind);
    }
    if (status == 0)
        status = write_saved(b, &b->next);
    if (status != 0)
        tool_complain("backup", "the backup keeps " JOURNALS " as the last run has saved them");
    else if (journal_counts_sum(counts) > 0)
        printf("The backup has %s. The cluster keeps their data until the next run, under the backup id %s.\n",
               journal_phrase(counts).text, b->id);
    status |= backup_report_orphans(&b->next);
    return status | unpin_unsaved(b);
}

int tool_backup(const struct file_tool_options *o, int argc, char **argv)
{
    struct journal_backup b = {.masters = o->masters};
    struct backup_hooks hooks = {&b, on_begin, on_needs, on_end, saved_policies_update};
    int status = backup_main(o, &hooks, argc, argv);
    saved_journals_release(&b.previous);
    saved_journals_release(&b.next);
    if (b.is_open)
        journal_admin_close(&b.admin);
    return status;
}

/* ---- dfs journal unpin ---- */

static int list_pins(struct journal_admin *a)
{
    struct journal_register *regs;
    uint32_t count, listed = 0;
    int status = 0;

    if (journal_admin_list(a, &regs, &count) != 0)
        return tool_complain("journal unpin", "%s", a->error);
    for (uint32_t i = 0; i < count; i++) {
        struct root_read read = {.id = regs[i].id};
        int rc = journal_admin_read(a, &read);

        if (rc != 0 && rc != DFS_ENOTFOUND)
            status = tool_complain("journal unpin", "cannot read %s: %s", journal_label(regs[i].name, regs[i].id).text, a->error);
        for (uint32_t p = 0; p < read.root.pins.count; p++) {
            const struct journal_pin *pin = &read.root.pins.v[p];

            if (strncmp(pin->name, MAP_CHECK_PIN_PREFIX, strlen(MAP_CHECK_PIN_PREFIX)) == 0)
                printf("`dfs %s check` has pinned %s since %s. The next check drops that pin, or a gateway does after a day.\n",
                       journal_service(regs[i].kind), journal_label(regs[i].name, regs[i].id).text,
                       phrase_time(pin->created_s).text);
            if (backup_pin_owner(pin) == NULL)
                continue;
            printf("Backup %.*s has pinned %s since %s.\n", (int)BACKUP_ID_CHARS, backup_pin_owner(pin),
                   journal_label(regs[i].name, regs[i].id).text, phrase_time(pin->created_s).text);
            listed++;
        }
        root_read_release(&read);
    }
    if (listed == 0 && status == 0)
        puts("No backup has pinned a disk or a partition.");
    free(regs);
    return status;
}

int tool_journal_unpin(const struct tool_options *o, int argc, char **argv)
{
    struct journal_admin a;
    uint64_t dropped = 0;

    if (argc > 1 || (argc == 1 && (strlen(argv[0]) != BACKUP_ID_CHARS || strspn(argv[0], "0123456789abcdef") != BACKUP_ID_CHARS)))
        return tool_usage("journal unpin", "give one backup id of 8 hexadecimal digits, or none to list them");
    if (journal_admin_open(&a, "journal unpin", o->server, o->timeout_ms) != 0)
        return tool_complain("journal unpin", "%s", a.error);
    bool had_report = argc == 1 && backup_report_send(o->server, &(struct backup_report){.id = argv[0], .forgets = true}) == 0;
    int status = argc == 0 ? list_pins(&a) : unpin_all(&a, "journal unpin", argv[0], &(struct saved_journals){0}, &dropped);
    if (dropped > 0)
        printf("Dropped %s of backup %s.\n", phrase_count(dropped, "pin", "pins").text, argv[0]);
    else if (had_report && status == 0)
        printf("Backup %s has no pins. `dfs status` no longer shows it.\n", argv[0]);
    else if (argc == 1 && status == 0)
        status = tool_complain("journal unpin", "backup %s has no pins; this command lists them: %s", argv[0],
                               advice_command("dfs journal unpin -master %s", o->server).text);
    journal_admin_close(&a);
    return status;
}
