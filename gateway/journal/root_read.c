/* Reads a register, its root, the pin table and a manifest.  A holder may commit and delete these meanwhile, so a needle that is
 * missing counts as lost only if the register still names the same root. */
#include "gateway/journal/root_ops.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/failure_report.h"
#include "gateway/journal/fetch.h"
#include "gateway/journal/repeated_call.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/await.h"

struct root_reader {
    struct root_read *read;
    const struct object_client *client;
    struct repeated_call get;
    struct fetch fetch;
    const char *what; /* is being fetched */
    bool has_missed, lacks_root;
    struct failure_report report;
};

static void finish(struct root_reader *s, int rc)
{
    struct root_read *r = s->read;

    root_read_cancel(r);
    r->done(r, rc);
}

static void on_reported(struct failure_report *report)
{
    finish(CONTAINER_OF(report, struct root_reader, report), DFS_ECORRUPT);
}

/* The masters learn of the damage first, unless it may concern only a pin. */
static void finish_as_corrupt(struct root_reader *s)
{
    const struct root_read *r = s->read;
    enum open_failure_cause cause = s->lacks_root ? OPEN_FAILURE_NO_ROOT : OPEN_FAILURE_CHECKPOINT;
    bool is_about_pin = r->pin != NULL && !s->lacks_root;

    s->report.done = on_reported;
    if (is_about_pin || !failure_report_start(s->client, &s->report, &r->reg, cause, r->error))
        finish(s, DFS_ECORRUPT);
}

static void describe(struct root_reader *s, const char *why)
{
    char fid[FID_TEXT_MAX];

    fid_format(&s->fetch.req.fid, fid);
    snprintf(s->read->error, sizeof s->read->error, "cannot read the journal's %s %s: %.500s", s->what, fid, why);
}

static void fetch(struct root_reader *s, const char *what, const struct fid *fid, void (*done)(struct fetch *f, int rc))
{
    bool is_holder = s->read->known != NULL;

    s->what = what;
    s->fetch.req = (struct fetch_request){.fid = *fid, .fails_if_denied = true, .looks_up_again = is_holder,
                                          .patience_ms = is_holder ? 0 : s->client->timeout_ms, .done = done};
    describe(s, "its volume is not available");
    journal_fetch_start(s->client, &s->fetch);
}

/* Returns true if the needle was fetched and decoded.  Otherwise the read has ended or starts over. */
static bool may_continue(struct root_reader *s, int fetch_rc, int decode_rc)
{
    int rc = fetch_rc != 0 ? fetch_rc : decode_rc;

    if (rc == 0)
        return true;
    describe(s, fetch_rc != 0 ? s->fetch.op.error : dfs_err_text(decode_rc));
    if (fetch_rc == DFS_ENOTFOUND && s->read->known == NULL) {
        s->has_missed = true;
        repeated_call_start(s->client, &s->get, 0);
    } else if (fetch_rc == DFS_ENOTFOUND || rc == DFS_ECORRUPT) {
        finish_as_corrupt(s);
    } else {
        finish(s, rc);
    }
    return false;
}

static int copy_manifest(struct root_read *r, struct bytes needle)
{
    struct journal_header h;
    struct bytes payload;
    int rc = journal_header_decode(needle, &h, &payload);

    if (rc != 0)
        return rc;
    if (h.kind != JOURNAL_MANIFEST || h.journal_id != r->root.id)
        return DFS_ECORRUPT;
    char *copy = malloc(payload.n + 1);
    if (copy == NULL)
        return DFS_ENOMEM;
    r->manifest = bytes_of(memcpy(copy, payload.p, payload.n), payload.n);
    return 0;
}

static void on_manifest(struct fetch *f, int rc)
{
    struct root_reader *s = CONTAINER_OF(f, struct root_reader, fetch);

    if (may_continue(s, rc, rc == 0 ? copy_manifest(s->read, f->needle) : 0))
        finish(s, 0);
}

static void read_manifest(struct root_reader *s)
{
    struct root_read *r = s->read;
    const struct journal_pin *pin = r->pin != NULL ? journal_pins_find(&r->root.pins, r->pin) : NULL;

    if (!r->wants_manifest || (r->pin == NULL && r->root.is_removed)) {
        finish(s, 0);
    } else if (r->pin != NULL && pin == NULL) {
        snprintf(r->error, sizeof r->error, "'%s' has no pin '%.200s'", r->root.name, r->pin);
        finish(s, DFS_ENOTFOUND);
    } else {
        fetch(s, "manifest", pin != NULL ? &pin->manifest.fid : &r->root.manifest.fid, on_manifest);
    }
}

static void on_pin_table(struct fetch *f, int rc)
{
    struct root_reader *s = CONTAINER_OF(f, struct root_reader, fetch);
    struct journal_root *root = &s->read->root;

    if (may_continue(s, rc, rc == 0 ? journal_pins_decode(root, f->needle, &root->pins) : 0))
        read_manifest(s);
}

static int decode_root(struct root_read *r, struct bytes needle)
{
    int rc = journal_root_decode(needle, &r->root);

    return rc == 0 && r->root.id != r->reg.id ? DFS_ECORRUPT : rc;
}

static void on_root(struct fetch *f, int rc)
{
    struct root_reader *s = CONTAINER_OF(f, struct root_reader, fetch);
    struct root_read *r = s->read;

    s->lacks_root = rc == DFS_ENOTFOUND;
    if (!may_continue(s, rc, rc == 0 ? decode_root(r, f->needle) : 0))
        return;
    if (r->root.pin_table.volume_id != 0)
        fetch(s, "pin table", &r->root.pin_table, on_pin_table);
    else
        read_manifest(s);
}

static void on_register(struct repeated_call *c, int rc)
{
    struct root_reader *s = CONTAINER_OF(c, struct root_reader, get);
    struct root_read *r = s->read;

    if (rc != 0) {
        r->reg.id = 0;
        snprintf(r->error, sizeof r->error, "%s", c->error);
        finish(s, rc);
    } else if (s->has_missed && c->response.reg.id == r->reg.id && c->response.reg.root.key == r->reg.root.key) {
        finish_as_corrupt(s);
    } else {
        root_read_release(r);
        r->reg = c->response.reg;
        r->report = c->response.report;
        r->lease_left_ms = c->response.lease_left_ms;
        r->collections = c->response.collections;
        fetch(s, "root", &r->reg.root, on_root);
    }
}

int root_read_start(const struct object_client *c, struct root_read *r)
{
    bool needs_name = r->known == NULL && r->id == 0;

    if (needs_name && (r->name == NULL || r->name[0] == '\0' || strlen(r->name) >= JOURNAL_NAME_MAX)) {
        snprintf(r->error, sizeof r->error, "a journal's name must have 1 to %u bytes", JOURNAL_NAME_MAX - 1);
        return DFS_EINVAL;
    }
    struct root_reader *s = calloc(1, sizeof *s);
    if (s == NULL) {
        snprintf(r->error, sizeof r->error, "%s", dfs_err_text(DFS_ENOMEM));
        return DFS_ENOMEM;
    }
    r->state = s;
    s->read = r;
    s->client = c;
    if (r->known != NULL) {
        r->reg = *r->known;
        fetch(s, "root", &r->reg.root, on_root);
        return 0;
    }
    s->get.request.op = REGISTER_GET;
    s->get.request.reg.id = r->id;
    snprintf(s->get.request.reg.name, JOURNAL_NAME_MAX, "%s", needs_name ? r->name : "");
    s->get.patience_ms = c->timeout_ms;
    s->get.done = on_register;
    repeated_call_start(c, &s->get, 0);
    return 0;
}

void root_read_cancel(struct root_read *r)
{
    if (r->state == NULL)
        return;
    repeated_call_cancel(&r->state->get);
    failure_report_cancel(&r->state->report);
    journal_fetch_release(&r->state->fetch);
    free(r->state);
    r->state = NULL;
}

void root_read_release(struct root_read *r)
{
    journal_root_release(&r->root);
    free((void *)(uintptr_t)r->manifest.p);
    r->manifest = BYTES_NONE;
}

static void on_awaited(struct root_read *r, int rc)
{
    sync_finish(r->arg, rc);
}

int root_read_await(const struct object_client *c, struct root_read *r)
{
    struct sync_wait outcome = {0};

    r->arg = &outcome;
    r->done = on_awaited;
    int rc = AWAIT(c->loop, &outcome, root_read_start(c, r));

    root_read_cancel(r);
    r->arg = NULL;
    return rc;
}
