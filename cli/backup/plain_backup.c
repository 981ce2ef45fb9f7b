/* `dfs backup` without recovery points: keeps what the pin set saves in the file dfs.journals. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/backup/mirror_command.h"
#include "cli/backup/pin_set.h"
#include "cli/backup/saved_policies.h"
#include "needle/err.h"
#include "net/sys/disk.h"

#define TIMEOUT_MS 60000u
#define JOURNALS   "the virtual disks, S3 buckets and file systems"

struct plain_backup {
    struct pin_set pins;
    char path[PATH_MAX];
};

static int cannot_write(const struct plain_backup *b, int rc)
{
    return console_error(b->pins.console, "cannot write '%s': %s", b->path, dfs_err_text(rc));
}

/* Without the file, a restore after an interrupted run would take roots whose needles were not copied. */
static int write_empty_file(const struct plain_backup *b)
{
    struct saved_journals none = {0};
    struct bytes content = BYTES_NONE;

    memcpy(none.collection, b->pins.collections.log, sizeof none.collection);
    int rc = saved_journals_encode(&none, &content);
    if (rc == 0)
        rc = disk_replace_file(b->path, content.p, content.n);
    needle_bytes_free(&content);
    if (rc != 0)
        return cannot_write(b, rc);
    return 0;
}

static bool on_begin(void *arg, struct console *c, const char *dir, const char *id, bool masters_have_journals)
{
    struct plain_backup *b = arg;
    struct saved_journals previous = {0};

    b->pins.console = c;
    b->pins.check_file.dir = dir;
    snprintf(b->pins.id, sizeof b->pins.id, "%.*s", (int)BACKUP_ID_CHARS, id);
    snprintf(b->path, sizeof b->path, "%s/" SAVED_JOURNALS_NAME, dir);
    int rc = saved_journals_read(b->path, &previous);
    if (rc != 0 && rc != DFS_ENOTFOUND && rc != DFS_ECORRUPT) {
        console_error(c, JOURNALS " are not up to date: cannot read '%s': %s", b->path, dfs_err_text(rc));
        return false;
    }
    if (pin_set_begin(&b->pins, &previous, masters_have_journals) != 0)
        return false;
    if (b->pins.collections.log[0] == '\0')
        return false;
    if (rc == DFS_ECORRUPT)
        printf("'%s' is corrupt and is written again: check the backup disk.\n", b->path);
    if (rc == 0)
        return true;
    return write_empty_file(b) == 0;
}

static enum journal_need on_needs(void *arg, const char *collection)
{
    const struct plain_backup *b = arg;

    return pin_set_needs(&b->pins, collection);
}

/* A journal without any whole state must not stop the others, and there is no later run to wait for. */
static int save(struct plain_backup *b, bool awaits_volumes, struct backup_lookup *lookup)
{
    const struct pin_terms terms = {.awaits_volumes = awaits_volumes, .is_overdue = true, .lookup = lookup};
    struct pin_result result;
    int status = pin_set_save(&b->pins, &terms, &result);

    if (status == 0) {
        int rc = disk_replace_file(b->path, result.journals.p, result.journals.n);

        b->pins.keeps_all_pins = rc != 0; /* the file may have been replaced although the last flush has failed */
        if (rc != 0)
            status = cannot_write(b, rc);
    }
    needle_bytes_free(&result.journals);
    free(result.holds.v);
    return status;
}

static void on_end(void *arg, enum journal_need lacking, struct backup_lookup *lookup)
{
    struct plain_backup *b = arg;
    bool is_saved = false;

    if (lacking != NEED_METADATA)
        is_saved = save(b, lacking == NEED_CONTENT, lookup) == 0;
    if (is_saved)
        pin_set_describe(&b->pins);
    else
        console_error(b->pins.console, "the backup keeps " JOURNALS " as the last run has saved them");
    pin_set_end(&b->pins, is_saved);
}

static void on_close(void *arg)
{
    struct plain_backup *b = arg;

    pin_set_end(&b->pins, false);
    pin_set_release(&b->pins);
}

int tool_backup(const struct file_tool_options *o, int argc, char **argv)
{
    struct plain_backup b = {.pins = {.masters = o->masters, .suffix = "", .timeout_ms = TIMEOUT_MS, .verifies = o->verify}};
    const struct backup_hooks hooks = {
        .arg = &b, .begin = on_begin, .needs = on_needs, .end = on_end, .close = on_close, .save_policies = saved_policies_update};

    return backup_main(o, &hooks, argc, argv);
}
