/* Adds up the files below each name of a directory.  It lists several directories at a time, because most are small, and the holder
 * gives all these calls together the turns of one tenant.  The walk goes to the deepest directories first, so its memory depends
 * on the depth of the tree and on the files with several names, and not on its size. */
#include <search.h>
#include <sys/stat.h>

#include "cli/admin/tool_run.h"
#include "cli/du/du.h"
#include "cli/du/report.h"
#include "cli/fs/user_access.h"
#include "needle/array.h"
#include "needle/order.h"
#include "net/version.h"

#define CALLS_MAX 16u

enum { LIVE, APPARENT, FILES };

static const struct du_column columns[] = {{.heading = "LIVE", .json_name = "Bytes", .ranks = true},
                                           {.heading = "APPARENT", .json_name = "ApparentBytes", .ranks = false},
                                           {.heading = "FILES", .json_name = "Files", .is_count = true},
                                           {0}};

/* A page of a directory that is still to be listed. */
struct task {
    uint64_t directory;
    struct du_row *row;
    char *after; /* on the heap; NULL for the first page */
};

struct call {
    struct partition_call call;
    struct sync_wait outcome;
    struct scan *scan;
    struct arena arena;
    Fs__Result *result;
};

struct scan {
    struct du_report report;
    struct user_access access;
    struct task *tasks;
    size_t task_count, task_cap;
    void *linked; /* a tree of the ids of the counted files with several names */
    bool was_denied;
};

#define scan_fail(s, rc, why) (snprintf((s)->access.error, sizeof(s)->access.error, "%.600s", why), (rc))

/* ---- calls ---- */

static void on_response(struct partition_call *call, int rc, struct bytes response)
{
    struct call *c = CONTAINER_OF(call, struct call, call);

    if (rc != 0)
        (void)scan_fail(c->scan, rc, call->error != NULL ? call->error : dfs_err_text(rc));
    else if ((c->result = arena_unpack(&c->arena, &fs__result__descriptor, response)) == NULL || c->result->error > INT16_MAX)
        rc = scan_fail(c->scan, DFS_EPROTO, "cannot decode the gateway's response");
    sync_finish(&c->outcome, rc);
}

/* The caller awaits the call, and then releases its arena. */
static void start_call(struct scan *s, struct call *c, Fs__Call *request)
{
    const struct user_access *a = &s->access;

    request->file_system = a->file_system;
    request->release = (char *)DFS_VERSION;
    *c = (struct call){.scan = s,
                       .call = {.index = a->partition, .timeout_ms = a->source.fs.client.admin.timeout_ms, .done = on_response}};
    c->call.request = arena_pack(&c->arena, &request->base);
    int rc = c->call.request.p != NULL ? partition_start(a->source.partitions, &c->call) : DFS_ENOMEM;

    if (rc != 0)
        sync_finish(&c->outcome, scan_fail(s, rc, dfs_err_text(rc)));
}

static void start_list(struct scan *s, struct call *c, uint64_t directory, struct bytes after)
{
    start_call(
        s, c, FS_CALL(LIST, list, FS_MESSAGE(List, list, .directory = directory, .after = fs_binary(after), .wants_inodes = true)));
}

/* Returns a code, or the errno of the result.  The holder leaves out the inodes of a directory that the key may not search. */
static int await_call(struct scan *s, struct call *c)
{
    int rc = await_result(s->access.source.fs.client.admin.client.objects->loop, &c->outcome, 0);

    if (rc != 0)
        return rc;
    rc = (int)c->result->error;
    for (size_t i = 0; rc == 0 && i < c->result->n_entries; i++)
        rc = c->result->entries[i]->inode == NULL ? EACCES : 0;
    return rc == 0 ? 0 : scan_fail(s, rc, strerror(rc));
}

/* The name after which the next page begins.  It is empty after the last page. */
static struct bytes continuation_of(const Fs__Result *page)
{
    return page->has_more && page->n_entries > 0 ? fs_bytes(page->entries[page->n_entries - 1]->name) : BYTES_NONE;
}

/* ---- the walk ---- */

static int push_task(struct scan *s, uint64_t directory, struct du_row *row, struct bytes after)
{
    struct task task = {directory, row, NULL};

    if (!ARRAY_RESERVE(s->tasks, s->task_cap, s->task_count + 1) ||
        (after.n != 0 && (task.after = strndup(after.p, after.n)) == NULL))
        return scan_fail(s, DFS_ENOMEM, dfs_err_text(DFS_ENOMEM));
    s->tasks[s->task_count++] = task;
    return 0;
}

static int note_linked(struct scan *s, uint64_t id)
{
    uint64_t *copy = malloc(sizeof *copy);

    if (copy != NULL)
        *copy = id;
    if (copy != NULL && tsearch(copy, &s->linked, order_by_u64) != NULL)
        return 0;
    free(copy);
    return scan_fail(s, DFS_ENOMEM, dfs_err_text(DFS_ENOMEM));
}

static int visit(struct scan *s, struct du_row *row, const Fs__Inode *inode)
{
    du_report_progress(&s->report);
    if (inode->links > 1 && tfind(&inode->id, &s->linked, order_by_u64) != NULL)
        return 0;
    row->values[LIVE] += inode->live_bytes;
    row->values[FILES]++;
    if (S_ISDIR(inode->mode))
        return push_task(s, inode->id, row, BYTES_NONE);
    row->values[APPARENT] += inode->size;
    return inode->links > 1 ? note_linked(s, inode->id) : 0;
}

/* A directory that has been removed meanwhile counts as empty. */
static int finish_task(struct scan *s, struct task task, struct call *c)
{
    int rc = await_call(s, c);

    s->was_denied |= rc == EACCES;
    if (rc != 0)
        return rc == EACCES || rc == ENOENT || rc == ESTALE ? 0 : rc;
    if (continuation_of(c->result).n != 0)
        rc = push_task(s, task.directory, task.row, continuation_of(c->result));
    for (size_t i = 0; rc == 0 && i < c->result->n_entries; i++)
        rc = visit(s, task.row, c->result->entries[i]->inode);
    return rc;
}

static int run_tasks(struct scan *s)
{
    int rc = 0;

    while (rc == 0 && s->task_count > 0) {
        struct task tasks[CALLS_MAX];
        struct call calls[CALLS_MAX];
        size_t count = min_u64(s->task_count, CALLS_MAX);

        s->task_count -= count;
        for (size_t i = 0; i < count; i++) {
            tasks[i] = s->tasks[s->task_count + i];
            start_list(s, &calls[i], tasks[i].directory, tasks[i].after != NULL ? bytes_str(tasks[i].after) : BYTES_NONE);
        }
        for (size_t i = 0; i < count; i++) {
            rc = rc == 0 ? finish_task(s, tasks[i], &calls[i]) : rc;
            partition_cancel(&calls[i].call);
            arena_release(&calls[i].arena);
            free(tasks[i].after);
        }
    }
    return rc;
}

/* Each of these entries becomes a row. */
static int add_entries(struct scan *s, Fs__DirectoryEntry *const *entries, size_t count)
{
    struct du_row *rows = calloc(count + 1, sizeof *rows);
    int rc = rows != NULL ? 0 : scan_fail(s, DFS_ENOMEM, dfs_err_text(DFS_ENOMEM));

    for (size_t i = 0; rc == 0 && i < count; i++) {
        rows[i].kind = S_ISDIR(entries[i]->inode->mode) ? "directory" : "file";
        rc = visit(s, &rows[i], entries[i]->inode);
    }
    if (rc == 0)
        rc = run_tasks(s);
    for (size_t i = 0; rc == 0 && i < count; i++)
        du_report_add(&s->report, rows[i], fs_bytes(entries[i]->name));
    free(rows);
    return rc;
}

static int add_directory(struct scan *s, uint64_t directory)
{
    char after[FS_NAME_MAX + 1] = "";
    int rc;

    do {
        struct call c;

        start_list(s, &c, directory, bytes_str(after));
        if ((rc = await_call(s, &c)) == 0) {
            struct bytes next = continuation_of(c.result);

            snprintf(after, sizeof after, "%.*s", (int)next.n, next.n != 0 ? next.p : "");
            rc = add_entries(s, c.result->entries, c.result->n_entries);
        }
        arena_release(&c.arena);
    } while (rc == 0 && after[0] != '\0');
    return rc;
}

/* Symbolic links are not followed. */
static int add_address(struct scan *s)
{
    Fs__Inode found = *FS_MESSAGE(Inode, inode, .id = s->access.root, .mode = S_IFDIR);
    Fs__DirectoryEntry *entry = FS_MESSAGE(DirectoryEntry, directory_entry, .inode = &found);
    int rc = 0;

    for (const char *rest = s->access.path; rc == 0 && *rest != '\0'; rest += strspn(rest, "/")) {
        struct call c;

        entry->name = fs_binary(bytes_of(rest, strcspn(rest, "/")));
        rest += entry->name.len;
        start_call(s, &c, FS_CALL(LOOKUP, lookup, FS_MESSAGE(Lookup, lookup, .directory = found.id, .name = entry->name)));
        if ((rc = await_call(s, &c)) == 0 && c.result->n_inodes == 0)
            rc = scan_fail(s, DFS_EPROTO, "the gateway's response is incomplete");
        if (rc == 0)
            found = *c.result->inodes[0]; /* only its numbers are used */
        arena_release(&c.arena);
    }
    if (rc != 0)
        return rc;
    return S_ISDIR(found.mode) ? add_directory(s, found.id) : add_entries(s, &entry, 1);
}

/* ---- the command ---- */

static void release(struct scan *s)
{
    tdestroy(s->linked, free);
    while (s->task_count > 0)
        free(s->tasks[--s->task_count].after);
    free(s->tasks);
    user_access_close(&s->access);
}

int du_files(const struct tool_options *o, const char *text)
{
    struct scan s = {.report = {.columns = columns, .is_scan = true, .total.kind = "total"}};
    const char *why = user_access_names_snapshot(text) ? "to scan a snapshot, mount it and run `du`" : user_access_check(o, text);

    if (why != NULL)
        return tool_usage(DU_TOOL, why);
    int rc = user_access_open(&s.access, DU_TOOL, o, text);

    if (rc == 0)
        rc = add_address(&s);
    if (rc != 0)
        du_report_fail(&s.report, text, s.access.error);
    if (rc == 0 && s.was_denied)
        du_report_fail(&s.report, "the sums are too low", "the key's permissions hide the contents of some directories");
    release(&s);
    return du_report_end(&s.report, &s.report.total, rc == 0, o->json);
}
