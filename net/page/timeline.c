/* Records readings in two rings.  The wall clock only selects the point that a reading belongs to.  Rates use the monotonic
 * clock, so setting the time leaves a gap, never a peak. */
#include "net/page/timeline.h"

#include <math.h>
#include <pthread.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/system_clock.h"

#define EVERY_MS 2000u

static const struct {
    uint32_t count, step_s;
} spans[TIMELINE_SPANS] = {[TIMELINE_HOUR] = {120, 30}, [TIMELINE_WEEK] = {TIMELINE_POINTS_MAX, 3600}};

struct sample {
    uint64_t at_ms;
    struct chart_reading of[TIMELINE_CHARTS_MAX];
};

struct point {
    uint64_t step; /* wall clock / step_s */
    float value[TIMELINE_CHARTS_MAX][CHART_LINES];
};

struct ring {
    uint64_t step;      /* of the newest point */
    struct sample base; /* where that began */
    struct point points[TIMELINE_POINTS_MAX];
};

struct timeline {
    const struct timeline_spec *spec;
    void *arg;
    struct loop *loop;
    struct loop_timer timer;
    struct sample last;
    pthread_mutex_t lock; /* of the rings */
    struct ring rings[TIMELINE_SPANS];
};

static void take_times(const struct histogram_snapshot *from, const struct histogram_snapshot *to, float out[CHART_LINES])
{
    struct histogram_snapshot between = histogram_snapshot_since(to, from);

    out[0] = between.count > 0 ? (float)between.sum_ns / (float)between.count / 1e9f : NAN;
    out[1] = between.count > 0 ? (float)histogram_snapshot_quantile_ns(&between, 0.99) / 1e9f : NAN;
}

static void take_point(const struct chart *charts, const struct sample *from, const struct sample *to, struct point *out)
{
    float seconds = fmaxf((float)(to->at_ms - from->at_ms), 1) / 1000;

    for (unsigned c = 0; charts[c].title != NULL; c++) {
        if (charts[c].unit == CHART_SECONDS)
            take_times(&from->of[c].times, &to->of[c].times, out->value[c]);
        else
            for (unsigned line = 0; line < CHART_LINES; line++)
                out->value[c][line] = (float)(to->of[c].count[line] - from->of[c].count[line]) / seconds;
    }
}

static void on_timer(void *arg)
{
    struct timeline *t = arg;
    struct sample now = {.at_ms = loop_now_ms(t->loop)};

    t->spec->read(t->arg, now.of);
    pthread_mutex_lock(&t->lock);
    for (unsigned span = 0; span < TIMELINE_SPANS; span++) {
        uint64_t step = clock_system_s() / spans[span].step_s;
        struct ring *r = &t->rings[span];
        struct point *p = &r->points[step % TIMELINE_POINTS_MAX];

        if (step != r->step)
            r->base = t->last;
        r->step = p->step = step;
        take_point(t->spec->charts, &r->base, &now, p);
    }
    pthread_mutex_unlock(&t->lock);
    t->last = now;
    loop_timer_set(&t->timer, EVERY_MS);
}

int timeline_new(struct loop *loop, const struct timeline_spec *spec, void *arg, struct timeline **out)
{
    struct timeline *t = calloc(1, sizeof *t);

    if (t == NULL)
        return DFS_ENOMEM;
    t->spec = spec;
    t->arg = arg;
    t->loop = loop;
    t->last.at_ms = loop_now_ms(loop);
    pthread_mutex_init(&t->lock, NULL);
    loop_timer_init(&t->timer, loop, on_timer, t);
    loop_timer_set(&t->timer, EVERY_MS);
    *out = t;
    return 0;
}

void timeline_free(struct timeline *t)
{
    if (t == NULL)
        return;
    loop_timer_release(&t->timer);
    pthread_mutex_destroy(&t->lock);
    free(t);
}

void timeline_get(struct timeline *t, enum timeline_span span, uint64_t now_s, struct timeline_points *out)
{
    out->charts = t->spec->charts;
    out->count = spans[span].count;
    out->step_s = spans[span].step_s;
    pthread_mutex_lock(&t->lock);
    for (uint32_t i = 0; i < out->count; i++) {
        uint64_t step = now_s / out->step_s - (out->count - 1 - i);
        const struct point *p = &t->rings[span].points[step % TIMELINE_POINTS_MAX];

        for (unsigned c = 0; c < TIMELINE_CHARTS_MAX; c++)
            for (unsigned line = 0; line < CHART_LINES; line++)
                out->value[c][line][i] = p->step == step ? p->value[c][line] : NAN;
    }
    pthread_mutex_unlock(&t->lock);
}
