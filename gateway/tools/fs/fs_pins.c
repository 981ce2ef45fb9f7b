/* Names, lists and changes the pins of users.  Each pin has a random tag, so that a repeated or delayed request never takes another
 * pin of the same name for its own. */
#include "gateway/tools/fs/fs_pins.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/fs/store/store.h"
#include "gateway/journal/pin_scope.h"
#include "gateway/tools/journal/needles.h"
#include "gateway/tools/journal/pinned_map.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/backoff.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

#define AWAIT_BACKOFF ((struct backoff){.first_ms = 2, .limit_ms = 200})

static const char *const prefixes[] = {
    [FS_PIN_SNAPSHOT] = "", [FS_PIN_CLAIM] = PIN_PREFIX_CLAIM, [FS_PIN_CLONE] = PIN_PREFIX_CLONE};

static_assert(FS_PIN_NAME_MAX == DISK_NAME_BYTES_MAX, "the name of a snapshot follows the rule of a disk's");

/* ---- names ---- */

bool fs_pin_is_valid_name(const char *name)
{
    struct disk_name parsed;

    return disk_name_parse(name, &parsed) && parsed.snapshot[0] == '\0';
}

struct fs_pin_text fs_pin_format(const struct fs_pin *pin)
{
    struct fs_pin_text out;

    if (pin->subvolume == 0)
        snprintf(out.text, sizeof out.text, "%s", pin->name);
    else
        snprintf(out.text, sizeof out.text, "%s%s%c%" PRIu64, prefixes[pin->kind], pin->name, PIN_SCOPE_MARK, pin->subvolume);
    return out;
}

bool fs_pin_parse(const char *text, struct fs_pin *out)
{
    *out = (struct fs_pin){.subvolume = pin_scope(text)};
    for (size_t kind = 0; kind < ARRAY_LEN(prefixes); kind++)
        if (strncmp(text, prefixes[kind], strlen(prefixes[kind])) == 0)
            out->kind = (enum fs_pin_kind)kind;
    const char *name = text + strlen(prefixes[out->kind]);

    snprintf(out->name, sizeof out->name, "%.*s", (int)(strchrnul(name, PIN_SCOPE_MARK) - name), name);
    return fs_pin_is_valid_name(out->name) && strcmp(fs_pin_format(out).text, text) == 0;
}

/* ---- finding ---- */

static int collect(struct fs_admin *a, const struct root_read *read, struct fs_pin_list *out)
{
    out->v = calloc(read->root.pins.count + 1, sizeof *out->v);
    if (out->v == NULL)
        return fs_admin_fail(a, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    for (uint32_t i = 0; i < read->root.pins.count; i++) {
        const struct journal_pin *stored = &read->root.pins.v[i];
        struct fs_pin *pin = &out->v[out->count];

        if (!fs_pin_parse(stored->name, pin))
            continue;
        pin->journal_id = read->reg.id;
        pin->checkpoint = stored->checkpoint;
        pin->created_s = stored->created_s;
        pin->tag = stored->tag;
        out->count++;
    }
    return 0;
}

/* A partition that was never created has no pins. */
int fs_pins_list(struct fs_admin *a, const Fs__Entry *entry, struct fs_pin_list *out)
{
    struct partition_name name = partition_name(FS_SERVICE, entry->partition);
    struct root_read read = {.name = name.text};
    int rc = journal_admin_read(&a->client.admin, &read);

    *out = (struct fs_pin_list){0};
    if (rc == 0 || (rc == DFS_ENOTFOUND && read.reg.id == 0))
        rc = collect(a, &read, out);
    root_read_release(&read);
    return rc;
}

static int fail_as_missing(struct fs_admin *a, const Fs__Entry *entry, const char *text)
{
    return fs_admin_fail(a, ENOENT, "there is no snapshot '%s@%.200s'; `dfs fs info %s` lists them", entry->name, text,
                         entry->name);
}

static bool is_namesake(const struct fs_pin *a, const struct fs_pin *b)
{
    return a->kind == b->kind && strcmp(a->name, b->name) == 0;
}

/* Replaces *pin with its namesake of that subvolume, if the list has one. */
static bool find(const struct fs_pin_list *list, uint64_t subvolume, struct fs_pin *pin)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->v[i].subvolume == subvolume && is_namesake(&list->v[i], pin)) {
            *pin = list->v[i];
            return true;
        }
    }
    return false;
}

int fs_pin_get(struct fs_admin *a, const Fs__Entry *entry, struct fs_pin *pin)
{
    return fs_pin_resolve(a, entry, fs_pin_format(pin).text, "", pin);
}

int fs_pins_await(struct fs_admin *a, const Fs__Entry *entry, const struct fs_pin *stem)
{
    char prefix[JOURNAL_NAME_MAX];
    Fs__AwaitPins *barrier = FS_MESSAGE(AwaitPins, await_pins, .prefix = prefix);
    uint32_t polls = 0;

    snprintf(prefix, sizeof prefix, "%s%s", prefixes[stem->kind], stem->name);
    for (uint64_t waited_ms = 0; waited_ms <= a->client.admin.timeout_ms;) {
        Fs__Result *result;
        int rc = fs_admin_call(a, entry, FS_CALL(AWAIT_PINS, await_pins, barrier), &result);

        if (rc != 0 || !result->has_more)
            return rc;
        barrier = result->await_pins;
        polls++;
        uint32_t pause_ms = backoff_ms(AWAIT_BACKOFF, polls);

        clock_sleep_ms(pause_ms);
        waited_ms += pause_ms;
    }
    return fs_admin_fail(a, DFS_ETIMEOUT, "timed out behind earlier requests for '%s@%s'; see `dfs status`", entry->name, prefix);
}

/* A pin that exists needs no wait, because the request to drop it stays behind the others for its name. */
int fs_pin_get_settled(struct fs_admin *a, const Fs__Entry *entry, struct fs_pin *pin)
{
    int rc = fs_pin_get(a, entry, pin);

    if (rc != ENOENT)
        return rc;
    rc = fs_pins_await(a, entry, pin);
    if (rc != 0)
        return rc;
    return fs_pin_get(a, entry, pin);
}

static bool has_scoped_namesake(const struct fs_pin_list *list, const struct fs_pin *pin)
{
    for (uint32_t i = 0; i < list->count; i++)
        if (list->v[i].subvolume != 0 && is_namesake(&list->v[i], pin))
            return true;
    return false;
}

static int fail_as_scoped(struct fs_admin *a, const Fs__Entry *entry, const char *text)
{
    return fs_admin_fail(a, ENOENT,
                         "there is no snapshot '%s@%s' of that directory, only of another or a removed subvolume; "
                         "`dfs fs info %s` lists the name to use",
                         entry->name, text, entry->name);
}

/* ENOENT. */
static int choose(struct fs_admin *a, const Fs__Entry *entry, const struct fs_pin_list *list, const char *directory,
                  struct fs_pin *pin)
{
    if (pin->subvolume == 0 && fs_is_valid_subvolume_name(directory) && has_scoped_namesake(list, pin)) {
        Fs__Subvolume *s;
        int rc = fs_admin_get_subvolume(a, entry, directory, &s);

        if (rc != 0 && rc != ENOENT)
            return rc;
        if (rc == 0 && find(list, s->id, pin))
            return 0;
    }
    return find(list, pin->subvolume, pin) ? 0 : ENOENT;
}

int fs_pin_resolve(struct fs_admin *a, const Fs__Entry *entry, const char *text, const char *directory, struct fs_pin *out)
{
    struct fs_pin_list list;
    struct fs_pin pin;

    if (!fs_pin_parse(text, &pin))
        return fail_as_missing(a, entry, text);
    int rc = fs_pins_list(a, entry, &list);
    bool lacks_scope = rc == 0 && pin.subvolume == 0 && has_scoped_namesake(&list, &pin);
    if (rc == 0)
        rc = choose(a, entry, &list, directory, &pin);
    free(list.v);
    if (rc == 0)
        *out = pin;
    if (rc == ENOENT && lacks_scope)
        return fail_as_scoped(a, entry, text);
    return rc == ENOENT ? fail_as_missing(a, entry, text) : rc;
}

/* ---- the subvolume of a pin ---- */

struct subvolume_read {
    uint64_t id;
    const char *name;
    struct arena *arena;
    Fs__Subvolume *found;
};

static int read_subvolume(void *arg, struct map_txn *t)
{
    struct subvolume_read *r = arg;

    return fs_store_read_subvolume(t, r->id, r->name, r->arena, &r->found);
}

int fs_pin_get_subvolume(struct fs_admin *a, const struct fs_pin *pin, const char *name, Fs__Subvolume **out)
{
    struct pinned_map map = {.admin = &a->client.admin, .journal_id = pin->journal_id};
    struct subvolume_read read = {.id = pin->subvolume, .name = name, .arena = &a->arena};

    snprintf(map.pin, sizeof map.pin, "%s", fs_pin_format(pin).text);
    int rc = pinned_map_transact(&map, read_subvolume, &read);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? ENOENT : rc;
    if (read.found == NULL)
        return fs_admin_fail(a, ENOENT, "the subvolume did not exist when the snapshot '%s' was taken", map.pin);
    *out = read.found;
    return 0;
}

/* ---- changing ---- */

int fs_pin_drop(struct fs_admin *a, const struct fs_pin *pin)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_UNPIN, .value = pin->tag};

    snprintf(request.name, sizeof request.name, "%s", fs_pin_format(pin).text);
    return journal_admin_apply(&a->client.admin, pin->journal_id, &request);
}

/* A removal may have come between the caller's last look and the pin, which is then dropped again. */
static int keep_if_usable(struct fs_admin *a, const Fs__Entry *entry, const struct fs_pin *pin)
{
    Fs__Subvolume *s;
    int rc = fs_admin_require_active(a, entry);

    if (rc == 0 && pin->subvolume != 0)
        rc = fs_pin_get_subvolume(a, pin, "", &s);
    if (rc <= 0)
        return rc;
    int drop_rc = fs_pin_drop(a, pin);
    return drop_rc != 0 ? drop_rc : rc;
}

static int add(struct fs_admin *a, const Fs__Entry *entry, struct journal_request *request, struct fs_pin *pin)
{
    struct register_call found;

    CHECK(fs_pin_is_valid_name(pin->name) && (pin->subvolume != 0 || pin->kind == FS_PIN_SNAPSHOT));
    snprintf(request->name, sizeof request->name, "%s", fs_pin_format(pin).text);
    request->value = pin->tag != 0 ? pin->tag : rand_u64() % (JOURNAL_NUMBER_END - 1) + 1;
    int rc = fs_admin_require_active(a, entry);
    if (rc == 0)
        rc = journal_admin_get(&a->client.admin, 0, partition_name(FS_SERVICE, entry->partition).text, &found);
    if (rc != 0)
        return rc;
    rc = journal_admin_apply(&a->client.admin, found.reg.id, request);
    if (rc == DFS_ENOTFOUND && request->kind == JOURNAL_REQUEST_COPY_PIN)
        return fail_as_missing(a, entry, request->source);
    if (rc == 0)
        rc = fs_pin_get(a, entry, pin);
    if (rc == ENOENT)
        return fs_admin_fail(a, DFS_ESTALE, "'%s@%s' was removed meanwhile", entry->name, request->name);
    if (rc != 0)
        return rc;
    if (pin->tag != request->value) /* it may lack changes that were acknowledged before this call */
        return fs_admin_fail(a, EEXIST, "'%s@%s' already exists", entry->name, request->name);
    return keep_if_usable(a, entry, pin);
}

int fs_pin_take(struct fs_admin *a, const Fs__Entry *entry, struct fs_pin *pin)
{
    return add(a, entry, &(struct journal_request){.kind = JOURNAL_REQUEST_PIN}, pin);
}

int fs_pin_copy(struct fs_admin *a, const Fs__Entry *entry, const struct fs_pin *source, struct fs_pin *pin)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_COPY_PIN};

    snprintf(request.source, sizeof request.source, "%s", fs_pin_format(source).text);
    return add(a, entry, &request, pin);
}
