/* Queues requests about pins, and carries them out when a root is built.  A new pin names the checkpoint of that root or of the
 * committed one, so a needle that is dead and unpinned in a committed root never becomes pinned again. */
#include "gateway/journal/state.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/backup_pin.h"
#include "needle/array.h"
#include "needle/err.h"
#include "net/clock/cluster_clock.h"
#include "net/clock/possible_times.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define REQUESTS_MAX (2u * JOURNAL_PINS_MAX)
#define UNDO_PINS_MAX (JOURNAL_PINS_MAX / 4) /* so that frequent rollbacks leave room for snapshots and backups */
#define REVIEW_MS     1000u
#define SUPERSEDED_MS 600000u /* a mirror may use an old pin again, and needs time to replace it after the next write */

uint32_t journal_pin_count(const struct journal *j)
{
    return j->root.pins.count;
}

/* A pin that is not committed yet names the committed checkpoint or a later one, or copies a pin that covers no less. */
uint64_t journal_scoped_born(struct journal *j, uint64_t scope, uint64_t born)
{
    if (scope == 0 || born == 0 || born >= j->checkpoint.committed)
        return born;
    if (j->scopes.v == NULL && scope_index_build(&j->root.pins, &j->scopes) != 0)
        return born;
    return min_u64(scope_index_oldest(&j->scopes, scope, born), j->checkpoint.committed);
}

bool pins_keep_other_scopes(const struct journal *j)
{
    const struct journal_pins *pins = &j->root.pins;

    for (uint32_t i = pins->count; i > 0 && pins->v[i - 1].checkpoint == j->root.checkpoint; i--)
        if (pin_scope(pins->v[i - 1].name) != 0)
            return true;
    return false;
}

static bool is_name(const char text[JOURNAL_NAME_MAX])
{
    return text[0] != '\0' && strnlen(text, JOURNAL_NAME_MAX) < JOURNAL_NAME_MAX;
}

/* Whether the last queued request about that name is the same.  A tool repeats its request until it sees the effect. */
static bool is_repeated(const struct pin_requests *queue, const struct journal_request *request)
{
    for (uint32_t i = queue->count; i-- > 0;) {
        const struct journal_request *queued = &queue->v[i].request;

        if (strcmp(queued->name, request->name) == 0)
            return queued->kind == request->kind && queued->value == request->value &&
                   (request->kind != JOURNAL_REQUEST_COPY_PIN || strcmp(queued->source, request->source) == 0);
    }
    return false;
}

/* An UNPIN overtakes the requests about other pins, because these may wait for a checkpoint that needs the space. */
static uint32_t place_in_queue(const struct pin_requests *queue, const struct journal_request *request)
{
    uint32_t at = queue->count;

    while (request->kind == JOURNAL_REQUEST_UNPIN && at > 0 && strcmp(queue->v[at - 1].request.name, request->name) != 0 &&
           strcmp(queue->v[at - 1].request.source, request->name) != 0)
        at--;
    return at;
}

/* A request is still repeated while its pin is being committed. */
static bool is_admitted(const struct journal *j, const struct journal_request *request)
{
    if (request->kind != JOURNAL_REQUEST_PIN || j->ops->admits_pin == NULL)
        return true;
    if (journal_pins_find(j->commit.has_pins ? &j->commit.pins : &j->root.pins, request->name) != NULL)
        return true;
    return j->ops->admits_pin(j->arg, request->name);
}

void pins_request(struct journal *j, const struct journal_request *request)
{
    struct pin_requests *queue = &j->pin_requests;

    if (!is_name(request->name) || (request->kind == JOURNAL_REQUEST_COPY_PIN && !is_name(request->source)) ||
        queue->count == REQUESTS_MAX || j->rollback.request != NULL || is_repeated(queue, request) || !is_admitted(j, request))
        return;
    if (!journal_allocated(j, ARRAY_RESERVE(queue->v, queue->cap, queue->count + 1ull) ? 0 : DFS_ENOMEM))
        return;
    uint32_t at = place_in_queue(queue, request);
    ARRAY_INSERT(queue->v, queue->count, at, ((struct pin_request){*request, j->appends.acked}));
    journal_wake(j);
}

static void expire_pin(struct journal *j, const struct journal_pin *pin, uint64_t age_s)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_UNPIN};
    uint64_t now_s = cluster_clock_expiry_s();

    memcpy(request.name, pin->name, sizeof request.name);
    if (now_s - min_u64(now_s, pin->created_s) < age_s || is_repeated(&j->pin_requests, &request))
        return;
    log_info("journal '%s': dropping the expired pin '%s'", j->root.name, pin->name);
    pins_request(j, &request);
}

void journal_expire_pins(struct journal *j, const char *prefix, uint64_t age_s)
{
    for (uint32_t i = 0; i < j->root.pins.count; i++)
        if (strncmp(j->root.pins.v[i].name, prefix, strlen(prefix)) == 0)
            expire_pin(j, &j->root.pins.v[i], age_s);
}

/* A pin of the current checkpoint keeps nothing, so it stays. */
void pins_step(struct journal *j)
{
    struct pin_requests *state = &j->pin_requests;
    uint64_t now_ms = journal_now_ms(j), since_ms = state->superseded_since_ms != 0 ? state->superseded_since_ms : now_ms;

    if (!journal_may_commit(j) || j->commit.has_pins || now_ms < state->next_review_ms)
        return;
    bool is_full = journal_room_bytes(j) == 0;

    state->next_review_ms = now_ms + REVIEW_MS;
    state->superseded_since_ms = 0;
    for (uint32_t i = 0; i < j->root.pins.count && j->root.pins.v[i].checkpoint < j->checkpoint.committed; i++) {
        const struct journal_pin *pin = &j->root.pins.v[i];

        if (!backup_pin_has_expired(&j->root.pins, pin, is_full))
            continue;
        state->superseded_since_ms = since_ms;
        if (is_full || now_ms - since_ms >= clock_interval_ms(SUPERSEDED_MS))
            expire_pin(j, pin, 0);
    }
}

/* A repeated request for a pin that exists, or is being committed, needs no checkpoint. */
static bool must_wait(const struct journal *j, const struct journal_pins *pins, const struct pin_request *p)
{
    return p->request.kind == JOURNAL_REQUEST_PIN && p->last_record > j->root.last_record &&
           journal_pins_find(pins, p->request.name) == NULL;
}

bool pins_need_checkpoint(const struct journal *j)
{
    return j->pin_requests.count > 0 && must_wait(j, j->commit.has_pins ? &j->commit.pins : &j->root.pins, &j->pin_requests.v[0]);
}

static bool add_pin(struct journal_pins *pins, struct journal_pin pin, const struct journal_request *request)
{
    uint32_t at = pins->count;

    if (pins->count == JOURNAL_PINS_MAX || journal_pins_find(pins, request->name) != NULL)
        return false;
    memcpy(pin.name, request->name, sizeof pin.name);
    pin.tag = request->value;
    pin.created_s = clock_latest_s();
    for (; at > 0 && pins->v[at - 1].checkpoint > pin.checkpoint; at--)
        pins->v[at] = pins->v[at - 1];
    pins->v[at] = pin;
    pins->count++;
    return true;
}

static bool drop_pin(struct journal_pins *pins, const struct journal_request *request)
{
    const struct journal_pin *pin = journal_pins_find(pins, request->name);

    if (pin == NULL || (request->value != 0 && pin->tag != request->value))
        return false;
    ARRAY_REMOVE(pins->v, pins->count, (size_t)(pin - pins->v));
    return true;
}

static struct journal_pin pin_of_checkpoint(const struct journal_root *root)
{
    return (struct journal_pin){.checkpoint = root->checkpoint,
                                .manifest = root->manifest,
                                .size_bytes = root->usage.size_bytes,
                                .live_bytes = root->usage.live_bytes};
}

void pins_prepare_undo(struct journal *j)
{
    j->undo = (struct undo){.is_due = j->undo.is_wanted && !j->root.is_removed,
                            .tags_pins = j->rollback.request != NULL && journal_pin_is_undo(j->rollback.request->pin),
                            .pin = pin_of_checkpoint(&j->root)};
}

static void tag_undo_pins(struct journal *j, struct journal_pins *pins)
{
    j->undo.tags_pins = false;
    for (uint32_t i = 0; i < pins->count; i++)
        if (journal_pin_is_undo(pins->v[i].name))
            pins->v[i].tag = JOURNAL_UNDONE_TAG;
}

static bool add_undo_pin(struct journal *j, struct journal_pins *pins)
{
    struct journal_request request = {0};
    uint32_t count = 0;

    for (uint32_t i = pins->count; i-- > 0;) {
        memcpy(request.name, pins->v[i].name, sizeof request.name);
        if (journal_pin_is_undo(request.name) && ++count >= UNDO_PINS_MAX)
            drop_pin(pins, &request);
    }
    snprintf(request.name, sizeof request.name, JOURNAL_UNDO_PREFIX "%" PRIu64, j->undo.pin.checkpoint);
    j->undo.is_due = false;
    return add_pin(pins, j->undo.pin, &request);
}

/* Returns whether the pins have changed.  A request that cannot be met is dropped; its tool sees why in the root. */
static bool carry_out(const struct journal *j, struct journal_pins *pins, const struct journal_request *request)
{
    const struct journal_root *root = &j->root;

    if (request->kind == JOURNAL_REQUEST_UNPIN)
        return drop_pin(pins, request);
    if (journal_pins_limit(pins, root->kind, request->name) != NULL)
        return false;
    if (request->kind == JOURNAL_REQUEST_COPY_PIN) {
        const struct journal_pin *source = journal_pins_find(pins, request->source);

        return source != NULL && pin_may_copy(source->name, request->name) && add_pin(pins, *source, request);
    }
    return !root->is_removed && j->ranges.inherited_count == 0 && add_pin(pins, pin_of_checkpoint(root), request);
}

bool pins_apply(struct journal *j, struct journal_pins *out)
{
    struct pin_requests *queue = &j->pin_requests;
    struct journal_pins pins = {.count = j->root.pins.count};
    bool has_changed = false;
    uint32_t done = 0;

    if (queue->count == 0 && !j->undo.is_due && !j->undo.tags_pins)
        return false;
    pins.v = calloc(pins.count + queue->count + 1, sizeof *pins.v);
    if (pins.v == NULL)
        return journal_allocated(j, DFS_ENOMEM);
    for (uint32_t i = 0; i < pins.count; i++)
        pins.v[i] = j->root.pins.v[i];
    if (j->undo.is_due)
        has_changed = add_undo_pin(j, &pins);
    has_changed |= j->undo.tags_pins;
    if (j->undo.tags_pins)
        tag_undo_pins(j, &pins);
    bool was_in_trash = journal_removal_pin(&j->root, &pins) != NULL;
    for (; done < queue->count && !must_wait(j, &pins, &queue->v[done]); done++)
        has_changed |= carry_out(j, &pins, &queue->v[done].request);
    if (was_in_trash && journal_removal_pin(&j->root, &pins) == NULL)
        journal_pins_drop_trash(&pins);
    queue->count -= done;
    if (done > 0)
        memmove(queue->v, queue->v + done, queue->count * sizeof *queue->v);
    if (has_changed)
        *out = pins;
    else
        free(pins.v);
    return has_changed;
}
