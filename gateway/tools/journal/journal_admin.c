/* Runs the loop-based operations on journals one at a time, and turns the client's loop while it waits for them. */
#include "gateway/tools/journal/journal_admin.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "gateway/journal/holder_id.h"
#include "gateway/journal/pin_change.h"
#include "gateway/journal/plan_change.h"
#include "gateway/journal/snapshot_plan.h"
#include "gateway/journal/snapshot_use.h"
#include "gateway/nbd/disk_names.h"
#include "gateway/nbd/trash_sweeper.h"
#include "gateway/nbd/vdisk/vdisk.h"
#include "gateway/tools/journal/disk_removal.h"
#include "needle/array.h"
#include "needle/err.h"
#include "net/client/master_start.h"
#include "net/client/master_survey.h"
#include "net/cluster/attachment.h"
#include "net/keyring.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"

#define TOOL_LEASE_MS    5000u /* others wait this long after a tool was killed */
#define FIRST_CONTACT_MS 5000u
#define STARTING_MS      15000u /* for a master that responds, but has no leader or no volume server yet */
#define QUIET_WAIT_MS    5000u
#define BRIEF_WAIT_MS    2000u
#define GATEWAY_START_MS 10000u
#define GATEWAY_POLL_MS  100u
#define STARTUP_MS       15000u /* until its volume servers have registered, a cluster seems to have no space */
#define POLL_MS          200u
#define RESEND_MS        1000u
#define SILENT_MS        3000u /* since the last renewal */
#define LISTED_MAX       65536u
#define MAP_CACHE_BYTES  (16u << 20)

/* A journal that this process opens, with its disk, with its map, or with neither. */
struct hold {
    struct journal_admin *admin;
    struct sync_wait step; /* the opening, and then the closing */
    uint64_t id;
    struct vdisk *disk;
    struct map *map;
    struct map_cache *cache; /* of the map */
    struct journal *journal; /* if there is neither */
    struct sync_wait closed;
    char error[JOURNAL_ERROR_MAX];
};

/* Takes over the result of an operation, whose error is empty if it did not start. */
static int result(struct journal_admin *a, int rc, const char *error)
{
    return error_line_take(a->error, rc, error);
}

int journal_admin_open(struct journal_admin *a, const char *tool, const char *masters, uint32_t timeout_ms)
{
    char host[65] = "";
    int rc;

    *a = (struct journal_admin){.tool = tool, .masters = masters, .timeout_ms = timeout_ms};
    a->first_contact_ms = (uint32_t)min_u64(timeout_ms, FIRST_CONTACT_MS);
    if (rand_init() != 0)
        return journal_admin_fail(a, DFS_EUNAVAILABLE, "cannot start the random number generator");
    rc = sync_client_new(masters, timeout_ms, false, &a->sync, a->error);
    if (rc != 0)
        return rc;
    a->client.objects = sync_client_objects(a->sync);
    a->client.holder = holder_id_random();
    a->client.lease_ms = TOOL_LEASE_MS;
    (void)gethostname(host, sizeof host - 1);
    snprintf(a->client.address, sizeof a->client.address, TOOL_ADDRESS_PREFIX "%.20s on %s", tool, host);
    return 0;
}

void journal_admin_close(struct journal_admin *a)
{
    sync_client_free(a->sync);
    a->sync = NULL;
}

bool journal_admin_is_holder(const struct journal_register *reg)
{
    return reg->holder != 0 && strncmp(reg->address, TOOL_ADDRESS_PREFIX, strlen(TOOL_ADDRESS_PREFIX)) == 0;
}

/* ---- waiting ---- */

static void pause_briefly(struct journal_admin *a)
{
    sync_wait_for(a->sync, &(struct sync_wait){0}, POLL_MS);
}

/* Says once why the command takes long.  The log of a script gets that line only after a longer wait. */
static void announce_wait(struct journal_admin *a, const char *why)
{
    uint64_t now_ms = clock_mono_ms();

    if (a->first_wait_ms == 0)
        a->first_wait_ms = now_ms;
    bool is_due = isatty(STDERR_FILENO) || now_ms - a->first_wait_ms >= QUIET_WAIT_MS;
    if (a->has_announced_wait || !is_due)
        return;
    fprintf(stderr, "dfs %s: waiting: %s\n", a->tool, why);
    a->has_announced_wait = true;
}

bool journal_admin_wait_for_gateway(struct journal_admin *a, const char *why)
{
    if (a->gateway_waited_ms >= min_u64(a->timeout_ms, GATEWAY_START_MS))
        return false;
    if (a->gateway_waited_ms >= BRIEF_WAIT_MS) {
        if (a->first_wait_ms == 0)
            a->first_wait_ms = clock_mono_ms() - a->gateway_waited_ms;
        announce_wait(a, why);
    }
    clock_sleep_ms(GATEWAY_POLL_MS);
    a->gateway_waited_ms += GATEWAY_POLL_MS;
    return true;
}

static void announce_silent_holder(struct journal_admin *a, const struct journal_register *reg, uint64_t lease_left_ms)
{
    char why[JOURNAL_ERROR_MAX];

    if (lease_left_ms == 0 || lease_left_ms + SILENT_MS > reg->lease_ms)
        return;
    snprintf(why, sizeof why, "the lease of %s ends in %" PRIu64 " s", reg->address, (lease_left_ms + 999) / 1000);
    announce_wait(a, why);
}

static int stalled(struct journal_admin *a, const struct journal_register *reg, const struct journal_report *report)
{
    if (report->waiting[0] != '\0')
        return journal_admin_fail(a, DFS_ETIMEOUT, "timed out: %s", report->waiting);
    return journal_admin_fail(a, DFS_ETIMEOUT, "timed out while %s held the journal; see `dfs status`, or raise -timeout",
                              reg->holder != 0 ? reg->address : "nobody");
}

/* Whether an operation has got further between two looks at its journal.  A tool may take long to open or remove a large disk, and
 * reports when it stalls. */
static bool has_progressed(const struct register_call *before, const struct register_call *now)
{
    bool is_lease_ending = now->lease_left_ms < before->lease_left_ms && now->lease_left_ms + SILENT_MS < now->reg.lease_ms;
    bool is_working = now->lease_left_ms != 0 && (now->report.waiting_ms == 0 || now->reg.version != before->reg.version);

    return is_lease_ending || (journal_admin_is_holder(&now->reg) && is_working);
}

/* Waits for an operation that has no timeout of its own, for as long as it makes progress. */
static int supervise(struct journal_admin *a, struct sync_wait *o, uint64_t id)
{
    struct register_call before = {0}, now;
    uint64_t progress_ms = clock_mono_ms();

    while (!sync_wait_for(a->sync, o, min_u64(SILENT_MS, a->timeout_ms))) {
        int rc = journal_admin_get(a, id, NULL, &now);

        if (o->is_done)
            break;
        if (rc != 0 && rc != DFS_ENOTFOUND)
            return rc;
        announce_silent_holder(a, &now.reg, now.lease_left_ms);
        if (has_progressed(&before, &now))
            progress_ms = clock_mono_ms();
        if (clock_mono_ms() - progress_ms >= a->timeout_ms)
            return stalled(a, &now.reg, &now.report);
        before = now;
    }
    return 0;
}

/* ---- registers and roots ---- */

/* Without a cluster key, masters that have an admin port serve the registers only there.  Returns false if none is reachable. */
static bool use_admin_port(struct journal_admin *a)
{
    struct survey *s;
    struct addr admin;

    if (survey_take(a->masters, FIRST_CONTACT_MS, &s) != 0)
        return false;
    bool is_found = survey_find_admin_port(s, a->sync, &admin) != NULL;
    survey_free(s);
    if (is_found)
        master_client_set_admin_port(a->client.objects->masters, &admin);
    return is_found;
}

static uint64_t patience_ms(const struct journal_admin *a, const struct register_call *failed)
{
    if (a->has_contact)
        return a->timeout_ms;
    if (failed->status == 503)
        return max_u64(a->first_contact_ms, min_u64(a->timeout_ms, STARTING_MS));
    return a->first_contact_ms;
}

static int call_patiently(struct journal_admin *a, struct register_call *call)
{
    const struct register_call request = *call;
    const uint64_t began_ms = clock_mono_ms();

    for (;; pause_briefly(a)) {
        *call = request;
        if (!a->has_contact) /* a master that is just starting would log a request without its key as an intruder's */
            (void)masters_find_late_key();
        int rc = register_call_await(a->client.objects, call);

        if (rc == DFS_EDENIED && masters_find_late_key())
            continue;
        if (call->status == 401 && !a->has_contact && use_admin_port(a)) {
            a->has_contact = true;
            continue;
        }
        a->has_contact |= rc != DFS_ETIMEOUT && rc != DFS_EUNAVAILABLE;
        if ((rc != DFS_ETIMEOUT && rc != DFS_EUNAVAILABLE) || call->status == 400 /* the port requires TLS */ ||
            clock_mono_ms() - began_ms >= patience_ms(a, call))
            return result(a, rc, call->error);
        if (clock_mono_ms() - began_ms < FIRST_CONTACT_MS)
            continue;
        if (a->first_wait_ms == 0) /* one attempt may have taken long */
            a->first_wait_ms = began_ms + FIRST_CONTACT_MS;
        announce_wait(a, call->error);
    }
}

/* With a configured cluster key, only a response tells this process to encrypt.  So its first call must carry no secret. */
int journal_admin_call(struct journal_admin *a, struct register_call *call)
{
    bool has_secrets = call->op == REGISTER_ADD_KEY || call->op == REGISTER_LIST_KEYS;
    int rc = 0;

    if (has_secrets && !a->has_contact)
        rc = call_patiently(a, &(struct register_call){.op = REGISTER_GET, .reg.name = "any"});
    return rc == 0 || rc == DFS_ENOTFOUND || rc == DFS_ELOADING ? call_patiently(a, call) : rc;
}

int journal_admin_check_collection(struct journal_admin *a, enum journal_kind kind, const char *collection)
{
    struct register_call call;

    if (collection_is_none(collection))
        return 0;
    register_call_choose(&call, kind, collection);
    return journal_admin_call(a, &call);
}

int journal_admin_list_keys(struct journal_admin *a, struct disk_keys *out)
{
    struct register_call call;
    struct key_page page;
    int rc;

    do {
        register_call_list_keys(&call, out, &page);
        if ((rc = journal_admin_call(a, &call)) != 0)
            return rc;
    } while ((rc = register_call_take_keys(&call, out)) == DFS_EAGAIN);
    return rc == 0 ? 0 : journal_admin_fail(a, rc, "%s", dfs_err_text(rc));
}

int journal_admin_get(struct journal_admin *a, uint64_t id, const char *name, struct register_call *call)
{
    *call = (struct register_call){.op = REGISTER_GET, .reg.id = id};
    if (name != NULL)
        snprintf(call->reg.name, sizeof call->reg.name, "%s", name);
    return journal_admin_call(a, call);
}

int journal_admin_list(struct journal_admin *a, struct journal_register **out, uint32_t *count)
{
    struct journal_register *all = NULL;
    uint32_t n = 0, cap = 0;
    int rc = 0;

    while (rc == 0) {
        struct register_call call = {.op = REGISTER_LIST};

        if (!ARRAY_RESERVE(all, cap, n + REGISTER_PAGE_MAX)) {
            rc = result(a, DFS_ENOMEM, "");
            break;
        }
        call.reg.id = n != 0 ? all[n - 1].id : 0;
        call.page = all + n;
        rc = journal_admin_call(a, &call);
        if (rc == 0 && call.page_count == 0) {
            *out = all;
            *count = n;
            return 0;
        }
        n += call.page_count;
        if (n > LISTED_MAX)
            rc = journal_admin_fail(a, DFS_EPROTO, "the masters list more than %u journals", LISTED_MAX);
    }
    free(all);
    return rc;
}

int journal_admin_read(struct journal_admin *a, struct root_read *r)
{
    int rc = root_read_await(a->client.objects, r);

    return result(a, rc, r->error);
}

static void on_created(struct journal_create *create, int rc)
{
    sync_finish(create->arg, rc);
}

int journal_admin_create(struct journal_admin *a, struct journal_create *create)
{
    const uint64_t began_ms = clock_mono_ms();
    struct sync_wait o = {0};
    int rc;

    create->arg = &o;
    create->done = on_created;
    for (;; pause_briefly(a)) {
        o.is_done = false;
        rc = sync_await(a->sync, &o, journal_create_start(a->client.objects, create));
        if (rc != DFS_ENOSPC || clock_mono_ms() - began_ms >= min_u64(a->timeout_ms, STARTUP_MS))
            break;
        if (clock_mono_ms() - began_ms >= SILENT_MS)
            announce_wait(a, create->error);
    }
    create->arg = NULL;
    return result(a, rc, create->error);
}

/* ---- holding a journal ---- */

static void on_opened(void *arg)
{
    struct hold *h = arg;

    sync_finish(&h->step, 0);
}

static void on_closed(void *arg, int rc, const char *error)
{
    struct hold *h = arg;

    sync_finish(&h->closed, rc);
    map_cache_free(h->cache);
    snprintf(h->error, sizeof h->error, "%s", error != NULL ? error : "");
    sync_finish(&h->step, rc);
}

/* Waits for the opening or the closing.  After a failure the journal is closed. */
static int await_step(struct hold *h)
{
    int rc = supervise(h->admin, &h->step, h->id);

    if (rc == 0)
        return result(h->admin, h->step.rc, h->error);
    if (h->disk != NULL)
        vdisk_abort(h->disk);
    else if (h->map != NULL)
        map_abort(h->map);
    else
        journal_abort(h->journal);
    (void)sync_await(h->admin->sync, &h->closed, 0);
    return rc;
}

static int open_map(struct journal_admin *a, const struct journal_open_options *options, struct hold *h)
{
    static const struct map_events events = {.opened = on_opened, .closed = on_closed};
    int rc = map_cache_new(MAP_CACHE_BYTES, &h->cache);

    if (rc == 0 && (rc = map_open(&a->client, options, h->cache, &events, h, &h->map)) != 0)
        map_cache_free(h->cache);
    return rc;
}

static int take_with_user(struct journal_admin *a, const struct journal_open_options *options, struct hold *h)
{
    struct vdisk_options disk = {.client = &a->client, .journal = *options, .arg = h, .opened = on_opened, .closed = on_closed};
    struct register_call found;
    int rc = journal_admin_get(a, options->id, options->name, &found);

    *h = (struct hold){.admin = a, .id = found.reg.id};
    disk.journal.id = h->id;
    if (rc == 0)
        rc = result(a, journal_kind_is_map(found.reg.kind) ? open_map(a, &disk.journal, h) : vdisk_open(&disk, &h->disk), "");
    return rc != 0 ? rc : await_step(h);
}

static int release_held(struct hold *h)
{
    if (!h->closed.is_done) {
        h->step.is_done = false;
        if (h->map != NULL)
            map_close(h->map);
        else
            vdisk_close(h->disk);
    }
    return await_step(h);
}

static void apply_to_held(struct hold *h, const struct journal_request *request)
{
    if (h->closed.is_done)
        return;
    struct journal *journal = h->map != NULL ? map_journal(h->map) : vdisk_journal(h->disk);
    if (journal != NULL)
        journal_apply_request(journal, request);
}

int journal_admin_hold(struct journal_admin *a, const struct journal_open_options *options, const struct journal_request *requests,
                       uint32_t count)
{
    struct hold h;
    int rc = take_with_user(a, options, &h);

    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < count; i++)
        apply_to_held(&h, &requests[i]);
    return release_held(&h);
}

int journal_admin_transact(struct journal_admin *a, uint64_t id, struct map_call *call)
{
    struct hold h;
    int rc = take_with_user(a, &(struct journal_open_options){.id = id}, &h);

    if (rc != 0)
        return rc;
    int start_rc = h.map != NULL && !h.closed.is_done ? map_start(h.map, call) : DFS_EINVAL;
    rc = release_held(&h);
    return rc != 0 ? rc : result(a, start_rc, "");
}

static void close_when_opened(void *arg)
{
    struct hold *h = arg;

    journal_close(h->journal);
}

int journal_admin_finish_removal(struct journal_admin *a, uint64_t id)
{
    static const struct journal_ops ops = {.opened = close_when_opened, .closed = on_closed};
    struct hold h = {.admin = a, .id = id};
    const struct journal_open_options options = {.id = id, .accept_loss = a->removes_damaged};
    int rc = result(a, journal_open(&a->client, &options, &ops, &h, &h.journal), "");

    if (rc == 0)
        rc = await_step(&h);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* Whether another process has taken the journal first, so that the operation starts over. */
static bool lost_race(int rc)
{
    return rc == DFS_EBUSY || rc == DFS_ESTALE;
}

/* ---- requests ---- */

/* Sends a request to the holder until it has an effect. */
struct sender {
    struct journal_admin *admin;
    const struct journal_request *request;
    uint64_t began_ms, sent_ms;
};

/* Sends the request unless that was just done, and pauses.  Fails when the holder has had enough time. */
static int ask_holder(struct sender *s, const struct journal_register *reg, const struct journal_report *report,
                      uint64_t lease_left_ms)
{
    struct journal_admin *a = s->admin;
    struct register_call call = {.op = REGISTER_REQUEST, .reg.id = reg->id, .requests[0] = *s->request, .request_count = 1};
    int rc = 0;

    announce_silent_holder(a, reg, lease_left_ms);
    if (s->sent_ms == 0)
        s->began_ms = clock_mono_ms();
    if (clock_mono_ms() - s->began_ms >= (uint64_t)a->timeout_ms + reg->lease_ms)
        return stalled(a, reg, report);
    if (s->sent_ms == 0 || clock_mono_ms() - s->sent_ms >= RESEND_MS) {
        s->sent_ms = clock_mono_ms();
        rc = journal_admin_call(a, &call);
    }
    pause_briefly(a);
    return rc == DFS_EBUSY ? 0 : rc; /* the holder has too many requests */
}

/* The root does not show that the connections were closed, so the request is sent a few more times. */
static int ask_to_reconnect(struct sender *s, const struct root_read *r)
{
    int rc = 0;

    for (uint64_t until_ms = clock_mono_ms() + 2 * RESEND_MS + POLL_MS; rc == 0 && clock_mono_ms() < until_ms;)
        rc = ask_holder(s, &r->reg, &r->report, r->lease_left_ms);
    return rc;
}

/* Has the disk's holder apply a new size or collection, or applies it if there is no holder, until the root shows it. */
static int change_disk(struct journal_admin *a, uint64_t id, const struct journal_request *request)
{
    struct sender sender = {.admin = a, .request = request};
    bool is_resize = request->kind == JOURNAL_REQUEST_RESIZE;

    for (bool has_applied = false;;) {
        struct root_read r = {.id = id};
        int rc = journal_admin_read(a, &r);
        bool is_removed = r.root.is_removed;
        bool is_done = is_resize ? r.root.usage.size_bytes >= request->value : strcmp(r.root.collection, request->name) == 0;

        root_read_release(&r);
        if (rc == 0 && is_done && is_resize && request->name[0] != '\0' && r.lease_left_ms != 0)
            return ask_to_reconnect(&sender, &r);
        if (rc != 0 || is_done)
            return rc;
        if (is_removed)
            return journal_admin_fail(a, DFS_ENOTFOUND, "the disk has been removed");
        if (has_applied)
            return journal_admin_fail(a, DFS_EINVAL, "%s",
                                      is_resize ? "the disk did not accept the size"
                                                : "another command has set another collection meanwhile");
        if (r.lease_left_ms != 0) {
            rc = ask_holder(&sender, &r.reg, &r.report, r.lease_left_ms);
        } else {
            rc = journal_admin_hold(a, &(struct journal_open_options){.id = id}, request, 1);
            has_applied = rc == 0;
        }
        if (rc != 0 && !lost_race(rc))
            return rc;
    }
}

static void on_pin_changed(struct pin_change *p, int rc)
{
    sync_finish(p->arg, rc);
}

static int change_pin(struct journal_admin *a, uint64_t id, const struct journal_request *request)
{
    struct sync_wait o = {0};
    struct pin_change change = {.journal_id = id, .request = *request, .arg = &o, .done = on_pin_changed};
    int rc = result(a, pin_change_start(&a->client, &change), "");

    if (rc == 0)
        rc = supervise(a, &o, id);
    pin_change_cancel(&change);
    return rc != 0 ? rc : result(a, o.rc, change.error);
}

int journal_admin_apply(struct journal_admin *a, uint64_t id, const struct journal_request *request)
{
    int rc;

    if (request->kind == JOURNAL_REQUEST_RESIZE || request->kind == JOURNAL_REQUEST_COLLECTION)
        return change_disk(a, id, request);
    while ((rc = change_pin(a, id, request)) == DFS_EAGAIN) { /* the pin must cover a tail, which only its user can replay */
        rc = journal_admin_hold(a, &(struct journal_open_options){.id = id}, request, 1);
        if (rc != 0 && !lost_race(rc))
            break;
    }
    return rc;
}

int journal_admin_change_plan(struct journal_admin *a, struct plan_change *change)
{
    int rc = plan_change_await(&a->client, change);

    return result(a, rc, change->error);
}

int journal_admin_use_snapshot(struct journal_admin *a, uint64_t id, const char *pin, struct snapshot_use **out)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_USE};

    snprintf(request.name, sizeof request.name, "%s", pin);
    bool is_marked = plan_may_own(pin) && change_pin(a, id, &request) == 0;

    return result(a, snapshot_use_new(&a->client, id, pin, is_marked, out), "");
}

int journal_admin_unpin(struct journal_admin *a, uint64_t id, const char *pin)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_UNPIN};

    snprintf(request.name, sizeof request.name, "%s", pin);
    return journal_admin_apply(a, id, &request);
}

int journal_admin_admit_successor(struct journal_admin *a, uint64_t id, bool is_admitted)
{
    const struct journal_request request = {.kind = JOURNAL_REQUEST_SUCCESSOR, .value = is_admitted};
    struct sender sender = {.admin = a, .request = &request};
    struct register_call now;
    int rc;

    while ((rc = journal_admin_get(a, id, NULL, &now)) == 0) {
        if ((now.lease_left_ms != 0 && now.report.admits_successor) == is_admitted)
            break;
        if (now.lease_left_ms == 0)
            return journal_admin_fail(a, DFS_EINVAL, "it is attached to that gateway already, and no guest is connected there");
        if ((rc = ask_holder(&sender, &now.reg, &now.report, now.lease_left_ms)) != 0)
            break;
    }
    return rc;
}

/* ---- release ---- */

/* The holder's last report may count a client that has just left, so only the second renewal from now on proves that the disk is in
 * use. */
int journal_admin_await_free(struct journal_admin *a, uint64_t id, bool or_stalled, struct register_call *now)
{
    struct sender sender = {.admin = a, .request = &(struct journal_request){.kind = JOURNAL_REQUEST_RELEASE}};
    uint64_t lease_left_ms = UINT64_MAX;
    uint32_t renewals = 0;
    int rc;

    while ((rc = journal_admin_get(a, id, NULL, now)) == 0 && now->lease_left_ms != 0) {
        renewals += now->lease_left_ms > lease_left_ms;
        lease_left_ms = now->lease_left_ms;
        if (renewals >= 2 && now->report.clients != 0)
            return journal_admin_fail(a, DFS_EBUSY, "it is in use: the gateway %s has %u %s to it", now->reg.address,
                                      now->report.clients, now->report.clients == 1 ? "connection" : "connections");
        if (renewals >= 2 && or_stalled && now->report.waiting_ms != 0 &&
            (!journal_admin_is_holder(&now->reg) || holder_is_cleaner(now->reg.address)))
            break;
        rc = ask_holder(&sender, &now->reg, &now->report, now->lease_left_ms);
        if (rc != 0)
            break;
    }
    return rc;
}

/* A gateway whose clients are cut off is fenced, because they would reconnect at once.  One that is dead is fenced only when
 * another takes the disk. */
int journal_admin_release(struct journal_admin *a, uint64_t id, bool force)
{
    for (;;) {
        struct register_call now;
        int rc = journal_admin_await_free(a, id, false, &now);

        if (rc != 0 && !(force && (rc == DFS_EBUSY || rc == DFS_ETIMEOUT)))
            return rc;
        bool revokes = rc == DFS_EBUSY || (force && attachment_is_shared(&now.reg.attachment));
        struct journal_open_options options = {
            .id = id, .force = force, .attachment = revokes ? ATTACHMENT_REVOKE : ATTACHMENT_KEEP};

        if (rc != 0 || revokes || now.reg.holder != 0)
            rc = journal_admin_hold(a, &options, NULL, 0);
        if (rc == 0 && !revokes && attachment_is_active(&now.reg.attachment))
            return journal_admin_change_attachment(a, id, ATTACHMENT_RELEASE, "", &now.reg);
        if (!lost_race(rc))
            return rc;
    }
}

/* ---- rollback and rename ---- */

int journal_admin_settle(struct journal_admin *a, uint64_t id, uint64_t *next_epoch)
{
    for (;;) {
        struct root_read r = {.id = id};
        struct register_call now;
        int rc = journal_admin_await_free(a, id, false, &now);

        if (rc == 0)
            rc = journal_admin_read(a, &r);
        bool has_tail = journal_root_may_have_tail(&r.root);
        root_read_release(&r);
        *next_epoch = r.reg.epoch + 1;
        if (rc != 0 || (r.reg.holder == 0 && !has_tail))
            return rc;
        if (r.lease_left_ms != 0)
            continue;
        rc = has_tail ? journal_admin_hold(a, &(struct journal_open_options){.id = id, .next_epoch = *next_epoch}, NULL, 0)
                      : journal_admin_finish_removal(a, id);
        if (rc != 0 && !lost_race(rc))
            return rc;
    }
}

int journal_admin_prepare_name(struct journal_admin *a, const char *name)
{
    struct register_call call = {.op = REGISTER_RENAME};

    snprintf(call.reg.name, sizeof call.reg.name, "%s", name);
    int rc = journal_admin_call(a, &call);
    return rc == DFS_EEXIST ? journal_admin_fail(a, rc, "the disk '%s' already exists", name) : rc;
}

/* A rebuild would choose the root whose name the masters have rejected, so a later one must supersede it. */
static int supersede_if_rejected(struct journal_admin *a, uint64_t id, int rc)
{
    struct journal_admin copy = *a; /* keeps the cause in `a` */

    if (rc == DFS_EEXIST)
        (void)journal_admin_finish_removal(&copy, id);
    return rc;
}

int journal_admin_rename(struct journal_admin *a, uint64_t id, const char *name)
{
    static const struct journal_ops ops = {.opened = close_when_opened, .closed = on_closed};
    uint64_t next_epoch;
    int rc = journal_admin_prepare_name(a, name);

    if (rc == 0)
        rc = journal_admin_require_detached(a, id, a->overrides_attachment);
    if (rc == 0 && a->overrides_attachment) /* a gateway that was only suspended could still append to an unrecovered tail */
        rc = journal_admin_settle(a, id, &next_epoch);
    while (rc == 0) {
        struct hold h = {.admin = a, .id = id};
        struct register_call now;

        if ((rc = journal_admin_await_free(a, id, false, &now)) != 0 || strcmp(now.reg.name, name) == 0)
            break;
        if (now.reg.name[0] == '\0')
            return journal_admin_fail(a, DFS_ENOTFOUND, "the disk has been removed");
        const struct journal_open_options options = {.id = id, .attachment = ATTACHMENT_EXCLUDE, .next_epoch = now.reg.epoch + 1};
        if ((rc = result(a, journal_open(&a->client, &options, &ops, &h, &h.journal), "")) != 0)
            break;
        journal_rename(h.journal, name);
        if (!lost_race(rc = await_step(&h)))
            return supersede_if_rejected(a, id, rc);
        rc = 0;
    }
    return rc;
}

static void on_rolled_back(struct journal_rollback *r, int rc)
{
    on_closed(r->arg, rc, r->error);
}

int journal_admin_roll_back(struct journal_admin *a, struct journal_rollback *r)
{
    struct hold h = {.admin = a, .id = r->journal_id};

    r->arg = &h;
    r->done = on_rolled_back;
    int rc = result(a, journal_rollback_start(&a->client, r), "");
    h.journal = r->journal;
    if (rc == 0 && (rc = await_step(&h)) != 0 && h.closed.rc == 0) /* only the release has timed out */
        rc = 0;
    r->arg = NULL;
    return lost_race(rc) ? DFS_ESTALE : supersede_if_rejected(a, h.id, rc);
}

/* ---- removal ---- */

/* The snapshots that may go with their disk. */
enum droppable { NO_SNAPSHOTS, PLANNED_SNAPSHOTS, ALL_SNAPSHOTS };

static bool keeps_disk(const struct journal_pin *pin, enum droppable may_drop)
{
    if (!pin_is_snapshot(pin->name) || may_drop == ALL_SNAPSHOTS)
        return false;
    return may_drop == NO_SNAPSHOTS || plan_snapshot_time_s(pin->name, pin->tag) == 0;
}

static bool goes_with_disk(const char *pin)
{
    return pin_is_snapshot(pin) || journal_pin_is_undo(pin);
}

/* Reads the root into *r, which the caller releases.  DFS_EEXIST if the journal has a snapshot that may not be dropped. */
static int check_snapshots(struct journal_admin *a, enum droppable may_drop, struct root_read *r)
{
    int rc = journal_admin_read(a, r);

    for (uint32_t i = 0; rc == 0 && i < r->root.pins.count; i++)
        if (keeps_disk(&r->root.pins.v[i], may_drop))
            rc = journal_admin_fail(a, DFS_EEXIST, "it has snapshots, such as '%s'; -snapshots removes them too",
                                    r->root.pins.v[i].name);
    return rc;
}

/* The first checkpoint is the removal.  It does not copy the tail of a crashed holder, for which a full store may lack room. */
static int take_and_remove(struct journal_admin *a, const struct journal_open_options *options, enum droppable may_drop)
{
    struct hold h = {.admin = a, .id = options->id};
    struct vdisk_options disk = {.client = &a->client, .journal = *options, .removes = true, .arg = &h, .closed = on_closed};
    struct root_read r = {.id = options->id};
    int rc = check_snapshots(a, may_drop, &r);

    if (rc == 0)
        rc = result(a, vdisk_open(&disk, &h.disk), "");
    for (uint32_t i = 0; rc == 0 && i < r.root.pins.count; i++) {
        struct journal_request request = {.kind = JOURNAL_REQUEST_UNPIN};

        memcpy(request.name, r.root.pins.v[i].name, sizeof request.name);
        if (goes_with_disk(request.name) && !options->sets_undo_pin)
            apply_to_held(&h, &request);
    }
    root_read_release(&r);
    return rc != 0 ? rc : await_step(&h);
}

static int advise_damaged(struct journal_admin *a, int rc)
{
    return journal_admin_fail(a, rc, "start all volume servers; it needs -damaged -permanently if they are lost: %s", a->error);
}

bool journal_admin_uses_trash(const struct journal_admin *a, const struct register_call *now)
{
    bool lacks_space = trash_lacks_space(now->space.room_bytes, now->space.smallest_disk_bytes);

    return !a->removes_damaged && !a->skips_trash && !lacks_space &&
           strncmp(now->report.waiting, JOURNAL_WAIT_FULL, strlen(JOURNAL_WAIT_FULL)) != 0;
}

int journal_admin_check_trash(struct journal_admin *a, const struct register_call *now)
{
    if (!a->needs_trash || journal_admin_uses_trash(a, now))
        return 0;
    return journal_admin_fail(a, DFS_EDENIED, "%s, so no undo could restore it; -permanently confirms that",
                              a->removes_damaged ? "-damaged bypasses the trash" : "the cluster is too low on space for the trash");
}

/* A gateway that still holds the disk is stalled in its last checkpoint, which the removal does not need.  A map that cannot be
 * read now may become readable again, so only the user can give it up.  The trash keeps a checkpoint, so a tail is recovered
 * first; the result is then DFS_ESTALE, and the removal starts over. */
static int remove_unused_disk(struct journal_admin *a, const struct register_call *now, enum droppable may_drop)
{
    struct journal_open_options options = {.id = now->reg.id, .force = now->lease_left_ms != 0, .accept_loss = a->removes_damaged};

    options.attachment = ATTACHMENT_EXCLUDE;
    options.sets_undo_pin = journal_admin_uses_trash(a, now);
    int rc = journal_admin_check_trash(a, now);
    if (rc == 0)
        rc = take_and_remove(a, &options, may_drop);
    if (rc == DFS_EAGAIN && (rc = journal_admin_hold(a, &(struct journal_open_options){.id = options.id}, NULL, 0)) == 0)
        return DFS_ESTALE;
    if (rc != DFS_ECORRUPT && rc != DFS_ETIMEOUT)
        return rc;
    options.skips_manifest = true;
    return a->removes_damaged ? take_and_remove(a, &options, may_drop) : advise_damaged(a, rc);
}

/* Outside the trash, a snapshot that was taken while its disk was being removed has no name by which a user could remove it. */
static int drop_late_snapshots(struct journal_admin *a, uint64_t id)
{
    struct root_read r = {.id = id};
    int rc = journal_admin_read(a, &r);

    bool is_gone = r.root.is_removed && journal_removal_pin(&r.root, &r.root.pins) == NULL;
    for (uint32_t i = 0; rc == 0 && is_gone && i < r.root.pins.count; i++)
        if (goes_with_disk(r.root.pins.v[i].name))
            rc = journal_admin_unpin(a, id, r.root.pins.v[i].name);
    root_read_release(&r);
    return rc;
}

/* Without the root, no needle of the disk can be found.  Only the register is removed, so the clones keep their data. */
static int remove_register(struct journal_admin *a, uint64_t id, bool with_snapshots)
{
    for (;; pause_briefly(a)) {
        struct register_call call;
        int rc = journal_admin_await_free(a, id, true, &call);

        if (rc != 0)
            return rc;
        if (call.reg.usage.pins != 0 && !with_snapshots)
            return journal_admin_fail(a, DFS_EEXIST, "it may have snapshots; -snapshots removes them too");
        rc = journal_admin_take_register(a, &call, ATTACHMENT_EXCLUDE, &call.reg);
        if (rc == 0)
            rc = journal_admin_call(a, &(struct register_call){.op = REGISTER_REMOVE, .reg = call.reg});
        if (!lost_race(rc))
            return rc;
    }
}

static int remove_disk(struct journal_admin *a, uint64_t id, enum droppable may_drop)
{
    struct root_read r = {.id = id};
    int rc = check_snapshots(a, may_drop, &r); /* before the holder is disturbed */
    bool lacks_root = r.reg.id != 0 && (rc == DFS_ECORRUPT || rc == DFS_EUNAVAILABLE);

    root_read_release(&r);
    if (lacks_root) {
        if (!a->removes_damaged) /* a register that is outdated names a root that has been deleted */
            return journal_admin_fail(a, rc,
                                      "start all volume servers, and run `dfs journal rebuild` if the masters' state was restored; "
                                      "otherwise it needs -damaged -permanently if they are lost: %s",
                                      a->error);
        if ((rc = journal_admin_require_detached(a, id, a->overrides_attachment)) == 0)
            rc = remove_register(a, id, may_drop == ALL_SNAPSHOTS);
        return rc == DFS_ENOTFOUND ? 0 : rc;
    }
    if (rc == 0)
        rc = journal_admin_require_detached(a, id, a->overrides_attachment);
    while (rc == 0) {
        struct register_call now;

        rc = journal_admin_await_free(a, id, true, &now);
        if (rc != 0)
            break;
        rc = now.reg.name[0] != '\0' ? remove_unused_disk(a, &now, may_drop) : journal_admin_finish_removal(a, id);
        if (rc == 0)
            rc = drop_late_snapshots(a, id);
        if (!lost_race(rc))
            break;
        rc = 0;
    }
    return rc == DFS_ENOTFOUND ? 0 : rc; /* the register went with the last pin, or another command was faster */
}

int journal_admin_remove(struct journal_admin *a, uint64_t id, bool with_snapshots)
{
    return remove_disk(a, id, with_snapshots ? ALL_SNAPSHOTS : NO_SNAPSHOTS);
}

int journal_admin_remove_with_plan(struct journal_admin *a, uint64_t id)
{
    return remove_disk(a, id, PLANNED_SNAPSHOTS);
}

int journal_admin_find_in_trash(struct journal_admin *a, uint64_t id, bool *out)
{
    struct root_read r = {.id = id};
    int rc = journal_admin_read(a, &r);

    *out = rc == 0 && journal_removal_pin(&r.root, &r.root.pins) != NULL;
    root_read_release(&r);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* An import that is running keeps its lease, so taking its journal fails.  But it may finish meanwhile, and then has a new name. */
int journal_admin_remove_import(struct journal_admin *a, uint64_t id)
{
    struct register_call now;
    int rc = journal_admin_finish_removal(a, id);

    if (rc == 0 && (rc = journal_admin_get(a, id, NULL, &now)) == 0 && disk_is_import(now.reg.name))
        rc = take_and_remove(a, &(struct journal_open_options){.name = now.reg.name, .id = id, .next_epoch = now.reg.epoch + 1},
                             true);
    return rc == DFS_ENOTFOUND ? 0 : lost_race(rc) ? DFS_EBUSY : rc;
}

int journal_admin_finish_removals(struct journal_admin *a)
{
    struct journal_register *all;
    uint32_t count;
    int rc = journal_admin_list(a, &all, &count);

    if (rc != 0)
        return rc == DFS_EUNSUPPORTED ? 0 : rc;
    for (uint32_t i = 0; i < count && rc == 0; i++) {
        if (disk_is_import(all[i].name))
            rc = journal_admin_remove_import(a, all[i].id);
        else if (all[i].name[0] == '\0' && all[i].usage.pins == 0)
            rc = journal_admin_finish_removal(a, all[i].id);
        rc = lost_race(rc) ? 0 : rc;
    }
    free(all);
    return rc;
}
