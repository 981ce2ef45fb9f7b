/* Finds the bucket, restores it if it was deleted, and repeats the call to its holder until that returns no position.  Only one
 * result is in memory at a time. */
#include "cli/s3/s3_undo.h"

#include <inttypes.h>
#include <stdio.h>

#include "cli/admin/tool_run.h"
#include "cli/s3/address.h"
#include "cli/s3/holder_call.h"
#include "cli/s3/withheld.h"
#include "cli/undo/removals.h"
#include "cli/undo/since.h"
#include "cli/undo/undo_words.h"
#include "cli/undo/wipe.h"
#include "gateway/tools/journal/needles.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/health/advice.h"
#include "net/text/reporter.h"

struct command {
    const char *tool;
    const struct tool_options *o;
    struct partition_client client;
    struct arena arena; /* has the entries of the present target */
    uint64_t since_s;
    struct wipe wipe;
    json_t *copied; /* by bucket and body, the key of a purged version whose content another row still has */
    int status;

    /* Of the present target. */
    struct s3_address target;
    uint64_t done, failed, bytes;
    uint64_t markers, versions; /* that an undo has restored, and that -overwrite would */
    uint64_t retention_ms; /* of the trash; 0: unknown */
    bool existed, has_reported_lock, is_undone, has_run;
    struct removals removals;
    struct removal_choice choice;
};

#define FAIL(c, ...) ((void)((c)->status = tool_complain((c)->tool, __VA_ARGS__)))

/* A key with its control characters escaped. */
struct shown_key {
    char text[3 * S3_KEY_MAX + 16];
};

static struct shown_key shown(const char *key)
{
    struct shown_key out;

    label_text(bytes_str(key), out.text, sizeof out.text);
    return out;
}

/* ---- calls ---- */

static void note_removals(struct command *c, const S3__TrashItem *item)
{
    removals_add(&c->removals, (struct removal){.written = item->written_number});
    for (size_t i = 0; i < item->n_removals_ms; i++) {
        uint64_t ms = item->removals_ms[i], order = i < item->n_removal_numbers ? item->removal_numbers[i] : 0;
        bool is_young = ms < (item->written_s + 1) * 1000 + REMOVAL_PAUSE_MS, is_old = !is_young && item->written_s != 0;

        removals_add(&c->removals, (struct removal){{ms, ms}, order, item->written_number, is_young, is_old, 0, false, 0});
    }
}

/* Repeats an Undo or a Purge, whose position is at *position, and passes each change to take().  After an Undo without changes
 * it looks for the next one with dry calls, which cost no flush.  A Purge also removes markers, which it does not report. */
static int for_each_change(struct command *c, const S3__BucketEntry *bucket, S3__Call *call, S3__Position **position,
                           protobuf_c_boolean *is_dry, bool (*take)(struct command *c, const S3__Change *change))
{
    struct arena arenas[2] = {0}; /* the position is in the previous result */
    bool is_dry_run = *is_dry;
    bool goes_on = true;
    unsigned turn = 0;
    int rc = 0;

    while (goes_on) {
        S3__Result *result = NULL;

        arena_release(&arenas[turn]);
        if ((rc = holder_call(&c->client, &arenas[turn], bucket, call, &result)) != 0)
            break;
        c->existed |= result->existed;
        c->is_undone |= result->is_undone;
        c->retention_ms = result->retention_ms;
        for (size_t i = 0; i < result->n_trash_items; i++)
            note_removals(c, result->trash_items[i]);
        if (*is_dry && !is_dry_run && result->n_changes > 0) {
            *is_dry = false;
            continue;
        }
        for (size_t i = 0; i < result->n_changes && goes_on; i++)
            goes_on = take(c, result->changes[i]);
        *is_dry = is_dry_run || (call->op_case == S3__CALL__OP_UNDO && result->n_changes == 0);
        *position = result->position;
        goes_on &= *position != NULL;
        turn ^= 1;
    }
    *position = NULL;
    arena_release(&arenas[0]);
    arena_release(&arenas[1]);
    return rc;
}

static int call_undo(struct command *c, const S3__BucketEntry *bucket, const struct s3_address *t, uint64_t since_s, bool is_dry,
                     bool (*take)(struct command *c, const S3__Change *change))
{
    S3__Undo undo = S3__UNDO__INIT;

    undo.key = (char *)t->key;
    undo.is_prefix = t->is_prefix;
    undo.since_s = since_s;
    undo.is_dry = is_dry;
    return for_each_change(c, bucket, S3_CALL(UNDO, undo, &undo), &undo.position, &undo.is_dry, take);
}

/* Reverts the removals under a prefix.  Without a time, it only adds theirs to c->removals.  A time of 1 is a dry run for all. */
static int call_undo_removals(struct command *c, const S3__BucketEntry *bucket, const struct s3_address *t, uint64_t since_s,
                              bool (*take)(struct command *c, const S3__Change *change))
{
    S3__Undo undo = S3__UNDO__INIT;

    undo.key = (char *)t->key;
    undo.is_prefix = true;
    undo.removals_since_s = max_u64(since_s, 1);
    undo.lists_removals = since_s == 0;
    undo.removals_until_ms = since_s > 1 ? c->choice.until_ms : 0;
    undo.is_dry = since_s <= 1 || c->o->dry_run;
    return for_each_change(c, bucket, S3_CALL(UNDO, undo, &undo), &undo.position, &undo.is_dry, take);
}

static int call_purge(struct command *c, const S3__BucketEntry *bucket, bool is_prefix, bool is_dry,
                      bool (*take)(struct command *c, const S3__Change *change))
{
    S3__Purge purge = S3__PURGE__INIT;

    purge.key = c->target.key;
    purge.is_prefix = is_prefix;
    purge.is_dry = is_dry;
    return for_each_change(c, bucket, S3_CALL(PURGE, purge, &purge), &purge.position, &purge.is_dry, take);
}

/* For a dry run that only asks whether there is any change. */
static bool take_first(struct command *c, const S3__Change *)
{
    c->done++;
    return false;
}

/* Counts a change, and reports it if it has failed.  Returns whether it has succeeded. */
static bool count_change(struct command *c, const char *verb, const S3__Change *change, const char *if_locked)
{
    const char *why = change->error == S3_ACCESS_DENIED    ? if_locked
                      : change->error == S3_QUOTA_EXCEEDED ? "the bucket's quota would be exceeded; see `dfs s3 bucket`"
                                                           : s3_error_info(change->error)->text;
    if (change->error != S3_OK) {
        FAIL(c, "cannot %s s3://%s/%s: %s", verb, c->target.bucket, shown(change->key).text, why);
        c->failed++;
        return false;
    }
    c->done++;
    c->bytes += change->size;
    return true;
}

static int list_deleted(struct command *c, S3__Result **out)
{
    S3__Name name = S3__NAME__INIT;

    name.name = c->target.bucket;
    int rc = holder_call(&c->client, &c->arena, NULL, S3_CALL(LIST_DELETED, list_deleted, &name), out);
    for (size_t i = 0; rc == 0 && i < (*out)->n_deleted_buckets; i++)
        if ((*out)->deleted_buckets[i]->entry == NULL)
            rc = journal_admin_fail(&c->client.admin, DFS_EPROTO, "the gateway's response is incomplete");
    return rc;
}

/* ---- undo ---- */

/* A partition's bucket follows its entry: a higher generation restores it.  S3_NO_SUCH_BUCKET: it stays deleted. */
static int create_from_entry(struct command *c, S3__BucketEntry *entry)
{
    S3__Bucket bucket = S3__BUCKET__INIT;

    bucket.entry = entry;
    return holder_call(&c->client, &c->arena, entry, S3_CALL(CREATE_BUCKET, create_bucket, &bucket), NULL);
}

/* Finds the bucket that has the name now, or sets *out to NULL.  Completes a deletion or an undo that was interrupted. */
static int find_present_bucket(struct command *c, S3__BucketEntry **out)
{
    struct s3_caller caller = holder_caller(&c->client, &c->arena);
    S3__Bucket bucket = S3__BUCKET__INIT;
    S3__Result *unused;
    int rc = s3_admin_get_entry(caller, c->target.bucket, &bucket.entry);

    if (rc == 0 && !c->o->dry_run && (rc = s3_admin_read_bucket(caller, bucket.entry, &unused)) == S3_NO_SUCH_BUCKET)
        rc = s3_admin_complete_bucket(caller, &bucket, NULL);
    *out = rc == 0 ? bucket.entry : NULL;
    return rc == S3_NO_SUCH_BUCKET ? 0 : rc;
}

/* The first that was deleted since the time, or without a time the last. */
static S3__DeletedBucket *choose_deleted(const struct command *c, const S3__Result *list)
{
    S3__DeletedBucket *chosen = NULL;

    for (size_t i = 0; i < list->n_deleted_buckets && (c->since_s != 0 || i == 0); i++)
        if (list->deleted_buckets[i]->time_ms / 1000 >= c->since_s)
            chosen = list->deleted_buckets[i];
    return chosen;
}

static int restore_entry(struct command *c, S3__DeletedBucket *deleted, S3__BucketEntry **out)
{
    struct s3_caller caller = holder_caller(&c->client, &c->arena);
    S3__Result *result = NULL;
    int rc = s3_caller_call(caller, NULL, S3_CALL(RESTORE_ENTRY, restore_entry, deleted), &result);

    if (rc != 0 || result->n_entries != 1)
        return rc != 0 ? rc : s3_caller_incomplete(caller);
    *out = result->entries[0];
    for (size_t i = 0; i < result->n_access_keys; i++)
        if (result->access_keys[i]->n_permits == 1)
            withheld_right_warn(c->tool, result->access_keys[i]->name, c->target.bucket, result->access_keys[i]->permits[0]->right);
    return 0;
}

static int restore_bucket(struct command *c, S3__DeletedBucket *deleted, S3__BucketEntry **out)
{
    int rc = 0;

    *out = deleted->entry;
    if (!c->o->dry_run && (rc = restore_entry(c, deleted, out)) == 0)
        rc = create_from_entry(c, *out);
    struct undone item = {.kind = "bucket", .name = bytes_str(c->target.bucket), .lost_s = deleted->time_ms / 1000};

    if (rc == 0 && !undo_json_print(c->o, &item))
        printf("Bucket '%s' %s with its settings and rights; it was deleted at %s.\n", c->target.bucket,
               c->o->dry_run ? "would be restored" : "is restored", phrase_time(deleted->time_ms / 1000).text);
    return rc;
}

/* No S3 request can read the trash, so a version there returns only while the setting is off. */
static void report_forbidden(struct command *c, const S3__Change *change)
{
    char version[40];

    snprintf(version, sizeof version, change->version != 0 ? "%016" PRIx64 : "null", change->version);
    FAIL(c, "cannot restore s3://%s/%s: its version %s %s; %s", c->target.bucket, shown(change->key).text,
         change->is_from_trash ? "in the trash" : version,
         change->has_customer_key ? "uses SSE-C, which the bucket now blocks"
                                  : "is not encrypted, and the bucket now encrypts every new version",
         change->is_from_trash ? "remove that setting with DeleteBucketEncryption, run this again, restore the setting, and then "
                                 "copy the object onto itself with an S3 client"
                               : "copy that version onto the key with an S3 client");
    c->failed++;
}

static void print_restored(const struct command *c, const S3__Change *change)
{
    const S3__Remover *remover = change->remover != NULL ? change->remover : &(S3__Remover)S3__REMOVER__INIT;
    char version[20];
    struct undone item = {.kind = "object",
                          .container = c->target.bucket,
                          .name = bytes_str(change->key),
                          .version = change->version != 0 ? version : NULL,
                          .lost_s = change->deleted_s,
                          .access_key = remover->sender,
                          .by_undo = remover->is_undo,
                          .by_lifecycle = remover->is_expiry};

    snprintf(version, sizeof version, "%016" PRIx64, change->version);
    if (undo_json_print(c->o, &item))
        return;
    struct undo_words by = undo_words_of_remover(&item);

    printf("s3://%s/%s", c->target.bucket, shown(change->key).text);
    if (change->version != 0)
        printf(", version %s,", version);
    printf(" %s as written at %s", c->o->dry_run ? "would be restored" : "is restored", phrase_time(change->written_s).text);
    if (change->replaced_s == 0)
        printf("; it was deleted at %s%s.", phrase_time(change->deleted_s).text, by.text);
    else
        printf(", in place of the version of %s.", phrase_time(change->replaced_s).text);
    if (change->replaced_s != 0 && by.text[0] != '\0')
        printf(" It was %s%s.", change->is_from_trash ? "put in the trash" : "superseded", by.text);
    puts(undo_words_of_reversal(c->o, &item));
}

static bool take_restored(struct command *c, const S3__Change *change)
{
    if (change->error == S3_INVALID_REQUEST) {
        report_forbidden(c, change);
        return true;
    }
    if (change->is_marker && change->error == S3_OK) {
        tool_say(c->o, "s3://%s/%s %s the delete marker of %s back.\n", c->target.bucket, shown(change->key).text,
                 c->o->dry_run ? "would get" : "gets", phrase_time(change->written_s).text);
        c->markers++;
        return true;
    }
    if (!count_change(c, "restore", change, "the version that it would replace is locked"))
        return true;
    if (change->locked_until_s != 0 && !c->has_reported_lock) {
        tool_say(c->o, "The bucket's default retention %s the restored versions until %s.\n",
                 c->o->dry_run ? "would lock" : "locks", phrase_time(change->locked_until_s).text);
        c->has_reported_lock = true;
    }
    print_restored(c, change);
    return true;
}

static void print_total(const struct command *c)
{
    tool_say(c->o, "%s with %s %s.\n", phrase_count(c->done, "object", "objects").text, phrase_bytes(c->bytes).text,
             c->o->dry_run ? "would be restored" : c->done == 1 ? "was restored" : "were restored");
}

/* Adds the writes of the first page of the versions that exist.  A bucket that a dry run leaves deleted has none. */
static int note_writes(struct command *c, const S3__BucketEntry *bucket, const struct s3_address *t)
{
    S3__List list = S3__LIST__INIT;
    S3__Result *page;

    list.listing = S3__LISTING__VERSIONS;
    list.prefix = (char *)t->key;
    list.limit = S3_PAGE_MAX;
    int rc = holder_call(&c->client, &c->arena, bucket, S3_CALL(LIST, list, &list), &page);

    for (size_t i = 0; rc == 0 && i < page->n_items; i++)
        if (page->items[i]->object != NULL && !page->items[i]->object->is_marker)
            removals_add(&c->removals, (struct removal){.written = page->items[i]->object->version});
    return rc == S3_NO_SUCH_BUCKET ? 0 : rc;
}

static bool count_left(struct command *c, const S3__Change *change)
{
    struct removal_choice *x = &c->choice;
    uint64_t ms = change->deleted_s * 1000;

    if (!change->is_marker && (ms + 1000 <= x->run.first_ms || (x->until_ms != 0 && ms > x->run.last_ms)))
        x->left_ms = x->left++ == 0 ? ms : min_u64(x->left_ms, ms);
    return true;
}

static bool count_replacement(struct command *c, const S3__Change *change)
{
    c->versions += change->replaced_s != 0;
    return true;
}

static int report_left(struct command *c, const S3__BucketEntry *bucket, const struct s3_address *t)
{
    uint64_t since_s = c->choice.run.first_ms / 1000;
    int rc = c->o->overwrite ? 0 : call_undo(c, bucket, t, since_s, true, count_replacement);

    if (rc == 0)
        rc = call_undo_removals(c, bucket, t, 1, count_left);
    if (rc == 0 && c->versions != 0)
        undo_say_left(c->o, phrase_count(c->versions, "earlier version", "earlier versions").text,
                      "To put objects back as they were at that time, run", t->url, since_s, false);
    if (rc == 0 && c->choice.left != 0)
        undo_say_left(c->o, phrase_count(c->choice.left, "object of another removal", "objects of other removals").text,
                      "To restore those too, and revert all overwrites since then, run", t->url, c->choice.left_ms / 1000, false);
    return rc;
}

/* Sets c->has_run if the prefix has lost any object. */
static int undo_last_run(struct command *c, const S3__BucketEntry *bucket, const struct s3_address *t)
{
    int rc = call_undo_removals(c, bucket, t, 0, take_restored);

    if (rc == 0)
        rc = note_writes(c, bucket, t);
    if (removals_finish(&c->removals, c->o->overwrite, &c->choice) != 0 && rc == 0)
        rc = journal_admin_fail(&c->client.admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    if (rc != 0 || c->choice.run.last_ms == 0)
        return rc;
    uint64_t since_s = c->choice.run.first_ms / 1000;

    c->has_run = true;
    tool_say(c->o, "The last run of removals under %s %s.\n", shown(t->url).text, undo_words_of_run(since_s).text);
    rc = c->o->overwrite ? call_undo(c, bucket, t, since_s, c->o->dry_run, take_restored)
                         : call_undo_removals(c, bucket, t, since_s, take_restored);
    print_total(c);
    return rc != 0 ? rc : report_left(c, bucket, t);
}

static int undo_address(struct command *c, const S3__BucketEntry *bucket, const struct s3_address *t)
{
    if (t->is_prefix && c->since_s == 0)
        return undo_last_run(c, bucket, t);
    return call_undo(c, bucket, t, c->since_s, c->o->dry_run, take_restored);
}

/* A key that ends with a slash is a directory, and so is one under which no object was ever deleted or replaced. */
static int undo_objects(struct command *c, const S3__BucketEntry *bucket)
{
    struct s3_address t = c->target;
    size_t length = strlen(t.key);

    t.is_prefix |= length != 0 && t.key[length - 1] == '/';
    int rc = undo_address(c, bucket, &t);
    bool has_no_run = c->since_s == 0 && !c->has_run && rc == 0;

    if (has_no_run && t.is_prefix && !c->target.is_prefix) /* the directory's own key may have been overwritten */
        return undo_address(c, bucket, &c->target);
    if (rc != 0 || t.is_prefix || c->existed || c->is_undone || length == S3_KEY_MAX)
        return rc;
    t.key[length] = '/';
    t.is_prefix = true;
    return undo_address(c, bucket, &t);
}

/* Tells what to add to a command that has found nothing under its key. */
static int explain_nothing(struct command *c, const S3__BucketEntry *bucket)
{
    struct s3_address all = c->target;
    const char *why = c->existed ? "no such earlier version is kept"
                                 : "no earlier version is kept: the key is wrong, or the version expired, was purged, or was "
                                   "removed to free space";

    all.is_prefix = true;
    int rc = call_undo(c, bucket, &all, max_u64(c->since_s, 1), true, take_first);
    if (rc == 0 && c->done == 0)
        FAIL(c, "%s: %s. %s", shown(all.url).text, why, undo_words_of_retention("objects", c->retention_ms).text);
    else if (rc == 0)
        FAIL(c, "%s: nothing can be restored under this exact key. For all keys that begin with it, run: %s", shown(all.url).text,
             advice_command("dfs undo -master %s %s -prefix -since %s", c->o->server, all.url,
                            c->since_s != 0 ? c->o->since : "1h").text);
    return rc;
}

/* Sets c->existed if the bucket has a key below the target, as it does after an undo that has emptied the trash there. */
static int look_for_keys(struct command *c, const S3__BucketEntry *bucket)
{
    const char *key = c->target.key;
    char prefix[S3_KEY_MAX + 2];
    S3__List list = S3__LIST__INIT;
    S3__Result *page;

    snprintf(prefix, sizeof prefix, "%s%s", key, c->target.is_prefix || key[strlen(key) - 1] == '/' ? "" : "/");
    if (strlen(prefix) > S3_KEY_MAX)
        return 0;
    list.prefix = prefix;
    list.limit = 1;
    int rc = holder_call(&c->client, &c->arena, bucket, S3_CALL(LIST, list, &list), &page);

    c->existed = rc == 0 && (page->n_items != 0 || page->is_truncated);
    return rc;
}

/* For a prefix under which an undo has found nothing.  S3_NO_SUCH_KEY: neither the bucket nor its trash has a key with it. */
static int check_prefix(struct command *c, const S3__BucketEntry *bucket)
{
    if (c->existed || c->target.key[0] == '\0')
        return 0;
    int rc = call_undo(c, bucket, &c->target, 1, true, take_first);

    if (rc != 0 || c->done != 0)
        return rc;
    return journal_admin_fail(&c->client.admin, S3_NO_SUCH_KEY,
                              "no key with this prefix exists or is in the trash: check its spelling and case. %s",
                              undo_words_of_retention("objects", c->retention_ms).text);
}

/* An undo that is repeated finds nothing either, so this is no failure. */
static void advise_on_nothing(const struct command *c)
{
    char bucket[sizeof S3_SCHEME + S3_BUCKET_NAME_MAX];

    snprintf(bucket, sizeof bucket, S3_SCHEME "%s", c->target.bucket);
    tool_say(c->o, "Nothing under %s is left to restore since then, so check the time. %s.\n", shown(c->target.url).text,
             undo_words_of_retention("objects", c->retention_ms).text);
    if (c->target.key[0] != '\0')
        tool_say(c->o, "This lists all that the bucket has lost since then: %s\n",
                 advice_command("dfs undo -master %s -dryRun -since %s %s", c->o->server, c->o->since, bucket).text);
}

/* One that cannot be read counts as an ordinary bucket, whose holder reports the cause. */
static bool serves_files(struct command *c, const S3__BucketEntry *bucket)
{
    S3__Result *result;

    return s3_admin_read_bucket(holder_caller(&c->client, &c->arena), bucket, &result) == 0 && result->bucket->binding != NULL;
}

static int undo_target(struct command *c)
{
    const struct s3_address *t = &c->target;
    S3__BucketEntry *bucket;
    S3__Result *list = NULL;
    int rc = find_present_bucket(c, &bucket);

    if (rc != 0 || (rc = list_deleted(c, &list)) != 0)
        return rc;
    S3__DeletedBucket *deleted = choose_deleted(c, list);
    bool is_restored = bucket == NULL;
    if (bucket == NULL && deleted == NULL)
        return journal_admin_fail(&c->client.admin, S3_NO_SUCH_BUCKET, "there is no such bucket, and none %s",
                                  list->n_deleted_buckets != 0 ? "was deleted since then" : "that was deleted is kept");
    if (is_restored && (rc = restore_bucket(c, deleted, &bucket)) != 0)
        return rc;
    if (is_restored && t->key[0] == '\0' && serves_files(c, bucket))
        return 0;
    bool is_displaced = !is_restored && deleted != NULL && deleted->entry->id < bucket->id;

    if (is_displaced && (c->since_s != 0 || t->key[0] == '\0'))
        FAIL(c, "cannot restore the bucket '%s' that was deleted at %s, because a new bucket has its name. Delete that one, and "
             "run this again with a -since before that time", t->bucket, phrase_time(deleted->time_ms / 1000).text);
    if (t->key[0] == '\0' && c->since_s == 0 && is_displaced)
        return 0;
    rc = undo_objects(c, bucket);
    if (rc == 0 && c->is_undone)
        tool_say(c->o, "%s " UNDO_WORDS_UNDONE, shown(t->url).text);
    if (c->is_undone || c->has_run || (is_restored && t->key[0] == '\0' && c->since_s == 0))
        return rc;
    if (rc == 0 && t->is_prefix && c->since_s == 0)
        return journal_admin_fail(&c->client.admin, S3_NO_SUCH_KEY,
                                  "no removal is kept under it: check its spelling and case. %s. For overwritten objects, "
                                  "add -since",
                                  undo_words_of_retention("objects", c->retention_ms).text);
    if (rc == 0 && c->done + c->failed == 0 && c->since_s != 0 && !c->existed && t->key[0] != '\0')
        rc = look_for_keys(c, bucket);
    if (rc != 0)
        return rc;
    if (c->done + c->failed == 0 && !t->is_prefix && (c->since_s == 0 || !c->existed))
        return explain_nothing(c, bucket);
    if (c->since_s != 0)
        print_total(c);
    if (c->since_s == 0 || c->done + c->failed + c->markers != 0 || is_restored)
        return 0;
    rc = check_prefix(c, bucket);
    if (rc == 0)
        advise_on_nothing(c);
    return rc;
}

/* ---- purge ---- */

static bool take_purged(struct command *c, const S3__Change *change)
{
    char body[S3_BUCKET_NAME_MAX + 20];

    snprintf(body, sizeof body, "%s/%" PRIx64, c->target.bucket, change->body);
    if (change->error == S3_OK && change->has_copy && !c->o->dry_run)
        c->wipe.leaves_content |= json_object_set_new(c->copied, body, json_string_nocheck(shown(change->key).text)) != 0;
    else if (change->error == S3_OK && change->body != 0)
        (void)json_object_del(c->copied, body);
    if (change->error == S3_OK && change->size != 0)
        wipe_note_content(&c->wipe, max_u64(change->body, 1));
    if (count_change(c, "purge", change, "its retention period or legal hold is still in force") && c->o->dry_run)
        printf("s3://%s/%s as written at %s would be purged.%s\n", c->target.bucket, shown(change->key).text,
               phrase_time(change->written_s).text, change->has_copy ? " A copy keeps its content unless it is purged too." : "");
    return true;
}

/* Names the first deleted object that is not in the trash, because a delete marker only hides its versions. */
static bool name_hidden(struct command *c, const S3__Change *change)
{
    if (!change->is_from_trash)
        WIPE_LEAVE(&c->wipe, "s3://%s/%s still exists below a delete marker, as others may: delete their versions, and purge again",
                   c->target.bucket, shown(change->key).text);
    return change->is_from_trash;
}

/* A deleted bucket is forgotten only when nothing of it is left, because the next run finds its trash through its entry. */
static int purge_deleted_bucket(struct command *c, S3__DeletedBucket *deleted)
{
    uint64_t failed = c->failed;
    int rc = call_purge(c, deleted->entry, c->target.is_prefix, c->o->dry_run, take_purged);

    if (rc != 0 || c->target.key[0] != '\0' || c->failed != failed)
        return rc;
    if (!c->o->dry_run)
        rc = holder_call(&c->client, &c->arena, NULL, S3_CALL(PURGE_ENTRY, purge_entry, deleted), NULL);
    if (rc == 0)
        printf("The bucket '%s' that was deleted at %s %s.\n", c->target.bucket, phrase_time(deleted->time_ms / 1000).text,
               c->o->dry_run ? "would be purged" : "is purged");
    return rc;
}

/* Buckets of one name may have been in different partitions. */
static void await_deletes(struct command *c, const S3__BucketEntry *bucket, const S3__Result *list)
{
    const S3__BucketEntry *last = NULL;

    c->wipe.target.has_freed = c->done != 0;
    for (size_t i = 0; i <= list->n_deleted_buckets; i++) {
        const S3__BucketEntry *entry = i == 0 ? bucket : list->deleted_buckets[i - 1]->entry;

        if (entry == NULL || (last != NULL && last->partition == entry->partition))
            continue;
        last = entry;
        wipe_await_deletes(&c->wipe, 0, partition_name("s3", entry->partition).text, shown(c->target.url).text);
    }
}

static int purge_target(struct command *c)
{
    const struct s3_address *t = &c->target;
    S3__BucketEntry *bucket = NULL;
    S3__Result *list = NULL;
    int rc = s3_admin_get_entry(holder_caller(&c->client, &c->arena), t->bucket, &bucket);

    if ((rc != 0 && rc != S3_NO_SUCH_BUCKET) || (rc = list_deleted(c, &list)) != 0)
        return rc;
    c->wipe.target = (struct wipe_target){.is_known = t->key[0] == '\0'};
    if (bucket == NULL && list->n_deleted_buckets == 0) {
        wipe_await_former(&c->wipe, shown(t->url).text);
        rc = journal_admin_fail(&c->client.admin, S3_NO_SUCH_BUCKET, "there is no such bucket, and none that was deleted is kept");
        return c->o->force ? 0 : rc;
    }
    if (bucket != NULL)
        rc = call_purge(c, bucket, t->is_prefix, c->o->dry_run, take_purged);
    for (size_t i = 0; i < list->n_deleted_buckets && rc == 0; i++)
        rc = purge_deleted_bucket(c, list->deleted_buckets[i]);
    if (rc != 0)
        return rc;
    printf("%s: %s with %s %s.%s\n", shown(t->url).text, phrase_count(c->done, "past version", "past versions").text,
           phrase_bytes(c->bytes).text, c->o->dry_run ? "would be purged" : "purged",
           c->existed ? " The object itself still exists: to remove it, delete all its versions and purge again." : "");
    c->wipe.leaves_content |= c->existed;
    await_deletes(c, bucket, list);
    if (t->is_prefix && bucket != NULL)
        return call_undo_removals(c, bucket, t, 1, name_hidden);
    if (c->done + c->failed != 0 || bucket == NULL)
        return 0;
    rc = call_purge(c, bucket, true, true, take_first);
    if (rc == 0 && c->done != 0)
        puts("The trash has longer keys that begin with this one. To purge those, add -prefix.");
    return rc;
}

/* ---- the commands ---- */

static int run(struct command *c, int argc, char **argv, int (*work)(struct command *c))
{
    const struct tool_options *o = c->o;

    if (o->collection[0] != '\0' || o->purge_all)
        return tool_usage(c->tool, "an s3:// address cannot be combined with -collection or -all");
    for (int i = 0; i < argc; i++) {
        const char *why = s3_address_parse(argv[i], o->is_prefix, &c->target);

        if (why != NULL)
            return tool_usage(c->tool, why);
    }
    if (partition_client_open(&c->client, "s3", c->tool, o->server, o->timeout_ms) != 0)
        return tool_complain(c->tool, "%s", c->client.admin.error);
    if (c->since_s != 0)
        tool_say(c->o, "Looking for what was deleted or overwritten since %s.\n", phrase_time(c->since_s).text);
    wipe_begin(&c->wipe, o, &c->client.admin, JOURNAL_KIND_MAP);
    for (int i = 0; i < argc; i++) {
        (void)s3_address_parse(argv[i], o->is_prefix, &c->target);
        c->done = c->failed = c->bytes = c->markers = c->versions = 0;
        c->choice = (struct removal_choice){0};
        c->existed = c->has_reported_lock = c->is_undone = c->has_run = false;
        if (work(c) != 0)
            FAIL(c, "%s: %s", shown(argv[i]).text, c->client.admin.error);
        arena_release(&c->arena);
    }
    partition_client_close(&c->client);
    return c->status;
}

int tool_s3_undo(const struct tool_options *o, int argc, char **argv)
{
    struct time_range range;
    const char *why = time_range_parse(o->since, "", &range);

    if (why != NULL)
        return tool_usage("undo", why);
    return run(&(struct command){.tool = "undo", .o = o, .since_s = range.since_s}, argc, argv, undo_target);
}

int tool_s3_purge(const struct tool_options *o, int argc, char **argv)
{
    struct command c = {.tool = "purge", .o = o, .copied = json_object()};
    int status = run(&c, argc, argv, purge_target);
    const char *body;
    json_t *key;

    json_object_foreach(c.copied, body, key)
        WIPE_LEAVE(&c.wipe, "s3://%.*s/%s shared its content with a copy or a restored version, which keeps it on the disks: "
                            "purge that too, because a repetition no longer knows of it",
                   (int)strcspn(body, "/"), body, json_string_value(key));
    json_decref(c.copied);
    return wipe_finish(&c.wipe, status);
}
