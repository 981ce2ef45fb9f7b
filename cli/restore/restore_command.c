/* Checks the command line, opens the backup, and passes each address to its kind. */
#include "cli/restore/restore_command.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/restore/kinds.h"
#include "cli/restore/whole_state.h"
#include "cli/undo/since.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/text/json_print.h"
#include "net/text/reporter.h"

static const struct restore_kind *const kinds[] = {&restore_objects, &restore_files, &restore_disks, &restore_blobs};

static const struct restore_kind *kind_of(const char *address)
{
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
        if (strncmp(address, kinds[i]->scheme, strlen(kinds[i]->scheme)) == 0)
            return kinds[i];
    return &restore_blobs;
}

static bool has_write_options(const struct tool_options *o)
{
    return o->restore_to[0] != '\0' || o->replication[0] != '\0' || o->collection[0] != '\0' || o->overwrite || o->dry_run;
}

/* An unset variable in a script must not select the original, or the newest point. */
static bool is_given_empty(const struct config *c, const char *option)
{
    const char *value = config_origin(c, option, IN(RESTORE))->value;

    return value != NULL && value[0] == '\0';
}

/* An empty name is that of the default collection. */
static bool is_of_collection(const struct config *c, int argc)
{
    return argc == 1 && !c->tool.lists_backup && config_origin(c, "collection", IN(RESTORE))->value != NULL;
}

bool restore_is_partial(const struct config *c, int argc)
{
    return argc > 1 || is_given_empty(c, "collection") || c->tool.lists_backup || c->tool.list_depth != 0 || c->tool.is_prefix ||
           c->tool.takes_newest || has_write_options(&c->tool) || config_origin(c, "master", IN(RESTORE))->value != NULL;
}

bool restore_calls_cluster(const struct config *c, int argc)
{
    return (argc > 1 && !c->tool.lists_backup) || is_of_collection(c, argc);
}

static const char *check_address(const char *address, const struct tool_options *o)
{
    const struct restore_kind *kind = kind_of(address);
    bool assigns_ids = kind == &restore_blobs && o->restore_to[0] != '\0';

    if (o->restore_to[0] != '\0' && kind_of(o->restore_to) != kind)
        return "-to needs an address of the same kind";
    if (o->is_prefix && kind != &restore_objects)
        return "-prefix is only for s3:// addresses";
    if (o->replication[0] != '\0' && kind != &restore_disks && !assigns_ids)
        return "-replication is only for nbd:// addresses, and for `-to new`";
    if (o->collection[0] != '\0' && kind == &restore_blobs)
        return "a blob returns to its own collection, so give either its id or -collection";
    return kind->check(address, o);
}

/* Returns the exit status. */
static int check_collection_options(const struct config *c)
{
    const struct file_tool_options *f = &c->files;
    const struct tool_options *o = &c->tool;

    if (f->dirs[0] != '\0' || f->master_dir[0] != '\0' || f->volumes[0] != '\0' || f->in_place || o->restore_to[0] != '\0' ||
        o->replication[0] != '\0' || o->overwrite || o->is_prefix || o->takes_newest || o->list_depth != 0)
        return tool_usage(RESTORE_TOOL, "without an address, -collection restores the missing volumes of that collection into the "
                                        "running cluster: its options are -at, -dryRun, -accept and -acceptLoss");
    return is_given_empty(c, "at") ? tool_usage(RESTORE_TOOL, "-at cannot be empty") : 0;
}

/* Returns the exit status. */
static int check_command_line(const struct config *c, int argc, char **argv)
{
    const struct file_tool_options *f = &c->files;
    const struct tool_options *o = &c->tool;

    if (is_of_collection(c, argc))
        return check_collection_options(c);
    if (f->dirs[0] != '\0' || f->master_dir[0] != '\0' || f->volumes[0] != '\0' || f->in_place || f->accept ||
        f->accept_loss[0] != '\0')
        return tool_usage(RESTORE_TOOL,
                          "-dir, -mdir, -volumes, -inPlace, -accept and -acceptLoss create a new cluster from one backup: "
                          "they take no address, and none of the options for addresses");
    if (argc == 0 || (argc == 1 && !o->lists_backup))
        return tool_usage(RESTORE_TOOL,
                          "specify the backup directory, and then what to restore, such as s3://photos, fs://team/docs or "
                          "-collection videos");
    if (is_given_empty(c, "to") || is_given_empty(c, "at"))
        return tool_usage(RESTORE_TOOL, "-to and -at cannot be empty");
    if (is_given_empty(c, "collection"))
        return tool_usage(RESTORE_TOOL, "option '-collection' needs a value");
    if (o->lists_backup && o->collection[0] != '\0')
        return tool_usage(RESTORE_TOOL, "-list restores nothing, so it takes no -collection");
    if (o->lists_backup && has_write_options(o))
        return tool_usage(RESTORE_TOOL, "-list restores nothing, so it takes none of -to, -overwrite, -replication and -dryRun");
    if (o->list_depth != 0 && (!o->lists_backup || argc != 2 || kind_of(argv[1]) != &restore_files))
        return tool_usage(RESTORE_TOOL, "-depth needs -list and one fs:// address");
    if (argc > 2 && o->restore_to[0] != '\0' && kind_of(o->restore_to) != &restore_blobs)
        return tool_usage(RESTORE_TOOL, "with -to, specify one address");
    for (int i = 1; i < argc; i++) {
        const char *why = check_address(argv[i], o);

        if (why != NULL)
            return tool_usagef(RESTORE_TOOL, "'%.200s': %s", argv[i], why);
    }
    return 0;
}

static void print_summary(const struct restore_run *run, const struct restore_kind *kind)
{
    struct backup_times times = backup_reader_times(run->reader);

    if (run->restored + run->present == 0 && run->kept + run->failed != 0)
        return;
    printf("%s %s (%s)", run->options->dry_run ? "would restore" : "restored",
           phrase_count(run->restored, kind->one, kind->many).text, phrase_bytes(run->bytes).text);
    if (run->earlier_s != 0)
        printf(" from the backup of %s", phrase_time(run->earlier_s).text);
    else if (times.point_s != 0)
        printf(" from the %srecovery point of %s", times.complete_s != times.point_s ? "incomplete " : "",
               phrase_time(times.point_s).text);
    else if (times.complete_s != 0)
        printf(" from the backup of %s", phrase_time(times.complete_s).text);
    else
        printf(" from an incomplete backup");
    if (run->present != 0)
        printf("; %s already there", phrase_count(run->present, "was", "were").text);
    if (run->present != 0 && kind != &restore_blobs && kind != &restore_collection && !run->options->overwrite)
        printf(" (only -overwrite looks for lost content)");
    if (run->kept != 0)
        printf("; %s", phrase_count(run->kept, "differs and was kept", "differ and were kept").text);
    if (run->is_stopped)
        printf("; the same command restores the rest");
    else if (run->failed != 0)
        printf("; %s failed", phrase_number(run->failed).text);
    printf("\n");
}

/* What the cluster had lost by the time of this point is still in the last complete one. */
static void advise_complete_point(const struct restore_run *run)
{
    struct backup_times times = backup_reader_times(run->reader);

    if (run->failed != 0 && !run->is_stopped && times.complete_s != 0 && times.complete_s < times.point_s)
        tool_complain(RESTORE_TOOL, "this recovery point is incomplete; for what it lacks, try the last complete one with -at '%s'",
                      phrase_time(times.complete_s).text);
}

static void print_summary_as_json(const struct restore_run *run)
{
    struct backup_times times = backup_reader_times(run->reader);
    uint64_t time_s = times.point_s != 0 ? times.point_s : times.complete_s;
    struct jsonw w;

    if (run->earlier_s != 0)
        time_s = run->earlier_s;
    jsonw_init(&w, false);
    jsonw_object(&w);
    jsonw_put_str(&w, "address", run->address);
    if (time_s != 0)
        jsonw_put_u64(&w, "time", time_s);
    jsonw_put_u64(&w, "restored", run->restored);
    jsonw_put_u64(&w, "bytes", run->bytes);
    jsonw_put_u64(&w, "present", run->present);
    jsonw_put_u64(&w, "kept", run->kept);
    jsonw_put_u64(&w, "failed", run->failed);
    jsonw_put_bool(&w, "dryRun", run->options->dry_run);
    jsonw_object_end(&w);
    json_print(&w);
}

/* `address` is NULL for the listing of all names of that kind.  Returns the exit status. */
static int run_address(const struct restore_run *shared, const struct restore_kind *kind, const char *address)
{
    struct restore_run run = *shared;
    struct worker w = {.run = &run};

    run.address = address != NULL ? address : kind->scheme;
    run.shown_ms = clock_mono_ms();
    pthread_mutex_init(&run.lock, NULL);
    worker_set_name(&w, "%s", run.address);
    if (address == NULL) {
        worker_report(&w, kind->list_all(&w));
    } else if (run.options->lists_backup) {
        worker_report(&w, kind->list(&w));
    } else {
        int rc = worker_open(&w, &run, kind->service);

        if (rc == 0)
            rc = kind->restore(&w);
        worker_report(&w, rc);
        advise_complete_point(&run);
        print_summary(&run, kind);
        if (run.options->json)
            print_summary_as_json(&run);
    }
    worker_close(&w);
    free(run.unavailable_volumes);
    pthread_mutex_destroy(&run.lock);
    return run.kept + run.failed != 0 ? 1 : 0;
}

/* The saved root names the checkpoint of the earlier state meanwhile. */
static int run_in_whole_state(const struct restore_run *shared, const char *address)
{
    struct restore_run run = *shared;
    struct whole_state earlier = {0};

    if (!run.options->takes_newest)
        earlier = whole_state_find(run.reader, run.journals, address);
    if (earlier.root == NULL)
        return run_address(&run, kind_of(address), address);
    const struct journal_needle newest = earlier.root->manifest;

    run.earlier_s = earlier.pin->created_s;
    tool_complain(RESTORE_TOOL, "the backup lacks some of the newest data of '%.200s', so its state of %s is used; see -newest",
                  address, phrase_time(run.earlier_s).text);
    earlier.root->manifest = earlier.pin->manifest;
    int status = run_address(&run, kind_of(address), address);

    earlier.root->manifest = newest;
    return status;
}

/* Blobs do not need the journals, so they can be restored even if those are corrupt. */
static bool needs_journals(int argc, char **argv)
{
    for (int i = 1; i < argc; i++)
        if (kind_of(argv[i]) != &restore_blobs)
            return true;
    return argc == 1;
}

static int run_all(const struct config *c, struct backup_reader *reader, int argc, char **argv)
{
    struct saved_journals journals = {0};
    const struct restore_run shared = {.options = &c->tool, .files = &c->files, .reader = reader, .journals = &journals};
    int status = 0;

    if (is_of_collection(c, argc))
        return run_address(&shared, &restore_collection, c->tool.collection);
    if (needs_journals(argc, argv)) {
        int rc = saved_journals_of_reader(reader, &journals);

        if (rc != 0)
            return tool_complain(RESTORE_TOOL, "cannot read the journals in '%s': %s", argv[0], dfs_err_text(rc));
    }
    for (size_t i = 0; argc == 1 && i < ARRAY_LEN(kinds); i++)
        status |= run_address(&shared, kinds[i], NULL);
    for (int i = 1; i < argc; i++)
        status |= run_in_whole_state(&shared, argv[i]);
    saved_journals_release(&journals);
    return status;
}

int restore_partial(const struct config *c, int argc, char **argv)
{
    struct backup_reader *reader;
    uint64_t at_s = 0;
    int status = check_command_line(c, argc, argv);

    if (status != 0)
        return status;
    if (c->files.at[0] != '\0') {
        time_t at;

        if (since_parse(c->files.at, (time_t)clock_wall_s(), &at) != 0)
            return tool_usage(RESTORE_TOOL, "-at " SINCE_FORMS);
        at_s = at > 0 ? (uint64_t)at : 1;
    }
    log_threshold = LOG_ERROR; /* a write that is repeated is no concern of the operator */
    if (backup_reader_open(RESTORE_TOOL, argv[0], at_s, &reader) != 0)
        return 1;
    status = run_all(c, reader, argc, argv);
    backup_reader_close(reader);
    return status;
}
