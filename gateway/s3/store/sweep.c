/* Runs the steps of the sweep as S3 transactions, and keeps what they have added up. */
#include "gateway/s3/store/sweep.h"

#include <inttypes.h>
#include <stdlib.h>

#include "gateway/client_load.h"
#include "gateway/s3/base/lifecycle.h"
#include "gateway/s3/store/binding_watch.h"
#include "gateway/s3/store/collections.h"
#include "gateway/s3/store/expiry.h"
#include "gateway/tenant_sizes.h"
#include "needle/injected.h"
#include "net/sys/log.h"

#define TOTALS_MS 2000u /* the totals are added up at most this often */
#define SHORT_MS  500u  /* the same for the sweep of the trash while space is short */

void sweep_note_totals(struct s3_holder *h)
{
    sweep_wake(h->sweep, SWEEP_TOTALS, TOTALS_MS);
}

void sweep_note_settings(struct s3_holder *h)
{
    sweep_note_totals(h);
    sweep_wake(h->sweep, SWEEP_POLICIES, TOTALS_MS);
}

static int run_step(void *arg, uint32_t job, struct map_txn *map, struct sweep_step *step)
{
    struct s3_holder *h = arg;
    struct s3_txn t;

    s3_txn_init(&t, h, map);
    if (job != SWEEP_GRANTS) {
        t.now_ms = sweep_expiry_time_ms(h->gateway->options->undo_days);
        t.now_s = t.now_ms / 1000;
    }
    int rc = h->sweep_jobs[job].step(&t, step);
    return s3_txn_end(&t, rc > 0 ? DFS_ECORRUPT : rc);
}

static void on_pass_completed(void *arg, uint32_t job, const struct sweep_step *step)
{
    struct s3_holder *h = arg;
    const struct s3_sums *sums = step->sums;

    if (job == SWEEP_TOTALS) {
        h->sums.totals = sums->totals;
        h->sums.kept_trash_bytes = sums->kept_trash_bytes;
        h->sums.largest = sums->largest;
        h->sums.has_bindings = sums->has_bindings;
        h->has_totals = true;
        if (sums->has_bindings)
            binding_watch_wake(h->binding_watch);
        tenant_sizes_publish(client_load_sizes(h->gateway->load), h->index);
    } else if (job == SWEEP_POLICIES) {
        h->sums.invalid_policies = sums->invalid_policies;
    } else if (job == SWEEP_GARBAGE && sums->skipped.until_ms != 0) {
        h->sums.skipped = sums->skipped;
    }
}

int s3_sweep_start(struct s3_holder *h, const struct sweep_job_type types[SWEEP_JOBS])
{
    struct sweep_options o = {
        .loop = h->gateway->loop,
        .map = h->map,
        .service = "s3",
        .index = h->index,
        .day_s = s3_day_s(),
        .sums_bytes = max_u64(sizeof(struct s3_sums), sizeof(struct expiry_progress)),
        .step = run_step,
        .completed = on_pass_completed,
        .arg = h,
    };

    for (size_t i = 0; i < SWEEP_JOBS; i++)
        o.jobs[i] = types[i].name;
    if (INJECTED_SETTING("DFS_TEST_S3_DAY_S") != NULL)
        log_warning("s3 partition %" PRIu32 ": DFS_TEST_S3_DAY_S is set, so trash and lifecycle rules count %" PRIu32 " s as a day",
                    h->index, o.day_s);
    h->sweep_jobs = types;
    return sweep_new(&o, &h->sweep);
}

void sweep_report(struct s3_holder *h, struct journal_report *report)
{
    enum space_level level = space_level_of(collections_scarcest_space(h));

    if (h->sums.kept_trash_bytes > 0 && level >= SPACE_SHORT)
        sweep_wake(h->sweep, SWEEP_GARBAGE, SHORT_MS);
    report->s3.is_counted = h->has_totals;
    report->s3.totals = h->sums.totals;
    report->s3.largest = h->sums.largest;
    report->s3.invalid_policies = h->sums.invalid_policies;
    report->common.is_freeing = sweep_is_in_pass(h->sweep, SWEEP_GARBAGE);
    report->common.overdue_ms = max_u64(report->common.overdue_ms, sweep_overdue_ms(h->sweep, SWEEP_GARBAGE));
}
