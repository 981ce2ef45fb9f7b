/* dfs delete and dfs rm: one JSON array of what became of each id, printed as the work proceeds.
 *
 * A file that does not exist is an error if the command line names it, but not if a list does.  A list may name the chunks of a
 * manifest, which are deleted with the manifest, and a list that was interrupted must be safe to run again. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/admin/tool_run.h"
#include "cli/files/file_source.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/text/jsonw.h"
#include "net/text/reporter.h"

#define WINDOW 32u
#define PROGRESS_MS 5000u
#define FULL_RETRY_MS 500u
#define FULL_WAIT_MS 120000u

struct deletion {
    struct file_source source;
    struct sync_client *client;
    bool is_dry_run, has_list, has_shown_progress;
    uint64_t deleted, absent, failed;
    uint64_t progress_ms; /* when the next line of progress is due */
    uint64_t waited_ms;   /* for room; once this has reached FULL_WAIT_MS, no delete waits any more */
    struct named_file files[WINDOW];
    struct object_op ops[WINDOW];
};

static void print_result(struct deletion *d, const char *id, const struct object_op *op)
{
    struct jsonw w;
    struct bytes text;

    jsonw_init(&w, false);
    jsonw_object(&w);
    jsonw_put_str(&w, "fid", id);
    jsonw_put_u64(&w, "status", (uint64_t)op->status);
    if (d->is_dry_run)
        jsonw_put_bool(&w, "dryRun", true);
    jsonw_object_end(&w);
    if (jsonw_done(&w, &text) == 0)
        printf("%s%.*s", d->deleted + d->absent > 0 ? "," : "", (int)text.n, text.p);
    else
        d->source.status = tool_complain(d->source.tool, "cannot print what was deleted");
    jsonw_release(&w);
}

/* A full disk may reject deletes until a vacuum has freed the files that were deleted before. */
static void delete_when_there_is_room(struct deletion *d, struct object_op **ops, size_t count)
{
    struct object_op *left[WINDOW];

    memcpy(left, ops, count * sizeof(struct object_op *));
    for (;;) {
        size_t rejected = 0;

        sync_objects(d->client, left, count);
        for (size_t i = 0; i < count; i++)
            if (left[i]->rc != 0 && left[i]->status == 507)
                left[rejected++] = left[i];
        count = rejected;
        if (count == 0 || d->waited_ms >= FULL_WAIT_MS)
            break;
        if (d->waited_ms == 0)
            tool_complain(d->source.tool, "a disk is full; waiting for a vacuum to make room for more deletes");
        clock_sleep_ms(FULL_RETRY_MS);
        d->waited_ms += FULL_RETRY_MS;
    }
    if (count == 0 && d->waited_ms < FULL_WAIT_MS)
        d->waited_ms = 0;
}

static void delete_files(struct deletion *d, size_t count)
{
    struct object_op *ops[WINDOW] = {NULL};

    for (size_t i = 0; i < count; i++) {
        ops[i] = &d->ops[i];
        ops[i]->req = (struct object_request){.kind = d->is_dry_run ? OBJECT_HEAD : OBJECT_DELETE, .fid = d->files[i].fid,
                                              .verb = d->is_dry_run ? "find" : "delete"};
    }
    delete_when_there_is_room(d, ops, count);
    for (size_t i = 0; i < count; i++) {
        const struct named_file *f = &d->files[i];
        bool is_absent = f->word == NULL && ops[i]->rc == DFS_ENOTFOUND && ops[i]->status == 404;

        d->has_list |= f->word == NULL;
        if (ops[i]->rc == 0 || is_absent) {
            print_result(d, named_file_text(f), ops[i]);
            ++*(is_absent ? &d->absent : &d->deleted);
        } else {
            tool_object_failed(d->source.tool, ops[i], named_file_text(f));
            d->failed++;
        }
        json_decref(f->object);
    }
}

static void print_progress(struct deletion *d, bool is_final)
{
    char total[32] = "", absent[64] = "", failed[48] = "";

    if (!is_final && d->source.list_items > 0)
        snprintf(total, sizeof total, " of %" PRIu64, d->source.list_items);
    if (d->absent > 0)
        snprintf(absent, sizeof absent, "; %" PRIu64 " did not exist or had been deleted", d->absent);
    if (d->failed > 0)
        snprintf(failed, sizeof failed, "; %" PRIu64 " failed", d->failed);
    tool_complain(d->source.tool, "%s %s%s%s%s%s", d->is_dry_run ? "would delete" : "deleted",
                  phrase_count(d->deleted, "file", "files").text, total, is_final ? "" : " so far", absent, failed);
    d->has_shown_progress = true;
    d->progress_ms = clock_mono_ms() + PROGRESS_MS;
}

static int delete_all(struct deletion *d)
{
    d->progress_ms = clock_mono_ms() + PROGRESS_MS;
    printf("[");
    for (size_t count; (count = file_source_take(&d->source, d->files, WINDOW)) > 0;) {
        delete_files(d, count);
        if (d->has_list && clock_mono_ms() >= d->progress_ms)
            print_progress(d, false);
    }
    if (printf("]\n") < 0 || fflush(stdout) != 0 || ferror(stdout) != 0)
        d->source.status = tool_complain(d->source.tool, "cannot print what was deleted");
    if (d->has_shown_progress || d->absent > 0 || (d->is_dry_run && (d->deleted > 0 || d->source.status == 0)))
        print_progress(d, true);
    return d->source.status | (d->failed > 0);
}

static int run(const char *tool, const struct tool_options *o, int argc, char **argv)
{
    if (argc == 0 && o->list[0] == '\0')
        return tool_usage(tool, "name the ids to delete, - for a list on standard input, or a -list");
    struct deletion *d = calloc(1, sizeof *d);
    if (d == NULL)
        return tool_complain(tool, "%s", dfs_err_text(DFS_ENOMEM));
    d->source = (struct file_source){.tool = tool, .list_path = o->list, .argc = argc, .argv = argv, .is_strict = true};
    d->is_dry_run = o->dry_run;
    d->client = tool_client(tool, o);
    int status = d->client != NULL ? delete_all(d) : 1;
    sync_client_free(d->client);
    free(d);
    return status;
}

int tool_delete(const struct tool_options *o, int argc, char **argv)
{
    return run("delete", o, argc, argv);
}

int tool_rm(const struct tool_options *o, int argc, char **argv)
{
    struct fid fid;

    /* Unlike delete, it deletes nothing if a word is wrong: that word may be a mistyped -dryRun. */
    for (int i = 0; i < argc; i++)
        if (strcmp(argv[i], "-") != 0 && tool_parse_fid("rm", argv[i], &fid) != 0)
            return 2;
    return run("rm", o, argc, argv);
}
