/* A job reads the root, takes one step, and reads the root again, until it shows what the task wants. */
#include "cli/backup/pin_job.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/injected_bugs.h"
#include "needle/err.h"

#define RUNNING_MAX 64u
#define TIMEOUT_MS  120000u
#define READS_MAX   (JOURNAL_PINS_MAX + 8u) /* each stray pin costs one */
#define HAS_TAIL    UINT64_MAX

struct pin_jobs {
    struct journal_admin *admin;
    const char *backup_id;
    struct pin_job *next, *end;
    uint32_t running;
    struct sync_wait slot; /* done when a job has ended */
};

static void read_root(struct pin_job *j);

static void finish(struct pin_job *j, int rc, const char *error)
{
    j->rc = rc;
    snprintf(j->error, sizeof j->error, "%.*s", (int)sizeof j->error - 1, error[0] != '\0' ? error : dfs_err_text(rc));
    if (rc != DFS_EAGAIN)
        j->task = PIN_TASK_NONE;
    root_read_cancel(&j->read);
    pin_change_cancel(&j->change);
    loop_timer_release(&j->timeout);
    free(j->probe);
    j->probe = NULL;
    j->jobs->running--;
    sync_finish(&j->jobs->slot, 0);
}

static void on_timeout(void *arg)
{
    struct pin_job *j = arg;

    if (j->probe != NULL) /* it has a timeout of its own */
        loop_timer_set(&j->timeout, TIMEOUT_MS);
    else
        finish(j, DFS_ETIMEOUT, "timed out; see `dfs status`");
}

/* ---- changing a pin ---- */

static void on_changed(struct pin_change *p, int rc)
{
    struct pin_job *j = p->arg;

    /* The root shows whether the journal is removed or gone.  A run can do without the copy, as at the limit of pins. */
    if (rc == 0 || rc == DFS_ENOTFOUND || p->request.kind == JOURNAL_REQUEST_COPY_PIN)
        read_root(j);
    else
        finish(j, rc, p->error);
}

static void change_pin(struct pin_job *j, enum journal_request_kind kind, const char name[JOURNAL_NAME_MAX])
{
    j->change = (struct pin_change){.journal_id = j->reg.id, .request.kind = kind, .arg = j, .done = on_changed};
    memcpy(j->change.request.name, name, JOURNAL_NAME_MAX);
    if (kind == JOURNAL_REQUEST_COPY_PIN) {
        memcpy(j->change.request.source, j->wanted, JOURNAL_NAME_MAX);
        j->has_asked_for_copy = true;
    }
    int rc = pin_change_start(&j->jobs->admin->client, &j->change);
    if (rc != 0)
        finish(j, rc, "");
}

/* ---- looking for a tail ---- */

static bool covers_next_record(const struct journal_root *root, const struct root_range *r)
{
    return r->kind != RANGE_BLOBS && root->last_record + 1 >= r->first_number && root->last_record + 1 - r->first_number < r->count;
}

static void probe_next_range(struct pin_job *j);

static void on_probed(struct object_op *op, int rc)
{
    struct pin_job *j = op->req.arg;

    if (rc != DFS_ENOTFOUND || !op->is_gone)
        j->probed_version = HAS_TAIL;
    free(j->probe);
    j->probe = NULL;
    probe_next_range(j);
}

static void start_probe(struct pin_job *j, const struct root_range *r)
{
    j->probe = calloc(1, sizeof *j->probe);
    if (j->probe == NULL) {
        finish(j, DFS_ENOMEM, "");
        return;
    }
    j->probe->req = (struct object_request){
        .kind = OBJECT_HEAD, .fid = r->first, .is_of_gateway = true, .trusts_absence = true, .arg = j, .done = on_probed};
    j->probe->req.fid.key += j->read.root.last_record + 1 - r->first_number;
    int rc = object_start(j->jobs->admin->client.objects, j->probe);
    if (rc != 0)
        finish(j, rc, "");
}

/* Records are acknowledged in order, so there is none after the checkpoint unless the first one exists.  A new checkpoint deletes
 * that record, so its absence counts only if the root is the same afterwards. */
static void probe_next_range(struct pin_job *j)
{
    const struct journal_root *root = &j->read.root;

    while (j->next_range < root->range_count && !covers_next_record(root, &root->ranges[j->next_range]))
        j->next_range++;
    if (j->probed_version == HAS_TAIL) {
        change_pin(j, JOURNAL_REQUEST_PIN, j->wanted);
    } else if (j->next_range == root->range_count) {
        read_root(j);
    } else {
        const struct root_range *r = &root->ranges[j->next_range];

        j->next_range++;
        start_probe(j, r);
    }
}

/* ---- deciding ---- */

static const struct journal_pin *find_stray(const struct pin_job *j)
{
    const struct journal_pins *pins = &j->read.root.pins;

    if (j->task == PIN_TASK_READ)
        return NULL;
    for (const struct journal_pin *pin = pins->v; pin < pins->v + pins->count; pin++) {
        bool is_wanted = j->task == PIN_TASK_PIN && (strcmp(pin->name, j->wanted) == 0 || strcmp(pin->name, j->running) == 0);

        if (!backup_pin_belongs_to(pin, j->jobs->backup_id) || is_wanted || strcmp(pin->name, j->kept) == 0)
            continue;
        if (journal_pins_find(&j->saved, pin->name) == NULL)
            return pin;
    }
    return NULL;
}

static void pin_or_reuse(struct pin_job *j)
{
    const struct journal_root *root = &j->read.root;
    const struct journal_pin *kept = journal_pins_find(&root->pins, j->kept);
    bool is_current =
        j->may_reuse && kept != NULL && kept->checkpoint == root->checkpoint && kept->size_bytes == root->usage.size_bytes;

    if (is_current && (!journal_root_may_have_tail(root) || j->probed_version == j->read.reg.version + 1 ||
                       INJECTED(JOURNAL_BUG_REUSE_ANY_PIN))) {
        memcpy(j->wanted, j->kept, sizeof j->wanted);
        finish(j, 0, "");
    } else if (is_current && j->probed_version == 0) {
        j->probed_version = j->read.reg.version + 1;
        probe_next_range(j);
    } else {
        change_pin(j, JOURNAL_REQUEST_PIN, j->wanted);
    }
}

/* A removed journal is saved for the sake of its clones.  It gets no pin, or its space would never be freed. */
static void on_read(struct root_read *r, int rc)
{
    struct pin_job *j = r->arg;

    if (rc != 0) {
        finish(j, rc, r->error);
        return;
    }
    const struct journal_pin *stray = find_stray(j);
    bool needs_pin = j->task == PIN_TASK_PIN && !r->root.is_removed;

    j->reads++;
    if (j->reads > READS_MAX)
        finish(j, DFS_EBUSY, "its pin is dropped as soon as it is set; the cluster may be full");
    else if (stray != NULL)
        change_pin(j, JOURNAL_REQUEST_UNPIN, stray->name);
    else if (needs_pin && journal_pins_find(&r->root.pins, j->wanted) == NULL)
        pin_or_reuse(j);
    else if (needs_pin && j->running[0] != '\0' && !j->has_asked_for_copy)
        change_pin(j, JOURNAL_REQUEST_COPY_PIN, j->running);
    else
        finish(j, 0, "");
}

static void read_root(struct pin_job *j)
{
    root_read_release(&j->read);
    j->read = (struct root_read){.id = j->reg.id, .arg = j, .done = on_read};
    int rc = root_read_start(j->jobs->admin->client.objects, &j->read);
    if (rc != 0)
        finish(j, rc, "");
}

/* ---- all jobs ---- */

static void run_side_by_side(struct pin_jobs *all)
{
    while (all->next < all->end || all->running > 0) {
        all->slot = (struct sync_wait){0};
        for (; all->next < all->end && all->running < RUNNING_MAX; all->next++) {
            struct pin_job *j = all->next;

            if (j->task == PIN_TASK_NONE)
                continue;
            j->jobs = all;
            j->next_range = 0;
            j->reads = 0;
            j->probed_version = 0;
            all->running++;
            loop_timer_init(&j->timeout, all->admin->client.objects->loop, on_timeout, j);
            loop_timer_set(&j->timeout, TIMEOUT_MS);
            read_root(j);
        }
        if (all->running > 0)
            sync_await(all->admin->sync, &all->slot, 0);
    }
}

/* The last holder has crashed, so the pin must cover a tail, which has to be replayed. */
static void recover_and_pin(struct journal_admin *a, struct pin_job *j)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_PIN};

    memcpy(request.name, j->wanted, sizeof request.name);
    j->rc = journal_admin_apply(a, j->reg.id, &request);
    if (j->rc == 0 || j->rc == DFS_ENOTFOUND)
        j->rc = backup_pin_read_root(a, j->reg.id, &j->read);
    snprintf(j->error, sizeof j->error, "%.*s", (int)sizeof j->error - 1, a->error);
    j->task = PIN_TASK_NONE;
}

void pin_jobs_run(struct journal_admin *a, const char *backup_id, struct pin_job *jobs, uint32_t count)
{
    run_side_by_side(&(struct pin_jobs){.admin = a, .backup_id = backup_id, .next = jobs, .end = jobs + count});
    for (struct pin_job *j = jobs; j < jobs + count; j++) {
        if (j->task == PIN_TASK_PIN)
            recover_and_pin(a, j);
        j->task = PIN_TASK_NONE;
    }
}
