/* Keeps one pin in each journal for the newest point, and further ones while a run lasts. */
#include "cli/backup/pin_set.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/backup/partition_choice.h"
#include "cli/backup/pin_check.h"
#include "cli/backup/point_holds.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"
#include "net/text/reporter.h"

/* A check may read all metadata of a journal.  After its first run, a mirror therefore checks for about CHECK_MS at a time, and
 * then pauses for a multiple of the time that this took. */
#define CHECK_MS      2000u
#define CHECK_PAUSE   100u
#define RECHECK_PAUSE 10u
#define REUSE_S       3600u /* a single run replaces an older pin, which would expire before the next run */

struct pinned_journal {
    struct journal_root root; /* as it would be saved; valid if is_pinned */
    bool is_pinned, is_gone;
    bool has_previous_pin; /* as far as is known */
    bool is_new_chosen, is_checked;
    bool keeps_previous;     /* by its check in this run, the new state lacks data that the previous one has */
    bool needs_previous_pin; /* it advances although an outage has damaged it further */
    struct journal_holds holds;
    uint64_t version;
};

struct cached_list {
    struct fid fid;
    struct dead_runs runs;
    bool is_used; /* in this run */
};

static void complain(struct pin_set *s, const struct pin_job *j, const char *why)
{
    console_error(s->console, "%s is not up to date: %s", journal_label(j->reg.name, j->reg.id).text, why);
}

/* ---- dead lists ---- */

static int find_list(struct pin_set *s, const struct journal_root *root, const struct fid *fid, struct cached_list **out)
{
    struct cached_list list = {.fid = *fid};
    struct bytes needle;

    for (uint32_t i = 0; i < s->list_count; i++) {
        if (fid_equal(&s->lists[i].fid, fid)) {
            *out = &s->lists[i];
            return 0;
        }
    }
    if (!ARRAY_RESERVE(s->lists, s->list_cap, s->list_count + 1))
        return DFS_ENOMEM;
    int rc = needle_fetch(&s->admin, fid, &needle);
    if (rc == 0)
        rc = dead_list_decode(root, needle, &list.runs);
    needle_bytes_free(&needle);
    if (rc != 0)
        return rc;
    s->lists[s->list_count] = list;
    *out = &s->lists[s->list_count];
    s->list_count++;
    return 0;
}

static int load_lists(struct pin_set *s, struct journal_root *root)
{
    int rc = 0;

    for (; root->lists.count > 0 && rc == 0; root->lists.count--) {
        struct cached_list *list;

        rc = find_list(s, root, &root->lists.v[root->lists.count - 1].fid, &list);
        if (rc != 0)
            return rc;
        list->is_used = true;
        for (uint32_t i = 0; i < list->runs.count && rc == 0; i++)
            rc = dead_runs_add(&root->dead, &list->runs.v[i]);
    }
    return rc;
}

static void drop_unused_lists(struct pin_set *s)
{
    uint32_t kept = 0;

    for (struct cached_list *list = s->lists; list < s->lists + s->list_count; list++) {
        if (list->is_used)
            s->lists[kept++] = (struct cached_list){.fid = list->fid, .runs = list->runs};
        else
            free(list->runs.v);
    }
    s->list_count = kept;
}

/* ---- before the volumes are copied ---- */

static void note_pins(struct pinned_journal *p, const struct pin_job *j)
{
    p->is_gone = j->rc == DFS_ENOTFOUND;
    if (j->rc != 0)
        return;
    p->version = j->read.reg.version;
    p->has_previous_pin = journal_pins_find(&j->read.root.pins, j->kept) != NULL;
}

static void take_root(struct pin_set *s, uint32_t index, uint32_t *partition_runs)
{
    struct pinned_journal *p = &s->journals[index];
    struct pin_job *j = &s->jobs[index];
    const char *why = j->error;

    if (j->rc == 0 && load_lists(s, &j->read.root) != 0) { /* the holder has probably replaced a list */
        j->rc = backup_pin_read_root(&s->admin, j->reg.id, &j->read);
        why = s->admin.error;
    }
    note_pins(p, j);
    if (j->rc == 0) {
        j->rc = backup_pin_trim_root(&s->admin, &j->read.root, j->wanted, partition_runs);
        why = s->admin.error;
    }
    if (j->rc != 0 && !p->is_gone)
        complain(s, j, why);
    p->is_pinned = j->rc == 0;
    p->root = j->read.root;
    if (!p->root.is_removed)
        p->root.limit = j->reg.limit;
    j->read.root = (struct journal_root){0};
}

static void prepare_job(struct pin_set *s, uint32_t index, const struct journal_register *reg, uint32_t run)
{
    const struct journal_root *previous = saved_journals_find(&s->previous, reg->id);
    struct pin_job *j = &s->jobs[index];
    uint64_t now_s = clock_wall_s(), age_s = 0;

    j->reg = *reg;
    if (previous != NULL)
        j->saved = previous->pins;
    for (uint32_t i = 0; previous != NULL && i < previous->pins.count; i++) {
        if (!backup_pin_belongs_to(&previous->pins.v[i], s->id))
            continue;
        memcpy(j->kept, previous->pins.v[i].name, sizeof j->kept);
        age_s = now_s - min_u64(now_s, previous->pins.v[i].created_s);
        j->may_reuse = journal_pin_has_suffix(&previous->pins.v[i], PIN_SUFFIX_MIRROR) == s->is_mirror &&
                       !journal_pin_has_suffix(&previous->pins.v[i], PIN_SUFFIX_POINTS) && (s->is_mirror || age_s < REUSE_S);
    }
    const char *suffix = age_s > NIGHTLY_PIN_S ? PIN_SUFFIX_WEEKLY : "";

    snprintf(j->wanted, sizeof j->wanted, BACKUP_PIN_PREFIX "%s:%08" PRIx32 "%s", s->id, run,
             s->is_mirror ? PIN_SUFFIX_MIRROR : suffix);
    if (!s->is_mirror)
        snprintf(j->running, sizeof j->running, BACKUP_PIN_PREFIX "%s:%08" PRIx32 PIN_SUFFIX_RUNNING, s->id, run);
    s->journals[index].has_previous_pin = reg->usage.pins > 0;
}

/* The first partition of a service lists its buckets or file systems.  Pinned last, it knows all those of the others. */
static bool is_pinned_last(const struct journal_register *reg)
{
    return strcmp(reg->name, S3_FIRST_PARTITION) == 0 || strcmp(reg->name, "fs/0") == 0;
}

static void pin_wave(struct pin_set *s, bool is_last)
{
    for (uint32_t i = 0; i < s->count; i++)
        if (is_pinned_last(&s->jobs[i].reg) == is_last)
            s->jobs[i].task = PIN_TASK_PIN;
    pin_jobs_run(&s->admin, s->id, s->jobs, s->count);
}

/* The root of a journal that is offline is known only from the previous run. */
static bool replications_differ(const struct pin_set *s)
{
    const struct journal_root *first = NULL;

    for (uint32_t i = 0; i < s->count; i++) {
        const struct pinned_journal *p = &s->journals[i];
        const struct journal_root *root = p->is_pinned ? &p->root : saved_journals_find(&s->previous, s->jobs[i].reg.id);

        if (first == NULL)
            first = root;
        else if (root != NULL && strcmp(root->replication, first->replication) != 0)
            return true;
    }
    return false;
}

static int pin_all(struct pin_set *s)
{
    struct journal_register *regs;
    uint32_t count, run, partition_runs = 0;

    if (journal_admin_list(&s->admin, &regs, &count) != 0)
        return console_error(s->console, "cannot list the journals: %s", s->admin.error);
    s->jobs = calloc(count + 1, sizeof *s->jobs);
    s->journals = calloc(count + 1, sizeof *s->journals);
    if (s->jobs == NULL || s->journals == NULL) {
        free(regs);
        return console_error(s->console, "out of memory");
    }
    s->count = count;
    rand_bytes(&run, sizeof run);
    for (uint32_t i = 0; i < s->count; i++)
        prepare_job(s, i, &regs[i], run);
    free(regs);
    pin_wave(s, false);
    pin_wave(s, true);
    for (uint32_t i = 0; i < count; i++)
        take_root(s, i, &partition_runs);
    drop_unused_lists(s);
    s->have_separate_volumes = replications_differ(s);
    return 0;
}

int pin_set_begin(struct pin_set *s, struct saved_journals *previous, bool masters_have_journals)
{
    CHECK(!s->is_open && s->count == 0);
    s->previous = *previous;
    *previous = (struct saved_journals){0};
    backup_pins_mark_earlier(&s->previous);
    s->collections = (struct journal_collections){0};
    s->counts = (struct journal_counts){0};
    if (s->previous.count == 0 && !masters_have_journals)
        return 0;
    int rc = journal_admin_open(&s->admin, "backup", s->masters, s->timeout_ms);
    s->is_open = rc == 0;
    if (rc == 0)
        rc = journal_collections_get(&s->admin, &s->collections);
    if (rc != 0 && rc != DFS_EUNSUPPORTED)
        return console_error(s->console, "cannot list the journals: %s", s->admin.error);
    if (s->collections.log[0] == '\0' && s->previous.count > 0)
        return console_error(s->console, "the masters know none of the journals in this backup: see `dfs journal rebuild`");
    if (s->collections.log[0] == '\0')
        return 0;
    return pin_all(s);
}

enum journal_need pin_set_needs(const struct pin_set *s, const char *collection)
{
    if (s->count == 0)
        return NEED_NOTHING;
    if (strcmp(collection, s->collections.log) == 0 || strcmp(collection, s->collections.data) == 0)
        return s->have_separate_volumes ? NEED_CONTENT : NEED_METADATA;
    for (const struct pin_job *j = s->jobs; j < s->jobs + s->count; j++)
        if (journal_kind_is_map(j->reg.kind) &&
            collection_has_base(collection, JOURNAL_CONTENT_COLLECTION(s->collections, j->reg.kind)))
            return NEED_CONTENT;
    return collection_has_base(collection, s->collections.data) ? NEED_CONTENT : NEED_NOTHING;
}

/* ---- after the volumes are copied ---- */

static int order_by_id(const void *a, const void *b)
{
    uint64_t x = ((const struct journal_register *)a)->id, y = ((const struct journal_register *)b)->id;

    return (x > y) - (x < y);
}

/* A holder, `dfs journal unpin` or a rebuild may have dropped a pin during the run.  That would have changed the version. */
static int verify_pins(struct pin_set *s)
{
    struct journal_register *regs;
    uint32_t count;

    if (journal_admin_list(&s->admin, &regs, &count) != 0)
        return console_error(s->console, "cannot list the journals: %s", s->admin.error);
    for (uint32_t i = 0; i < s->count; i++) {
        const struct journal_register *reg = bsearch(&s->jobs[i].reg, regs, count, sizeof *regs, order_by_id);

        root_read_release(&s->jobs[i].read);
        s->jobs[i].read.reg.id = 0;
        s->jobs[i].rc = 0;
        if (!s->journals[i].is_gone && (reg == NULL || reg->version != s->journals[i].version))
            s->jobs[i].task = PIN_TASK_READ;
    }
    free(regs);
    pin_jobs_run(&s->admin, s->id, s->jobs, s->count);
    for (uint32_t i = 0; i < s->count; i++) {
        struct pinned_journal *p = &s->journals[i];
        const struct pin_job *j = &s->jobs[i];

        if (j->rc == 0 && j->read.reg.id == 0) /* it was not read */
            continue;
        note_pins(p, j);
        if (!p->is_pinned || p->is_gone)
            continue;
        if (j->rc == 0 && (p->root.is_removed || journal_pins_find(&j->read.root.pins, j->wanted) != NULL))
            continue;
        complain(s, j, j->rc != 0 ? j->error : "its pin was dropped during the run");
        p->is_pinned = false;
    }
    return 0;
}

static void report_loss(struct pin_set *s, uint32_t index, const char *why)
{
    const struct journal_register *reg = &s->jobs[index].reg;
    bool is_unusable = journal_holds_lost(&s->journals[index].holds) == LOST_STATE;

    console_error(s->console, "%s %s: %s; see `dfs %s check`", journal_label(reg->name, reg->id).text,
                  is_unusable ? "is not up to date" : "has lost data", why,
                  journal_kind_is_map(reg->kind) && !is_unusable ? journal_service(reg->kind) : "journal");
}

static bool can_check(const struct pinned_journal *p)
{
    return p->is_pinned && !p->is_gone && !p->root.is_removed && !p->is_checked;
}

/* The first partition of S3 lists the buckets of the others. */
static bool lists_other_partitions(const struct pin_set *s, const struct journal_register *reg)
{
    for (const struct pin_job *j = s->jobs; j < s->jobs + s->count; j++)
        if (is_pinned_last(reg) && j->reg.kind == reg->kind && j->reg.id != reg->id)
            return true;
    return false;
}

static bool has_damage(const struct pin_set *s)
{
    for (const struct pinned_journal *p = s->journals; p < s->journals + s->count; p++)
        if (journal_holds_lost(&p->holds) != 0)
            return true;
    return false;
}

/* The needles that it lacks are probably in a volume that is only offline.  A single run has no later one to wait for, so a
 * partition may advance for the sake of its other tenants. */
static bool advances_despite_outage(struct pin_set *s, uint32_t index, const struct pin_terms *terms, uint32_t lost)
{
    const struct pinned_journal *p = &s->journals[index];
    const struct pin_job *j = &s->jobs[index];

    if (s->is_mirror || !journal_kind_is_map(p->root.kind) || lost == LOST_STATE) {
        complain(s, j, s->admin.error);
        return false;
    }
    return partition_advances(&(struct partition_choice){.admin = &s->admin,
                                                         .console = s->console,
                                                         .lookup = terms->lookup,
                                                         .previous = saved_journals_find(&s->previous, j->reg.id),
                                                         .next = &p->root,
                                                         .pin = j->wanted,
                                                         .must_advance = lists_other_partitions(s, &j->reg)});
}

static void check_journal(struct pin_set *s, uint32_t index, const struct pin_terms *terms)
{
    struct pinned_journal *p = &s->journals[index];

    if (!can_check(p))
        return;
    uint32_t lost = pin_check(&s->admin, &p->root, s->jobs[index].wanted, terms->lookup, &s->cache.journals[index]);
    uint32_t lost_before = journal_holds_lost(&p->holds);
    bool is_outage = terms->awaits_volumes && lost > (s->is_mirror ? lost_before : 0);

    p->is_checked = true;
    p->keeps_previous = is_outage && !advances_despite_outage(s, index, terms, lost);
    if (p->keeps_previous)
        return;
    p->needs_previous_pin = is_outage && lost != lost_before;
    journal_holds_add(&p->holds, (struct point_hold){.journal_id = p->root.id, .point = terms->next_point, .lost = lost});
    if (lost != 0 && !is_outage)
        report_loss(s, index, s->admin.error);
}

static uint64_t end_of_pause(uint64_t began_ms, unsigned factor)
{
    return began_ms + (clock_mono_ms() - began_ms) * factor;
}

static void recheck_damaged(struct pin_set *s, const struct pin_terms *terms)
{
    uint64_t began_ms = clock_mono_ms();

    for (uint32_t i = 0; i < s->count; i++)
        if (journal_holds_lost(&s->journals[i].holds) != 0)
            check_journal(s, i, terms);
    s->next_recheck_ms = end_of_pause(began_ms, RECHECK_PAUSE);
}

static void check_in_turn(struct pin_set *s, const struct pin_terms *terms, uint64_t limit_ms)
{
    uint64_t began_ms = clock_mono_ms();

    for (uint32_t i = 0; i < s->count && clock_mono_ms() - began_ms < limit_ms; i++) {
        s->next_checked = (s->next_checked + 1) % s->count;
        check_journal(s, s->next_checked, terms);
    }
    s->next_check_ms = end_of_pause(began_ms, CHECK_PAUSE);
}

/* Whether a journal is damaged, or cannot be checked. */
static bool has_trouble(const struct pin_set *s)
{
    for (const struct pinned_journal *p = s->journals; p < s->journals + s->count; p++)
        if (!p->is_gone && (!p->is_pinned || p->keeps_previous || journal_holds_lost(&p->holds) != 0))
            return true;
    return false;
}

static uint64_t id_of_job(const void *jobs, size_t index)
{
    return ((const struct pin_job *)jobs)[index].reg.id;
}

/* Reduces the cache to what is true of the new states and the present volumes.  After a loss, all journals are checked in full. */
static int advance_cache(struct pin_set *s, const struct pin_terms *terms)
{
    if (!s->has_cache && !s->verifies)
        check_file_read(&s->check_file, &s->cache);
    s->has_cache = true;
    if (check_cache_align(&s->cache, s->count, id_of_job, s->jobs) != 0)
        return console_error(s->console, "out of memory");
    for (uint32_t i = 0; i < s->count; i++) {
        const struct pinned_journal *p = &s->journals[i];

        if (!can_check(p) || !p->has_previous_pin)
            checked_journal_clear(&s->cache.journals[i]);
        checked_journal_advance(&s->cache.journals[i], s->jobs[i].kept, &p->root, s->jobs[i].wanted);
    }
    if (!check_cache_holds(&s->cache, terms->lookup)) {
        check_cache_clear(&s->cache);
        s->next_check_ms = 0;
    }
    return 0;
}

/* A rollback to a snapshot revives needles, which no new blob need name if the disk has advanced without a check. */
static bool may_revive_unchecked(const struct pin_set *s, uint32_t index)
{
    const struct pinned_journal *p = &s->journals[index];
    bool has_advanced = strcmp(s->jobs[index].wanted, s->jobs[index].kept) != 0;

    return has_advanced && !p->is_checked && !journal_kind_is_map(p->root.kind) && p->root.pins.count > 1;
}

/* Nothing is kept while a journal is damaged.  The file goes at once, because the run may still fail or be killed. */
static void settle_cache(struct pin_set *s, const struct pin_terms *terms)
{
    for (uint32_t i = 0; i < s->count; i++)
        if (may_revive_unchecked(s, i))
            checked_journal_clear(&s->cache.journals[i]);
    if (has_damage(s)) {
        check_cache_clear(&s->cache);
        check_file_write(&s->check_file, &s->cache);
    }
    check_cache_mark(&s->cache, terms->lookup);
}

/* A volume that is gone leaves the points only after all journals have been found whole without it. */
static void check_journals(struct pin_set *s, const struct pin_terms *terms)
{
    for (uint32_t i = 0; i < s->count; i++)
        if (s->journals[i].holds.count == 0) /* no earlier point has it */
            check_journal(s, i, terms);
    if (clock_mono_ms() >= s->next_recheck_ms)
        recheck_damaged(s, terms);
    if (s->next_check_ms == 0 || terms->awaits_volumes || (terms->has_gone_volume && !has_trouble(s)))
        check_in_turn(s, terms, UINT64_MAX);
    else if (clock_mono_ms() >= s->next_check_ms)
        check_in_turn(s, terms, CHECK_MS);
    for (uint32_t i = 0; i < s->count; i++)
        if (can_check(&s->journals[i]) && journal_holds_lost(&s->journals[i].holds) != 0)
            report_loss(s, i, "an earlier run has found it damaged");
}

static void inherit_holds(struct pin_set *s, const struct pin_terms *terms)
{
    for (uint32_t i = 0; i < s->count; i++) {
        const struct journal_register *reg = &s->jobs[i].reg;

        if (reg->name[0] != '\0' && !s->journals[i].is_gone && saved_journals_find(&s->previous, reg->id) != NULL)
            s->journals[i].holds = journal_holds_inherit(&terms->previous_holds, terms->previous_point, reg->id);
    }
}

/* A restore takes a damaged tenant from a held point, but its content from the newest one.  So the cluster must not delete that
 * content while the partition is damaged. */
static int keep_held_pins(struct pin_set *s, struct pinned_journal *p, const struct journal_root *previous)
{
    struct root_read present = {.id = p->root.id};

    if (previous == NULL || p->root.is_removed || journal_holds_lost(&p->holds) == 0 ||
        (!p->needs_previous_pin && !backup_pins_have_earlier(previous)))
        return 0;
    int rc = journal_admin_read(&s->admin, &present);

    if (rc == 0 && backup_pins_inherit(&p->root, previous, p->needs_previous_pin, &present.root.pins) != 0)
        rc = journal_admin_fail(&s->admin, DFS_ENOMEM, "out of memory");
    root_read_release(&present);
    if (rc != 0)
        return console_error(s->console, "cannot read %s, so there is no new point: %s",
                             journal_label(p->root.name, p->root.id).text, s->admin.error);
    return 0;
}

/* Returns 0 if a point may follow. */
static int choose_state(struct pin_set *s, uint32_t index, const struct pin_terms *terms, struct point_holds *holds)
{
    struct pinned_journal *p = &s->journals[index];
    struct journal_root *previous = saved_journals_find(&s->previous, s->jobs[index].reg.id);
    bool is_previous_whole = previous == NULL || previous->is_removed || p->has_previous_pin;
    bool waits = terms->holds_back || p->keeps_previous;
    bool prefers_previous = waits || (previous != NULL && journal_holds_lost(&p->holds) == LOST_STATE);

    if (p->is_gone)
        return 0;
    p->is_new_chosen = p->is_pinned && (!prefers_previous || !is_previous_whole);
    if (!is_previous_whole && (!p->is_pinned || waits) && !terms->is_overdue)
        return console_error(s->console, "%s has lost the pin of the newest recovery point, so there is no new point",
                             journal_label(s->jobs[index].reg.name, s->jobs[index].reg.id).text);
    struct journal_root *chosen = p->is_new_chosen ? &p->root : previous;
    if (chosen == NULL)
        return 0;
    if (p->is_new_chosen && keep_held_pins(s, p, previous) != 0)
        return 1;
    if (!p->is_new_chosen && p->is_pinned && p->has_previous_pin && !terms->holds_back)
        partition_compare_access(&s->admin, previous, s->jobs[index].wanted);
    if (!chosen->is_removed)
        journal_counts_add(&s->counts, chosen->kind);
    int rc = saved_journals_add(&s->next, chosen);
    if (rc == 0)
        rc = journal_holds_save(&p->holds, holds);
    if (rc != 0)
        return console_error(s->console, "out of memory");
    return 0;
}

int pin_set_save(struct pin_set *s, const struct pin_terms *terms, struct pin_result *out)
{
    *out = (struct pin_result){0};
    if (s->collections.log[0] == '\0')
        return 0;
    if (verify_pins(s) != 0)
        return 1;
    if (s->had_error && !terms->has_error) /* the checks may only have timed out, which also makes their pause long */
        s->next_recheck_ms = 0;
    s->had_error = terms->has_error;
    inherit_holds(s, terms);
    if (!terms->holds_back) {
        if (advance_cache(s, terms) != 0)
            return 1;
        check_journals(s, terms);
        settle_cache(s, terms);
    }
    out->may_need_gone_volumes = terms->holds_back || has_trouble(s);
    for (uint32_t i = 0; i < s->count; i++) {
        out->may_need_gone_volumes |= can_check(&s->journals[i]);
        if (choose_state(s, i, terms, &out->holds) != 0)
            return 1;
    }
    if (terms->awaits_volumes) /* the first run after the wait must find what is lost */
        s->next_check_ms = 0;
    if (terms->holds_back)
        console_error(s->console, "virtual disks, S3 buckets and file systems keep their state of the last recovery point");
    if (backup_report_orphans(&s->next) != 0)
        console_error(s->console, "a clone cannot be restored");
    memcpy(s->next.collection, s->collections.log, sizeof s->next.collection);
    int rc = saved_journals_encode(&s->next, &out->journals);
    if (rc != 0)
        return console_error(s->console, "cannot save the journals: %s", dfs_err_text(rc));
    return 0;
}

void pin_set_describe(const struct pin_set *s)
{
    if (journal_counts_sum(s->counts) > 0)
        printf("The backup has %s. The cluster pins their data for the next run, under the backup id %s.\n",
               journal_phrase(s->counts).text, s->id);
}

/* The pin of the state that the newest point has stays, and the other one goes. */
static void plan_unpin(struct pin_set *s, uint32_t index, bool has_new_point)
{
    const struct pinned_journal *p = &s->journals[index];
    struct pin_job *j = &s->jobs[index];
    bool is_reused = strcmp(j->wanted, j->kept) == 0;
    bool has_other_pin = j->reg.name[0] != '\0' && !is_reused; /* a removed journal has got no new pin */

    if (has_new_point && p->is_new_chosen) {
        const struct journal_root *saved = saved_journals_find(&s->next, j->reg.id);
        const struct journal_root *previous = saved_journals_find(&s->previous, j->reg.id);

        CHECK(saved != NULL);
        j->saved = saved->pins;
        has_other_pin = (p->has_previous_pin && !is_reused) || (previous != NULL && backup_pins_have_earlier(previous));
        memcpy(j->kept, j->wanted, sizeof j->kept);
    }
    if ((has_other_pin || j->has_asked_for_copy) && !p->is_gone)
        j->task = PIN_TASK_UNPIN;
    j->rc = 0;
}

/* Only a point stores the result of a check, so the next run must find a new loss again. */
static void note_missing_point(struct pin_set *s)
{
    s->had_error = true;
    for (uint32_t i = 0; i < s->count; i++)
        if (s->journals[i].is_checked && journal_holds_lost(&s->journals[i].holds) != 0)
            s->next_check_ms = 0;
}

void pin_set_end(struct pin_set *s, bool has_new_point)
{
    if (!has_new_point)
        note_missing_point(s);
    else if (s->has_cache)
        check_file_write(&s->check_file, &s->cache);
    for (uint32_t i = 0; i < s->count; i++)
        plan_unpin(s, i, has_new_point);
    pin_jobs_run(&s->admin, s->id, s->jobs, s->count);
    for (uint32_t i = 0; i < s->count; i++) {
        struct pin_job *j = &s->jobs[i];

        if (j->rc != 0 && j->rc != DFS_ENOTFOUND)
            console_error(s->console, "cannot drop a pin of %s: %s", journal_label(j->reg.name, j->reg.id).text, j->error);
        root_read_release(&j->read);
        journal_root_release(&s->journals[i].root);
    }
    free(s->jobs);
    free(s->journals);
    s->jobs = NULL;
    s->journals = NULL;
    s->count = 0;
    saved_journals_release(&s->previous);
    saved_journals_release(&s->next);
    if (s->is_open)
        journal_admin_close(&s->admin);
    s->is_open = false;
}

void pin_set_release(struct pin_set *s)
{
    for (uint32_t i = 0; i < s->list_count; i++)
        free(s->lists[i].runs.v);
    free(s->lists);
    check_cache_release(&s->cache);
}
