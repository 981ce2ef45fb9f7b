/* Finds the file system, restores it if it was removed, and repeats the call to its holder until that returns no position. */
#include "cli/fs/fs_undo.h"

#include <stdio.h>
#include <sys/stat.h>

#include "cli/admin/tool_run.h"
#include "cli/fs/fs_buckets.h"
#include "cli/fs/fs_open.h"
#include "cli/fs/user_access.h"
#include "cli/undo/removals.h"
#include "cli/undo/since.h"
#include "cli/undo/undo_words.h"
#include "cli/undo/wipe.h"
#include "gateway/fs/base/format.h"
#include "gateway/tools/journal/needles.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"

#define CENSUS_PAUSE_MS 200u
/* The ages of the parts of the trash in which a single file is looked for first. */
#define RECENT_MS       120000u
#define RECENT_GROWTH   16u
#define RECENT_MAX_MS   86400000u

struct command {
    const char *tool;
    const struct tool_options *o;
    struct fs_admin admin;
    struct wipe wipe;
    int status;

    /* Of the present target. */
    struct fs_address target;
    const char *argument;            /* that names it */
    uint64_t since_s, given_since_s; /* the first may be the start of the last run of removals */
    struct user_access *access;      /* with a path inside a mount or a -keyFile; `admin` then only has the arena and the error */
    uint64_t done, failed, bytes;
    uint64_t versions, journals, withheld; /* that an undo has left in the trash */
    uint64_t retention_ms;                 /* of the trash; 0: unknown */
    bool has_match, lacks_path, is_undone, is_directory;
    struct removal_run undone_run; /* of the directory */
    struct removals removals;
    uint64_t removed_ns;          /* of the latest of those; 0 if the holder does not say */
    struct removal_choice choice; /* empty with a -since */
    bool names_file;              /* of a purge: one that exists */
    bool names_subvolume;         /* one that exists, or is removed and still kept */
    bool has_restored_whole;      /* a file system or a subvolume */
};

/* A visit of the subvolumes that the present target names. */
struct subvolume_visit {
    struct command *command;
    const Fs__Entry *entry;
    uint32_t found; /* that an undo has tried to restore */

    /* What an undo has chosen among those of one name.  The id is 0 if there is none. */
    uint64_t id, removed_ms;
    bool has_active;
    char name[FS_SUBVOLUME_NAME_MAX + 1];
};

#define FAIL(c, ...) ((void)((c)->status = tool_complain((c)->tool, __VA_ARGS__)))

/* ---- addresses ---- */

static ProtobufCBinaryData path_of(struct fs_address *t)
{
    return (ProtobufCBinaryData){strlen(t->path), (uint8_t *)t->path};
}

/* An address with its control characters escaped. */
struct shown_address {
    char text[3 * (PATH_MAX + FS_TARGET_MAX) + 128];
};

static struct shown_address shown(const struct command *c, ProtobufCBinaryData path)
{
    struct shown_address out;

    if (c->access != NULL)
        label_text(bytes_str(c->access->top), out.text, (size_t)3 * PATH_MAX);
    else
        snprintf(out.text, sizeof out.text, FS_SCHEME "%s", c->target.name);
    size_t n = strlen(out.text);

    if (path.len != 0 && out.text[n - 1] != '/')
        out.text[n++] = '/';
    label_text(bytes_of(path.data, path.len), out.text + n, sizeof out.text - n);
    return out;
}

/* ---- calls ---- */

static int call_holder(struct command *c, const Fs__Entry *entry, Fs__Call *call, Fs__Result **out)
{
    if (c->access == NULL)
        return fs_admin_call(&c->admin, entry, call, out);
    int rc = user_access_call(c->access, FS_MESSAGE(UserRequest, user_request, .undo = call->undo), &c->admin.arena, out);

    return rc == 0 ? 0 : fs_admin_fail(&c->admin, rc, "%s", c->access->error);
}

/* Repeats an Undo or a Purge, whose position is at *position, and passes each change to take().  Only one result is in memory at a
 * time. */
static int for_each_change(struct command *c, const Fs__Entry *entry, Fs__Call *call, Fs__Position **position,
                           void (*take)(struct command *c, const Fs__Change *change))
{
    struct arena kept = c->admin.arena, previous = {0}; /* the position is in the previous result */
    int rc;

    do {
        Fs__Result *result;

        c->admin.arena = (struct arena){0};
        rc = call_holder(c, entry, call, &result);
        if (rc == 0) {
            c->withheld += result->withheld;
            c->retention_ms = result->retention_ms;
            c->lacks_path = result->lacks_path;
            c->names_file = result->existed;
            wipe_note_content(&c->wipe, result->oldest_content);
            c->is_undone = result->is_undone;
        }
        if (rc == 0 && result->undone_run != NULL) {
            c->is_directory = true;
            c->undone_run = (struct removal_run){result->undone_run->first_ms, result->undone_run->last_ms};
        }
        for (size_t i = 0; rc == 0 && i < result->n_changes; i++)
            take(c, result->changes[i]);
        *position = rc == 0 ? result->position : NULL;
        if (*position != NULL && result->has_more)
            clock_sleep_ms(CENSUS_PAUSE_MS);
        arena_release(&previous);
        previous = c->admin.arena;
    } while (*position != NULL);
    arena_release(&previous);
    c->admin.arena = kept;
    return rc;
}

static const char *explain(const Fs__Change *change)
{
    switch (change->error) {
    case EEXIST:
        return "its name, or one above it, now belongs to another type of file; rename that, and run this again";
    case ENOENT:
        return "a directory above it is no longer in the trash";
    case EXDEV:
        return "a subvolume has taken the name of a directory above it";
    case EDQUOT:
        return "a quota of its subvolume is reached; raise it with `dfs fs set`, and run this again";
    case EBUSY:
        return "a mount has it open";
    default:
        return strerror((int)change->error);
    }
}

static const char *loss_of(const Fs__Change *change)
{
    return change->was_truncated ? "truncated" : change->was_replaced ? "replaced" : "removed";
}

/* Counts a change, and reports it if it has failed.  Returns whether it has succeeded. */
static bool count_change(struct command *c, const char *verb, const Fs__Change *change)
{
    if (change->error != 0) {
        FAIL(c, "cannot %s %s: %s", verb, shown(c, change->path).text, explain(change));
        c->failed++;
        return false;
    }
    c->done++;
    c->bytes += S_ISREG(change->type) ? change->size : 0;
    return true;
}

/* Visits those with the first name of the target's path, or all if that is empty. */
static int visit_subvolumes(struct subvolume_visit *v, int (*visit)(void *arg, const Fs__Subvolume *s))
{
    const char *path = v->command->target.path;
    char name[FS_NAME_MAX + 1];

    snprintf(name, sizeof name, "%.*s", (int)strcspn(path, "/"), path);
    if (name[0] != '\0' && !fs_is_valid_subvolume_name(name))
        return 0;
    return fs_admin_each_subvolume(&v->command->admin, v->entry, name, visit, v);
}

/* ---- undo ---- */

/* Of the file systems with the target's name that can be restored: the first that was removed since the time, or without a time the
 * last.  The state is that of the partition, because a command may have been interrupted before it has changed the entry. */
static int find_file_systems(struct command *c, Fs__Entry **active, Fs__Entry **removed, uint64_t *removed_ms)
{
    Fs__Result *list, *found;
    int rc = fs_admin_list_entries(&c->admin, &list);

    for (size_t i = 0; rc == 0 && i < list->n_file_systems; i++) {
        Fs__Entry *entry = list->file_systems[i];

        if (strcmp(entry->name, c->target.name) != 0 || (rc = fs_admin_get_file_system(&c->admin, entry, &found)) != 0)
            continue;
        const Fs__FileSystem *fs = found->file_system;
        if (fs->state == FS__STATE__ACTIVE && entry->removed_ms == 0)
            *active = entry;
        if (fs->state != FS__STATE__REMOVED || fs->removed_ms / 1000 < c->since_s)
            continue;
        if (*removed == NULL || (c->since_s != 0) == (fs->removed_ms < *removed_ms)) {
            *removed = entry;
            *removed_ms = fs->removed_ms;
        }
    }
    return rc;
}

static int restore_file_system(struct command *c, Fs__Entry **entry)
{
    Fs__RestoreEntry *restore = FS_MESSAGE(RestoreEntry, restore_entry, .entry = *entry);
    Fs__CreateFileSystem *create = FS_MESSAGE(CreateFileSystem, create_file_system);
    Fs__Result *result;
    int rc = fs_admin_call(&c->admin, NULL, FS_CALL(RESTORE_ENTRY, restore_entry, restore), &result);

    if (rc == EEXIST)
        return fs_admin_fail(&c->admin, rc, "another file system has taken the name; see `dfs fs ls`");
    if (rc == 0) {
        *entry = create->entry = result->entry;
        rc = fs_admin_call(&c->admin, *entry, FS_CALL(CREATE_FILE_SYSTEM, create_file_system, create), NULL);
    }
    if (rc == FS_REMOVED)
        (void)fs_admin_remove_entry(&c->admin, *entry);
    return rc == FS_REMOVED || rc == ENOENT ? fs_admin_fail(&c->admin, rc, "the deletion of the file system has begun just now")
                                            : rc;
}

static bool print_as_json(const struct command *c, const char *kind, struct bytes name, uint64_t lost_ms)
{
    return undo_json_print(c->o,
                           &(struct undone){.kind = kind, .container = c->target.name, .name = name, .lost_s = lost_ms / 1000});
}

/* In JSON, the name of a user's file begins at `in`. */
static void print_restored(const struct command *c, const Fs__Change *change)
{
    const Fs__Remover *remover = change->remover != NULL ? change->remover : FS_MESSAGE(Remover, remover);
    const struct undone item = {.kind = "file",
                                .container = c->access != NULL ? c->access->top : c->target.name,
                                .name = fs_bytes(change->path),
                                .lost_s = change->deleted_ms / 1000,
                                .access_key = remover->access_key,
                                .host = remover->host,
                                .user = remover->user,
                                .key = remover->key,
                                .by_undo = remover->is_undo};

    if (undo_json_print(c->o, &item))
        return;
    printf("%s%s %s; it was %s at %s%s%s.%s%s\n", shown(c, change->path).text, S_ISDIR(change->type) ? "/" : "",
           c->o->dry_run ? "would be restored" : "is restored", loss_of(change), phrase_time(item.lost_s).text,
           undo_words_of_remover(&item).text, remover->is_bucket ? " through a bucket" : "",
           change->replaces ? " What it replaces goes to the trash." : "", undo_words_of_reversal(c->o, &item));
}

static void take_restored(struct command *c, const Fs__Change *change)
{
    if (change->error == EISDIR)
        c->is_directory = true;
    else if (change->error == EALREADY || change->error == ECANCELED)
        ++*(change->error == EALREADY ? &c->versions : &c->journals);
    else if (count_change(c, "restore", change))
        print_restored(c, change);
}

static void note_match(struct command *c, const Fs__Change *)
{
    c->has_match = true;
}

/* An undo without a time takes the newest entry of its path, but the trash can only be read from old to new.  So this looks at
 * its recent parts first, and leaves a time in *start from which on the path has an entry, or 0. */
static int find_recent_entry(struct command *c, const Fs__Entry *entry, Fs__Undo undo, Fs__Position *start)
{
    uint64_t now_ms = clock_wall_ns() / NS_PER_MS;

    undo.is_dry = true;
    c->has_match = false;
    start->until_ms = INT64_MAX;
    for (uint64_t age_ms = RECENT_MS; age_ms <= RECENT_MAX_MS && age_ms < now_ms; age_ms *= RECENT_GROWTH) {
        start->time_ms = now_ms - age_ms;
        undo.position = start;
        int rc = for_each_change(c, entry, FS_CALL(UNDO, undo, &undo), &undo.position, note_match);
        if (rc != 0 || c->has_match || c->is_directory)
            return rc;
    }
    start->time_ms = 0;
    return 0;
}

/* The order is that of the clients' clocks.  A directory that has changed during a pause in the removals has got a new name. */
static void note_removal(struct command *c, const Fs__Change *change)
{
    uint64_t removed_ns = change->removed_ns, written_ns = change->written_ns <= removed_ns ? change->written_ns : 1;
    uint64_t recent_ns = removed_ns - REMOVAL_PAUSE_MS * NS_PER_MS, ms = change->deleted_ms;
    bool is_young = written_ns > recent_ns;
    bool is_pending = !change->replaces && change->error != EALREADY && change->error != ECANCELED;

    if (change->was_truncated || change->was_replaced)
        return;
    if (change->path.len > strlen(c->target.path) && change->directory_ns > c->removed_ns && change->directory_ns <= recent_ns)
        removals_add(&c->removals, (struct removal){.written = change->directory_ns});
    c->removed_ns = max_u64(c->removed_ns, removed_ns);
    removals_add(&c->removals, (struct removal){{ms, ms}, removed_ns, written_ns, is_young, !is_young, is_pending, false, 0});
}

/* For an unknown number of files. */
static void note_run(struct command *c, struct removal_run run, bool is_undone)
{
    removals_add(
        &c->removals,
        (struct removal){.times = run, .order = run.first_ms * NS_PER_MS, .old = 2, .pending = !is_undone, .is_undone = is_undone});
}

static int note_removed_subvolume(void *arg, const Fs__Subvolume *s)
{
    if (s->state == FS__STATE__REMOVED)
        note_run(((struct subvolume_visit *)arg)->command, (struct removal_run){s->removed_ms, s->removed_ms}, false);
    return 0;
}

/* Sets c->choice and c->since_s for the directory's last run of removals, which an undo may have reverted already.  ENOENT. */
static int find_last_run(struct command *c, const Fs__Entry *entry)
{
    Fs__Undo *undo = FS_MESSAGE(Undo, undo, .path = path_of(&c->target), .since_ms = 1, .is_dry = true);
    int rc = for_each_change(c, entry, FS_CALL(UNDO, undo, undo), &undo->position, note_removal);

    if (rc == 0 && c->access == NULL && c->target.path[0] == '\0')
        rc = visit_subvolumes(&(struct subvolume_visit){.command = c, .entry = entry}, note_removed_subvolume);
    note_run(c, c->undone_run, true);
    if (removals_finish(&c->removals, c->o->overwrite, &c->choice) != 0 && rc == 0)
        rc = fs_admin_fail(&c->admin, ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    if (rc != 0)
        return rc;
    c->since_s = c->choice.run.first_ms / 1000;
    if (c->since_s == 0)
        return fs_admin_fail(
            &c->admin, ENOENT, "the trash has no removal below this directory%s. %s. For replaced files, add -since and -overwrite",
            c->access != NULL ? " that you may restore" : "", undo_words_of_retention("files", c->retention_ms).text);
    tool_say(c->o, "The last run of removals under %s %s.\n", shown(c, path_of(&c->target)).text,
             undo_words_of_run(c->since_s).text);
    return 0;
}

/* ENOENT: the path neither exists nor is in the trash, from any time. */
static int check_path(struct command *c, const Fs__Entry *entry)
{
    Fs__Undo *undo = FS_MESSAGE(Undo, undo, .path = path_of(&c->target), .since_ms = 1, .is_dry = true);

    if (!c->lacks_path || c->names_subvolume)
        return 0;
    c->has_match = false;
    int rc = for_each_change(c, entry, FS_CALL(UNDO, undo, undo), &undo->position, note_match);

    if (rc != 0 || c->has_match || c->withheld != 0)
        return rc;
    return fs_admin_fail(&c->admin, ENOENT,
                         "this path neither exists nor is in the trash%s: check its spelling and case. %s. To see what the trash "
                         "has, name a directory above it, and add -dryRun",
                         c->access != NULL ? " that you may see" : "", undo_words_of_retention("files", c->retention_ms).text);
}

/* An undo that is repeated finds nothing either, so this is no failure. */
static void advise_on_nothing(struct command *c)
{
    tool_say(c->o, "Nothing under %s is left to restore since then, so check the time. %s.\n", shown(c, path_of(&c->target)).text,
             undo_words_of_retention("files", c->retention_ms).text);
    if (c->target.path[0] != '\0')
        tool_say(c->o, "To see what is there, name a directory above it, and add -dryRun.\n");
    tool_say(c->o, "For older files, and for changes within a file, see `dfs ls -snapshots`.\n");
}

static int fail_for_quota(struct command *c)
{
    return fs_admin_fail(&c->admin, EDQUOT, "a quota is reached after %s: raise it with `dfs fs set`, and run this again",
                         phrase_files(c->done).text);
}

static int fail_for_nothing(struct command *c)
{
    if (c->withheld != 0)
        return fs_admin_fail(&c->admin, EACCES, "your permissions do not allow you to restore it; its owner or an operator can");
    return fs_admin_fail(&c->admin, ENOENT,
                         "the trash has nothing under this exact path%s: the path is wrong, or the file was moved, which is not "
                         "undone, or it has expired or was purged. %s. For a directory, try -since",
                         c->access != NULL ? " that you may see" : "", undo_words_of_retention("files", c->retention_ms).text);
}

/* Reverts the last loss of the path, unless that is a directory.  Then it sets c->since_s instead. */
static int undo_name(struct command *c, const Fs__Entry *entry)
{
    Fs__Undo *undo = FS_MESSAGE(Undo, undo, .path = path_of(&c->target), .is_dry = c->o->dry_run);
    Fs__Position start = FS__POSITION__INIT;
    int rc = find_recent_entry(c, entry, *undo, &start);

    if (start.time_ms != 0)
        undo->position = &start;
    c->withheld = 0;
    if (rc == 0 && !c->is_directory)
        rc = for_each_change(c, entry, FS_CALL(UNDO, undo, undo), &undo->position, take_restored);
    if (rc == EDQUOT)
        return fail_for_quota(c);
    if (rc != 0 || c->done + c->failed != 0)
        return rc;
    if (c->is_directory)
        return find_last_run(c, entry);
    if (!c->is_undone)
        return fail_for_nothing(c);
    tool_say(c->o, "%s " UNDO_WORDS_UNDONE, shown(c, path_of(&c->target)).text);
    return 0;
}

static int undo_since(struct command *c, const Fs__Entry *entry)
{
    Fs__Undo *undo = FS_MESSAGE(Undo, undo, .path = path_of(&c->target), .since_ms = 1000 * c->since_s, .is_dry = c->o->dry_run,
                                .overwrites = c->o->overwrite);
    Fs__RemovalRun *run = FS_MESSAGE(RemovalRun, removal_run, .first_ms = c->choice.run.first_ms, .last_ms = c->choice.run.last_ms);

    undo->run = c->removed_ns != 0 ? run : NULL; /* a holder of release 0.9.0 would reject it */
    undo->until_ms = c->choice.until_ms;
    c->withheld = 0;
    int rc = for_each_change(c, entry, FS_CALL(UNDO, undo, undo), &undo->position, take_restored);

    if (c->versions != 0)
        undo_say_left(c->o, phrase_count(c->versions, "earlier version", "earlier versions").text,
                      "To put files back as they were at that time, add -overwrite", c->argument, c->since_s, true);
    if (c->choice.left != 0)
        undo_say_left(c->o, phrase_count(c->choice.left, "file of another removal", "files of other removals").text,
                      "To restore those too, run", c->argument, c->choice.left_ms / 1000, false);
    if (c->journals != 0)
        tool_say(c->o, "Left in the trash: %s of SQLite, which would undo committed changes. To restore one, name it.\n",
                 phrase_count(c->journals, "old journal", "old journals").text);
    if (c->withheld != 0)
        FAIL(c, "the trash keeps %s that your permissions do not allow you to restore; an owner or an operator can",
             phrase_files(c->withheld).text);
    if (rc == EDQUOT)
        return fail_for_quota(c);
    if (rc == 0)
        tool_say(c->o, "%s with %s %s.\n", phrase_files(c->done).text, phrase_bytes(c->bytes).text,
                 c->o->dry_run  ? "would be restored"
                 : c->done == 1 ? "was restored"
                                : "were restored");
    if (rc != 0 || c->done + c->failed != 0)
        return rc;
    if (c->versions + c->journals + c->withheld != 0 || c->has_restored_whole)
        return 0;
    if (c->given_since_s == 0) {
        tool_say(c->o, "Nothing of that run is left to restore.\n");
        return 0;
    }
    rc = check_path(c, entry);
    if (rc == 0)
        advise_on_nothing(c);
    return rc;
}

static int undo_files(struct command *c, const Fs__Entry *entry)
{
    int rc = c->since_s == 0 ? undo_name(c, entry) : 0;

    return rc != 0 || c->since_s == 0 ? rc : undo_since(c, entry);
}

static void restore_chosen(struct subvolume_visit *v)
{
    struct command *c = v->command;
    Fs__RestoreSubvolume *restore = FS_MESSAGE(RestoreSubvolume, restore_subvolume, .id = v->id);
    struct phrase when = phrase_time(v->removed_ms / 1000);
    int rc = 0;

    if (v->id == 0)
        return;
    v->id = 0;
    v->found++;
    if (!c->o->dry_run)
        rc = fs_admin_call(&c->admin, v->entry, FS_CALL(RESTORE_SUBVOLUME, restore_subvolume, restore), NULL);
    const char *why = c->admin.client.admin.error;
    if (rc == EEXIST)
        why = "its name is taken; free it, and run this again with a -since before that time";
    else if (rc == ENOENT)
        why = "its deletion has begun just now";
    if (rc != 0)
        FAIL(c, "cannot restore the subvolume '%s/%s' that was removed at %s: %s", c->target.name, v->name, when.text, why);
    else if (!print_as_json(c, "subvolume", bytes_str(v->name), v->removed_ms))
        printf("The subvolume '%s/%s' %s with its files, but without keys; it was removed at %s.\n", c->target.name, v->name,
               c->o->dry_run ? "would be restored" : "is restored", when.text);
}

/* It chooses as find_file_systems() does.  One that is younger than the active one has lost to it in an earlier undo. */
static int choose_subvolume(void *arg, const Fs__Subvolume *s)
{
    struct subvolume_visit *v = arg;
    uint64_t since_s = v->command->since_s;

    if (strcmp(s->name, v->name) != 0) {
        restore_chosen(v);
        snprintf(v->name, sizeof v->name, "%s", s->name);
        v->has_active = false;
    }
    v->has_active |= s->state == FS__STATE__ACTIVE;
    v->command->names_subvolume |= v->has_active || s->state == FS__STATE__REMOVED;
    if (v->has_active || s->state != FS__STATE__REMOVED || s->removed_ms / 1000 < since_s)
        return 0;
    if (v->id == 0 || (since_s != 0) == (s->removed_ms < v->removed_ms)) {
        v->id = s->id;
        v->removed_ms = s->removed_ms;
    }
    return 0;
}

static int undo_subvolumes_and_files(struct command *c, const Fs__Entry *entry)
{
    struct subvolume_visit v = {.command = c, .entry = entry};
    int rc = 0;

    if (strchr(c->target.path, '/') == NULL)
        rc = visit_subvolumes(&v, choose_subvolume);
    if (rc != 0)
        return rc;
    restore_chosen(&v);
    c->has_restored_whole |= v.found != 0;
    if (v.found != 0 && c->since_s == 0)
        return 0;
    return undo_files(c, entry);
}

static int undo_target(struct command *c)
{
    Fs__Entry *active = NULL, *removed = NULL;
    uint64_t removed_ms = 0;
    bool is_whole = c->target.path[0] == '\0';
    int rc = find_file_systems(c, &active, &removed, &removed_ms);

    if (rc != 0)
        return rc;
    if (active == NULL && removed == NULL)
        return fs_admin_fail(&c->admin, ENOENT, "there is no such file system, and none that was removed%s is kept",
                             c->since_s != 0 ? " since then" : "");
    if (active != NULL && removed != NULL && is_whole && removed->id < active->id)
        FAIL(c,
             "cannot restore the file system '%s' that was removed at %s, because a new one has its name. Remove that one, and run "
             "this again with a -since before that time",
             c->target.name, phrase_time(removed_ms / 1000).text);
    else if (active != NULL && is_whole && c->since_s == 0)
        rc = undo_name(c, active);
    if (rc != 0)
        return rc;
    if (active == NULL) {
        if (!c->o->dry_run && (rc = restore_file_system(c, &removed)) != 0)
            return rc;
        struct undone item = {.kind = "fileSystem", .name = bytes_str(c->target.name), .lost_s = removed_ms / 1000};

        if (!undo_json_print(c->o, &item))
            printf("The file system '%s' %s with its files; it was removed at %s.\n", c->target.name,
                   c->o->dry_run ? "would be restored" : "is restored", phrase_time(removed_ms / 1000).text);
        active = c->o->dry_run ? NULL : removed;
        c->has_restored_whole = true;
    }
    if (active == NULL || (is_whole && c->since_s == 0))
        return 0;
    return undo_subvolumes_and_files(c, active);
}

/* ---- purge ---- */

static void take_purged(struct command *c, const Fs__Change *change)
{
    c->wipe.target.is_known |= change->error == EMLINK;
    if (change->error == EMLINK)
        WIPE_LEAVE(&c->wipe, "%s: the file still exists under another hard link, or is in the trash under one: purge that first",
                   shown(c, change->path).text);
    else if (count_change(c, "purge", change) && c->o->dry_run)
        printf("%s%s, which was %s at %s, would be purged.\n", shown(c, change->path).text, S_ISDIR(change->type) ? "/" : "",
               loss_of(change), phrase_time(change->deleted_ms / 1000).text);
}

static void warn_of_buckets(struct command *c, const Fs__Entry *entry, uint64_t subvolume)
{
    fs_buckets_warn_of_loss((struct served_files){.admin = &c->admin, .options = c->o, .entry = entry, .subvolume = subvolume},
                            c->tool);
}

static int purge_subvolume(void *arg, const Fs__Subvolume *s)
{
    const struct subvolume_visit *v = arg;
    struct command *c = v->command;
    Fs__RemoveSubvolume *remove = FS_MESSAGE(RemoveSubvolume, remove_subvolume, .id = s->id, .purges = true);
    struct phrase when = phrase_time(s->removed_ms / 1000);
    int rc = 0;

    if (s->state != FS__STATE__REMOVED)
        return 0;
    if (strchr(c->target.path, '/') != NULL) {
        FAIL(c, "the subvolume '%s/%s' that was removed at %s may have that path too, and can only be purged whole", c->target.name,
             s->name, when.text);
        return 0;
    }
    if (!c->o->dry_run)
        rc = fs_admin_call(&c->admin, v->entry, FS_CALL(REMOVE_SUBVOLUME, remove_subvolume, remove), NULL);
    if (rc == EAGAIN)
        return fs_admin_fail(&c->admin, rc, "the subvolume '%s' was restored just now, and is not purged", s->name);
    if (rc != 0)
        return rc == ENOENT ? 0 : rc;
    printf("The subvolume '%s/%s' that was removed at %s %s.\n", c->target.name, s->name, when.text,
           c->o->dry_run ? "would be purged" : "is purged");
    c->wipe.target.has_freed = true; /* its counters leave out its trash */
    wipe_note_content(&c->wipe, 1);
    if (s->counters != NULL) {
        c->done += s->counters->files;
        c->bytes += s->counters->bytes;
    }
    warn_of_buckets(c, v->entry, s->id);
    return 0;
}

static int purge_files(struct command *c, const Fs__Entry *entry)
{
    Fs__Purge *purge = FS_MESSAGE(Purge, purge, .path = path_of(&c->target), .is_dry = c->o->dry_run);
    int rc = for_each_change(c, entry, FS_CALL(PURGE, purge, purge), &purge->position, take_purged);

    if (rc == 0)
        rc = visit_subvolumes(&(struct subvolume_visit){.command = c, .entry = entry}, purge_subvolume);
    if (rc == 0)
        printf("%s: %s with %s %s.\n", shown(c, purge->path).text, phrase_files(c->done).text, phrase_bytes(c->bytes).text,
               c->o->dry_run ? "would be purged" : "purged");
    if (rc == 0 && c->names_file)
        WIPE_LEAVE(&c->wipe, "%s: the file itself still exists: remove it, and purge again", shown(c, purge->path).text);
    return rc;
}

/* The generation that the partition has reported keeps this from removing a file system that was restored since then. */
static int purge_file_system(struct command *c, const Fs__Entry *entry, const Fs__FileSystem *fs)
{
    Fs__Entry as_removed = *entry;
    Fs__RemoveFileSystem *remove = FS_MESSAGE(RemoveFileSystem, remove_file_system, .entry = &as_removed, .purges = true);
    struct phrase when = phrase_time(fs->removed_ms / 1000);
    int rc = 0;

    if (c->target.path[0] != '\0') {
        FAIL(c, "the file system '%s' that was removed at %s may have that path too, and can only be purged whole", entry->name,
             when.text);
        return 0;
    }
    as_removed.generation = fs->entry != NULL ? fs->entry->generation : entry->generation;
    if (!c->o->dry_run)
        rc = fs_admin_call(&c->admin, entry, FS_CALL(REMOVE_FILE_SYSTEM, remove_file_system, remove), NULL);
    if (rc == EAGAIN)
        return fs_admin_fail(&c->admin, rc, "the file system was restored just now, and is not purged");
    if (rc == 0 && !c->o->dry_run && entry->removed_ms == 0)
        rc = fs_admin_remove_entry(&c->admin, (Fs__Entry *)entry);
    if (rc != 0)
        return rc;
    printf("The file system '%s' that was removed at %s %s.\n", entry->name, when.text,
           c->o->dry_run ? "would be purged" : "is purged");
    wipe_note_content(&c->wipe, 1);
    warn_of_buckets(c, entry, 0);
    return 0;
}

static int purge_target(struct command *c)
{
    Fs__Result *list, *found;
    bool exists = false;
    int rc = fs_admin_list_entries(&c->admin, &list);

    c->wipe.target = (struct wipe_target){.is_known = c->target.path[0] == '\0'};
    for (size_t i = 0; rc == 0 && i < list->n_file_systems; i++) {
        const Fs__Entry *entry = list->file_systems[i];

        if (strcmp(entry->name, c->target.name) != 0 || (rc = fs_admin_get_file_system(&c->admin, entry, &found)) != 0)
            continue;
        Fs__State state = found->file_system->state;
        if (state == FS__STATE__ACTIVE)
            rc = purge_files(c, entry);
        else if (state == FS__STATE__REMOVED)
            rc = purge_file_system(c, entry, found->file_system);
        exists |= state == FS__STATE__ACTIVE || state == FS__STATE__REMOVED;
        c->wipe.target.has_freed |= c->done != 0 || state == FS__STATE__REMOVED;
        if (rc == 0)
            wipe_await_deletes(&c->wipe, 0, partition_name(FS_SERVICE, entry->partition).text, shown(c, path_of(&c->target)).text);
    }
    if (rc != 0 || exists)
        return rc;
    wipe_await_former(&c->wipe, shown(c, path_of(&c->target)).text);
    return c->o->force ? 0 : fs_admin_fail(&c->admin, ENOENT, "there is no such file system, and none that was removed is kept");
}

/* ---- the commands ---- */

static bool has_other_options(const struct tool_options *o)
{
    return o->collection[0] != '\0' || o->purge_all || o->is_prefix;
}

static void announce_time(const struct command *c)
{
    if (c->given_since_s != 0)
        tool_say(c->o, "Looking for what was removed or replaced since %s.\n", phrase_time(c->given_since_s).text);
}

static void begin_target(struct command *c, const char *argument)
{
    c->argument = argument;
    c->choice = (struct removal_choice){0};
    c->done = c->failed = c->bytes = c->versions = c->journals = c->removed_ns = 0;
    c->has_restored_whole = c->names_subvolume = c->is_directory = false;
    c->since_s = c->given_since_s;
    c->undone_run = (struct removal_run){0};
}

static void undo_for_user(struct command *c, const char *text)
{
    struct user_access access;

    begin_target(c, text);
    c->access = &access;
    int rc = user_access_open(&access, c->tool, c->o, text);

    memcpy(c->target.path, access.path, sizeof c->target.path);
    if (rc != 0)
        FAIL(c, "%.200s: %s", text, access.error);
    else if (undo_files(c, NULL) != 0)
        FAIL(c, "%s: %s", shown(c, path_of(&c->target)).text, c->admin.client.admin.error);
    user_access_close(&access);
    c->access = NULL;
}

static int run_for_user(struct command *c, int argc, char **argv)
{
    if (argc == 0 || has_other_options(c->o))
        return tool_usage(c->tool, "name paths inside a mount, or fs:// addresses with a -keyFile, and no -collection or -prefix");
    for (int i = 0; i < argc; i++) {
        const char *why = user_access_check(c->o, argv[i]);

        if (why == NULL && user_access_names_snapshot(argv[i]))
            why = "`dfs get` copies a file out of a snapshot";
        if (why != NULL)
            return tool_usage(c->tool, why);
    }
    announce_time(c);
    for (int i = 0; i < argc; i++)
        undo_for_user(c, argv[i]);
    return c->status;
}

static int run(struct command *c, int argc, char **argv, int (*work)(struct command *c))
{
    if (has_other_options(c->o))
        return tool_usage(c->tool, "an fs:// address cannot be combined with -collection, -all or -prefix");
    for (int i = 0; i < argc; i++) {
        const char *why = fs_address_parse(argv[i], &c->target);

        if (why != NULL)
            return tool_usage(c->tool, why);
    }
    if (fs_admin_open(&c->admin, c->tool, c->o) != 0)
        return 1;
    announce_time(c);
    wipe_begin(&c->wipe, c->o, &c->admin.client.admin, JOURNAL_KIND_FS);
    for (int i = 0; i < argc; i++) {
        (void)fs_address_parse(argv[i], &c->target);
        begin_target(c, argv[i]);
        if (work(c) != 0)
            FAIL(c, "%s: %s", shown(c, path_of(&c->target)).text, c->admin.client.admin.error);
        arena_release(&c->admin.arena);
    }
    fs_admin_close(&c->admin);
    return c->status;
}

int tool_fs_undo(const struct tool_options *o, int argc, char **argv)
{
    struct time_range range;
    const char *why = time_range_parse(o->since, "", &range);

    if (why != NULL)
        return tool_usage("undo", why);
    struct command c = {.tool = "undo", .o = o, .given_since_s = range.since_s};
    bool has_address = false;

    for (int i = 0; i < argc; i++)
        has_address |= fs_address_skip_scheme(argv[i]) != argv[i];
    return has_address && o->key_file[0] == '\0' ? run(&c, argc, argv, undo_target) : run_for_user(&c, argc, argv);
}

int tool_fs_purge(const struct tool_options *o, int argc, char **argv)
{
    struct command c = {.tool = "purge", .o = o};
    int status = run(&c, argc, argv, purge_target);

    return wipe_finish(&c.wipe, status);
}
