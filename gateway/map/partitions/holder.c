/* Finds the holder of a partition in its register, and makes this gateway the holder if there is none.  Only the masters decide
 * that a holder is gone: a gateway never takes a partition whose lease is being renewed, even if it cannot reach the holder. */
#include "gateway/map/partitions/state.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"

/* After a release, the gateway to which the partition was offered has this long to take it before any other does. */
#define HANDOVER_MS 200u
#define SITE_HANDOVER_MS 2000u /* the same for the previous holder, if the receiver is in another site */
#define HANDOVER_POLL_MS 20u
/* A tool concludes that no gateway is running when a partition stays without a holder for this long. */
#define TOOL_PATIENCE_MS 5000u
#define CREATE_RETRY_MS 200u
#define MARK_TIMEOUT_MS 30000u
#define OPEN_BACKOFF     ((struct backoff){.first_ms = 100, .limit_ms = 10000})
/* Lookups for which nobody waits start only while fewer than this many are running.  Each takes a connection, and with TLS a
 * master cannot complete the handshakes of all partitions before they time out and are repeated. */
#define BACKGROUND_LOOKUPS_MAX 4u

struct creation {
    struct journal_create create;
    char *manifest;
};

static void pause_after_failure(struct partition *part)
{
    part->next_open_ms = part->next_lookup_ms = partition_now_ms(part) + backoff_ms(OPEN_BACKOFF, ++part->open_failures);
}

static bool may_open(const struct partition *part)
{
    const struct partitions *p = part->set;
    bool is_allowed = may_hold(p) || (part->index == 0 && exclusion_is_in_doubt(p));

    return is_allowed && !p->is_stopping && part->tenure == TENURE_NONE && partition_now_ms(part) >= part->next_open_ms;
}

/* ---- creating ---- */

static void end_creation(struct partition *part)
{
    free(part->creation->manifest);
    free(part->creation);
    part->creation = NULL;
    part->tenure = TENURE_NONE;
}

static void on_created(struct journal_create *create, int rc)
{
    struct partition *part = create->arg;

    if (rc == 0 || rc == DFS_EEXIST) {
        part->next_lookup_ms = 0;
    } else {
        partition_set_trouble(part, "cannot create the journal '%s': %s", part->name, create->error);
        part->next_open_ms = part->next_lookup_ms = partition_now_ms(part) + CREATE_RETRY_MS;
    }
    end_creation(part);
    partition_wake(part, 0);
}

void holder_create(struct partition *part)
{
    struct creation *c = calloc(1, sizeof *c);
    size_t bytes;

    if (c == NULL || label_first_manifest(part->set, &c->manifest, &bytes) != 0) {
        free(c);
        return;
    }
    part->creation = c;
    part->tenure = TENURE_CREATING;
    if (part->trouble[0] == '\0')
        partition_set_trouble(part, "the journal '%s' is still being created; see `dfs status`", part->name);
    c->create =
        (struct journal_create){.name = part->name, .manifest = bytes_of(c->manifest, bytes), .arg = part, .done = on_created};
    c->create.kind = partitions_kind(part->set);
    c->create.may_use_reserve = part->index != 0; /* partition 0 may already have accepted work that needs this one */
    int rc = journal_create_start(part->set->objects, &c->create);
    if (rc != 0)
        on_created(&c->create, rc);
}

/* ---- marks ----
 * An empty partition in place of a lost one would report its objects as absent.  Partition 0 therefore marks each other partition
 * before its first holder takes it, and a partition with a mark is never created. */

static void on_mark(struct partition_call *call, int rc, struct bytes)
{
    struct partition *part = CONTAINER_OF(call, struct partition, mark_call);

    if (rc == 0) {
        part->is_marked = part->exists = true;
        part->next_lookup_ms = 0;
    } else if (rc != DFS_ENOTFOUND) {
        partition_set_trouble(part, "cannot create it: %.700s", call->error);
    } else if (!part->exists && may_open(part)) {
        holder_create(part);
    }
    partition_wake(part, 0);
}

/* After a failure, the next lookup calls this again. */
static void request_mark(struct partition *part, bool sets)
{
    if (part->mark_call.exchange != NULL)
        return;
    part->mark_request = (struct mark_request){(uint8_t)part->index, sets};
    part->mark_call = (struct partition_call){
        .request = bytes_of(&part->mark_request, sizeof part->mark_request), .timeout_ms = MARK_TIMEOUT_MS, .done = on_mark};
    (void)calls_start(part->set->all[0], &part->mark_call, PEER_MARK);
}

static bool needs_mark(const struct partition *part)
{
    return part->index != 0 && !part->is_marked;
}

/* ---- holding ---- */

static void on_opened(void *arg)
{
    struct partition *part = arg;
    struct partitions *p = part->set;

    if (part->tenure != TENURE_OPENING)
        return;
    register_call_cancel(&part->lookup);
    calls_route(part, 0, "");
    if (map_epoch(part->map) > 1) { /* an earlier holder may have served other gateways a moment ago */
        partitions_note_company(p);
        admission_note_permit(part);
    }
    part->tenure = TENURE_HELD;
    part->has_had_holder = true;
    part->challenge = rand_u64();
    part->lookups = part->open_failures = 0;
    part->vacant_since_ms = part->wanted_ms = part->next_lookup_ms = 0;
    partition_set_trouble(part, "this gateway holds it, and waits for the cluster; see `dfs status`");
    peer_keyring_step(p);
    placement_opened(part);
    if (needs_mark(part)) /* its first holder may have been a command */
        request_mark(part, true);
    part->state = p->options.service->held(p->options.arg, part->index, part->map);
    if (part->state == NULL) {
        pause_after_failure(part);
        holder_give_up(part);
        return;
    }
    log_info("this gateway now holds the partition '%s'", part->name);
    partition_wake(part, 0);
}

static void on_closed(void *arg, int rc, const char *error)
{
    struct partition *part = arg;
    const struct partition_service *service = part->set->options.service;
    enum tenure before = part->tenure;
    uint64_t suppressed;

    part->tenure = TENURE_CLOSING;
    if (before == TENURE_HELD)
        service->releasing(part->state);
    if (part->state != NULL) {
        service->released(part->state);
        if (rc == 0)
            log_info("this gateway has released the partition '%s'", part->name);
        else if (rc != DFS_ECANCELLED)
            log_warning("this gateway has lost the partition '%s': %s", part->name, error);
    } else if (before == TENURE_OPENING && rc != DFS_EBUSY && rc != DFS_ESTALE) {
        partition_set_trouble(part, "cannot open it: %s", error);
        if (log_every(&part->trouble_gate, TROUBLE_LOG_MS, &suppressed))
            log_error("cannot open the partition '%s': %s", part->name, error);
        pause_after_failure(part);
        placement_open_failed(part);
    }
    part->map = NULL;
    part->state = NULL;
    part->tenure = TENURE_NONE;
    partition_wake(part, 0);
}

static void on_report(void *arg, struct journal_report *report)
{
    struct partition *part = arg;
    const struct partition_service *service = part->set->options.service;

    report->common.partitions = placement_view(part->set).count;
    report->common.gateways = placement_view(part->set).gateways;
    members_report_releases(part->set, &report->common);
    if (part->state != NULL && service->report != NULL)
        service->report(part->state, report);
    for (uint32_t i = 1; i < PARTITIONS_MAX; i++)
        if (part->set->all[i] != NULL && part->set->all[i]->is_lost) /* S3 uses this field too */
            report->fs.lost_partition = i;
}

static bool admits_pin(void *arg, const char *name)
{
    const struct partition *part = arg;
    const struct partition_service *service = part->set->options.service;

    return part->state == NULL || service->admits_pin == NULL || service->admits_pin(part->state, name);
}

static void on_verdict(void *arg, const char *excluded_gateways, const char *rejection)
{
    const struct partition *part = arg;

    exclusion_take_verdict(part->set, excluded_gateways, rejection);
}

static void take(struct partition *part, uint64_t id)
{
    static const struct map_events events = {
        .opened = on_opened, .closed = on_closed, .report = on_report, .admits_pin = admits_pin, .verdict = on_verdict};
    struct partitions *p = part->set;
    int rc = map_open(p->options.client, &(struct journal_open_options){.id = id, .name = part->name}, p->cache, &events, part,
                      &part->map);

    if (rc == 0) {
        if (partitions_kind(p) == JOURNAL_KIND_FS)
            map_keep_sessions(part->map);
        part->tenure = TENURE_OPENING;
        partition_set_trouble(part, "this gateway is still taking it over; see `dfs status`");
    } else {
        partition_set_trouble(part, "cannot open it: %s", dfs_err_text(rc));
        pause_after_failure(part);
    }
}

static void begin_closing(struct partition *part)
{
    enum tenure before = part->tenure;

    part->tenure = TENURE_CLOSING;
    if (before == TENURE_HELD && part->state != NULL)
        part->set->options.service->releasing(part->state);
}

void holder_give_up(struct partition *part)
{
    if (part->tenure != TENURE_OPENING && part->tenure != TENURE_HELD)
        return;
    begin_closing(part);
    map_close(part->map);
}

void holder_abort(struct partition *part)
{
    register_call_cancel(&part->lookup);
    if (part->creation != NULL) {
        journal_create_cancel(&part->creation->create);
        end_creation(part);
    }
    if (part->map != NULL) {
        begin_closing(part);
        map_free(part->map);
    }
}

/* ---- looking up ---- */

static bool is_called(const struct partition *part)
{
    return !LIST_EMPTY(&part->calls.all) || partition_now_ms(part) < part->wanted_ms;
}

static void note_vacancy(struct partition *part)
{
    struct partitions *p = part->set;
    struct partition *first = p->all[0];
    uint64_t now_ms = partition_now_ms(part);

    calls_route(part, 0, "");
    if (part->vacant_since_ms == 0)
        part->vacant_since_ms = now_ms;
    if (is_gateway(p))
        return;
    if (first->holder != 0)
        partition_set_trouble(part, "it has no %s; see the log of the gateway at %s", part->exists ? "holder" : "register",
                              first->address);
    else
        partition_set_trouble(part, "no gateway is running: start `dfs %s` or `dfs server -%s`", p->name, p->name);
    if (part != first) { /* its holder then gets the calls */
        first->wanted_ms = now_ms + PARTITION_BACKOFF.limit_ms;
        partition_wake(first, 0);
    }
    if (!p->options.waits_out_outages && first->vacant_since_ms != 0 &&
        now_ms >= max_u64(first->vacant_since_ms, part->vacant_since_ms) + TOOL_PATIENCE_MS)
        calls_fail(part, DFS_EUNAVAILABLE);
}

static void found_nothing(struct partition *part)
{
    uint64_t suppressed;

    part->may_be_own = part->is_unclaimed = false;
    note_vacancy(part);
    if (part->existed_at_lookup) {
        partition_set_lost(part);
        if (is_gateway(part->set) && log_every(&part->trouble_gate, TROUBLE_LOG_MS, &suppressed))
            log_error("%s", part->trouble);
    } else if (!part->exists && is_called(part) && may_open(part)) {
        request_mark(part, false);
    }
}

/* The address of a command that changes pins is a sentence. */
static bool names_gateway(const struct journal_register *reg)
{
    struct addr parsed;

    return reg->holder != 0 && strchr(reg->address, ' ') == NULL && addr_parse(bytes_str(reg->address), &parsed) == 0;
}

/* A lease also ends while its holder or the leader is slow, so a command gives up on a holder only when it cannot connect. */
static bool awaits_last_holder(const struct partition *part, const struct journal_register *reg)
{
    const struct partitions *p = part->set;

    return !is_gateway(p) && !p->options.waits_out_outages && part->index == 0 && names_gateway(reg) &&
           reg->holder != p->unreachable_holder;
}

static void found_holder(struct partition *part, const struct journal_register *reg, bool is_new_epoch)
{
    part->has_had_holder = true;
    part->may_be_own = part->is_unclaimed = false;
    part->vacant_since_ms = 0;
    if (part->tenure == TENURE_OPENING && is_new_epoch) /* another gateway was faster */
        holder_give_up(part);
    if (is_new_epoch)
        partition_set_trouble(part, "its holder, %s, does not respond", reg->address);
    if (names_gateway(reg))
        calls_route(part, reg->holder, reg->address);
    else
        calls_route(part, 0, "");
}

static uint64_t handover_end_ms(const struct partition *part)
{
    uint64_t end_ms = part->vacant_since_ms + HANDOVER_MS;

    return part->left_site_ms != 0 ? max_u64(end_ms, part->left_site_ms + SITE_HANDOVER_MS) : end_ms;
}

static void found_no_holder(struct partition *part, const struct journal_register *reg)
{
    uint64_t now_ms = partition_now_ms(part);
    bool is_own = reg->holder == part->set->options.client->holder, is_offered = now_ms < part->offered_ms;

    note_vacancy(part);
    part->may_be_own = false;
    if (!may_open(part) || !(is_own || is_offered || part->is_unclaimed || is_called(part)))
        return;
    if (reg->holder == 0 && part->has_had_holder && !is_offered && now_ms < handover_end_ms(part)) {
        part->next_lookup_ms = min_u64(part->next_lookup_ms, handover_end_ms(part));
        return;
    }
    if (reg->epoch == 0 && needs_mark(part)) {
        request_mark(part, true);
        return;
    }
    part->is_unclaimed = false;
    take(part, reg->id);
}

static void found_register(struct partition *part, const struct register_call *lookup)
{
    const struct journal_register *reg = &lookup->reg;
    bool is_new_epoch = reg->epoch != part->epoch;

    part->exists = true;
    part->is_lost = false;
    part->set->collections = lookup->collections;
    if (part->tenure == TENURE_OPENING && reg->holder == part->set->options.client->holder)
        return;
    part->epoch = reg->epoch;
    if (is_new_epoch)
        part->vacant_since_ms = 0;
    if (reg->holder == 0 || reg->holder == part->set->options.client->holder ||
        (lookup->lease_left_ms == 0 && !awaits_last_holder(part, reg))) {
        found_no_holder(part, reg);
        return;
    }
    if (lookup->lease_left_ms != 0)
        part->next_lookup_ms = min_u64(part->next_lookup_ms, partition_now_ms(part) + lookup->lease_left_ms);
    found_holder(part, reg, is_new_epoch);
    if (exclusion_is_in_doubt(part->set) && may_open(part)) /* this deposes nobody, but the response has the verdict */
        take(part, reg->id);
}

static bool has_room_for_lookup(const struct partitions *p)
{
    uint32_t running = 0;

    for (uint32_t i = 0; i < p->count && running < BACKGROUND_LOOKUPS_MAX; i++)
        running += p->all[i] != NULL && p->all[i]->lookup.exchange != NULL;
    return running < BACKGROUND_LOOKUPS_MAX;
}

/* The partitions take turns in the order of their indexes. */
static void pass_turn(const struct partition *part)
{
    const struct partitions *p = part->set;

    for (uint32_t i = 1; i < p->count; i++) {
        struct partition *next = p->all[(part->index + i) % p->count];

        if (next != NULL && next->awaits_turn) {
            next->awaits_turn = false;
            partition_wake(next, 0);
            return;
        }
    }
}

static void on_lookup(struct register_call *lookup, int rc)
{
    struct partition *part = lookup->arg;
    uint64_t now_ms = partition_now_ms(part);

    part->next_lookup_ms = now_ms + (now_ms < part->offered_ms ? HANDOVER_POLL_MS : backoff_ms(PARTITION_BACKOFF, ++part->lookups));
    if (rc == 0 || rc == DFS_ENOTFOUND) {
        part->looked_up_ms = now_ms;
        placement_looked_up(part);
    }
    if (rc == 0)
        found_register(part, lookup);
    else if (rc == DFS_ENOTFOUND)
        found_nothing(part);
    else
        partition_set_trouble(part, "cannot find its holder: %s", lookup->error);
    pass_turn(part);
    partition_wake(part, 0);
}

static bool is_lookup_awaited(struct partition *part)
{
    uint64_t now_ms = partition_now_ms(part);

    return now_ms < part->wanted_ms || now_ms < part->offered_ms || calls_need_lookup(part);
}

static bool needs_lookup(struct partition *part)
{
    return part->may_be_own || part->is_unclaimed || is_lookup_awaited(part);
}

void holder_step(struct partition *part)
{
    part->awaits_turn = false;
    if (part->index >= part->set->count || (part->tenure != TENURE_NONE && part->tenure != TENURE_OPENING) ||
        part->lookup.exchange != NULL || !needs_lookup(part) || !partition_time_has_come(part, part->next_lookup_ms))
        return;
    if (!is_lookup_awaited(part) && !has_room_for_lookup(part->set)) {
        part->awaits_turn = true;
        partition_wake(part, partition_now_ms(part) + PARTITION_BACKOFF.limit_ms); /* a cancelled lookup passes on no turn */
        return;
    }
    part->existed_at_lookup = part->exists;
    part->lookup = (struct register_call){.op = REGISTER_GET, .arg = part, .done = on_lookup};
    part->lookup.is_poll = part->is_rechecked && !part->exists && !part->may_be_own && !is_lookup_awaited(part);
    part->is_rechecked = false;
    memcpy(part->lookup.reg.name, part->name, sizeof part->name);
    int rc = register_call_start(part->set->objects, &part->lookup);
    if (rc != 0)
        on_lookup(&part->lookup, rc);
}
