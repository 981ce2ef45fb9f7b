/* Nothing is reserved.  What a clone still needs is the difference between its pinned source and its subvolume, so
 * every process finds the same claims, in the order of the subvolumes' ids. */
#include "cli/restore/clone_room.h"

#include <stdlib.h>

#include "gateway/fs/base/fs_collection.h"
#include "gateway/fs/store/rows.h"
#include "gateway/tools/fs/unfinished_clone.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"

#define ROOM_LAG_MS     10000u                /* after which the figure of the room has a write */
#define ROOM_LAG_BYTES  (UINT64_C(16) << 30)  /* that may be written in that time */
#define IN_FLIGHT_BYTES (UINT64_C(128) << 20) /* that the workers may have stored, and not committed */
#define CANCEL_POLL_MS  250u
#define SMALL_DIVISOR   100u  /* a clone within this part of the room is like the write of any client */
#define FIRST_ROOM_MS   3000u /* within which a holder learns the room of a collection that is new to it */

#define RECLAIM_POLL_MS      1000u
/* A clone waits so long for a vacuum, and a further millisecond for so many of its bytes. */
#define RECLAIM_MS           60000u
#define RECLAIM_BYTES_PER_MS 8192u

struct clone_need {
    uint64_t bytes, files; /* of the file system's quotas */
    uint64_t room_bytes;   /* of the collection, with the metadata */
};

struct room_survey {
    struct fs_admin *admin;
    const Fs__Entry *entry;
    const Fs__Counters *source;
    const Fs__Subvolume *target; /* or NULL */
    const char *collection;      /* that it names */

    const Fs__FileSystem *system;
    const Fs__Usage *usage;
    struct fs_pin_list pins;
    struct clone_need need;                  /* of this clone and the earlier ones */
    char earlier[FS_SUBVOLUME_NAME_MAX + 1]; /* one of those, or "" */
};

static uint64_t excess(uint64_t amount, uint64_t base)
{
    return amount - min_u64(amount, base);
}

static void add_need(struct clone_need *need, const Fs__Counters *source, const Fs__Subvolume *target, bool takes_room)
{
    static const Fs__Counters nothing = FS__COUNTERS__INIT;
    const Fs__Counters *copied = target != NULL ? target->counters : &nothing;
    uint64_t bytes = excess(source->bytes, copied->bytes);

    need->bytes += bytes;
    need->files += excess(source->files, copied->files);
    if (takes_room)
        need->room_bytes += bytes + excess((uint64_t)source->metadata_bytes, (uint64_t)copied->metadata_bytes);
}

static struct room_survey survey_for(struct fs_admin *a, const Fs__Entry *entry, const Fs__Counters *source,
                                     const Fs__Subvolume *target)
{
    return (struct room_survey){
        .admin = a, .entry = entry, .source = source, .target = target, .collection = fs_named_collection(target->placement)};
}

static int get_usage(struct room_survey *survey)
{
    Fs__GetFileSystem *get = FS_MESSAGE(GetFileSystem, get_file_system, .collection = (char *)survey->collection);
    struct fs_admin *a = survey->admin;

    for (uint32_t waited_ms = 0;; waited_ms += CANCEL_POLL_MS) {
        Fs__Result *result;
        int rc = fs_admin_call(a, survey->entry, FS_CALL(GET_FILE_SYSTEM, get_file_system, get), &result);

        if (rc != 0)
            return rc;
        if (result->usage == NULL)
            return fs_admin_fail(a, DFS_EPROTO, "cannot decode the gateway's response");
        survey->system = result->file_system;
        survey->usage = result->usage;
        if (result->usage->collection[0] == '\0' || result->usage->room_bytes != UINT64_MAX || waited_ms >= FIRST_ROOM_MS)
            return 0;
        sync_wait_for(a->client.admin.sync, &(struct sync_wait){0}, CANCEL_POLL_MS);
    }
}

static uint64_t spare_bytes(const Fs__Usage *usage)
{
    return max_u64(excess(usage->room_bytes, usage->kept_bytes), usage->room_bytes / SMALL_DIVISOR);
}

/* The same, once the garbage has been released. */
static uint64_t attainable_bytes(const Fs__Usage *usage)
{
    uint64_t kept_bytes = excess(usage->kept_bytes, usage->garbage_bytes);

    return max_u64(excess(usage->room_bytes, kept_bytes), spare_bytes(usage));
}

/* ---- earlier clones ---- */

static bool is_pin_of(const struct fs_pin *pin, const Fs__Subvolume *s)
{
    return pin->kind == FS_PIN_CLONE && strcmp(pin->name, clone_pin_of(s->name, s->origin).name) == 0;
}

static int add_if_earlier(void *arg, const Fs__Subvolume *s)
{
    struct room_survey *survey = arg;
    bool is_earlier = survey->target == NULL || s->id < survey->target->id;

    if (!is_earlier || s->state != FS__STATE__ACTIVE || s->origin <= FS__ORIGIN__ORIGIN_EMPTY)
        return 0;
    for (uint32_t i = 0; i < survey->pins.count; i++) {
        Fs__Subvolume *source;

        if (!is_pin_of(&survey->pins.v[i], s))
            continue;
        int rc = fs_pin_get_subvolume(survey->admin, &survey->pins.v[i], "", &source);

        if (rc != 0)
            return rc == ENOENT ? 0 : rc;
        bool is_rival = strcmp(fs_current_collection(survey->system, s), survey->usage->collection) == 0;

        add_need(&survey->need, source->counters, s, is_rival);
        snprintf(survey->earlier, sizeof survey->earlier, "%s", s->name);
    }
    return 0;
}

static bool has_other_clones(const struct room_survey *survey)
{
    for (uint32_t i = 0; i < survey->pins.count; i++) {
        const struct fs_pin *pin = &survey->pins.v[i];

        if (pin->kind == FS_PIN_CLONE && (survey->target == NULL || !is_pin_of(pin, survey->target)))
            return true;
    }
    return false;
}

static int add_earlier_clones(struct room_survey *survey)
{
    int rc = fs_pins_list(survey->admin, survey->entry, &survey->pins);

    if (rc == 0 && has_other_clones(survey))
        rc = fs_admin_each_subvolume(survey->admin, survey->entry, "", add_if_earlier, survey);
    free(survey->pins.v);
    survey->pins = (struct fs_pin_list){0};
    return rc;
}

/* ---- the verdict ---- */

static uint64_t needed_room(const struct room_survey *survey)
{
    return survey->need.room_bytes;
}

static const char *place_of(const Fs__Usage *usage)
{
    return usage->collection[0] != '\0' ? usage->collection : "the cluster";
}

static int reject(const struct room_survey *survey, struct phrase needed, const char *limit, struct phrase left)
{
    if (survey->earlier[0] == '\0')
        return fs_admin_fail(survey->admin, ENOSPC, "the clone needs %s, but %s only %s", needed.text, limit, left.text);
    return fs_admin_fail(survey->admin, ENOSPC, "the clone and unfinished ones such as '%s/%s' need %s, but %s only %s",
                         survey->entry->name, survey->earlier, needed.text, limit, left.text);
}

static int require_room(const struct room_survey *survey, uint64_t room_bytes)
{
    char room[JOURNAL_NAME_MAX + 64];

    if (needed_room(survey) <= room_bytes)
        return 0;
    snprintf(room, sizeof room, "beside the space for clients and their trash, %s has", place_of(survey->usage));
    return reject(survey, phrase_bytes(needed_room(survey)), room, phrase_bytes(room_bytes));
}

static int require_quotas(const struct room_survey *survey)
{
    static const char quota[] = "the file system's quota leaves";
    const Fs__Usage *usage = survey->usage;
    uint64_t left_bytes = excess(usage->quota_bytes, usage->bytes);
    uint64_t left_files = excess(usage->quota_files, usage->files);

    if (usage->quota_bytes != 0 && survey->need.bytes > left_bytes)
        return reject(survey, phrase_bytes(survey->need.bytes), quota, phrase_bytes(left_bytes));
    if (usage->quota_files != 0 && survey->need.files > left_files)
        return reject(survey, phrase_files(survey->need.files), quota, phrase_files(left_files));
    return 0;
}

/* The usage is read first, so that what another clone copies meanwhile does not count twice. */
static int take_survey(struct room_survey *survey)
{
    survey->need = (struct clone_need){.files = survey->target == NULL}; /* its root */
    survey->earlier[0] = '\0';
    add_need(&survey->need, survey->source, survey->target, true);
    int rc = get_usage(survey);

    if (rc == 0)
        rc = add_earlier_clones(survey);
    if (rc == 0)
        rc = require_quotas(survey);
    return rc;
}

static int require_attainable_room(struct room_survey *survey)
{
    int rc = take_survey(survey);

    return rc != 0 ? rc : require_room(survey, attainable_bytes(survey->usage));
}

int clone_room_check(struct fs_admin *a, const Fs__Entry *entry, const Fs__Counters *source, const char *collection)
{
    struct room_survey survey = {.admin = a, .entry = entry, .source = source, .collection = collection};

    return require_attainable_room(&survey);
}

/* ---- waiting for room ---- */

static int pause_for(struct fs_admin *a, uint32_t ms, const _Atomic bool *is_cancelled)
{
    for (uint32_t waited_ms = 0; waited_ms < ms && !*is_cancelled; waited_ms += CANCEL_POLL_MS)
        sync_wait_for(a->client.admin.sync, &(struct sync_wait){0}, CANCEL_POLL_MS);
    return *is_cancelled ? fs_admin_fail(a, DFS_ECANCELLED, "the copy was cancelled") : 0;
}

/* Has garbage released until the clone fits without it.  A running vacuum takes room for its copy, so the verdict waits. */
static int reclaim_room(struct room_survey *survey, const _Atomic bool *is_cancelled)
{
    int rc = require_attainable_room(survey);
    uint64_t end_ms = clock_mono_ms() + RECLAIM_MS + needed_room(survey) / RECLAIM_BYTES_PER_MS;

    while (rc == 0 && survey->usage->garbage_bytes > 0 && clock_mono_ms() < end_ms) {
        uint64_t lacking_bytes = excess(needed_room(survey), spare_bytes(survey->usage));
        struct register_call call = {.op = REGISTER_RECLAIM, .wanted_bytes = lacking_bytes};

        snprintf(call.collection, sizeof call.collection, "%s", survey->usage->collection);
        if (lacking_bytes == 0 || journal_admin_call(&survey->admin->client.admin, &call) != 0)
            break;
        rc = pause_for(survey->admin, RECLAIM_POLL_MS, is_cancelled);
        if (rc == 0)
            rc = take_survey(survey);
    }
    return rc != 0 ? rc : require_room(survey, spare_bytes(survey->usage));
}

/* Whether recent writes to this file system, such as those of the source, could change the verdict. */
static bool is_narrow(const struct room_survey *survey)
{
    return spare_bytes(survey->usage) - needed_room(survey) < min_u64(survey->usage->bytes, ROOM_LAG_BYTES);
}

int clone_room_await(struct fs_admin *a, const Fs__Entry *entry, const Fs__Counters *source, const Fs__Subvolume *target,
                     const _Atomic bool *is_cancelled)
{
    struct room_survey survey = survey_for(a, entry, source, target);
    uint64_t earlier_need = UINT64_MAX;
    int rc = reclaim_room(&survey, is_cancelled);

    while (rc == 0 && is_narrow(&survey) && needed_room(&survey) < earlier_need) { /* it falls while others copy */
        earlier_need = needed_room(&survey);
        rc = pause_for(a, ROOM_LAG_MS, is_cancelled);
        if (rc == 0)
            rc = reclaim_room(&survey, is_cancelled);
    }
    return rc;
}

int clone_room_confirm(struct fs_admin *a, const Fs__Entry *entry, const Fs__Counters *source, const Fs__Subvolume *target,
                       const _Atomic bool *is_cancelled)
{
    struct room_survey survey = survey_for(a, entry, source, target);
    struct clone_need need = {0};
    int rc = get_usage(&survey);

    add_need(&need, source, target, true);
    if (rc != 0)
        return rc;
    const Fs__Usage *usage = survey.usage;
    uint64_t tolerance_bytes = usage->room_bytes > usage->kept_bytes ? IN_FLIGHT_BYTES : 0;

    if (excess(need.bytes, tolerance_bytes) <= spare_bytes(usage))
        return 0;
    if (need.bytes <= attainable_bytes(usage))
        return clone_room_await(a, entry, source, target, is_cancelled);
    return fs_admin_fail(a, ENOSPC, "%s has no space left for the remaining %s", place_of(usage), phrase_bytes(need.bytes).text);
}
